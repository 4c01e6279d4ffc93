//! The server's errors: who can cure them, and how.

use flott_schema::{Error, ErrorCode, ErrorKind};

use super::Bytes;

/// An `ErrorResponse`.
#[derive(Clone, Debug, Default)]
pub struct ServerError {
    /// The SQLSTATE.
    pub code: String,
    pub message: String,
    pub detail: String,
    pub hint: String,
    /// Where it happened, such as the line and column of a `COPY`.
    pub context: String,
    /// Whether the server has ended the session.
    pub is_fatal: bool,
}

impl ServerError {
    pub(super) fn parse(body: &[u8]) -> Self {
        let (mut error, mut body) = (ServerError::default(), Bytes(body));
        while let (Some([field]), Some(text)) = (body.array(), body.text()) {
            match field {
                b'C' => error.code = text,
                b'M' => error.message = text,
                b'D' => error.detail = text,
                b'H' => error.hint = text,
                b'W' => error.context = text,
                b'V' => error.is_fatal = text != "ERROR",
                _ => {}
            }
        }
        error
    }

    fn kind_and_remedy(&self) -> (ErrorKind, &'static str) {
        use ErrorKind::{BadInput, Configuration, Io};
        match (self.code.get(..2).unwrap_or_default(), self.code.as_str()) {
            (_, "28P01") => (Configuration, "check 'username' and 'password'"),
            ("28", _) => (Configuration, "check 'username', and the server's pg_hba.conf"),
            (_, "3D000") => (Configuration, "check the name of the database"),
            (_, "42501") => (Configuration, "GRANT the right to the user"),
            (_, "42P01" | "3F000") => (Configuration, "create it, or correct the table's name"),
            (_, "42703") => (Configuration, "add the column, or remove it from the declaration"),
            (_, "42P10") => (Configuration, "the PRIMARY KEY needs a unique index on the same columns"),
            (_, "25006") => (Io, "the server is read-only; connect to the primary"),
            (_, "53100") => (Io, "free space on the server's disk"),
            (_, "53300") => (Io, "close other connections, or raise the server's limit"),
            (_, "57014") => (Io, "check statement_timeout and the server's load"),
            (_, "55P03" | "55006" | "25P03" | "25P04") | ("08" | "40" | "53" | "57" | "58", _) => (Io, ""),
            // `P0001` is a trigger's refusal, and `54000` a value too large for an index.
            (_, "P0001" | "54000") | ("21" | "22" | "23" | "44", _) if !self.is_fatal => (BadInput, ""),
            ("XX", _) => (Io, "see the server's log"),
            _ => (Configuration, ""),
        }
    }

    /// `server` is like `PostgreSQL at db:5432`.
    pub fn to_error(&self, server: &str) -> Error {
        let (kind, remedy) = self.kind_and_remedy();
        let mut text = format!("{server} says: {} (SQLSTATE {})", shortened(&self.message), self.code);
        let clause = |text: &str| shortened(text.trim_end_matches('.'));
        if !self.detail.is_empty() {
            text = format!("{text}; {}", clause(&self.detail));
        }
        let remedy = clause(if remedy.is_empty() { &self.hint } else { remedy });
        let specific = match &*self.code {
            "28000" | "28P01" | "42501" => ErrorCode::AccessDenied,
            "3D000" | "3F000" | "42P01" | "42703" => ErrorCode::NotFound,
            _ => kind.code(),
        };
        Error::new(kind, text).with_code(specific).about(server).with_remedy(remedy)
    }
}

/// The server quotes values of any length.
fn shortened(text: &str) -> String {
    text.char_indices().nth(400).map_or(text.into(), |(end, _)| format!("{}...", &text[..end]))
}
