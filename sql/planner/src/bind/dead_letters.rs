//! Binds the `INSERT` that `table.exec.dead-letter.table` implies, and tells connectors to send their bad rows there.

use std::collections::BTreeMap;
use std::rc::Rc;

use flott_dataflow::dead_letters::TABLE_PATH;
use flott_schema::{Error, Result};
use flott_syntax::{Action, ColumnKind, Insert, Sources, Span, Write};
use flott_types::Type;
use flott_types::connector::{TableConnector, TableInfo};

use super::binder::Binder;
use super::errors::unknown;
use crate::catalog::Object;
use crate::letter_scan::{self, COLUMNS, LetterConnector, NAME};
use crate::logical::{Field, Op, Rel};
use crate::table::{Sink, Source};

fn parsed(table: &str, columns: &str) -> Result<Insert> {
    let action = |text: String| {
        Sources::default().commands("", &text).ok().filter(|all| all.len() == 1)?.pop().map(|one| one.action)
    };
    // Only the name is taken from the setting's text.
    match (
        action(format!("DROP TABLE {table}")),
        action(format!("INSERT INTO t SELECT {columns} FROM `{NAME}`")),
    ) {
        (Some(Action::Drop { name, .. }), Some(Action::Writes(ref writes)))
            if let [Write::Insert(insert)] = &writes[..] =>
        {
            Ok(Insert { table: name, ..insert.clone() })
        }
        _ => Err(Error::configuration("that is no name of a table")),
    }
}

/// A `ROW`, as HBase has them, gets its fields by name too.
fn value(name: &str, ty: &Type) -> Result<String> {
    let value = match ty {
        Type::Row(fields) => {
            let fields = fields.iter().map(|field| value(&field.name, &field.ty));
            format!("ROW({})", fields.collect::<Result<Vec<_>>>()?.join(", "))
        }
        _ if COLUMNS.iter().any(|known| known.eq_ignore_ascii_case(name)) => {
            format!("`{}`", name.to_lowercase())
        }
        _ => return Err(unknown(Span::empty(), "column of a dead letter", name, COLUMNS.into_iter())),
    };
    Ok(format!("CAST({value} AS {ty})"))
}

impl Binder<'_> {
    /// The table with the option that sends its bad rows, unless it has a rule of its own for those.
    pub(super) fn sending_letters(
        &self,
        info: TableInfo,
        connector: &dyn TableConnector,
        side: &str,
    ) -> TableInfo {
        let (key, skips) = (letter_scan::option(side), format!("{side}.skip-bad-rows"));
        let is_own_rule = |(other, value): (&String, &String)| {
            *other == key
                || (*other == skips || other.ends_with("ignore-parse-errors"))
                    && value.eq_ignore_ascii_case("true")
        };
        if !self.sends_letters || info.options.iter().any(is_own_rule) {
            return info;
        }
        let mut sending = info.clone();
        sending.options.insert(key.clone(), TABLE_PATH.into());
        let is_declared = connector.options().into_iter().flatten().any(|spec| spec.key == key);
        let is_accepted = || {
            if side == "scan" { connector.scan(&sending).is_ok() } else { connector.write(&sending).is_ok() }
        };
        if is_declared && is_accepted() { sending } else { info }
    }

    /// The last statement of a job with these others.
    pub fn dead_letters(&mut self, table: &str, others: &[(Sink, Rel)]) -> Result<(Sink, Rel)> {
        // The statement has no place in any script.
        let placeless = |error: Error| {
            Error::configuration(error.to_string())
                .with_code(error.code())
                .at(format!("'table.exec.dead-letter.table' is '{table}'"))
        };
        self.sends_letters = false;
        let (sink, rel) =
            self.insert_letters(table, others.iter().all(|(_, rel)| rel.is_bounded)).map_err(placeless)?;
        let used =
            others.iter().map(|(other, _)| &other.info).chain(self.sources.iter().map(|source| &source.info));
        if used.into_iter().any(|other| other.name == sink.info.name) {
            return Err(placeless(Error::configuration(
                "the job also reads or writes that table; name another",
            )));
        }
        Ok((Sink { span: Span::empty(), ..sink }, rel))
    }

    fn insert_letters(&mut self, table: &str, is_bounded: bool) -> Result<(Sink, Rel)> {
        let (planner, info) = (self.planner, letter_scan::table(is_bounded));
        let Object::Table(definition) = planner.catalog.find(&parsed(table, "1")?.table)? else {
            return Err(Error::configuration("that is a view; name a table"));
        };
        let values = definition.columns.iter().filter_map(|column| match &column.kind {
            ColumnKind::Physical { ty, .. } | ColumnKind::Metadata { ty, is_virtual: false, .. } => {
                Some(value(&column.name.value, ty))
            }
            _ => None,
        });
        let insert = parsed(table, &values.collect::<Result<Vec<_>>>()?.join(", "))?;
        let fields =
            info.columns.iter().map(|column| Field::plain(&column.name, column.ty.clone())).collect();
        let source = Source::open(info, &LetterConnector, None, BTreeMap::new(), planner.settings)?;
        let scan = Rel::leaf(Op::Scan(Rc::new(source)), fields, planner.settings.is_batch);
        self.named.push((NAME.into(), Rel { is_bounded, updates: false, ..scan }));
        self.insert(&insert, false)
    }
}
