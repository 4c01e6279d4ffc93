//! Configuration errors and their locations.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Where a value was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The default of the option.
    Default,
    /// A YAML text.
    File {
        /// The file name, as passed by the caller.
        name: String,
        /// Line, from 1.
        line: usize,
    },
    /// An environment variable of that name.
    Environment(String),
    /// `-D key=value`.
    CommandLine,
    /// Code that called [`set`](crate::config::Configuration::set).
    Program,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("default"),
            Origin::File { name, line } => write!(f, "{name}:{line}"),
            Origin::Environment(variable) => write!(f, "environment variable {variable}"),
            Origin::CommandLine => f.write_str("-D"),
            Origin::Program => f.write_str("program"),
        }
    }
}

/// A value that is invalid for its option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadValue {
    /// The key as it was written.
    pub key: String,
    /// The value, masked if it is a secret.
    pub value: String,
    /// Why the value is invalid.
    pub reason: String,
    /// The form the option expects.
    pub expected: String,
}

/// Why a configuration is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The text is not YAML, or uses an unsupported YAML construct.
    #[error("{file}:{line}:{column}: {reason}")]
    Syntax {
        /// The file name.
        file: String,
        /// Line, from 1.
        line: usize,
        /// Column, from 1.
        column: usize,
        /// What is wrong.
        reason: String,
    },
    /// A key that neither Flott nor Flink knows.
    #[error("{origin}: unknown key `{key}`; the nearest known key is `{nearest}`")]
    UnknownKey {
        /// The key as it was written.
        key: String,
        /// Where the key was set.
        origin: Origin,
        /// The most similar known key.
        nearest: String,
    },
    /// A `-D` argument that is neither a known key nor a pair.
    #[error("-D {word}: a setting is KEY=VALUE; the nearest known key is `{nearest}`")]
    NoPair {
        /// The argument.
        word: String,
        /// The most similar known key.
        nearest: String,
    },
    /// A key that appears twice in one text.
    #[error("{origin}: `{key}` is set twice, first at {first}; keep one of the two")]
    Duplicate {
        /// The key.
        key: String,
        /// The second occurrence.
        origin: Origin,
        /// The first occurrence.
        first: Origin,
    },
    /// A value that is invalid for its option.
    #[error("{origin}: bad value `{}` for `{}`: {}; expected {}", bad.value, bad.key, bad.reason, bad.expected)]
    BadValue {
        /// Where the value was set.
        origin: Origin,
        /// Key, value and what is wrong with it.
        bad: Box<BadValue>,
    },
    /// An environment variable that could mean several keys.
    #[error("environment variable {variable} could mean any of {}; set it in the file or with -D", candidates.join(", "))]
    AmbiguousVariable {
        /// Name of the variable.
        variable: String,
        /// The keys it could mean.
        candidates: Vec<String>,
    },
    /// A required option without a default is not set.
    #[error("`{key}` is not set; expected {expected}")]
    Missing {
        /// Its key.
        key: &'static str,
        /// The form of its value.
        expected: String,
    },
    /// Several of the above, in the order in which they were found.
    #[error("{} errors in the configuration:{}", .0.len(), .0.iter().map(|one| format!("\n  {one}")).collect::<String>())]
    Several(Vec<ConfigError>),
}

impl ConfigError {
    /// Combines the problems found while loading, if any, into one error.
    pub(super) fn from_problems(mut problems: Vec<ConfigError>) -> Result<(), ConfigError> {
        match problems.len() {
            0 => Ok(()),
            1 => Err(problems.remove(0)),
            _ => Err(ConfigError::Several(problems)),
        }
    }
}
