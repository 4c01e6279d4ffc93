//! DIGEST-MD5 (RFC 2831) with `qop=auth`: client and server each prove that they know a token's password.
//! Pure.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};

use super::fault::Fault;
use crate::messages::rpc::Token;

/// A response to a challenge.
pub(super) struct Answer {
    /// The text to send.
    pub(super) text: String,
    /// The proof expected from the server.
    pub(super) proof: String,
}

/// Answers `challenge`. `service` is the protocol and id that the server has named; `nonce` is new for each connection.
pub(super) fn answer(challenge: &str, token: &Token, service: &str, nonce: &str) -> Result<Answer, Fault> {
    let field = |name: &str| {
        field(challenge, name).ok_or_else(|| Fault::Garbled(format!("the challenge has no {name}")))
    };
    let (realm, theirs) = (field("realm")?, field("nonce")?);
    if field("qop")?.split(',').all(|offered| offered.trim() != "auth") {
        return Err(Fault::Garbled(
            "the server requires protected connections, which Flott does not support; set hadoop.rpc.protection to authentication".into(),
        ));
    }
    let (user, password) = (STANDARD.encode(&token.identifier), STANDARD.encode(&token.password));
    let mut secret = Md5::digest(format!("{user}:{realm}:{password}")).to_vec();
    secret.extend(format!(":{theirs}:{nonce}").bytes());
    let secret = hex(&secret);
    let sign = |what: String| {
        hex(format!("{secret}:{theirs}:00000001:{nonce}:auth:{}", hex(what.as_bytes())).as_bytes())
    };
    let response = sign(format!("AUTHENTICATE:{service}"));
    let text = format!(
        "charset=utf-8,username=\"{user}\",realm=\"{realm}\",nonce=\"{theirs}\",nc=00000001,cnonce=\"{nonce}\",\
         digest-uri=\"{service}\",response={response},qop=auth"
    );
    Ok(Answer { text, proof: format!("rspauth={}", sign(format!(":{service}"))) })
}

/// The value of `name="value"` in a list of such pairs.
fn field<'a>(challenge: &'a str, name: &str) -> Option<&'a str> {
    let from = |at: usize| challenge[at + name.len()..].strip_prefix("=\"")?.split('"').next();
    let is_start = |at: &usize| *at == 0 || challenge[..*at].ends_with([',', ' ']);
    challenge.match_indices(name).map(|(at, _)| at).filter(is_start).find_map(from)
}

fn hex(bytes: &[u8]) -> String {
    flott_schema::encoding::hex(&Md5::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_by_their_whole_name() {
        let challenge = "realm=\"default\",xnonce=\"no\",nonce=\"yes\",qop=\"auth\",charset=utf-8";
        assert_eq!(field(challenge, "nonce"), Some("yes"));
        assert_eq!(field(challenge, "realm"), Some("default"));
        assert_eq!(field(challenge, "once"), None);
    }

    #[test]
    fn a_server_that_wants_protected_connections_is_refused_with_the_remedy() {
        let challenge = "realm=\"default\",nonce=\"n\",qop=\"auth-conf\"";
        let error = answer(challenge, &Token::default(), "/default", "c").err().unwrap();
        assert!(error.to_string().contains("hadoop.rpc.protection"), "{error}");
    }
}
