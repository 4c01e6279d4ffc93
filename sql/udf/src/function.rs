//! A function in a plan: the definition that is stored, and the code that a session links to it.

use std::cell::RefCell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow_array::{Array, ArrayRef};
use arrow_buffer::BooleanBuffer;
use flott_schema::{Error, Result};
use flott_types::Type;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::NO_ROW;
use crate::processor::{Processor, Reply, Request};
use crate::{Aggregator, Code, Evaluator};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Scalar,
    /// Its result is an `ARRAY<ROW<..>>` of the rows that it emits.
    Table,
    Aggregate {
        retracts: bool,
        merges: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Language {
    Rust,
    Python,
    Java,
}

/// One overload of a function. It names no file, so a job restores with a newer jar or module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// Its name in SQL.
    pub name: String,
    pub language: Language,
    /// Java's class or Python's object; empty for Rust.
    pub class: String,
    pub kind: Kind,
    pub parameters: Vec<Type>,
    pub result: Type,
    pub is_deterministic: bool,
}

/// Finds the code of a stored definition.
pub type Linker = Arc<dyn Fn(&Definition) -> Option<Arc<dyn Code>> + Send + Sync>;

thread_local! {
    static LINKER: RefCell<Option<Linker>> = const { RefCell::new(None) };
}

/// Links the functions that `work` deserializes on this thread. Serde has no other way to pass a context.
pub fn with_linker<T>(linker: Linker, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Linker>);
    impl Drop for Restore {
        fn drop(&mut self) {
            LINKER.set(self.0.take());
        }
    }
    let _restore = Restore(LINKER.replace(Some(linker)));
    work()
}

/// It is stored and compared as its definition. One without code can be read, and fails when it is opened.
#[derive(Clone)]
pub struct Function {
    definition: Arc<Definition>,
    code: Option<Arc<dyn Code>>,
}

impl Function {
    pub fn new(definition: Definition, code: Arc<dyn Code>) -> Self {
        Function { definition: Arc::new(definition), code: Some(code) }
    }

    pub fn definition(&self) -> &Definition {
        &self.definition
    }

    /// Opens a scalar or table function. Its errors and panics name it, and its results are checked.
    pub fn evaluator(&self) -> Result<Box<dyn Evaluator>> {
        Ok(Box::new(self.open(|code| code.evaluator(&self.definition))?))
    }

    /// The same for an aggregate function.
    pub fn aggregator(&self) -> Result<Box<dyn Aggregator>> {
        Ok(Box::new(self.open(|code| code.aggregator(&self.definition))?))
    }

    /// The same for a stage.
    #[doc(hidden)]
    pub fn processor(&self) -> Result<Box<dyn Processor>> {
        Ok(Box::new(self.open(|code| code.processor(&self.definition))?))
    }

    fn open<T>(&self, open: impl FnOnce(&dyn Code) -> Result<T>) -> Result<Guarded<T>> {
        let inner = guarded(&self.definition, || match &self.code {
            Some(code) => open(&**code),
            None => Err(Error::configuration(
                "the plan calls it, but this program has not registered it with these types",
            )),
        })?;
        Ok(Guarded { definition: self.definition.clone(), inner })
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.definition == other.definition
    }
}

impl Eq for Function {}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.definition.fmt(f)
    }
}

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.definition.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Function {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let definition = Definition::deserialize(deserializer)?;
        let code = LINKER.with_borrow(Clone::clone).and_then(|link| link(&definition));
        Ok(Function { definition: Arc::new(definition), code })
    }
}

fn guarded<T>(definition: &Definition, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let result = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        Err(Error::user(format!("it panicked: {}", text.unwrap_or("without a message"))).about(NO_ROW))
    });
    result.map_err(|error| error.at(format!("function '{}'", definition.name)))
}

struct Guarded<T> {
    definition: Arc<Definition>,
    inner: T,
}

fn checked(column: ArrayRef, ty: &Type, rows: usize) -> Result<ArrayRef> {
    let (found, wanted) = (column.data_type(), ty.arrow());
    if *found != wanted {
        return Err(Error::user(format!(
            "it returned a column of {found}, but its type {ty} needs {wanted}"
        ))
        .about(NO_ROW));
    }
    match column.len() == rows {
        true => Ok(column),
        false => {
            Err(Error::user(format!("it returned {} values for {rows} rows", column.len())).about(NO_ROW))
        }
    }
}

impl Evaluator for Guarded<Box<dyn Evaluator>> {
    fn call(&mut self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        guarded(&self.definition, || {
            checked(self.inner.call(arguments, rows)?, &self.definition.result, rows)
        })
    }

    fn note_literals(&mut self, positions: &[usize]) -> Result<()> {
        guarded(&self.definition, || self.inner.note_literals(positions))
    }
}

impl Processor for Guarded<Box<dyn Processor>> {
    fn call(&mut self, request: Request<'_>) -> Result<Reply> {
        guarded(&self.definition, || self.inner.call(request))
    }
}

impl Aggregator for Guarded<Box<dyn Aggregator>> {
    fn update(
        &mut self,
        accumulators: &mut [Vec<u8>],
        groups: &[u32],
        arguments: &[ArrayRef],
        retracts: Option<&BooleanBuffer>,
    ) -> Result<()> {
        guarded(&self.definition, || self.inner.update(accumulators, groups, arguments, retracts))
    }

    fn merge(&mut self, accumulators: &mut [Vec<u8>], groups: &[u32], others: &[&[u8]]) -> Result<()> {
        guarded(&self.definition, || self.inner.merge(accumulators, groups, others))
    }

    fn results(&mut self, accumulators: &[&[u8]]) -> Result<ArrayRef> {
        guarded(&self.definition, || {
            checked(self.inner.results(accumulators)?, &self.definition.result, accumulators.len())
        })
    }
}
