//! What an error of the server means.

use flott_connectors::bad_record::excerpt;
use flott_schema::{Error, ErrorCode, ErrorKind};

use crate::sql;

const TEXT_CHARS_MAX: usize = 600;

/// An error as the server or a proxy reports it.
pub struct Fault {
    status: u16,
    /// ClickHouse's; 0 if the answer is not its own.
    code: u32,
    text: String,
}

impl Fault {
    /// `code` is that of the header, if there is one.
    pub fn new(status: u16, code: Option<u32>, body: &[u8]) -> Self {
        let other = || Fault { status, code: code.unwrap_or(0), text: excerpt(body) };
        Fault::within(body).map_or_else(other, |fault| Fault { status, ..fault })
    }

    /// The first error in these bytes. One that follows rows comes with the status 200.
    pub fn within(bytes: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(bytes);
        text.match_indices("Code: ").find_map(|(at, label)| {
            let line = text[at..].lines().next()?;
            let code = line[label.len()..].split(['.', ',']).next()?.parse().ok()?;
            line.contains("xception").then(|| Fault {
                status: 200,
                code,
                text: line.chars().take(TEXT_CHARS_MAX).collect(),
            })
        })
    }

    /// The server has refused an insert before it wrote anything, and will take it later.
    pub fn is_overload(&self) -> bool {
        // Too many parts, queries or connections; no memory; no disk space; a replica without its Keeper; CPU.
        matches!(self.code, 252 | 202 | 203 | 241 | 243 | 242 | 745)
            && !self.text.contains("partitions for single")
    }

    /// The database and table whose `CONSTRAINT` a row fails.
    pub fn violated(&self) -> Option<(String, String)> {
        let (_, rest) = self.text.split_once("Constraint ").filter(|_| self.code == 469)?;
        let (database, rest) = sql::word(sql::word(rest).1.strip_prefix(" for table ")?);
        Some((database, sql::word(rest.strip_prefix('.')?).0))
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// It is never a bad row: skipping those would drop all rows. `what` names the table.
    pub fn error(&self, what: &str) -> Error {
        use ErrorKind::{Configuration, Io};
        let (kind, remedy) = match (self.code, self.status) {
            // A proxy may repeat the credentials.
            (192..=194 | 516, _) | (0, 401) => {
                return Error::configuration(format!("{what}: the login is refused"))
                    .with_code(ErrorCode::AccessDenied)
                    .with_remedy("check 'username' and 'password'");
            }
            (252, _) if self.is_overload() => (
                Io,
                "let merges catch up: insert larger blocks less often, from fewer tasks, into fewer partitions",
            ),
            (252, _) => (Configuration, "partition the table more coarsely"),
            (243, _) => (Io, "free disk space"),
            _ if self.is_overload() => (Io, "check the server's health and load"),
            (117, _) if self.text.contains("Type of '") => (Io, "the table has been altered"),
            (60 | 81, _) => (Configuration, "create the table, or correct 'database-name' and 'table-name'"),
            (164 | 195 | 291 | 497, _) => (Configuration, "grant the user this right"),
            (469, _) => {
                (Configuration, "only the constraints of the table itself make bad rows, so drop this one")
            }
            (115 | 452, _) => (Configuration, "check 'properties.*', the URL and the user's profile"),
            // Sockets, timeouts, cancelled queries, quotas, replicas, quorums, Keeper, remote disks and locks.
            (
                3 | 32 | 95 | 96 | 159 | 160 | 198 | 201 | 209 | 210 | 216 | 225 | 236 | 244 | 254 | 279
                | 285 | 286 | 289 | 297 | 319 | 341 | 369 | 394 | 425 | 439 | 473 | 499 | 519 | 667 | 722
                | 735 | 999 | 1000,
                _,
            )
            | (0, 408 | 429 | 500..) => (Io, "check the server's health and load"),
            // A request that was cut off.
            (33 | 354, _) => (Io, "check the network"),
            (0, 413) => (Configuration, "let the proxy take requests of 64 MB"),
            (0, _) => (Configuration, "check that 'url' has the port of HTTP, such as 8123"),
            _ => (Configuration, "check the table's definition and options"),
        };
        let status = if self.code == 0 { format!(" (status {})", self.status) } else { String::new() };
        let specific = match self.code {
            164 | 195 | 291 | 497 => ErrorCode::AccessDenied,
            60 | 81 => ErrorCode::NotFound,
            _ => kind.code(),
        };
        Error::new(kind, format!("{what}: {}{status}", self.text)).with_code(specific).with_remedy(remedy)
    }
}

#[cfg(test)]
mod tests {
    use ErrorKind::*;

    use super::*;

    #[test]
    fn codes_decide_what_is_retried() {
        for (status, code, body, expected) in [
            (500, None, "Code: 252, e.displayText() = DB::Exception: Too many parts (300)", Io),
            (
                500,
                None,
                "Code: 252. DB::Exception: Too many partitions for single INSERT block",
                Configuration,
            ),
            (404, Some(60), "Code: 60. DB::Exception: Table `Code: 252.` does not exist", Configuration),
            (200, Some(209), "", Io),
            (503, None, "<html>", Io),
            (400, None, "Port 9000 is for clickhouse-client program", Configuration),
        ] {
            assert_eq!(Fault::new(status, code, body.as_bytes()).error("t").kind(), expected, "{body}");
        }
    }
}
