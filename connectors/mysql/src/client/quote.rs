//! Names and literals that stay data under every `sql_mode`.

/// `` `name` ``. The server refuses a name with NUL.
pub fn name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// `` `database`.`table` ``.
pub fn table(database: &str, table: &str) -> String {
    format!("{}.{}", name(database), name(table))
}

/// A string literal.
pub fn text(text: &str) -> String {
    let mut out = String::new();
    write_text(text, false, &mut out);
    out
}

/// A literal of bytes.
pub fn bytes(bytes: &[u8]) -> String {
    let mut out = String::new();
    write_bytes(bytes, &mut out);
    out
}

/// With `has_escapes`, which [`Connection::has_escapes`](super::Connection::has_escapes) tells, backslashes are doubled.
/// Quotes are doubled in any case, so that a wrong `has_escapes` cannot end the literal.
#[inline]
pub fn write_text(text: &str, has_escapes: bool, out: &mut String) {
    let is_special = |byte: u8| matches!(byte, b'\'' | b'\\' | 0);
    if !text.bytes().fold(false, |found, byte| found | is_special(byte)) {
        out.push('\'');
        out.push_str(text);
    } else if has_escapes || !text.contains(['\\', '\0']) {
        out.push('\'');
        for letter in text.chars() {
            match letter {
                '\'' => out.push_str("''"),
                '\\' => out.push_str("\\\\"),
                '\0' => out.push_str("\\0"),
                _ => out.push(letter),
            }
        }
    } else {
        out.push_str("_utf8mb4 ");
        return write_bytes(text.as_bytes(), out);
    }
    out.push('\'');
}

pub fn write_bytes(bytes: &[u8], out: &mut String) {
    out.push_str("X'");
    flott_schema::encoding::write_hex(bytes, out);
    out.push('\'');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_ends_a_name_or_a_literal() {
        assert_eq!(table("a`b", "表;"), "`a``b`.`表;`");
        assert_eq!(text("it's"), "'it''s'");
        assert_eq!(text("\\'\0"), "_utf8mb4 X'5c2700'");
        let mut escaped = String::new();
        write_text("\\'\0", true, &mut escaped);
        assert_eq!(escaped, r"'\\''\0'");
    }
}
