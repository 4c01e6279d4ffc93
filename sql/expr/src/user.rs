//! Calls that only a running task can answer: users' functions and `CURRENT_WATERMARK`.
//!
//! A user's function is a call of `$USER`, whose first operand is a constant with its definition. Rules therefore need
//! not know of it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::ThreadId;

use arrow_array::{Array, ArrayRef, BooleanArray, StringViewArray, UInt32Array, new_null_array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_select::filter::FilterBuilder;
use flott_schema::{Error, ErrorCode, Result};
use flott_udf::{Evaluator, Function, NO_ROW};

use crate::columns::broadcast;
use crate::expr::{Literal, check_size};
use crate::{Expr, ExprKind};

pub(crate) const USER: &str = "$USER";
pub(crate) const WATERMARK: &str = "$CURRENT_WATERMARK";

impl Expr {
    /// A call of a user's scalar or table function, whose parameters have the types of `args`. It is never folded.
    pub fn user_call(function: Function, args: Vec<Expr>) -> Result<Expr> {
        check_size(args.iter().map(Expr::size).sum())?;
        let (ty, text) = (function.definition().result.clone(), serde_json::to_string(&function)?);
        let definition = Literal(Arc::new(StringViewArray::from(vec![text])), Some(function));
        let definition = Expr { kind: ExprKind::Literal(definition), ty: flott_types::Type::String };
        Ok(Expr { kind: ExprKind::Call(USER, [definition].into_iter().chain(args).collect()), ty })
    }

    /// The function and the arguments of such a call.
    pub fn as_user_call(&self) -> Option<(&Function, &[Expr])> {
        let ExprKind::Call(USER, operands) = &self.kind else { return None };
        match operands.split_first()? {
            (Expr { kind: ExprKind::Literal(Literal(_, function)), .. }, args) => {
                Some((function.as_ref()?, args))
            }
            _ => None,
        }
    }

    /// `CURRENT_WATERMARK` of a column of event time.
    pub fn current_watermark(time: Expr) -> Expr {
        Expr { ty: time.ty.clone(), kind: ExprKind::Call(WATERMARK, vec![time]) }
    }

    pub fn reads_watermark(&self) -> bool {
        matches!(self.kind, ExprKind::Call(WATERMARK, _)) || self.operands().iter().any(Expr::reads_watermark)
    }

    /// The call that a stored plan spells with this name, if it is one of these.
    pub(crate) fn linked(name: &str, mut operands: Vec<Expr>) -> Option<Expr> {
        if name == WATERMARK {
            return operands.pop().map(Expr::current_watermark);
        }
        let function: Function = serde_json::from_str(operands.first()?.as_str()?).ok()?;
        let args = operands.split_off(1);
        let fits = args.iter().map(|arg| &arg.ty).eq(&function.definition().parameters);
        Expr::user_call(function, args).ok().filter(|_| fits)
    }
}

/// The open functions of a program, by node. Tasks that share a program run on different threads, and a copy starts
/// with none.
#[derive(Default)]
pub(crate) struct Opened(Mutex<HashMap<(ThreadId, usize), Box<dyn Evaluator>>>);

impl Clone for Opened {
    fn clone(&self) -> Self {
        Opened::default()
    }
}

fn evaluator_for(function: &Function, operands: &[Expr]) -> Result<Box<dyn Evaluator>> {
    let mut evaluator = function.evaluator()?;
    let literals = (0..operands.len()).filter(|at| matches!(operands[*at].kind, ExprKind::Literal(_)));
    evaluator.note_literals(&Vec::from_iter(literals)).map(|()| evaluator)
}

impl Opened {
    /// Calls a function for the selected rows only. The others become null.
    pub fn call(
        &self,
        (node, function, operands): (usize, &Function, &[Expr]),
        columns: &[ArrayRef],
        selected: &BooleanBuffer,
        blames_rows: bool,
    ) -> Result<ArrayRef> {
        let (rows, all) = (selected.count_set_bits(), selected.len());
        if rows == 0 {
            return Ok(new_null_array(&function.definition().result.arrow(), 1));
        }
        let filter =
            (rows < all).then(|| FilterBuilder::new(&BooleanArray::new(selected.clone(), None)).build());
        let argument = |column: &ArrayRef| match &filter {
            Some(filter) if column.len() == all => filter.filter(column),
            _ => broadcast(column, rows),
        };
        let arguments = columns.iter().map(argument).collect::<Result<Vec<_>, _>>()?;
        let (key, open) =
            ((std::thread::current().id(), node), || self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let known = open().remove(&key);
        let mut evaluator = known.map_or_else(|| evaluator_for(function, operands), Ok)?;
        let result = match evaluator.call(&arguments, rows) {
            Err(error) if blames_rows && error.subject() != Some(NO_ROW) => {
                Err(error.with_code(ErrorCode::InvalidValue))
            }
            // After any other error the next attempt opens it anew.
            result => Ok(result?),
        };
        open().insert(key, evaluator);
        let result = result?;
        if rows == all {
            return Ok(result);
        }
        let mut places = vec![0; all];
        selected.set_indices().zip(0..).for_each(|(row, place)| places[row] = place);
        let places = UInt32Array::new(places.into(), Some(NullBuffer::new(selected.clone())));
        arrow_select::take::take(&result, &places, None).map_err(Error::from)
    }
}
