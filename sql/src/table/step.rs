//! One operation as a query over the steps before it, and a chain of them as one flat `WITH`.

use std::rc::{Rc, Weak};

use flott_planner::{Outline, STEP};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_syntax::{Action, Sources, ast};

use super::shared::Shared;
use crate::catalog::{Database, Path, Resolver, Space, quoted};
use crate::session::Session;
use crate::settings::Resolved;

/// A table that is used twice counts twice, as it does in the plan.
const STEPS_MAX: usize = 4000;

/// SQL with the steps that it reads. A mistake is kept until an operation can return it.
#[derive(Clone, Default)]
pub(super) struct Text {
    pub sql: String,
    pub inputs: Vec<Rc<Step>>,
    pub error: Option<String>,
}

impl Text {
    pub fn new(sql: &str) -> Self {
        Text::default().sql(sql)
    }

    pub fn failed(error: String) -> Self {
        Text { error: Some(error), ..Text::new("NULL") }
    }

    /// Appends words that are ours, or already quoted.
    pub fn sql(mut self, sql: &str) -> Self {
        self.sql += sql;
        self
    }

    pub fn text(mut self, other: Text) -> Self {
        self.inputs.extend(other.inputs);
        self.error = self.error.or(other.error);
        self.sql(&other.sql)
    }

    pub fn step(mut self, step: &Rc<Step>) -> Self {
        self.inputs.push(step.clone());
        self.sql(&quoted(&step.name))
    }

    pub fn list(self, items: impl IntoIterator<Item = Text>) -> Self {
        let add = |all: Text, (at, item)| all.sql(if at == 0 { "" } else { ", " }).text(item);
        items.into_iter().enumerate().fold(self, add)
    }

    /// A list after `words`, unless it is empty.
    pub fn clause(self, words: &str, items: impl IntoIterator<Item = Text>) -> Self {
        let mut items = items.into_iter().peekable();
        if items.peek().is_some() { self.sql(words).list(items) } else { self }
    }

    pub fn names(self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.list(names.into_iter().map(|name| Text::new(&quoted(name.as_ref()))))
    }
}

/// Quotes `catalog.database.name`, where a part may be in backticks.
pub(super) fn quoted_path(path: &str) -> String {
    let (mut parts, mut is_quoted, mut chars) = (vec![String::new()], false, path.chars().peekable());
    while let Some(c) = chars.next() {
        match c {
            '`' if !is_quoted || chars.next_if_eq(&'`').is_none() => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(String::new()),
            _ => parts.last_mut().into_iter().for_each(|part| part.push(c)),
        }
    }
    Vec::from_iter(parts.iter().map(|part| quoted(part))).join(".")
}

pub(super) struct Step {
    pub outline: Outline,
    name: String,
    owner: Weak<Shared>,
    sql: String,
    query: Box<ast::Query>,
    inputs: Vec<Rc<Step>>,
    /// With all before it.
    steps: usize,
    /// The tables and views that it read from catalogs, as they were defined.
    read: Vec<(Path, String)>,
    /// The database on which its names depend.
    home: Option<Database>,
}

/// Without recursion, since chains are long.
impl Drop for Step {
    fn drop(&mut self) {
        while let Some(input) = self.inputs.pop() {
            if let Some(mut last) = Rc::into_inner(input) {
                self.inputs.append(&mut last.inputs);
            }
        }
    }
}

/// Each step after its inputs, and once for each reader.
fn in_order(inputs: &[Rc<Step>]) -> Vec<&Step> {
    let (mut all, mut open) = (Vec::new(), Vec::from_iter(inputs));
    while let Some(step) = open.pop() {
        all.push(&**step);
        open.extend(&step.inputs);
    }
    all.reverse();
    all
}

fn as_query(sources: &mut Sources, name: &str, sql: &str) -> Result<Box<ast::Query>> {
    let mut commands = sources.commands(name, sql)?;
    match commands.pop().map(|command| command.action) {
        Some(Action::Query(query)) if commands.is_empty() => Ok(query),
        _ => Err(Error::user("this is not one query").with_remedy("give other statements to execute_sql")),
    }
}

