//! Error text for failed messages and transactions.

use flott_schema::encoding::hex;
use flott_schema::{Error, ErrorKind};
use kafka_protocol::ResponseError;

use crate::client::Doing;
use crate::client::errors::{Code, explain};

use super::record::ProducerRecord;

/// Maximum key bytes shown in an error.
const KEY_SHOWN: usize = 64;

/// The details of a message shown in an error.
pub struct Refused<'a> {
    pub topic: &'a str,
    pub partition: Option<i32>,
    pub key: Option<&'a [u8]>,
    pub len_bytes: usize,
}

impl<'a> Refused<'a> {
    /// Describes a message that was not sent.
    pub fn of(message: &'a ProducerRecord) -> Self {
        Refused {
            topic: message.topic(),
            partition: message.partition(),
            key: message.key(),
            len_bytes: message.len_bytes(),
        }
    }

    /// The error that fails the task.
    pub fn because(&self, code: Code, detail: &str) -> Error {
        let key = self.key.map_or_else(|| "no key".into(), |key| format!("key {}", shown(key)));
        let partition =
            self.partition.map_or_else(String::new, |partition| format!(", partition {partition}"));
        let what = format!(
            "cannot write a message of {} bytes with {key} to topic '{}'{partition}",
            self.len_bytes, self.topic
        );
        refused(&what, code, detail)
    }
}

/// Explains a rejected write, with sink-specific remedies.
pub fn refused(what: &str, code: Code, detail: &str) -> Error {
    let error = explain(Doing::Writing, what, code, detail);
    match code {
        Code::Broker(ResponseError::ProducerFenced | ResponseError::InvalidProducerEpoch) => Error::new(
            ErrorKind::Io,
            format!(
                "{error}; another producer has taken its transactional id, or it took longer than its timeout: give each sink of each job a \
                 `transactional_id_prefix` of its own, and a `transaction_timeout` well above the time between two checkpoints"
            ),
        ),
        Code::Broker(ResponseError::RecordListTooLarge) => Error::configuration(format!(
            "{error}; raise `segment.bytes` of the topic, or write smaller messages"
        )),
        _ => error,
    }
}

/// A delivery timeout. `trouble` is the last error, with its remedy.
pub fn overdue(what: &str, trouble: Option<&str>) -> Error {
    let trouble = trouble.unwrap_or("check the brokers, or allow more time");
    let text = format!("{what}: no broker has confirmed it within `delivery.timeout.ms`: {trouble}");
    Error::new(ErrorKind::Io, text)
}

/// Formats a key for display, truncated: text as is, other bytes in hexadecimal.
pub fn shown(key: &[u8]) -> String {
    let begin = &key[..key.len().min(KEY_SHOWN)];
    let rest = if key.len() > KEY_SHOWN { "…" } else { "" };
    let text = match std::str::from_utf8(begin) {
        Ok(text) => Some(text),
        // Truncated mid-character.
        Err(error) if error.error_len().is_none() && !rest.is_empty() => {
            std::str::from_utf8(&begin[..error.valid_up_to()]).ok()
        }
        Err(_) => None,
    };
    match text.filter(|text| !text.chars().any(char::is_control)) {
        Some(text) => format!("'{text}{rest}'"),
        None => format!("0x{}{rest}", hex(begin)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_message_is_named_with_topic_key_size_and_the_setting() {
        let message = Refused { topic: "orders", partition: None, key: Some(b"4711"), len_bytes: 2_000_004 };
        let text = message.because(Code::Broker(ResponseError::MessageTooLarge), "").to_string();
        for part in ["2000004 bytes", "'orders'", "'4711'", "`max.request.size`", "`max.message.bytes`"] {
            assert!(text.contains(part), "{text}");
        }
        let text = overdue("cannot write to topic 'orders'", Some("broker 1 is down")).to_string();
        for part in ["'orders'", "broker 1 is down", "`delivery.timeout.ms`"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn keys_are_shown_as_people_can_read_them() {
        assert_eq!(shown(b"a b"), "'a b'");
        assert_eq!(shown(&[0, 255]), "0x00ff");
        let long = "ä".repeat(40);
        assert_eq!(shown(format!("x{long}").as_bytes()), format!("'x{}…'", "ä".repeat(31)));
    }
}
