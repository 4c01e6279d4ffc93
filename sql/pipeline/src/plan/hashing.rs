//! Hashes by which the rows of a source are found in its target.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, StringViewArray};
use flott_dataflow::columnar::{ChangeBatch, KeyColumn, key_hashes};
use flott_schema::Result;
use flott_types::Column;

#[derive(Clone, Debug, Default)]
pub struct Hasher {
    /// The target's numbers that pass as text. Its server takes `1` and `1.00` for one.
    pub long_numbers: Vec<String>,
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

impl Hasher {
    /// The hash of the `picked` columns in each row.
    pub fn hashes(&self, columns: &[Column], rows: &ChangeBatch, picked: &[usize]) -> Result<Vec<u64>> {
        let values = |at: &usize| -> ArrayRef {
            let own = &rows.columns()[*at];
            match own.as_string_view_opt().filter(|_| self.long_numbers.contains(&columns[*at].name)) {
                Some(texts) => Arc::new(StringViewArray::from_iter(
                    texts.iter().map(|text| text.map(without_trailing_zeros)),
                )),
                None => own.clone(),
            }
        };
        let (rows, mut all) =
            (ChangeBatch::new(rows.len(), picked.iter().map(values).collect())?, Vec::new());
        key_hashes(&rows, &Vec::from_iter((0..picked.len()).map(KeyColumn::Nullable)), &mut all).map(|()| all)
    }
}