fn with_inputs(query: &ast::Query, inputs: &[Rc<Step>]) -> Result<ast::Query> {
    if inputs.is_empty() {
        return Ok(query.clone());
    }
    let model = as_query(&mut Sources::default(), "", "WITH t AS (SELECT 1) SELECT 1")?.with;
    let mut with = model.ok_or_else(|| Error::internal("WITH was not parsed"))?;
    let model = with.cte_tables.remove(0);
    for step in in_order(inputs) {
        let alias = ast::TableAlias { name: ast::Ident::new(&step.name), ..model.alias.clone() };
        with.cte_tables.push(ast::Cte { alias, query: step.query.clone(), ..model.clone() });
    }
    Ok(ast::Query { with: Some(with), ..query.clone() })
}

impl Step {
    /// `is_relative` says that `text` may name tables without their database.
    pub fn new(
        shared: &Rc<Shared>,
        (session, settings): (&Session, &Resolved),
        operation: &str,
        text: Text,
        is_relative: bool,
    ) -> Result<Step> {
        let Text { sql, inputs, error } = text;
        let (owner, steps) =
            (Rc::downgrade(shared), inputs.iter().map(|input| input.steps).sum::<usize>() + 1);
        if let Some(error) = error {
            return Err(Error::user(error));
        } else if inputs.iter().any(|input| !input.owner.ptr_eq(&owner)) {
            return Err(Error::user("the tables belong to different table environments")
                .with_remedy("use one for a job"));
        } else if steps > STEPS_MAX {
            return Err(Error::user(format!("the table has more than {STEPS_MAX} operations"))
                .with_remedy("split the job"));
        }
        let query = as_query(&mut lock(&session.catalogs.sources), operation, &sql)?;
        let resolver = Resolver::new(&session.catalogs);
        let outlines = inputs.iter().map(|input| (input.name.clone(), input.outline.clone())).collect();
        let outline = match resolver.planner(settings).outline(&query, outlines) {
            Err(_) if !inputs.is_empty() => {
                let whole = with_inputs(&query, &inputs)?;
                Resolver::new(&session.catalogs).planner(settings).outline(&whole, Vec::new())?
            }
            outline => outline?,
        };
        // A server's definitions change by themselves.
        let read: Vec<_> = (resolver.found().map(|found| &found.written))
            .filter(|entry| entry.space() == Space::Relations)
            .filter(|entry| entry.is_temporary || session.catalogs.is_near(&entry.path.database.catalog))
            .map(|entry| (entry.path.clone(), entry.text()))
            .collect();
        let home =
            (is_relative && resolver.found().next().is_some()).then(|| session.catalogs.current.clone());
        let name = format!("{STEP}{}", shared.steps.replace(shared.steps.get() + 1));
        Ok(Step { outline, name, owner, sql, query, inputs, steps, read, home })
    }

    pub fn belongs_to(&self, shared: &Rc<Shared>) -> bool {
        self.owner.ptr_eq(&Rc::downgrade(shared))
    }

    /// The whole query. Its names are resolved again, so they must still mean the same.
    pub fn query(&self, session: &Session) -> Result<ast::Query> {
        for step in in_order(&self.inputs).into_iter().chain([self]) {
            if let Some(home) = step.home.as_ref().filter(|home| **home != session.catalogs.current) {
                return Err(Error::user(format!(
                    "a query of the table was defined in {home}, which is no longer the current database; USE it again"
                )));
            }
            for (path, text) in &step.read {
                if !session.catalogs.relation(path).is_ok_and(|entry| entry.text() == *text) {
                    return Err(Error::user(format!(
                        "'{}' was dropped or changed after the table was defined on it",
                        path.label()
                    ))
                    .with_remedy("keep it, and give the new one another name"));
                }
            }
        }
        with_inputs(&self.query, &self.inputs)
    }

    /// The whole query as text.
    pub fn sql(&self) -> String {
        let named = |step: &Step| Text::new(&format!("\n  {} AS ({}\n  )", quoted(&step.name), step.sql));
        let with = Text::default().clause("WITH", in_order(&self.inputs).into_iter().map(named));
        format!("{}\n{}", with.sql, self.sql).trim_start().into()
    }
}
