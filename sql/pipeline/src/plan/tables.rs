//! Matches the tables of the source with their targets.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flott_cdc::follow::SourceTable;
use flott_connector_base::mirror::{Field, Mirror, TableName};
use flott_expr::{Expr, ExprKind};
use flott_schema::{Error, Result};
use flott_types::Type;

use super::shape::Shape;
use super::types::{is_long_number, is_untyped, wider};
use crate::definition::{Pipeline, Transform};

/// A capture's start compares each table with each.
const TABLES_MAX: usize = 5000;

/// A table of the source, on its way to one target.
#[derive(Clone, Debug)]
pub struct Link {
    pub source: Arc<SourceTable>,
    /// An estimate.
    pub rows: u64,
    pub target: usize,
    pub shape: Shape,
    /// Whether its route merges tables.
    pub is_shard: bool,
}

impl Link {
    /// The target's names for a column of the source.
    pub fn copies_of(&self, name: &str) -> impl Iterator<Item = &String> {
        let at = self.source.columns.iter().position(|column| column.field.name == name);
        let is_copy = move |expr: &Expr| matches!(expr.kind, ExprKind::Column(own) if Some(own) == at);
        self.shape.columns.iter().filter(move |(_, expr)| is_copy(expr)).map(|(field, _)| &field.name)
    }

    pub fn warnings(&self, shares_targets: bool) -> impl Iterator<Item = String> {
        let SourceTable { name, left_out, .. } = &*self.source;
        let of_filter = (shares_targets && self.shape.filter.is_some()).then(|| {
            format!(
                "table '{name}': a change of a row that its filter refuses deletes that key in the shared target; \
                 so no other pipeline may write those keys"
            )
        });
        let of_columns = left_out.iter().map(move |column| {
            format!("table '{name}': '{column}' is not copied, since the log lacks generated columns")
        });
        of_columns.chain(of_filter)
    }
}

/// What a target is to hold.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Wanted {
    pub name: TableName,
    pub columns: Vec<Field>,
    pub key: Vec<String>,
    pub partition_keys: Vec<String>,
    pub options: BTreeMap<String, String>,
    /// The dates, times and decimals that can pass as their server's text, which also spells `infinity`, `NaN`
    /// and zero dates.
    pub verbatim: Vec<String>,
    /// Whether the source is of the target's kind, and so passes on its own types.
    pub has_native_types: bool,
    /// The columns that are text or bytes only because the shards' types differ.
    pub mixed: Vec<String>,
}

/// A table that the file asks for, and that is not copied.
#[derive(Clone, Debug)]
pub struct Skipped {
    pub name: TableName,
    pub why: String,
    /// Whether it is a mistake that keeps a job from starting.
    pub is_obstacle: bool,
}

#[derive(Default)]
pub struct Plan {
    pub links: Vec<Link>,
    pub targets: Vec<Wanted>,
    pub skipped: Vec<Skipped>,
    /// By the identity of each target: its position, its first source, and whether it takes others.
    taken: HashMap<String, (usize, TableName, bool)>,
}

/// By the names that gh-ost, pt-online-schema-change, Spirit, LHM and Vitess give to theirs.
fn is_of_migration_tool(table: &str) -> bool {
    table.starts_with('_')
        && ["_gho", "_ghc", "_del", "_new", "_old", "_chkpnt", "_vrepl"]
            .iter()
            .any(|end| table.ends_with(end))
        || ["lhmn_", "lhma_", "__osc_", "_vt_"].iter().any(|start| table.starts_with(start))
}

/// The names that the routes give a table. Each has whether its route merges tables, if it has one.
fn routed(pipeline: &Pipeline, source: &TableName) -> Vec<(TableName, Option<bool>)> {
    let all = pipeline.routes.iter().filter_map(|route| Some((route.target(source)?, Some(route.merges))));
    let mut routed = Vec::from_iter(all.take(if pipeline.takes_first_route { 1 } else { usize::MAX }));
    routed.extend(routed.is_empty().then(|| (source.clone(), None)));
    routed
}

