//! The runtime filters of a scan: those that files test on their rows, and those that leave out whole partitions.

use arrow_array::ArrayRef;
use flott_types::runtime_filter::RuntimeFilter;

#[derive(Clone, Default)]
pub struct RuntimeFilters {
    /// By position among the stored columns.
    pub stored: Vec<(usize, RuntimeFilter)>,
    /// By position in the table.
    partitions: Vec<(usize, RuntimeFilter)>,
}

impl RuntimeFilters {
    /// `stored` are the positions of the table's columns that files have.
    pub fn with(&self, column: usize, filter: &RuntimeFilter, stored: &[usize]) -> Self {
        let mut runtime_filters = self.clone();
        match stored.iter().position(|at| *at == column) {
            Some(at) => runtime_filters.stored.push((at, filter.clone())),
            None => runtime_filters.partitions.push((column, filter.clone())),
        }
        runtime_filters
    }

    /// Whether no row of a file with these constant columns has a partner.
    pub fn refuse(&self, constants: &[(usize, ArrayRef)]) -> bool {
        self.partitions.iter().any(|(column, filter)| {
            let value = constants.iter().find(|(at, _)| at == column);
            let found = filter.keys().zip(value).and_then(|(keys, (_, value))| keys.rows(value));
            found.is_some_and(|found| !found.value(0))
        })
    }
}
