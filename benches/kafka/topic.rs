//! The address of a topic.

use serde::{Deserialize, Serialize};

/// A topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Topic {
    pub servers: String,
    pub topic: String,
}