impl Skipped {
    /// Those that it would have.
    pub fn targets(&self, pipeline: &Pipeline, mirror: &dyn Mirror) -> Vec<TableName> {
        let named = |(name, merges): (_, Option<bool>)| Some(mirror.name(&name, merges.is_some()).ok()?.0);
        routed(pipeline, &self.name).into_iter().filter_map(named).collect()
    }
}

impl Plan {
    /// Of two tables that collide, the first in `sources` is copied.
    pub fn new(pipeline: &Pipeline, mirror: &dyn Mirror, sources: Vec<(SourceTable, u64)>) -> Result<Plan> {
        if sources.len() > TABLES_MAX {
            return Err(Error::configuration(format!(
                "{} tables match, but a pipeline copies {TABLES_MAX} at most",
                sources.len()
            ))
            .with_remedy("divide them among several")
            .at(&pipeline.tables_place));
        }
        let mut plan = Plan::default();
        for (source, rows) in sources {
            let name = source.name.clone();
            let (why, is_obstacle) = match plan.add(pipeline, mirror, Arc::new(source), rows) {
                Ok(None) => continue,
                Ok(Some(why)) => (why.into(), false),
                Err(error) => (error.to_string(), true),
            };
            plan.skipped.push(Skipped { name, why, is_obstacle });
        }
        Ok(plan)
    }

    /// Returns why the table is left out, if it is.
    fn add(
        &mut self,
        pipeline: &Pipeline,
        mirror: &dyn Mirror,
        source: Arc<SourceTable>,
        rows: u64,
    ) -> Result<Option<&'static str>> {
        if is_of_migration_tool(&source.name.table) {
            return Ok(Some("its name is that of a migration tool's working copy"));
        }
        let transform = pipeline.transforms.iter().find(|transform| transform.matches(&source.name));
        if source.key.is_empty() && transform.is_none_or(|transform| transform.key.is_none()) {
            return Ok(Some("it has no key; give it a primary key, or 'primary-keys' in a transform"));
        }
        if !source.obstacles.is_empty() {
            let each = Vec::from_iter(source.obstacles.iter().map(|one| one.trim_end_matches(';')));
            return Err(
                Error::configuration(each.join("; ")).with_remedy("or add the table to 'tables.exclude'")
            );
        }
        let mut ways = Vec::<(Wanted, Shape, String, bool, bool)>::new();
        for (name, merges) in routed(pipeline, &source.name) {
            let (name, identity) = mirror.name(&name, merges.is_some())?;
            let is_same_server = pipeline.sink.place.as_ref().is_some_and(|place| {
                let own = pipeline.upstream.place();
                *place == own || place.starts_with(&format!("{own}/"))
            });
            if is_same_server && pipeline.wants(&name) {
                return Err(Error::configuration(format!(
                    "its target '{name}' is among the source's tables"
                ))
                .with_remedy("route it to a schema that 'tables' does not match"));
            }
            let shape = Shape::new(&source, transform, merges == Some(true), pipeline.zone)?;
            let wanted = wanted(pipeline, mirror, name, &shape, transform)?;
            let takes_others =
                merges.is_some() && (merges == Some(true) || transform.is_some_and(|one| one.key.is_some()));
            self.check_collision(&wanted, &identity, takes_others)?;
            if ways.iter().all(|way| way.2 != identity) {
                ways.push((wanted, shape, identity, takes_others, merges == Some(true)));
            }
        }
        for (wanted, shape, identity, takes_others, is_shard) in ways {
            let target = match self.taken.entry(identity) {
                Entry::Vacant(entry) => {
                    self.targets.push(wanted);
                    entry.insert((self.targets.len() - 1, source.name.clone(), takes_others)).0
                }
                Entry::Occupied(entry) => {
                    merge(&mut self.targets[entry.get().0], wanted);
                    entry.get().0
                }
            };
            self.links.push(Link { source: source.clone(), rows, target, shape, is_shard });
        }
        Ok(None)
    }

    fn check_collision(&self, wanted: &Wanted, identity: &str, takes_others: bool) -> Result<()> {
        let Some((at, first, is_open)) = self.taken.get(identity) else { return Ok(()) };
        let other = &self.targets[*at];
        if !(*is_open && takes_others) {
            return Err(Error::configuration(format!("it collides with '{first}' in the target, as '{}'", other.name))
                .with_remedy("route one to another name; to merge them, name both in the 'source-table' of one route, or give them 'primary-keys'"));
        }
        if other.key != wanted.key {
            return Err(Error::configuration(format!(
                "it has another key than '{first}', with which it is merged"
            ))
            .with_remedy("give both the same 'primary-keys' in a transform"));
        }
        Ok(())
    }
}

