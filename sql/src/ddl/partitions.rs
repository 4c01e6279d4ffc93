//! Lists, adds and drops the partitions that a catalog keeps.

use flott_schema::{Context, Error, Result};
use flott_syntax::ast::{Ident, ObjectName};
use flott_syntax::{ObjectKind, PartitionSpec, Partitioning, located};
use flott_types::catalog::Partition;

use crate::catalog::{Definition, Path, Space, refusal};
use crate::output::SharedOutput;
use crate::session::Session;
use crate::show;
use crate::statement::unsupported;

/// As Flink shows it.
fn text(partition: &Partition) -> String {
    let part = |(column, value): &(String, Option<String>)| {
        format!("{column}={}", value.as_deref().unwrap_or("null"))
    };
    partition.iter().map(part).collect::<Vec<_>>().join("/")
}

/// The values of `spec` in the order of the partition columns. With `is_whole`, none may be missing.
fn ordered(spec: &PartitionSpec, columns: &[Ident], is_whole: bool) -> Result<Partition> {
    let value = |column: &Ident| {
        spec.iter().find(|(name, _)| name.value == column.value).map(|(_, value)| value.clone())
    };
    let partition: Partition =
        columns.iter().filter_map(|column| Some((column.value.clone(), value(column)?))).collect();
    match spec.first() {
        Some((first, _)) if partition.len() < spec.len() || is_whole && partition.len() < columns.len() => {
            let names: Vec<_> = columns.iter().map(|column| column.value.as_str()).collect();
            let which = if is_whole { "each" } else { "some" };
            let message = format!(
                "PARTITION needs one value for {which} of the partition columns: {}",
                names.join(", ")
            );
            Err(located(first.span, Error::user(message)))
        }
        _ => Ok(partition),
    }
}

impl Session {
    pub(crate) fn manage_partitions(
        &self,
        name: &ObjectName,
        what: &Partitioning,
        if_exists: bool,
        output: &SharedOutput,
    ) -> Result<()> {
        let target = self.catalogs.visible(ObjectKind::Table, name)?;
        if if_exists && self.catalogs.kind_at(Space::Relations, &target)?.is_none() {
            return Ok(());
        }
        let entry = self.catalogs.named_of_kind(ObjectKind::Table, name)?;
        let (Path { database, name: table }, Definition::Table(definition)) =
            (&entry.path, &entry.definition)
        else {
            return Err(unsupported());
        };
        let (store, columns) = (self.catalogs.store(&database.catalog)?, &definition.partitioned_by);
        let server = store.server().filter(|_| !entry.is_temporary && store.is_native(&entry));
        let Some((server, editor)) = server.and_then(|server| Some((server, server.editor()?))) else {
            let advice = "it has those that its folder has; SELECT DISTINCT the partition columns";
            return Err(refusal(
                name,
                format!("catalogs keep no partitions of a table like {name}: {advice}"),
            ));
        };
        if columns.is_empty() {
            return Err(refusal(name, format!("{name} is not partitioned")));
        }
        let (database, place) = (&database.name, || format!("table '{}'", entry.path.label()));
        let refuse = |partition: &Partition, why: &str| {
            Err(refusal(name, format!("the partition {} of {name} {why}", text(partition))))
        };
        match what {
            Partitioning::Show(spec) => {
                let (wanted, all) =
                    (ordered(spec, columns, false)?, server.partitions(database, table).at(place)?);
                let shown =
                    all.iter().filter(|partition| wanted.iter().all(|value| partition.contains(value)));
                return show::names("partition name", shown.map(text), output);
            }
            Partitioning::Add { partitions, if_not_exists } => {
                let all: Vec<_> =
                    partitions.iter().map(|(spec, _)| ordered(spec, columns, true)).collect::<Result<_>>()?;
                for (partition, (_, options)) in all.iter().zip(partitions) {
                    if !editor.add_partition(database, table, partition, options).at(place)? && !if_not_exists
                    {
                        return refuse(partition, "already exists: add IF NOT EXISTS");
                    }
                }
            }
            Partitioning::Drop { partitions, if_exists } => {
                for partition in
                    partitions.iter().map(|spec| ordered(spec, columns, true)).collect::<Result<Vec<_>>>()?
                {
                    if !editor.drop_partition(database, table, &partition).at(place)? && !if_exists {
                        return refuse(&partition, "does not exist: see SHOW PARTITIONS, or add IF EXISTS");
                    }
                }
            }
            _ => return Err(unsupported()),
        }
        Ok(())
    }
}
