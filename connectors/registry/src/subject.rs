//! The name under which a schema is registered.

/// A schema's subject, following Confluent's subject name strategies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Subject {
    /// An explicit name.
    Named(String),
    /// The full name of the record: `com.acme.Order`.
    Record,
    /// Topic and full name of the record: `orders-com.acme.Order`.
    TopicRecord(String),
}

impl Subject {
    /// The values of a topic: `orders-value`. The usual choice.
    pub fn topic(topic: &str) -> Self {
        Subject::Named(format!("{topic}-value"))
    }

    /// The keys of a topic: `orders-key`.
    pub fn topic_key(topic: &str) -> Self {
        Subject::Named(format!("{topic}-key"))
    }

    /// The name, for a record with this full name.
    pub fn name(&self, record: &str) -> String {
        match self {
            Subject::Named(name) => name.clone(),
            Subject::Record => record.to_string(),
            Subject::TopicRecord(topic) => format!("{topic}-{record}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_are_named_as_other_clients_name_them() {
        let name = |subject: Subject| subject.name("com.acme.Order");
        assert_eq!(name(Subject::topic("orders")), "orders-value");
        assert_eq!(name(Subject::topic_key("orders")), "orders-key");
        assert_eq!(name(Subject::Record), "com.acme.Order");
        assert_eq!(name(Subject::TopicRecord("orders".into())), "orders-com.acme.Order");
        assert_eq!(name(Subject::Named("mine".into())), "mine");
    }
}