fn wanted(
    pipeline: &Pipeline,
    mirror: &dyn Mirror,
    name: TableName,
    shape: &Shape,
    transform: Option<&Transform>,
) -> Result<Wanted> {
    let (traits, dialect) = (mirror.traits(), pipeline.upstream.dialect());
    let portable = |(field, _): &(Field, _)| {
        Field::new(&field.name, field.ty.clone(), if traits.dialect == dialect { &field.native } else { "" })
    };
    let (columns, mut seen) = (Vec::from_iter(shape.columns.iter().map(portable)), HashMap::new());
    for field in &columns {
        mirror.stored(field, 0)?;
        if let Some(other) =
            seen.insert(field.name.to_lowercase(), &field.name).filter(|_| traits.ignores_case_of_columns)
        {
            return Err(Error::configuration(format!(
                "its columns '{other}' and '{}' collide in the target",
                field.name
            ))
            .with_remedy("give one another name with a projection"));
        }
    }
    let listed = transform.and_then(|transform| transform.partition_keys.as_ref());
    let partition_keys = listed.map(Transform::names).unwrap_or_default();
    if let Some((text, name)) = listed.zip(partition_keys.iter().find(|name| !shape.key.contains(name))) {
        return Err(text
            .locate(Error::configuration(format!(
                "'{name}' is not in the key, so an update could leave its row in two partitions"
            )))
            .with_remedy("add it to 'primary-keys'"));
    }
    let is_verbatim = |field: &&Field| {
        let has_more_values = match field.ty {
            Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_) => {
                dialect == "postgresql" || !shape.key.contains(&field.name)
            }
            Type::Decimal(..) => dialect == "postgresql",
            _ => false,
        };
        has_more_values && shape.is_plain && !field.native.is_empty()
    };
    Ok(Wanted {
        name,
        verbatim: columns.iter().filter(is_verbatim).map(|field| field.name.clone()).collect(),
        has_native_types: traits.dialect == dialect,
        mixed: Vec::new(),
        columns,
        key: shape.key.clone(),
        partition_keys,
        options: transform.map(|transform| transform.options.clone()).unwrap_or_default(),
    })
}

/// Each column gets the wider of its types.
fn merge(target: &mut Wanted, other: Wanted) {
    // Such as `uuid`.
    let has_own_type = |field: &Field| !field.native.is_empty() && !is_untyped(field);
    for field in other.columns {
        match target.columns.iter_mut().find(|own| own.name == field.name) {
            Some(own) => {
                target
                    .verbatim
                    .retain(|name| *name != field.name || *own == field && other.verbatim.contains(name));
                let widest = wider(own, &field);
                if matches!(widest.ty, Type::String | Type::Bytes)
                    && (own.ty != field.ty
                        || own.native != field.native && [&*own, &field].into_iter().any(has_own_type))
                    && !is_long_number(&widest)
                    && !target.mixed.contains(&field.name)
                {
                    target.mixed.push(field.name);
                }
                *own = widest;
            }
            None => target.columns.push(field),
        }
    }
}
