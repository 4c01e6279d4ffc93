//! Typed expression trees, and the constructors that check, coerce and fold them.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::StringViewType;
use arrow_array::{Array, ArrayRef, BooleanArray, new_null_array};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::{Type, ZoneId};

use crate::columns::Number;
use crate::functions::{self, Depends, cast};
use crate::user::WATERMARK;
use crate::{Program, signature, views};

/// BETWEEN and the like copy an operand, so nesting them grows a tree exponentially.
pub(crate) const NODES_MAX: usize = 100_000;

#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    pub kind: ExprKind,
    pub ty: Type,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Column(usize),
    Literal(Literal),
    /// A field of a row.
    Field(Box<Expr>, usize),
    /// An operator or a function. Names that start with `$` are not for users.
    Call(&'static str, Vec<Expr>),
}

/// A constant. One that spells the definition of a user's function carries that function.
#[derive(Clone, Debug)]
pub struct Literal(pub(crate) ArrayRef, pub(crate) Option<flott_udf::Function>);

impl Literal {
    /// The value as an array of one row.
    pub fn array(&self) -> &ArrayRef {
        &self.0
    }
}

impl PartialEq for Literal {
    fn eq(&self, other: &Self) -> bool {
        *self.0 == *other.0
    }
}

impl Expr {
    pub fn column(at: usize, ty: Type) -> Expr {
        Expr { kind: ExprKind::Column(at), ty }
    }

    pub fn null(ty: Type) -> Expr {
        Expr::literal(new_null_array(&ty.arrow(), 1), ty)
    }

    pub fn boolean(value: bool) -> Expr {
        Expr::literal(Arc::new(BooleanArray::from(vec![value])), Type::Boolean)
    }

    pub fn bigint(value: i64) -> Expr {
        Expr::number(value, Type::BigInt)
    }

    pub fn interval_ms(value: i64) -> Expr {
        Expr::number(value, Type::IntervalDayTime)
    }

    pub fn string(value: &str) -> Expr {
        Expr::literal(views::single::<StringViewType>(value), Type::String)
    }

    pub(crate) fn number<T: Number>(value: T, ty: Type) -> Expr {
        Expr::literal(T::build(&ty, vec![value], None), ty)
    }

    /// `value` has one row, and the layout of `ty`.
    pub fn literal(value: ArrayRef, ty: Type) -> Expr {
        Expr { kind: ExprKind::Literal(Literal(value, None)), ty }
    }

    /// Checks and coerces the arguments, and folds constants that need no time zone.
    pub fn call(name: &str, mut args: Vec<Expr>) -> Result<Expr> {
        let function = functions::find(name).ok_or_else(|| functions::unknown(name, &[]))?;
        check_size(args.iter().map(Expr::size).sum())?;
        let ty = signature::check(function, &mut args)?;
        (function.prepare)(&args)?;
        match (function.rewrite)(&mut args)? {
            Some(other) => Ok(other),
            None => Ok(Expr::folded(function.name, args, ty)),
        }
    }

    /// `CAST`; does nothing for the same type.
    pub fn cast(self, to: &Type) -> Result<Expr> {
        self.cast_by("CAST", to)
    }

    pub(crate) fn cast_by(self, name: &'static str, to: &Type) -> Result<Expr> {
        if self.ty == *to {
            return Ok(self);
        }
        cast::check(&self.ty, to)?;
        Ok(if self.is_null() { Expr::null(to.clone()) } else { Expr::folded(name, vec![self], to.clone()) })
    }

    /// A constant that fails stays a call: it may stand in a branch that no row takes.
    pub(crate) fn folded(name: &'static str, args: Vec<Expr>, ty: Type) -> Expr {
        let is_constant = functions::find(name).is_some_and(|one| one.depends == Depends::Arguments)
            && !has_instant(&ty)
            && args.iter().all(|arg| matches!(arg.kind, ExprKind::Literal(_)) && !has_instant(&arg.ty));
        let call = Expr { kind: ExprKind::Call(name, args), ty };
        let run = || {
            Program::new(None, std::slice::from_ref(&call), ZoneId::UTC)?
                .run(&ChangeBatch::new(1, Vec::new())?, 0)
        };
        match is_constant.then(run) {
            Some(Ok(batch)) => Expr::literal(batch.columns()[0].clone(), call.ty),
            _ => call,
        }
    }

    /// The value of a literal that is not null.
    pub(crate) fn value(&self) -> Option<&ArrayRef> {
        match &self.kind {
            ExprKind::Literal(Literal(value, _)) if value.logical_null_count() == 0 => Some(value),
            _ => None,
        }
    }

    /// Whether this is a null literal.
    pub fn is_null(&self) -> bool {
        matches!(self.kind, ExprKind::Literal(_)) && self.value().is_none()
    }

    /// The value of an integer or day-time interval literal.
    pub fn as_i64(&self) -> Option<i64> {
        self.value()
            .filter(|_| self.ty.is_integer() || self.ty == Type::IntervalDayTime)
            .map(|value| i64::read(value)[0])
    }

    pub fn as_str(&self) -> Option<&str> {
        Some(self.value()?.as_string_view_opt()?.value(0))
    }

    pub fn as_bool(&self) -> Option<bool> {
        Some(self.value()?.as_boolean_opt()?.value(0))
    }

    pub(crate) fn operands(&self) -> &[Expr] {
        match &self.kind {
            ExprKind::Column(_) | ExprKind::Literal(_) => &[],
            ExprKind::Field(row, _) => std::slice::from_ref(row),
            ExprKind::Call(_, args) => args,
        }
    }

    pub(crate) fn function(&self) -> Option<&'static functions::Function> {
        if let ExprKind::Call(name, _) = &self.kind { functions::find(name) } else { None }
    }

    pub(crate) fn size(&self) -> usize {
        1 + self.operands().iter().map(Expr::size).sum::<usize>()
    }

    /// Whether the same row always gives the same value.
    pub fn is_deterministic(&self) -> bool {
        self.function().is_none_or(|one| matches!(one.depends, Depends::Arguments | Depends::Zone))
            && self.as_user_call().is_none_or(|(function, _)| function.definition().is_deterministic)
            && !matches!(self.kind, ExprKind::Call(WATERMARK, _))
            && self.operands().iter().all(Expr::is_deterministic)
    }

    /// Whether some row may raise an error. Timestamps within a constant interval of the end of their
    /// range, 292 million years away, do not count.
    pub fn can_fail(&self) -> bool {
        self.function().is_some_and(|one| (one.can_fail)(self.operands(), &self.ty))
            && !functions::times::is_small_shift(self)
            || self.as_user_call().is_some()
            || self.operands().iter().any(Expr::can_fail)
    }
}

pub(crate) fn check_size(nodes: usize) -> Result<()> {
    match nodes <= NODES_MAX {
        true => Ok(()),
        false => Err(Error::user(format!(
            "the expression has more than {NODES_MAX} parts; simplify it, or join a table of its values"
        ))),
    }
}

fn has_instant(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => has_instant(item),
        Type::Map(key, value) => has_instant(key) || has_instant(value),
        Type::Row(fields) => fields.iter().any(|field| has_instant(&field.ty)),
        plain => matches!(plain, Type::TimestampLtz(_)),
    }
}
