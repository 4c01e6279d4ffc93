//! Gives each failure its kind and its remedy.

use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorCode, ErrorKind};
use redis::{RedisError, ServerError};

use super::server::Address;

/// Words by which the code `ERR` says that a value is at fault.
const BAD_VALUES: [&str; 7] =
    ["not an integer", "not a valid float", "not a float", "overflow", "NaN", "exceeds maximum", "too large"];

/// For an answer that is an error.
pub fn refused(from: &Address, error: &ServerError) -> Error {
    let (code, details) = (error.code(), error.details().unwrap_or_default().trim_end_matches('.'));
    let (kind, remedy) = judge(code, details);
    // The message for a bad row names the server already.
    let server = if kind == ErrorKind::BadInput { "the server".into() } else { format!("Redis at {from}") };
    let specific = match code {
        "NOAUTH" | "WRONGPASS" | "NOPERM" => ErrorCode::AccessDenied,
        _ => kind.code(),
    };
    Error::new(kind, format!("{server} answers '{code} {details:.300}'"))
        .with_code(specific)
        .with_remedy(remedy)
}

fn judge(code: &str, details: &str) -> (ErrorKind, &'static str) {
    use ErrorKind::{BadInput, Configuration, Io};
    let says = |words: &str| details.contains(words);
    match code {
        "OOM" => (Io, "raise its maxmemory, give it a maxmemory-policy that evicts, or set 'ttl'"),
        "READONLY" => (Io, "name the master, or follow it with 'redis-mode' = 'sentinel'"),
        "LOADING" => (Io, "wait until it has loaded its data"),
        "BUSY" => (Io, "wait for the script that it runs, or end that with SCRIPT KILL"),
        "MISCONF" => (Io, "free or repair its disk"),
        "MASTERDOWN" | "NOREPLICAS" | "UNBLOCKED" => (Io, "check its replication"),
        "CLUSTERDOWN" | "TRYAGAIN" => (Io, "check the cluster with redis-cli --cluster check"),
        "WRONGTYPE" => {
            (BadInput, "use the 'command' for the key's type, delete the key, or set 'key.prefix'")
        }
        "MOVED" | "ASK" | "CROSSSLOT" => (Configuration, "set 'redis-mode' = 'cluster'"),
        "NOAUTH" => (Configuration, "set 'password', or 'sentinels.password' for a sentinel"),
        "NOPERM" => (Configuration, "allow the user this command and key with ACL SETUSER"),
        "DENIED" => (Configuration, "give the server a password, and set 'password'"),
        _ if says("max number of clients") => (Io, "raise its maxclients"),
        _ if says("invalid bulk length") => (BadInput, "shorten the value, or raise its proto-max-bulk-len"),
        _ if says("cluster support disabled") => (Configuration, "set 'redis-mode' = 'single'"),
        _ if says("not allowed in cluster mode") || says("DB index") => (Configuration, "correct 'database'"),
        _ if says("wrong number of arguments for 'pexpire") => {
            (Configuration, "'ttl.key.not.absent' and 'ttl.on.time' need Redis 7; use a plain 'ttl'")
        }
        _ if says("unknown command") => {
            (Configuration, "check 'redis-mode', the port and the server's version")
        }
        _ if BAD_VALUES.into_iter().any(says) => (BadInput, "check the value, and what the key holds"),
        _ => (Configuration, "check the table's options"),
    }
}

/// For a connection that fails.
pub fn lost(address: &Address, error: &RedisError) -> Error {
    let failure = if flott_net::ssl::refuses_client(&error.to_string()) {
        Error::configuration(format!("Redis at {address} wants a client certificate that it trusts: {error}"))
            .with_code(ErrorCode::TlsFailed)
            .with_remedy("set 'ssl.certificate-file'")
    } else if error.is_timeout() {
        transient(format!("Redis at {address} did not answer in time"))
            .with_code(ErrorCode::ConnectionFailed)
            .with_remedy("check its load, the address and 'ssl'")
    } else {
        transient(format!("no connection to Redis at {address}: {error}"))
            .with_code(ErrorCode::ConnectionFailed)
            .with_remedy("check that it runs, the address and 'ssl'")
    };
    failure.about(address)
}

/// For an answer of another shape than Redis gives.
pub fn unexpected(command: &str) -> Error {
    Error::configuration(format!("the answer to {command} is not that of Redis"))
        .with_remedy("check the address and 'redis-mode'")
}
