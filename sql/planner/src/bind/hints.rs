//! The `LOOKUP` and `STATE_TTL` hints of a `SELECT`.

use std::collections::BTreeMap;
use std::mem::replace;

use flott_schema::Result;
use flott_schema::config::parse_duration;
use flott_syntax::{ast, located, lookup_hints, state_ttl_hints};

use super::binder::Binder;
use super::calls::last_name;
use super::errors::error;
use super::names::Names;
use crate::former::Feature;
use crate::logical::Rel;
use crate::lookup::Hint;

/// A thousand years, so that adding it to a time cannot overflow.
const TTL_MAX_MS: u128 = 365_000 * 86_400_000;

/// Whether a hint means a table. Once a table has an alias, only that counts.
fn is_named(hinted: &str, names: &Names) -> bool {
    let parts: Vec<String> = hinted.split('.').map(String::from).collect();
    names.has_table(hinted) || parts.split_last().is_some_and(|(table, before)| names.is_in(before, table))
}

impl Binder<'_> {
    /// The `FROM` of a `SELECT`, with its hints. If it is one table, also the time to live of an aggregate over it.
    pub(super) fn hinted_from(&mut self, select: &ast::Select) -> Result<(Rel, Names, Option<i64>)> {
        let span = select.select_token.0.span;
        let hints = lookup_hints(select).into_iter().map(|options| Ok((Hint::new(&options)?, false)));
        let hints = hints.collect::<Result<_>>().map_err(|error| located(span, error))?;
        let mut ttls = BTreeMap::new();
        // The releases of the former planner ran a statement whatever these hints said.
        let is_strict = self.planner.settings.has(Feature::StrictHints);
        // A hint would split their multi-joins, whose state could then not be restored.
        let applies =
            |text: &str| is_strict || !self.planner.settings.uses_multi_join && parse_duration(text).is_ok();
        for (table, text) in state_ttl_hints(select).into_iter().filter(|(_, text)| applies(text)) {
            let ttl = parse_duration(&text)
                .map_err(|why| error(span, format!("the STATE_TTL of '{table}' is '{text}': {why}")))?;
            ttls.insert(table, ttl.as_nanos().div_ceil(1_000_000).min(TTL_MAX_MS) as i64);
        }
        let enclosing = (replace(&mut self.hints, hints), replace(&mut self.ttls, ttls));
        let (rel, names) = self.tolerated_from(&select.from)?;
        let ttl_ms = self.ttl_of(&names);
        let (hints, ttls) = (replace(&mut self.hints, enclosing.0), replace(&mut self.ttls, enclosing.1));
        let lookup = hints.iter().find(|(hint, is_used)| !is_used && !names.has_table(&hint.table));
        let ttl = ttls.keys().find(|table| is_strict && !is_named(table, &names));
        match lookup.map(|(hint, _)| ("LOOKUP", &hint.table)).or(ttl.map(|table| ("STATE_TTL", table))) {
            None => Ok((rel, names, ttl_ms)),
            Some((hint, table)) => Err(error(
                span,
                format!("the {hint} hint names '{table}', which is not in this FROM; give the table's alias"),
            )),
        }
    }

    /// The hinted time to live for the input of a join or aggregate. The result of a join has none.
    pub(super) fn ttl_of(&self, input: &Names) -> Option<i64> {
        let is_one_table = input.iter().all(|name| name.table == input[0].table);
        self.ttls.iter().find(|(table, _)| is_one_table && is_named(table, input)).map(|(_, ms)| *ms)
    }

    /// The first hint for a table of a lookup join.
    pub(super) fn hint(&mut self, name: &ast::ObjectName, alias: Option<&ast::TableAlias>) -> Hint {
        let is_meant = |table: &str| {
            alias.is_some_and(|alias| alias.name.value == table)
                || table.rsplit('.').next() == Some(last_name(name))
        };
        let mut meant = self.hints.iter_mut().filter(|(hint, _)| is_meant(&hint.table)).collect::<Vec<_>>();
        meant.iter_mut().for_each(|(_, is_used)| *is_used = true);
        meant.first().map(|(hint, _)| hint.clone()).unwrap_or_default()
    }
}
