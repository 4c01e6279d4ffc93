//! Errors in converting columns to a record.

use std::fmt;

use arrow_schema::DataType;

/// The cause of an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Only this record is bad; others may be valid.
    Record,
    /// The column does not match the type, so all records fail.
    Type,
    /// There is no such column.
    Missing(&'static str),
}

/// A value that cannot be converted to the requested type.
pub struct ValueError(Box<FaultDetails>);

struct FaultDetails {
    fault: Fault,
    message: String,
    /// Names of columns, the innermost first.
    path: Vec<String>,
    data_type: Option<String>,
}

impl ValueError {
    /// An error of one record.
    #[cold]
    pub fn record(message: impl Into<String>) -> Self {
        Self::new(Fault::Record, message.into())
    }

    /// An error of a column.
    #[cold]
    pub fn column_type(message: impl Into<String>) -> Self {
        Self::new(Fault::Type, message.into())
    }

    fn new(fault: Fault, message: String) -> Self {
        ValueError(Box::new(FaultDetails { fault, message, path: Vec::new(), data_type: None }))
    }

    /// Adds the column to the error.
    #[cold]
    pub fn in_column(mut self, name: &str, data_type: &DataType) -> Self {
        self.0.path.push(name.to_string());
        self.0.data_type.get_or_insert_with(|| data_type.to_string());
        self
    }

    /// The cause of the error.
    pub fn fault(&self) -> &Fault {
        &self.0.fault
    }
}

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FaultDetails { message, path, data_type, .. } = &*self.0;
        if !path.is_empty() {
            let path: Vec<&str> = path.iter().rev().map(String::as_str).collect();
            write!(f, "column '{}'", path.join("."))?;
            if let Some(data_type) = data_type {
                write!(f, " ({data_type})")?;
            }
            f.write_str(": ")?;
        }
        f.write_str(message)
    }
}

impl fmt::Debug for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for ValueError {}

impl serde::de::Error for ValueError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::record(message.to_string())
    }

    fn invalid_type(found: serde::de::Unexpected<'_>, expected: &dyn serde::de::Expected) -> Self {
        Self::column_type(format!("holds {found}, but the record expects {expected}"))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new(Fault::Missing(field), format!("there is no column '{field}'"))
    }
}
