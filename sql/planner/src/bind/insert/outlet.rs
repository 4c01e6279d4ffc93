//! A query whose rows go on as a DataStream.

use flott_schema::{Error, Result};
use flott_syntax::{Span, ast};
use flott_types::Column;
use flott_types::connector::{Changelog, TableInfo};

use crate::bind::Binder;
use crate::logical::{Rel, Role};
use crate::table::{Outlet, Sink};

/// The column that watermarks refer to. Of several, a window's time wins, and then the only one that is read.
fn event_time(rel: &Rel, read: &[usize]) -> Result<Option<usize>> {
    let mut times: Vec<usize> = (0..rel.width()).filter(|at| rel.fields[*at].role.is_row_time()).collect();
    let preferences: [&dyn Fn(&usize) -> bool; 2] =
        [&|at| rel.fields[*at].role == Role::WindowTime, &|at| read.contains(at)];
    for is_preferred in preferences {
        if times.iter().any(is_preferred) {
            times.retain(is_preferred);
        }
    }
    match times[..] {
        [one, other, ..] => Err(Error::user(format!(
            "both '{}' and '{}' are event times, but a record has one timestamp",
            rel.fields[one].name, rel.fields[other].name
        ))
        .with_remedy("drop one, or cast it to a TIMESTAMP(6)")),
        _ => Ok(times.pop()),
    }
}

impl Binder<'_> {
    pub fn outlet(&mut self, query: &ast::Query, outlet: Outlet) -> Result<(Sink, Rel)> {
        let Outlet { name, columns, key, write } = outlet;
        let rel = self.result(query)?;
        // Subqueries decide on updates and time attributes.
        let mut rel = self.settled(rel)?;
        if rel.updates && write.changelog() == Changelog::Append {
            rel = rel.as_inserts().ok_or_else(|| {
                Error::user("the table updates its rows, but a plain stream has only inserts").with_remedy(
                    "call to_changelog_stream or to_upsert_stream, aggregate by a window, or run in batch mode",
                )
            })?;
        }
        let time = event_time(&rel, &columns)?;
        let project = columns.into_iter().chain(time).map(|at| rel.column(at)).collect();
        let rel = rel.project(project);
        let columns = rel.fields.iter().map(|field| Column::new(&field.name, field.ty.clone())).collect();
        let sink = Sink {
            place: flott_dataflow::key::stable_hash(&name),
            info: TableInfo { name, columns, primary_key: key, ..TableInfo::default() },
            write,
            not_null: Vec::new(),
            on_conflict: None,
            is_key_implied: true,
            declared_key: Vec::new(),
            overwrites: None,
            span: Span::empty(),
        };
        Ok((sink, rel))
    }
}
