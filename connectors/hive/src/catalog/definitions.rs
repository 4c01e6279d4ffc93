//! Flott's own definitions, in the parameters of a view that has no folder and that Hive cannot query.
//!
//! Many metastores keep parameters in Latin-1 columns of 4,000 characters, so the text is escaped to ASCII and cut into parts.

use flott_metastore::Table;
use flott_schema::{Error, Result};
use flott_types::catalog::Definition;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

const VERSION: &str = "flott.version";
const KIND: &str = "flott.kind";
const PARTS: &str = "flott.statement.parts";
const HOME: [&str; 2] = ["flott.home.catalog", "flott.home.database"];
const PART_BYTES: usize = 3900;

pub fn is_ours(table: &Table) -> bool {
    table.parameters.contains_key(VERSION)
}

pub fn is_table(table: &Table) -> bool {
    table.parameters.get(KIND).is_some_and(|kind| kind == "table")
}

pub fn write(definition: &Definition, table: &mut Table) {
    let (statement, kind) =
        (escape(&definition.statement), if definition.is_view { "view" } else { "table" });
    let parameters = &mut table.parameters;
    parameters.retain(|key, _| !key.starts_with("flott."));
    let parts = statement.as_bytes().chunks(PART_BYTES);
    parameters.extend(
        [(VERSION, "1"), (KIND, kind), (PARTS, &parts.len().to_string())]
            .map(|(key, value)| (key.into(), value.into())),
    );
    parameters.extend(
        parts
            .enumerate()
            .map(|(at, part)| (format!("flott.statement.{at}"), String::from_utf8_lossy(part).into())),
    );
    let home = HOME.into_iter().zip([&definition.home.0, &definition.home.1]);
    parameters.extend(home.filter_map(|(key, name)| Some((key.into(), escape(name.as_ref()?)))));
    let text = Some(format!("/* a {kind} of Flott */"));
    (table.view_original_text, table.view_expanded_text) = (text.clone(), text);
}

pub fn read(table: &Table) -> Result<Definition> {
    let get = |key: &str| table.parameters.get(key).map(String::as_str);
    if get(VERSION) != Some("1") {
        return Err(
            Error::configuration("a newer version of Flott has defined it").with_remedy("upgrade Flott")
        );
    }
    let statement = || {
        let parts = (0..get(PARTS)?.parse::<u32>().ok()?).map(|at| get(&format!("flott.statement.{at}")));
        unescape(&parts.collect::<Option<String>>()?)
    };
    let statement = statement().ok_or_else(|| {
        Error::configuration("its parameters 'flott.statement.*' are damaged")
            .with_remedy("drop it, and create it again")
    })?;
    let mut definition = Definition::new(statement, !is_table(table));
    definition.home = HOME.map(|key| unescape(get(key)?)).into();
    Ok(definition)
}

fn escape(text: &str) -> String {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_statement_is_kept_in_short_parts_of_ascii() {
        let (mut table, long) = (Table::default(), Definition::new("名 100%\0\n".repeat(2000), false));
        for definition in [long, Definition::new("short".into(), true)] {
            write(&definition, &mut table);
            assert!(table.parameters.values().all(|value| value.is_ascii() && value.len() < 4000));
            assert_eq!(read(&table).unwrap(), definition);
        }
        assert_eq!(table.parameters.len(), 4);
    }

    #[test]
    fn the_first_version_still_opens() {
        let frozen = [
            ("flott.version", "1"),
            ("flott.kind", "view"),
            ("flott.statement.parts", "2"),
            ("flott.statement.0", "CREATE VIEW v AS%0ASELECT '%E5%9"),
            ("flott.statement.1", "0%8D%25'"),
            ("flott.home.database", "shop"),
        ];
        let mut table = Table {
            parameters: frozen.map(|(key, value)| (key.into(), value.into())).into(),
            ..Table::default()
        };
        let Definition { statement, is_view, home, .. } = read(&table).unwrap();
        assert_eq!(
            (&*statement, is_view, home),
            ("CREATE VIEW v AS\nSELECT '名%'", true, (None, Some("shop".into())))
        );
        table.parameters.remove("flott.statement.1");
        assert!(read(&table).unwrap_err().message().contains("damaged"));
    }
}
