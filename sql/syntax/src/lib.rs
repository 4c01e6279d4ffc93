//! Flink's SQL dialect: text to statements.

mod definition;

pub use definition::*;
pub use sqlparser::ast;
pub use sqlparser::tokenizer::Span;
