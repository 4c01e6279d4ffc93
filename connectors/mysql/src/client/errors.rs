//! The server's errors, by who can cure them.

use flott_schema::{Error, ErrorCode, ErrorKind};

use super::Reader;

/// The number of an error packet, and its error. `server` is like `MySQL at db:3306`.
pub fn read(server: &str, packet: &[u8]) -> (u16, Error) {
    let mut reader = Reader(packet.get(1..).unwrap_or_default());
    let code = reader.number(2).unwrap_or_default() as u16;
    let state =
        if reader.0.starts_with(b"#") { reader.take(6).map_or(&[][..], |state| &state[1..]) } else { &[] };
    let (kind, remedy) = judge(code, state);
    let said = String::from_utf8_lossy(reader.0);
    let specific = match code {
        1044 | 1045 | 1142 | 1143 | 1227 | 1370 | 1698 => ErrorCode::AccessDenied,
        1049 | 1054 | 1146 => ErrorCode::NotFound,
        _ => kind.code(),
    };
    let error = Error::new(kind, format!("{server} says: {} (error {code})", said.trim_end()));
    (code, error.with_code(specific).about(server).with_remedy(remedy))
}

fn judge(code: u16, state: &[u8]) -> (ErrorKind, &'static str) {
    use ErrorKind::{BadInput, Configuration, Io};
    match code {
        1045 | 1698 => (Configuration, "check the user name and the password"),
        1820 | 1862 => (Configuration, "give the user a new password with ALTER USER"),
        3118 | 3955 | 4151 => (Configuration, "unlock the account with ALTER USER"),
        1044 | 1142 | 1143 | 1227 | 1370 => (Configuration, "GRANT the right to the user"),
        1129 | 1130 => (Configuration, "let the user connect from this host"),
        3159 => (Configuration, "turn on TLS"),
        1046 | 1049 => (Configuration, "check the name of the database"),
        1146 => (Configuration, "check the name of the table, or create it"),
        1054 => (Configuration, "add the column on the server, or remove it from the table's declaration"),
        1364 => (Configuration, "declare the column, or give it a default on the server"),
        1906 | 3105 => (Configuration, "leave the generated column out"),
        1153 | 1301 => (Configuration, "raise the server's max_allowed_packet"),
        1197 => (Configuration, "write fewer rows at once, or raise the server's max_binlog_cache_size"),
        1043 | 1251 => (Configuration, "check the user's authentication plugin"),
        1040 | 1203 | 1226 | 1461 => (Io, "close other connections, or raise the server's limit"),
        1290 | 1792 | 1836 | 1874 => (Io, "if the server is read-only, connect to the primary"),
        3 | 1021 | 1026 | 1030 | 1114 | 3675 => (Io, "check the free space on the server's disks"),
        1205 | 1213 | 3058 | 3572 => (Io, "look for other transactions that lock the same rows"),
        1969 | 3024 => (Io, "raise the server's time limit for statements"),
        // Shutdowns, killed sessions, lack of memory, concurrent DDL, and conflicts in a cluster.
        1020 | 1028 | 1037 | 1041 | 1047 | 1053 | 1135 | 1180 | 1181 | 1206 | 1317 | 1412 | 1598 | 1615
        | 1637 => (Io, ""),
        1927 | 2002 | 2003 | 2006 | 2013 | 3032 | 3100 | 3101 | 3168 | 3169 | 4031 => (Io, ""),
        // Those of TiDB and ProxySQL.
        8002 | 8022 | 8027 | 8028 | 9001..=9007 => (Io, ""),
        1062 | 1586 => (BadInput, "to replace the row, declare that key as the PRIMARY KEY"),
        1118 | 1265 | 1292 | 1366 | 1367 | 1526 | 1644 | 1748 | 3819 | 3854 | 3988 | 4025 => (BadInput, ""),
        _ => match state.get(..2) {
            Some(b"08" | b"40") => (Io, ""),
            Some(b"22" | b"23") => (BadInput, ""),
            _ => (Configuration, ""),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_decides_before_the_state() {
        let kind = |code: u16, state: &str| {
            read("s", &[&[0xff][..], &code.to_le_bytes(), state.as_bytes(), b"text"].concat()).1.kind()
        };
        assert_eq!(kind(1153, "#08S01"), ErrorKind::Configuration);
        assert_eq!(kind(1158, "#08S01"), ErrorKind::Io);
        assert_eq!(kind(1040, ""), ErrorKind::Io);
        assert_eq!(kind(1406, "#22001"), ErrorKind::BadInput);
        assert_eq!(kind(1064, "#42000"), ErrorKind::Configuration);
    }
}
