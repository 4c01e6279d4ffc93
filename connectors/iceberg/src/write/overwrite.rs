//! The files that `INSERT OVERWRITE` replaces.

use std::collections::HashSet;

use arrow_array::ArrayRef;
use flott_schema::{Error, Result};

use super::settings::{Mode, Writing};
use crate::catalog::Table;
use crate::read::convert::{leaf, misfit};
use crate::read::layout::{Direction, Nulls, arrow_type, bind, datum_at};
use crate::read::scope::partition_of;
use crate::spec::{Content, DataFile, Snapshot, Transform};

/// Those in the partitions of `added`, and in the partition that the statement names.
pub fn replaced(
    table: &Table,
    head: &Snapshot,
    writing: &Writing,
    added: &[DataFile],
) -> Result<Vec<DataFile>> {
    let (metadata, spec) = (&table.metadata, table.metadata.spec());
    let mut files: Vec<DataFile> = table.live_files(head)?.into_iter().map(|entry| entry.file).collect();
    // A file that one snapshot both adds and removes may be deleted when snapshots expire.
    let paths: HashSet<_> = added.iter().map(|file| &file.path).collect();
    if files.iter().any(|file| paths.contains(&file.path)) {
        return Err(Error::configuration(
            "this overwrite was committed before; to repeat it, run it without a savepoint",
        ));
    }
    if spec.is_unpartitioned()
        && added.iter().all(|file| file.spec_id == spec.id)
        && named(writing).is_empty()
    {
        return Ok(files);
    }
    if files.iter().chain(added).any(|file| file.content == Content::Data && file.spec_id != spec.id) {
        return Err(Error::configuration(
            "its partitioning has changed, so older files may mix the partitions to replace with others; rewrite them first",
        ));
    }
    let fields = bind(&writing.columns, &metadata.schema().fields, Direction::Write)?;
    let value = |(column, value): &(usize, ArrayRef)| {
        let field = &fields[*column];
        let at = spec
            .fields
            .iter()
            .position(|part| part.source_id == field.id && part.transform == Transform::Identity);
        let at = at.ok_or_else(|| {
            Error::configuration(format!("the table is not partitioned by '{}'", field.name))
        })?;
        Ok((at, datum_at(&leaf(value, &arrow_type(&field.kind, Nulls::Anywhere)).map_err(misfit)?, 0)))
    };
    let values = named(writing).iter().map(value).collect::<Result<Vec<_>>>()?;
    let partitions: HashSet<_> = added.iter().map(partition_of).collect();
    files.retain(|file| match &values[..] {
        [] => partitions.contains(&partition_of(file)),
        values => {
            file.spec_id == spec.id && values.iter().all(|(at, value)| file.partition.get(*at) == Some(value))
        }
    });
    Ok(files)
}

fn named(writing: &Writing) -> &[(usize, ArrayRef)] {
    match &writing.mode {
        Mode::Overwrite(values) => values,
        _ => &[],
    }
}
