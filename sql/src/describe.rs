//! What the dashboard shows of a job: its SQL and its operators' expressions, without secrets.

use flott::internal::coordinator::sql_description::{OperatorDescription, SqlDescription};
use flott_planner::Plan;
use flott_schema::Result;
use flott_schema::config::MASKED;
use flott_syntax::without_comments;

use crate::catalog::{Definition, Resolver};
use crate::{secrets, show};

/// Texts are not cut shorter than this.
const TEXT_BYTES_MIN: usize = 64;

/// Describes the job of the statement that `resolver` served.
pub fn job(statement: &str, resolver: &Resolver, plan: &Plan) -> Result<SqlDescription> {
    let mut has_secrets = false;
    // Comments go, because they often hold options that were once in use.
    let mut shown = |text: &str| {
        let text = without_comments(text);
        let masked = secrets::mask(&text);
        has_secrets |= masked != text;
        masked.trim().to_owned()
    };
    let mut used: Vec<_> = resolver.found().map(|found| &found.written).collect();
    used.sort_by_key(|entry| &entry.path);
    let mut definitions = Vec::new();
    for entry in used {
        match entry.definition {
            Definition::Table(_) => definitions.push(shown(&show::definition(entry)?)),
            Definition::View(..) => definitions.push(shown(&entry.text())),
            Definition::Function(_) => {}
        }
    }
    let statement = shown(statement);
    // The planner moves, folds and shortens literals, so a secret one cannot be recognized in its output.
    let described = |(name, detail): (String, &str)| match detail
        .split_once(|one: char| one == '\'' || one.is_ascii_digit())
    {
        Some((start, _)) if has_secrets => OperatorDescription { name, detail: format!("{start}{MASKED}") },
        _ => OperatorDescription { name, detail: detail.into() },
    };
    Ok(SqlDescription { statement, definitions, operators: plan.details().map(described).collect() })
}

/// The description as JSON that takes at most `room` bytes as a JSON string. The longest texts are cut first.
pub fn fitted(mut description: SqlDescription, room: usize) -> Result<Option<String>> {
    let mut limit = room;
    while limit >= TEXT_BYTES_MIN {
        let SqlDescription { statement, definitions, operators } = &mut description;
        let details = operators.iter_mut().map(|operator| &mut operator.detail);
        for text in definitions.iter_mut().chain(details).chain([statement]).filter(|text| text.len() > limit)
        {
            text.truncate(text.floor_char_boundary(limit - '…'.len_utf8()));
            text.push('…');
        }
        let text = serde_json::to_string(&description)?;
        if serde_json::to_string(&text)?.len() <= room {
            return Ok(Some(text));
        }
        limit = limit * 3 / 4;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use flott_planner::Catalog;
    use flott_syntax::Action;
    use flott_syntax::ast::{Ident, ObjectName};

    use super::*;
    use crate::session::{Session, on_large_stack};

    const TABLE: &str = "CREATE TABLE t (id INT, token STRING, url STRING) WITH ('connector' = 'datagen');";

    fn described(definitions: &str, query: &str) -> SqlDescription {
        let mut session = Session::new();
        session.execute(&format!("{TABLE} {definitions}")).unwrap();
        let work = move || {
            let command = session.parse("query", query)?.remove(0);
            let Action::Query(query) = &command.action else { panic!("{query}") };
            let (settings, resolver) = (session.settings.resolve()?, Resolver::new(&session.catalogs));
            let plan = resolver.planner(&settings).query(query)?;
            // Also describe a table that could not be read.
            let _ = resolver.find(&ObjectName::from(vec![Ident::new("u")]));
            job(&command.text, &resolver, &plan)
        };
        on_large_stack(work).unwrap()
    }

    #[test]
    fn operators_show_their_expressions() {
        let query = "SELECT id + 1 FROM t WHERE url LIKE 'a--%'";
        let description = described("", query);
        assert_eq!(description.statement, query);
        assert!(description.definitions[0].contains("'connector' = 'datagen'"), "{description:?}");
        let calc = description.operators.iter().find(|one| one.name.starts_with("Calc[")).unwrap();
        assert!(calc.detail.contains("where=[") && calc.detail.contains("'a--%'"), "{calc:?}");
    }

    #[test]
    fn no_secret_is_shown_wherever_it_stands() {
        let long = format!("SELECT url || 'postgres://ann:hunter2{}@db' FROM t", "x".repeat(50));
        for (definitions, query) in [
            ("CREATE TABLE u (n INT) WITH ('password' = 'hunter2')", "SELECT id FROM t"),
            ("CREATE TABLE u (n INT) WITH ('url' = 'postgres://ann:hunter2@db')", "SELECT id FROM t"),
            ("CREATE TABLE u (n INT) WITH ('a' = 'b' -- 'password' = 'hunter2'\n)", "SELECT id FROM t"),
            ("CREATE VIEW v AS SELECT id FROM t WHERE token = 'hunter2'", "SELECT id FROM v"),
            ("CREATE VIEW v AS SELECT /* it's hunter2 */ id FROM t", "SELECT id FROM v"),
            ("", "SELECT id -- the password is hunter2\nFROM t"),
            ("", "SELECT id FROM t WHERE token = 'hunter2'"),
            ("", "SELECT id FROM t /*+ OPTIONS('number-of-rows' = '1' -- 'password' = 'hunter2'\n) */"),
            ("", long.as_str()),
            (
                "CREATE TABLE u (s STRING, c AS s || 'ftp://ann:hunter2@host') WITH ('connector' = 'datagen')",
                "SELECT c FROM u",
            ),
        ] {
            let text = format!("{:?}", described(definitions, query));
            assert!(!text.contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn a_description_is_cut_to_its_room() {
        let whole = described("", &format!("SELECT id FROM t WHERE url <> '{}'", "\"é".repeat(2_000)));
        let within = |room| fitted(whole.clone(), room).unwrap();
        assert_eq!(serde_json::from_str::<SqlDescription>(&within(100_000).unwrap()).unwrap(), whole);
        for room in [1_000, 5_000, 20_000] {
            let text = within(room).unwrap();
            assert!(serde_json::to_string(&text).unwrap().len() <= room);
            let cut: SqlDescription = serde_json::from_str(&text).unwrap();
            assert!(cut.statement.starts_with("SELECT id FROM t") && cut.statement.ends_with('…'), "{text}");
        }
        assert_eq!(within(10), None);
    }
}
