//! Removes the padding of `CHAR` columns, which text and ORC store and Parquet does not. Hive ignores it in comparisons.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, make_array};
use flott_connector_base::columns::{Builder, Cells};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_schema::{Error, Result};
use flott_types::Type;
use flott_types::connector::{Lookup, PartitionFilter, Scan, ScanRequest};
use flott_types::pushdown::{Condition, Pushdown};
use flott_types::runtime_filter::RuntimeFilter;
use flott_types::statistics::Statistics;

#[derive(Clone)]
pub struct Padding {
    /// The position of each padded column, and the steps to the padded values in a nested one.
    pub paths: Vec<(usize, Vec<usize>)>,
    /// Those of all partition columns.
    pub partitioned_by: Vec<usize>,
}

fn trimmed(column: &ArrayRef, path: &[usize]) -> Result<ArrayRef> {
    if let Some((at, rest)) = path.split_first() {
        let (data, is_map) = (column.to_data(), column.as_map_opt().is_some());
        // A map is a list of entries.
        let (at, rest) = if is_map { (0, path) } else { (*at, rest) };
        let mut children = data.child_data().to_vec();
        let Some(child) = children.get_mut(at) else { return Ok(column.clone()) };
        *child = trimmed(&make_array(child.clone()), rest)?.into_data();
        let data = data.into_builder().child_data(children).build();
        return data.map(make_array).map_err(|error| Error::internal(error.to_string()));
    }
    // An unread column has another type.
    if *column.data_type() != Type::String.arrow() {
        return Ok(column.clone());
    }
    let (cells, mut trimmed) = (Cells::new(&Type::String, column)?, Builder::new(&Type::String));
    for row in 0..column.len() {
        if cells.is_null(row) { trimmed.null() } else { trimmed.text(cells.text(row).trim_end_matches(' ')) }
    }
    trimmed.finish()
}

struct Trimmed<T>(T, Padding);

impl Padding {
    pub fn scan(self, scan: Box<dyn Scan>) -> Box<dyn Scan> {
        if self.paths.is_empty() { scan } else { Box::new(Trimmed(scan, self)) }
    }

    pub fn lookup(self, lookup: Arc<dyn Lookup>) -> Arc<dyn Lookup> {
        Arc::new(Trimmed(lookup, self))
    }

    fn has(&self, column: usize) -> bool {
        self.paths.iter().any(|(at, _)| *at == column)
    }

    /// Whether a condition holds for a value as it is stored, if it does for the trimmed one.
    fn ignores(&self, condition: &Condition) -> bool {
        match condition {
            Condition::And(parts) | Condition::Or(parts) => parts.iter().all(|part| self.ignores(part)),
            Condition::Compare { column, .. } | Condition::In { column, .. } => !self.has(*column),
            other => matches!(other, Condition::IsNull { .. } | Condition::IsNotNull { .. }),
        }
    }

    fn remove(&self, batch: ChangeBatch) -> Result<ChangeBatch> {
        let mut columns = batch.columns().to_vec();
        for (at, path) in &self.paths {
            columns[*at] = trimmed(&columns[*at], path)?;
        }
        ChangeBatch::new(batch.len(), columns)?.with_timestamps(batch.timestamps().clone())
    }
}

impl ColumnarOperator for Padding {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(self.remove(batch)?)
    }
}

impl Scan for Trimmed<Box<dyn Scan>> {
    fn is_bounded(&self) -> bool {
        self.0.is_bounded()
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let (padding, uid) = (self.1.clone(), format!("{}/padding", request.uid));
        Ok(self.0.build(env, request)?.transform("Remove Padding", move |_| Ok(padding.clone())).uid(&uid))
    }

    fn pruned(&self, filter: PartitionFilter) -> Option<Box<dyn Scan>> {
        let padding = self.1.clone();
        let unpadded = move |values: &[Option<ArrayRef>]| {
            let value = |(value, at): (&Option<ArrayRef>, &usize)| match padding.has(*at) {
                true => trimmed(value.as_ref()?, &[]).ok(),
                false => value.clone(),
            };
            filter(&Vec::from_iter(values.iter().zip(&padding.partitioned_by).map(value)))
        };
        Some(self.1.clone().scan(self.0.pruned(Arc::new(unpadded))?))
    }

    fn pushed_down(&self, pushdown: &Pushdown) -> Option<Box<dyn Scan>> {
        let mut pushdown = pushdown.clone();
        pushdown.conditions.retain(|condition| self.1.ignores(condition));
        Some(self.1.clone().scan(self.0.pushed_down(&pushdown)?))
    }

    fn with_runtime_filter(&self, column: usize, filter: &RuntimeFilter) -> Option<Box<dyn Scan>> {
        let is_padded = self.1.has(column);
        Some(self.1.clone().scan(self.0.with_runtime_filter(column, filter).filter(|_| !is_padded)?))
    }

    fn statistics(&self) -> Option<Statistics> {
        self.0.statistics()
    }

    fn is_rereadable(&self) -> bool {
        self.0.is_rereadable()
    }

    fn has_unordered_splits(&self) -> bool {
        self.0.has_unordered_splits()
    }
}

impl Lookup for Trimmed<Arc<dyn Lookup>> {
    fn load(&self, each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        self.0.load(&mut |batch| each(self.1.remove(batch)?))
    }
}
