//! A function in Rust with its overloads, and the constructors of scalar and table functions.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, ListArray, StructArray};
use arrow_schema::{DataType, Field};
use flott_hosts::{Signature, choose};
use flott_schema::{Error, Result};
use flott_types::{Column, Type};
use flott_udf::{Aggregator, Code, Declared, Definition, Evaluator, Kind, Language, Outline};

use super::closures::RowClosure;
use super::values::Value;

/// What [`Session::create_function`](crate::Session::create_function) registers.
#[derive(Clone)]
pub struct Function {
    overloads: Vec<Overload>,
    parameter_names: Vec<String>,
    is_deterministic: bool,
}

#[derive(Clone)]
struct Overload {
    kind: Kind,
    parameters: Vec<Type>,
    result: Type,
    code: Arc<dyn Code>,
}

struct Opener<F>(F);

struct Calls<F>(F);

impl<F: FnMut(&[ArrayRef], usize) -> Result<ArrayRef> + Send> Evaluator for Calls<F> {
    fn call(&mut self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        self.0(arguments, rows)
    }
}

impl<F, C> Code for Opener<F>
where
    F: Fn() -> Result<C> + Send + Sync,
    C: FnMut(&[ArrayRef], usize) -> Result<ArrayRef> + Send + 'static,
{
    fn evaluator(&self, _: &Arc<Definition>) -> Result<Box<dyn Evaluator>> {
        Ok(Box::new(Calls(self.0()?)))
    }

    fn aggregator(&self, _: &Arc<Definition>) -> Result<Box<dyn Aggregator>> {
        Err(Error::internal("it is no aggregate function"))
    }
}

/// A scalar function of one row.
pub fn scalar<P, R: Value, F: RowClosure<P, R>>(closure: F) -> Function {
    columns(F::parameters(), R::result(), move |arguments, rows| closure.map(arguments, rows))
}

/// A table function, whose closure returns a `Vec` of its rows: tuples, or single values. The columns are called `f0`,
/// `f1` and so on.
pub fn table<P, R: Value, F: RowClosure<P, R>>(closure: F) -> Function {
    match R::result() {
        Type::Array(item) if !matches!(*item, Type::Row(_)) => {
            let row = Type::Row(vec![Column::new("f0", *item)]);
            let layout = row.arrow();
            let wrapped = move |arguments: &[ArrayRef], rows| wrap(&closure.map(arguments, rows)?, &layout);
            columns(F::parameters(), Type::Array(row.into()), wrapped).emitting_rows()
        }
        _ => scalar(closure).emitting_rows(),
    }
}

/// Makes each item of these arrays a row of one field.
fn wrap(arrays: &ArrayRef, row: &DataType) -> Result<ArrayRef> {
    let (arrays, DataType::Struct(fields)) = (arrays.as_list::<i32>(), row) else {
        unreachable!("a row is a struct")
    };
    let rows = Arc::new(StructArray::try_new(fields.clone(), vec![arrays.values().clone()], None)?);
    let item = Arc::new(Field::new_list_field(row.clone(), true));
    Ok(Arc::new(ListArray::try_new(item, arrays.offsets().clone(), rows, arrays.nulls().cloned())?))
}

/// A scalar function of whole columns and their number of rows. Arguments and result have the layouts of
/// [`Type::arrow`], and NULLs are passed on.
pub fn columns(
    parameters: impl Into<Vec<Type>>,
    result: Type,
    closure: impl Fn(&[ArrayRef], usize) -> Result<ArrayRef> + Send + Sync + 'static,
) -> Function {
    let closure = Arc::new(closure);
    columns_per_task(parameters, result, move || {
        let closure = closure.clone();
        Ok(move |arguments: &[ArrayRef], rows: usize| closure(arguments, rows))
    })
}

/// Like [`columns`], where each task calls `open` for its own closure, which may hold a connection or a cache.
pub fn columns_per_task<C: FnMut(&[ArrayRef], usize) -> Result<ArrayRef> + Send + 'static>(
    parameters: impl Into<Vec<Type>>,
    result: Type,
    open: impl Fn() -> Result<C> + Send + Sync + 'static,
) -> Function {
    Function::new(Kind::Scalar, parameters.into(), result, Arc::new(Opener(open)))
}

impl Function {
    pub(super) fn new(kind: Kind, parameters: Vec<Type>, result: Type, code: Arc<dyn Code>) -> Self {
        Function {
            overloads: vec![Overload { kind, parameters, result, code }],
            parameter_names: Vec::new(),
            is_deterministic: true,
        }
    }

    /// Makes a table function of a scalar one whose result is an `ARRAY<ROW<..>>`.
    #[must_use]
    pub fn emitting_rows(mut self) -> Self {
        self.overloads
            .iter_mut()
            .filter(|one| one.kind == Kind::Scalar)
            .for_each(|one| one.kind = Kind::Table);
        self
    }

    /// Says that equal arguments may give different results. Each call in a query then runs, and only once for a row.
    #[must_use]
    pub fn nondeterministic(self) -> Self {
        Function { is_deterministic: false, ..self }
    }

    /// Allows calls such as `f(price => 1)`. An argument that such a call leaves out is NULL.
    #[must_use]
    pub fn with_parameter_names(self, names: &[&str]) -> Self {
        Function { parameter_names: names.iter().map(|name| name.to_string()).collect(), ..self }
    }

    /// Adds overloads. A call takes the first that needs no cast, or else the first that accepts its arguments.
    #[must_use]
    pub fn or(mut self, other: impl Into<Function>) -> Self {
        let other = other.into();
        self.overloads.extend(other.overloads);
        Function { is_deterministic: self.is_deterministic && other.is_deterministic, ..self }
    }

    pub(crate) fn check(&self) -> Result<()> {
        let kind = std::mem::discriminant(&self.overloads[0].kind);
        for one in &self.overloads {
            let has_rows = matches!(&one.result, Type::Array(item) if matches!(**item, Type::Row(_)));
            if std::mem::discriminant(&one.kind) != kind {
                return Err(Error::user("its overloads must all be scalar, table or aggregate functions"));
            } else if one.kind == Kind::Table && !has_rows {
                return Err(Error::user(format!(
                    "a table function returns a Vec of rows, not {}",
                    one.result
                )));
            }
        }
        Ok(())
    }

    /// The code for a stored definition.
    pub(super) fn code(&self, stored: &Definition) -> Option<Arc<dyn Code>> {
        let fits = |one: &&Overload| {
            (one.kind, &one.parameters, &one.result) == (stored.kind, &stored.parameters, &stored.result)
        };
        self.overloads.iter().find(fits).map(|one| one.code.clone())
    }
}

pub(super) struct Named(pub String, pub Function);

impl Declared for Named {
    fn outline(&self) -> Result<Outline> {
        Ok(Outline { kind: self.1.overloads[0].kind, parameters: self.1.parameter_names.clone() })
    }

    fn resolve(&self, arguments: &[Type]) -> Result<flott_udf::Function> {
        let Named(name, Function { overloads, is_deterministic, .. }) = self;
        let signature = |one: &Overload| Signature {
            parameters: one.parameters.iter().cloned().map(Some).collect(),
            is_variadic: false,
        };
        let (at, _) = choose(name, Vec::from_iter(overloads.iter().map(signature)).iter(), arguments)?;
        let Overload { kind, parameters, result, code } = overloads[at].clone();
        let (name, language, is_deterministic) = (name.clone(), Language::Rust, *is_deterministic);
        Ok(flott_udf::Function::new(
            Definition { name, language, class: String::new(), kind, parameters, result, is_deterministic },
            code,
        ))
    }
}
