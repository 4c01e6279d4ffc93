//! The error of a NULL in a sink's `NOT NULL` column.

use flott_schema::{Error, ErrorCode};

pub fn null_error(table: &str, column: &str) -> Error {
    Error::bad_input(format!("column '{column}' of table '{table}' is NOT NULL, but the query gives NULL"))
        .with_code(ErrorCode::NullValue)
        .about(column)
        .with_remedy("filter such rows out, or SET 'table.exec.sink.not-null-enforcer' = 'DROP'")
}

/// That error with its labels, if `$REQUIRE` has failed with its text.
pub fn as_null_error(error: &Error) -> Option<Error> {
    let (column, rest) = error.message().strip_prefix("column '")?.split_once("' of table '")?;
    Some(null_error(rest.rsplit_once("' is NOT NULL")?.0, column))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_gives_back_the_labels() {
        let error = null_error("it's", "name");
        let required = ErrorCode::InvalidValue.error(error.to_string());
        assert_eq!(as_null_error(&required).unwrap().labels(), error.labels());
        assert!(as_null_error(&ErrorCode::InvalidValue.error("column 'a' is odd")).is_none());
    }
}
