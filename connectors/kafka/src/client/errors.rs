//! What a client's errors mean, and what to do about them.

use flott_schema::{Error, ErrorCode, ErrorKind};
use kafka_protocol::ResponseError as Response;

/// The cause of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// A broker's error code.
    Broker(Response),
    /// A connection could not be made, or broke.
    Transport,
    /// The TLS handshake failed.
    Tls,
    /// The topic exists, but not the partition.
    UnknownPartition,
    /// Fetched records cannot be read.
    BadMessage,
}

/// The failed operation, which determines the missing permission and the relevant setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doing {
    /// Reading a topic.
    Reading,
    /// Writing a topic.
    Writing,
}

/// Converts a client error to a job error with `what` was attempted (lower case, naming the topic or
/// brokers), the cause, and the remedy. If the user must act first, the kind is
/// [`Configuration`](ErrorKind::Configuration), which the client does not retry.
pub fn explain(doing: Doing, what: &str, code: Code, detail: &str) -> Error {
    explain_as(doing, what, &words(code), code, detail)
}

/// Like [`explain`], with the words for the code given.
pub(super) fn explain_as(doing: Doing, what: &str, said: &str, code: Code, detail: &str) -> Error {
    let detail = detail.trim().trim_end_matches('.');
    let mut text = format!("{what}: {said}");
    if !detail.is_empty() && !said.contains(detail) {
        text += &format!(" ({detail})");
    }
    let kind = if is_lasting(code) { ErrorKind::Configuration } else { ErrorKind::Io };
    let specific = match code {
        Code::Transport => ErrorCode::ConnectionFailed,
        Code::Tls => ErrorCode::TlsFailed,
        Code::UnknownPartition | Code::Broker(Response::UnknownTopicOrPartition) => ErrorCode::NotFound,
        Code::Broker(
            Response::SaslAuthenticationFailed
            | Response::TopicAuthorizationFailed
            | Response::GroupAuthorizationFailed
            | Response::ClusterAuthorizationFailed
            | Response::TransactionalIdAuthorizationFailed,
        ) => ErrorCode::AccessDenied,
        _ => kind.code(),
    };
    Error::new(kind, text).with_code(specific).with_remedy(remedy(doing, code).unwrap_or_default())
}

fn words(code: Code) -> String {
    match code {
        Code::Broker(Response::Unknown(number)) => format!("Unknown error {number}"),
        Code::Broker(Response::InvalidTopicException) => "Invalid topic".into(),
        Code::Broker(Response::MessageTooLarge) => "Message size too large".into(),
        Code::Broker(error) => words_of(&format!("{error:?}")),
        Code::Transport => "Broker transport failure".into(),
        Code::Tls => "SSL error".into(),
        Code::UnknownPartition => "Unknown partition".into(),
        Code::BadMessage => "Bad message format".into(),
    }
}

/// Spells a name such as `LeaderNotAvailable` as a sentence.
pub(super) fn words_of(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        match letter.is_ascii_uppercase() && text.ends_with(|last: char| last.is_ascii_lowercase()) {
            true => text.extend([' ', letter.to_ascii_lowercase()]),
            false => text.push(letter),
        }
    }
    text.replace("Sasl", "SASL").replace("sasl", "SASL")
}

/// Whether an error persists until the user intervenes.
pub fn is_lasting(code: Code) -> bool {
    matches!(
        code,
        Code::Tls
            | Code::UnknownPartition
            | Code::Broker(
                Response::SaslAuthenticationFailed
                    | Response::UnsupportedSaslMechanism
                    | Response::IllegalSaslState
                    | Response::TopicAuthorizationFailed
                    | Response::GroupAuthorizationFailed
                    | Response::ClusterAuthorizationFailed
                    | Response::TransactionalIdAuthorizationFailed
                    | Response::UnknownTopicOrPartition
                    | Response::UnknownTopicId
                    | Response::InvalidTopicException
                    | Response::InvalidGroupId
                    | Response::MessageTooLarge
                    | Response::InvalidTransactionTimeout
            )
    )
}

/// How the user can fix an error.
pub fn remedy(doing: Doing, code: Code) -> Option<&'static str> {
    Some(match code {
        Code::Transport | Code::Broker(Response::RequestTimedOut) => {
            "check `bootstrap.servers`, `security.protocol`, and that the workers can reach the brokers"
        }
        Code::Broker(Response::SaslAuthenticationFailed) => {
            "check user and password (`sasl.jaas.config`, or `sasl.username` and `sasl.password`) and `sasl.mechanism`"
        }
        Code::Broker(Response::UnsupportedSaslMechanism | Response::IllegalSaslState) => {
            "set `sasl.mechanism` to one that the brokers accept"
        }
        Code::Tls => {
            "check `security.protocol`, and that `ssl.ca.location` holds the CA that signed the brokers' certificates"
        }
        Code::Broker(Response::UnknownTopicOrPartition | Response::UnknownTopicId) => {
            "create the topic, or correct its name"
        }
        Code::UnknownPartition => "correct the partition, or add partitions to the topic",
        Code::Broker(Response::InvalidTopicException) => "correct the name of the topic",
        Code::Broker(Response::TopicAuthorizationFailed) => match doing {
            Doing::Reading => "allow the user to read the topic: operations Describe and Read",
            Doing::Writing => "allow the user to write the topic: operations Describe and Write",
        },
        Code::Broker(Response::GroupAuthorizationFailed) => {
            "allow the user to use the group (operation Read), or choose another `group.id`"
        }
        Code::Broker(Response::ClusterAuthorizationFailed) => {
            "allow the user to do this: operation IdempotentWrite on the cluster"
        }
        Code::Broker(Response::TransactionalIdAuthorizationFailed) => {
            "allow the user to write with this transactional id: operations Describe and Write"
        }
        Code::Broker(Response::InvalidGroupId) => "correct `group.id`",
        Code::Broker(Response::MessageTooLarge) => {
            "raise `max.request.size` here and `max.message.bytes` of the topic, or write smaller messages"
        }
        Code::Broker(Response::InvalidTransactionTimeout) => {
            "lower `transaction.timeout.ms`, or raise `transaction.max.timeout.ms` of the brokers"
        }
        Code::Broker(Response::NotEnoughReplicas | Response::NotEnoughReplicasAfterAppend) => {
            "too few in-sync replicas: restore the brokers that are down, or check the topic's `min.insync.replicas`"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_say_what_happened_and_what_to_do() {
        let error = explain(
            Doing::Reading,
            "cannot read topic 'orders'",
            Code::Broker(Response::TopicAuthorizationFailed),
            "",
        );
        assert_eq!(
            error.to_string(),
            "cannot read topic 'orders': Topic authorization failed; allow the user to read the topic: operations Describe and Read"
        );
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert_eq!(words(Code::Broker(Response::SaslAuthenticationFailed)), "SASL authentication failed");
        let error =
            explain(Doing::Writing, "cannot write", Code::Broker(Response::LeaderNotAvailable), "node 3.");
        assert_eq!(error.to_string(), "cannot write: Leader not available (node 3)");
        assert_eq!(error.kind(), ErrorKind::Io);
    }
}
