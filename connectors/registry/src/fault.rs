//! Errors with a location in a message or record.

use std::fmt::{self, Display, Write};

#[derive(Debug)]
struct LocatedFault {
    /// Innermost first.
    path: Vec<PathSegment>,
    /// The byte offset, if any.
    byte: Option<usize>,
    why: String,
}

#[derive(Debug)]
enum PathSegment {
    Field(String),
    Item(usize),
}

/// An error and its location. Each enclosing part adds its name as the error propagates.
// Boxed, since it is rare and large.
#[derive(Debug)]
pub struct Fault(Box<LocatedFault>);

impl Fault {
    /// Creates an error with this reason.
    #[cold]
    pub fn new(why: impl Into<String>) -> Fault {
        Fault(Box::new(LocatedFault { path: Vec::new(), byte: None, why: why.into() }))
    }

    /// Sets the byte offset, unless already set.
    #[cold]
    pub fn at(mut self, byte: usize) -> Fault {
        self.0.byte.get_or_insert(byte);
        self
    }

    /// Adds the enclosing field.
    #[cold]
    pub fn in_field(mut self, name: &str) -> Fault {
        self.0.path.push(PathSegment::Field(name.into()));
        self
    }

    /// Adds the enclosing item's zero-based index.
    #[cold]
    pub fn in_item(mut self, at: usize) -> Fault {
        self.0.path.push(PathSegment::Item(at));
        self
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LocatedFault { path: parts, byte, why } = &*self.0;
        let mut path = String::new();
        for part in parts.iter().rev() {
            match part {
                PathSegment::Field(name) if path.is_empty() => path.push_str(name),
                PathSegment::Field(name) => write!(path, ".{name}")?,
                PathSegment::Item(at) => write!(path, "[{at}]")?,
            }
        }
        match (path.is_empty(), byte) {
            (true, None) => {}
            (true, Some(byte)) => write!(f, "byte {byte}: ")?,
            (false, None) => write!(f, "field '{path}': ")?,
            (false, Some(byte)) => write!(f, "field '{path}' (byte {byte}): ")?,
        }
        f.write_str(why)
    }
}

impl std::error::Error for Fault {}

impl serde::ser::Error for Fault {
    fn custom<T: Display>(why: T) -> Self {
        Fault::new(why.to_string())
    }
}

impl serde::de::Error for Fault {
    fn custom<T: Display>(why: T) -> Self {
        Fault::new(why.to_string())
    }
}
