//! The error for a rejected row.

use std::fmt;

/// The error message, with the field if known.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

impl Refused {
    /// Adds the field to the message.
    #[cold]
    pub fn in_field(self, index: usize, name: Option<&str>) -> Self {
        match name {
            Some(name) => Refused(format!("field {} '{name}': {}", index + 1, self.0)),
            None => Refused(format!("field {}: {}", index + 1, self.0)),
        }
    }
}

impl serde::de::Error for Refused {
    fn custom<M: fmt::Display>(message: M) -> Self {
        Refused(message.to_string())
    }
}

impl serde::ser::Error for Refused {
    fn custom<M: fmt::Display>(message: M) -> Self {
        Refused(message.to_string())
    }
}
