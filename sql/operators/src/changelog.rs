//! `TO_CHANGELOG` and `FROM_CHANGELOG`: the kind of each row as a column of codes, and back.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, StringViewArray};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, Kinds, RowKind};
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

const KINDS: [RowKind; 4] = [RowKind::Insert, RowKind::UpdateBefore, RowKind::UpdateAfter, RowKind::Delete];
/// The default codes. Other lists of codes have this order too.
pub const KIND_NAMES: [&str; 4] = ["INSERT", "UPDATE_BEFORE", "UPDATE_AFTER", "DELETE"];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Recode {
    /// Appends the code of each row, and makes it an insert. A kind without a code gets NULL.
    ToColumn([Option<String>; 4]),
    /// Removes the last column, and gives each row the kind that has its code.
    FromColumn([Vec<String>; 4]),
}

fn kind_of(code: Option<&str>, codes: &[Vec<String>; 4]) -> Result<RowKind> {
    let found = codes.iter().position(|all| all.iter().any(|one| Some(one.as_str()) == code));
    found.map(|at| KINDS[at]).ok_or_else(|| {
        Error::bad_input(format!(
            "FROM_CHANGELOG got the code {}, but knows only {}; filter such rows out, or extend op_mapping",
            code.map_or("NULL".into(), |code| format!("'{code:.100}'")),
            codes.concat().join(", ")
        ))
    })
}

impl ColumnarOperator for Recode {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let mut columns = batch.columns().to_vec();
        let kinds = match self {
            Recode::ToColumn(codes) => {
                let code = |row| codes[batch.kinds().get(row) as usize].as_deref();
                columns.push(Arc::new(StringViewArray::from_iter((0..batch.len()).map(code))) as ArrayRef);
                Kinds::Same(RowKind::Insert)
            }
            Recode::FromColumn(codes) => {
                let column = columns.pop().ok_or_else(|| Error::internal("FROM_CHANGELOG gets no codes"))?;
                Kinds::Each(
                    column.as_string_view().iter().map(|code| kind_of(code, codes)).collect::<Result<_>>()?,
                )
            }
        };
        out.push(ChangeBatch::new(batch.len(), columns)?.with_kinds(kinds)?)
    }
}
