//! Hashes by which the rows of a source are found in its target.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, StringViewArray};
use flott_connector_base::columns::Cells;
use flott_connector_base::mirror::{Field, Layout};
use flott_dataflow::columnar::{ChangeBatch, KeyColumn, key_hashes};
use flott_schema::Result;
use flott_types::held::Net;
use flott_types::text::split_timestamp;
use flott_types::{Column, Type};

use super::types::Limit;

const DAY_SECONDS: i64 = 86_400;
/// From 1900 to 2299.
const NEAR_DAYS: RangeInclusive<i64> = -25_567..=120_529;

#[derive(Clone, Debug, Default)]
pub struct Hasher {
    /// The target's numbers that pass as text. Its server takes `1` and `1.00` for one.
    pub long_numbers: Vec<String>,
    /// The target's decimals and times that pass as their server's text.
    pub verbatim: Vec<String>,
    /// The columns of the key that would round or pad some values. No hash would find those again.
    pub limits: Vec<(Field, Limit)>,
    /// The columns of the key that refuse far years, also in a delete.
    pub with_few_years: Vec<String>,
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

/// The same text for a number of any scale, and for a day as a date or a timestamp.
fn shortest(text: &str) -> &str {
    let text = text.strip_suffix("+00").unwrap_or(text);
    without_trailing_zeros(text.strip_suffix(" 00:00:00").unwrap_or(text))
}

impl Limit {
    /// Whether the column keeps the value of a row as it is.
    pub fn keeps(self, values: &ArrayRef, row: usize) -> bool {
        match self {
            Limit::Bytes(length) => {
                values.as_binary_view_opt().is_none_or(|all| all.value(row).len() == length)
            }
            Limit::Scale(scale) => values.as_string_view_opt().is_none_or(|all| {
                let fraction = without_trailing_zeros(all.value(row)).split_once('.').unwrap_or_default().1;
                // The server would spell a float's exponent out.
                fraction.len() <= scale as usize && !all.value(row).contains(['e', 'E'])
            }),
        }
    }
}

pub fn is_in_far_year(values: &Cells, row: usize) -> bool {
    let day = match values.ty {
        Type::Date => values.word(row),
        Type::Timestamp(digits) | Type::TimestampLtz(digits) => {
            split_timestamp(values.word(row), digits).0.div_euclid(DAY_SECONDS)
        }
        _ => return false,
    };
    !NEAR_DAYS.contains(&day)
}

impl Hasher {
    /// The last row of each key, even if the rows spell one key in several ways, as before and after a change of its type.
    pub fn last_rows(&self, Layout { columns, key, .. }: &Layout, rows: &ChangeBatch) -> Result<ChangeBatch> {
        let mut all = rows.columns().to_vec();
        for at in key {
            let (name, own) = (&columns[*at].name, &rows.columns()[*at]);
            let has_spellings = self.long_numbers.contains(name) || self.verbatim.contains(name);
            all.push(match own.as_string_view_opt().filter(|_| has_spellings) {
                Some(texts) => {
                    Arc::new(StringViewArray::from_iter(texts.iter().map(|text| text.map(shortest))))
                }
                None => own.clone(),
            });
        }
        let with =
            |rows: &ChangeBatch, all| ChangeBatch::new(rows.len(), all)?.with_kinds(rows.kinds().clone());
        let (width, wide) = (rows.columns().len(), with(rows, all)?);
        let last = Net::default().last_rows(&wide, &Vec::from_iter(width..width + key.len()))?;
        with(&last, last.columns()[..width].to_vec())
    }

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
