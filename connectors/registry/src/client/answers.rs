//! Interprets registry responses.

use std::time::Duration;

use serde::Deserialize;

use flott_net::Backoff;
use flott_schema::{Error, ErrorCode, ErrorKind};

pub(crate) const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// Maximum response characters shown in an error.
const SHOWN_MAX: usize = 500;

/// A registry response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub status: u16,
    pub text: String,
}

/// An error body: Confluent's code and message. Apicurio uses the same fields with different codes.
#[derive(Debug, Default, Deserialize)]
struct Refusal {
    #[serde(default)]
    error_code: i64,
    #[serde(default)]
    message: String,
}

impl Answer {
    pub fn is_good(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether a retry may succeed.
    pub fn is_passing(&self) -> bool {
        matches!(self.status, 408 | 409 | 429 | 500 | 502 | 503 | 504) && !self.is_incompatible()
    }

    /// Apicurio refuses the later of two simultaneous registrations. Asked again, it answers with the id.
    fn has_lost_race(&self) -> bool {
        self.text.contains("already exists") || self.text.contains("AlreadyExists")
    }

    pub fn is_missing(&self) -> bool {
        self.status == 404
    }

    /// Some registries report an incompatible schema with status 500.
    fn is_incompatible(&self) -> bool {
        (self.status == 409 || self.refusal().error_code == 409) && !self.has_lost_race()
    }

    fn refusal(&self) -> Refusal {
        serde_json::from_str(&self.text).unwrap_or_default()
    }

    /// The registry's error message.
    pub fn reason(&self) -> String {
        let refusal = self.refusal();
        let text = if refusal.message.is_empty() { self.text.trim() } else { refusal.message.trim() };
        let shown: String = text.chars().take(SHOWN_MAX).collect();
        match (shown.is_empty(), shown.len() < text.len()) {
            (true, _) => format!("status {}", self.status),
            (false, true) => format!("status {}: {shown} (cut)", self.status),
            (false, false) => format!("status {}: {shown}", self.status),
        }
    }

    /// An error with a remedy. `what` names the resource: `schema id 7`, `subject 'orders-value'`.
    pub fn error(&self, url: &str, what: &str) -> Error {
        let reason = self.reason();
        let (kind, remedy) = match self.status {
            401 => (
                ErrorKind::Configuration,
                "authentication is required; use basic_auth(user, password) or bearer_token(token)",
            ),
            403 => {
                (ErrorKind::Configuration, "permission denied; ask the registry's administrator for access")
            }
            300..=399 => {
                (ErrorKind::Configuration, "it redirects to another address; use that one if it is correct")
            }
            404 => (
                ErrorKind::Configuration,
                "not found; check the name, and whether the address ends with the path of its API",
            ),
            _ if self.is_incompatible() => (
                ErrorKind::Configuration,
                "the schema is incompatible with earlier versions: give new fields a default, or change the compatibility of the subject",
            ),
            422 => (ErrorKind::Configuration, "it rejects the schema as invalid; correct it"),
            _ => (ErrorKind::Io, "its log may say more"),
        };
        let specific = match self.status {
            401 | 403 => ErrorCode::AccessDenied,
            404 => ErrorCode::NotFound,
            _ => kind.code(),
        };
        Error::new(kind, format!("schema registry {url}: {what}: {reason}"))
            .with_code(specific)
            .with_remedy(remedy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(status: u16, text: &str) -> String {
        Answer { status, text: text.into() }.error("http://r", "subject 'orders-value'").to_string()
    }

    #[test]
    fn a_refusal_says_what_to_do() {
        assert!(error(401, "").contains(
            "http://r: subject 'orders-value': status 401; authentication is required; use basic_auth"
        ));
        let incompatible = r#"{"error_code":409,"message":"READER_FIELD_MISSING_DEFAULT_VALUE"}"#;
        let shown = error(409, incompatible);
        assert!(
            shown.contains("status 409: READER_FIELD_MISSING_DEFAULT_VALUE;") && shown.contains("default"),
            "{shown}"
        );
        assert!(error(422, "x").contains("invalid"));
        assert!(error(302, "").contains("another address"));
        assert!(error(418, &"ä".repeat(600)).contains("(cut)"));
    }

    #[test]
    fn what_may_pass_is_asked_again_with_growing_pauses() {
        let answer = |status, text: &str| Answer { status, text: text.into() };
        assert!([429, 500, 502, 503, 504].iter().all(|status| answer(*status, "").is_passing()));
        assert!([200, 400, 401, 404, 409, 422].iter().all(|status| !answer(*status, "").is_passing()));
        assert!(!answer(500, r#"{"error_code":409}"#).is_passing());
        let pauses = [1, 2, 3, 6, 7, 1000].map(|attempt| BACKOFF.delay(attempt - 1).as_millis());
        assert_eq!(pauses, [100, 200, 400, 3200, 5000, 5000]);
    }
}
