//! The registry of operators and functions. Each family lists its own.

mod absent;
mod arithmetic;
mod backtracker;
mod bitmaps;
mod buckets;
pub(crate) mod cast;
mod charsets;
mod class_pattern;
mod collections;
mod comparisons;
mod conditionals;
mod decimals;
pub(crate) mod encodings;
mod hashes;
mod java_regex;
mod json;
mod lenient;
mod matches;
mod matching;
mod math;
mod numerals;
mod overflow;
mod printf;
mod search;
mod strings;
mod time_reading;
mod time_text;
pub(crate) mod times;
mod urls;
mod zeros;

use std::collections::HashMap;
use std::sync::LazyLock;

use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::Type;

pub(crate) use self::collections::loose_constructor;
use crate::Expr;
use crate::kernel::{Call, Output, Pattern, Prepared, prepare};

const FAMILIES: [&[Function]; 24] = [
    bitmaps::FUNCTIONS,
    arithmetic::FUNCTIONS,
    buckets::FUNCTIONS,
    cast::FUNCTIONS,
    charsets::FUNCTIONS,
    collections::FUNCTIONS,
    collections::sets::FUNCTIONS,
    comparisons::FUNCTIONS,
    conditionals::FUNCTIONS,
    encodings::FUNCTIONS,
    hashes::FUNCTIONS,
    json::build::FUNCTIONS,
    json::query::FUNCTIONS,
    json::variant::FUNCTIONS,
    lenient::FUNCTIONS,
    matching::FUNCTIONS,
    math::FUNCTIONS,
    numerals::FUNCTIONS,
    printf::FUNCTIONS,
    strings::FUNCTIONS,
    time_text::FUNCTIONS,
    times::FUNCTIONS,
    urls::FUNCTIONS,
    zeros::FUNCTIONS,
];

const ALIASES: [(&str, &str); 10] = [
    ("%", "MOD"),
    ("BTRIM", "TRIM"),
    ("CEILING", "CEIL"),
    ("CHARACTER_LENGTH", "CHAR_LENGTH"),
    ("CURRENT_ROW_TIMESTAMP", "CURRENT_TIMESTAMP"),
    ("LOCALTIME", "CURRENT_TIME"),
    ("NOW", "CURRENT_TIMESTAMP"),
    ("POSITION", "LOCATE"),
    ("SUBSTR", "SUBSTRING"),
    ("TRANSLATE3", "TRANSLATE"),
];

static BY_NAME: LazyLock<HashMap<&str, &Function>> = LazyLock::new(|| {
    let mut all: HashMap<_, _> = FAMILIES.into_iter().flatten().map(|one| (one.name, one)).collect();
    all.extend(ALIASES.map(|(alias, name)| (alias, all[name])));
    all
});

/// What decides a function's result. Calls on TIMESTAMP_LTZ always count as depending on the zone.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Depends {
    Arguments,
    Zone,
    Clock,
    Chance,
}

type Rewrite = fn(&mut Vec<Expr>) -> Result<Option<Expr>>;

pub(crate) struct Function {
    pub name: &'static str,
    /// See [`crate::signature`].
    pub signatures: &'static str,
    /// Coerces further and gives the type, for signatures without one. `None` refuses the arguments.
    pub rule: fn(&mut [Expr]) -> Option<Type>,
    /// May replace a checked call.
    pub rewrite: Rewrite,
    pub prepare: fn(&[Expr]) -> Result<Prepared>,
    /// `None` if calls are always rewritten, or run by the program itself.
    pub kernel: Option<fn(&Call) -> Output>,
    pub can_fail: fn(&[Expr], &Type) -> bool,
    /// A null in one of this many leading arguments makes the result null.
    pub strict_args: usize,
    /// Worth skipping unselected rows and remembering results for.
    pub is_costly: bool,
    pub depends: Depends,
}

/// A function without a kernel.
const fn form(name: &'static str, signatures: &'static str) -> Function {
    Function {
        name,
        signatures,
        rule: |_| None,
        rewrite: |_| Ok(None),
        prepare: |_| Ok(None),
        kernel: None,
        can_fail: |_, _| false,
        strict_args: usize::MAX,
        is_costly: false,
        depends: Depends::Arguments,
    }
}

const fn function(name: &'static str, signatures: &'static str, kernel: fn(&Call) -> Output) -> Function {
    Function { kernel: Some(kernel), ..form(name, signatures) }
}

impl Function {
    const fn rule(self, rule: fn(&mut [Expr]) -> Option<Type>) -> Self {
        Function { rule, ..self }
    }

    const fn rewrite(self, rewrite: Rewrite) -> Self {
        Function { rewrite, ..self }
    }

    const fn prepare(self, prepare: fn(&[Expr]) -> Result<Prepared>) -> Self {
        Function { prepare, ..self }
    }

    /// The second argument is a pattern. One that comes from a column may be invalid.
    const fn pattern<P: Pattern>(self) -> Self {
        self.prepare(prepare::<P>)
            .costly()
            .fails_if(|args, _| args.iter().skip(1).any(|arg| arg.value().is_none()))
    }

    const fn fails_if(self, can_fail: fn(&[Expr], &Type) -> bool) -> Self {
        Function { can_fail, ..self }
    }

    const fn fallible(self) -> Self {
        self.fails_if(|_, _| true)
    }

    const fn strict_args(self, strict_args: usize) -> Self {
        Function { strict_args, ..self }
    }

    const fn costly(self) -> Self {
        Function { is_costly: true, ..self }
    }

    const fn depends(self, depends: Depends) -> Self {
        Function { depends, ..self }
    }
}

pub(crate) fn find(name: &str) -> Option<&'static Function> {
    BY_NAME.get(name).or_else(|| BY_NAME.get(name.to_uppercase().as_str())).copied()
}

pub(crate) fn unknown(name: &str, others: &[&'static str]) -> Error {
    let upper = name.to_uppercase();
    if !others.contains(&upper.as_str())
        && let Some(error) = absent::explain(name)
    {
        return error;
    }
    let letters = |name: &str| {
        let mut letters = name.as_bytes().to_vec();
        letters.sort_unstable();
        letters
    };
    let names = || function_names().into_iter().chain(others.iter().copied());
    // Swapped letters are a likelier slip than wrong ones.
    let swapped = names().filter(|name| letters(name) == letters(&upper)).min_by_key(|name| *name != upper);
    match swapped.or_else(|| nearest(&upper, names())) {
        Some(same) if same == upper => {
            Error::user(format!("{same} is not a scalar function and cannot be used here"))
        }
        near => ErrorCode::UnknownFunction
            .error(format!("unknown function '{name}'"))
            .about(name)
            .suggesting(near, "SHOW FUNCTIONS lists the known ones"),
    }
}

/// The scalar functions, sorted.
pub fn function_names() -> Vec<&'static str> {
    let is_word = |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let mut names: Vec<_> = BY_NAME.keys().copied().filter(is_word).collect();
    names.sort_unstable();
    names
}

/// The built-in function that stands in for a Java class in `CREATE FUNCTION`.
pub fn function_of_class(class: &str) -> Option<&'static str> {
    (class == "com.github.nexmark.flink.udf.CountChar").then_some("$COUNT_CHAR")
}
