//! What a client's errors mean, and what to do about them.

use flott_schema::{Error, ErrorKind};
use rdkafka::types::RDKafkaErrorCode as Code;

/// The failed operation, which determines the missing permission and the relevant setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doing {
    /// Reading a topic.
    Reading,
    /// Writing a topic.
    Writing,
}

/// Converts a client error to a job error with `what` was attempted (lower case, naming the topic or
/// brokers), the client's message, and the remedy. If the user must act first, the kind is
/// [`Configuration`](ErrorKind::Configuration), which causes no restart.
pub fn explain(doing: Doing, what: &str, code: Code, detail: &str) -> Error {
    let said = words(code);
    let detail = detail.trim().trim_end_matches('.');
    let mut text = format!("{what}: {said}");
    if !detail.is_empty() && !said.contains(detail) {
        text += &format!(" ({detail})");
    }
    if let Some(remedy) = remedy(doing, code) {
        text += &format!("; {remedy}");
    }
    Error::new(if is_lasting(code) { ErrorKind::Configuration } else { ErrorKind::Io }, text)
}

/// Extracts the cause of a connection failure from a client log line. The client reports no error when
/// brokers disconnect, as they do on a security mismatch.
pub fn failed_connection<'a>(facility: &str, text: &'a str) -> Option<&'a str> {
    (facility == "FAIL").then(|| text.split_once("]: ").map_or(text, |(_thread, text)| text))
}

/// The client's message, which it formats as "Name (Who: What)".
fn words(code: Code) -> String {
    let text = code.to_string();
    let inner = text.split_once(" (").map_or(text.as_str(), |(_, inner)| inner.trim_end_matches(')'));
    inner.split_once(": ").map_or(inner, |(_, what)| what).to_string()
}

/// Whether an error persists until the user intervenes.
pub fn is_lasting(code: Code) -> bool {
    matches!(
        code,
        Code::Authentication
            | Code::SaslAuthenticationFailed
            | Code::UnsupportedSASLMechanism
            | Code::IllegalSASLState
            | Code::SSL
            | Code::TopicAuthorizationFailed
            | Code::GroupAuthorizationFailed
            | Code::ClusterAuthorizationFailed
            | Code::TransactionalIdAuthorizationFailed
            | Code::UnknownTopic
            | Code::UnknownPartition
            | Code::UnknownTopicOrPartition
            | Code::UnknownTopicId
            | Code::InvalidTopic
            | Code::InvalidGroupId
            | Code::MessageSizeTooLarge
            | Code::InvalidTransactionTimeout
    )
}

/// How the user can fix an error.
pub fn remedy(doing: Doing, code: Code) -> Option<&'static str> {
    Some(match code {
        Code::BrokerTransportFailure
        | Code::AllBrokersDown
        | Code::Resolve
        | Code::OperationTimedOut
        | Code::RequestTimedOut => {
            "check `bootstrap.servers`, `security.protocol`, and that the workers can reach the brokers"
        }
        Code::Authentication | Code::SaslAuthenticationFailed => {
            "check user and password (`sasl.jaas.config`, or `sasl.username` and `sasl.password`) and `sasl.mechanism`"
        }
        Code::UnsupportedSASLMechanism | Code::IllegalSASLState => {
            "set `sasl.mechanism` to one that the brokers accept"
        }
        Code::SSL => {
            "check `security.protocol`, and that `ssl.ca.location` holds the CA that signed the brokers' certificates"
        }
        Code::UnknownTopic | Code::UnknownTopicOrPartition | Code::UnknownTopicId => {
            "create the topic, or correct its name"
        }
        Code::UnknownPartition => "correct the partition, or add partitions to the topic",
        Code::InvalidTopic => "correct the name of the topic",
        Code::TopicAuthorizationFailed => match doing {
            Doing::Reading => "allow the user to read the topic: operations Describe and Read",
            Doing::Writing => "allow the user to write the topic: operations Describe and Write",
        },
        Code::GroupAuthorizationFailed => {
            "allow the user to use the group (operation Read), or choose another `group.id`"
        }
        Code::ClusterAuthorizationFailed => {
            "allow the user to do this: operation IdempotentWrite on the cluster"
        }
        Code::TransactionalIdAuthorizationFailed => {
            "allow the user to write with this transactional id: operations Describe and Write"
        }
        Code::InvalidGroupId => "correct `group.id`",
        Code::MessageSizeTooLarge => {
            "raise `max.request.size` here and `max.message.bytes` of the topic, or write smaller messages"
        }
        Code::InvalidTransactionTimeout => {
            "lower `transaction.timeout.ms`, or raise `transaction.max.timeout.ms` of the brokers"
        }
        Code::NotEnoughReplicas | Code::NotEnoughReplicasAfterAppend => {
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
        let error = explain(Doing::Reading, "cannot read topic 'orders'", Code::TopicAuthorizationFailed, "");
        assert_eq!(
            error.to_string(),
            "cannot read topic 'orders': Topic authorization failed; allow the user to read the topic: operations Describe and Read"
        );
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert_eq!(failed_connection("FAIL", "[thrd:a:1/boot]: a:1/boot: gone"), Some("a:1/boot: gone"));
        let error = explain(Doing::Writing, "cannot write", Code::LeaderNotAvailable, "node 3.");
        assert_eq!(error.to_string(), "cannot write: Leader not available (node 3)");
        assert_eq!(error.kind(), ErrorKind::Io);
    }
}
