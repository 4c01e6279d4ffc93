//! Builds calls of functions: checks and coerces the arguments, and folds constants.

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::{Type, ZoneId};

use crate::expr::{Expr, ExprKind, check_size};
use crate::functions::{Depends, cast};
use crate::user::WATERMARK;
use crate::{Program, functions, signature};

impl Expr {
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

    pub(crate) fn function(&self) -> Option<&'static functions::Function> {
        if let ExprKind::Call(name, _) = &self.kind { functions::find(name) } else { None }
    }

    /// Whether it is a call such as `CURRENT_DATE`.
    pub fn is_clock(&self) -> bool {
        self.function().is_some_and(|one| one.depends == Depends::Clock)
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

fn has_instant(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => has_instant(item),
        Type::Map(key, value) => has_instant(key) || has_instant(value),
        Type::Row(fields) => fields.iter().any(|field| has_instant(&field.ty)),
        plain => matches!(plain, Type::TimestampLtz(_)),
    }
}
