//! Errors as `--json` prints them.

use flott_schema::Error;
use serde_json::{Value, json};

pub(crate) fn to_json(error: &Error) -> Value {
    let mut object = json!(error.labels());
    object["message"] = error.to_string().into();
    object
}

/// Prints one line on standard error, since scripts take all of standard output for a result.
pub fn report_as_json(error: &Error) {
    eprintln!("{}", json!({ "error": to_json(error) }));
}
