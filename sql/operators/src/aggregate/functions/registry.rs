//! The registry of all functions: finding one by its name or in a stored plan, and opening its code.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use flott_types::Type;
use flott_udf::Kind;

use super::lists::{JSON_OBJECTAGG, UNCHECKED_JSON_OBJECTAGG};
use super::values::Replayed;
use crate::aggregate::contract::Aggregate;
use crate::aggregate::function::{Call, Definition, Function, Growth, Kept, Retraction, UserAggregate};

/// One line for each file.
const FILES: &[&[Definition]] = &[
    super::numbers::FUNCTIONS,
    super::values::FUNCTIONS,
    super::lists::FUNCTIONS,
    super::spread::FUNCTIONS,
    super::percentile::FUNCTIONS,
    super::sketch::FUNCTIONS,
    super::bitmap::FUNCTIONS,
];

impl Function {
    /// Those that the operators have loops of their own for, beside their [`Aggregate`].
    pub const ALL: [Function; 5] = [Self::Count, Self::Sum, Self::Avg, Self::Min, Self::Max];

    pub fn built_in() -> impl Iterator<Item = Function> {
        Self::ALL.into_iter().chain(FILES.iter().copied().flatten().map(Self::Other))
    }

    /// `name` is in upper case.
    pub fn named(name: &str) -> Option<Self> {
        Self::built_in().find(|function| function.definition().names.contains(&name))
    }

    pub fn definition(self) -> &'static Definition {
        match self {
            Self::Count => &super::numbers::COUNT,
            Self::Sum => &super::numbers::SUM,
            Self::Avg => &super::numbers::AVG,
            Self::Min => &super::numbers::MIN,
            Self::Max => &super::numbers::MAX,
            Self::Other(definition) => definition,
            Self::User(_) => &super::user::USER,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::User(user) => &user.0.definition().name,
            _ => self.definition().names[0],
        }
    }

    /// The result type, if the function accepts this argument.
    pub fn result(self, argument: &Type) -> Option<Type> {
        match self {
            Self::User(user) => Some(user.0.definition().result.clone()),
            _ => (self.definition().result)(argument),
        }
    }

    /// The same function, if it has a form that gives its error as text that begins with no `{`.
    pub fn unchecked(self) -> Option<Self> {
        (*self.definition() == JSON_OBJECTAGG).then_some(Self::Other(&UNCHECKED_JSON_OBJECTAGG))
    }

    pub fn is_basic(self) -> bool {
        !matches!(self, Self::Other(_) | Self::User(_))
    }

    pub fn merges(self) -> bool {
        !matches!(self, Self::User(user) if matches!(user.0.definition().kind, Kind::Aggregate { merges: false, .. }))
    }

    pub fn retracts(self) -> bool {
        !matches!(self, Self::User(user) if matches!(user.0.definition().kind, Kind::Aggregate { retracts: false, .. }))
    }

    pub fn is_ordered(self) -> bool {
        self.definition().is_ordered
    }

    /// Whether its state grows with the rows even without retractions.
    pub fn grows(self) -> bool {
        self.definition().growth == Growth::Always
    }

    /// Whether it needs all values to retract one.
    pub fn retracts_by_values(self) -> bool {
        self.definition().growth != Growth::Never
    }
}

/// A function in a plan is its id, such as `"Sum"`. The id `Bitmap.Or` is stored as `{"Bitmap": "Or"}`.
#[derive(Serialize, Deserialize)]
enum Stored {
    Bitmap(String),
    BitmapCardinality(String),
    User(UserAggregate),
    #[serde(untagged)]
    Id(String),
}

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = match (*self, self.definition().id.split_once('.')) {
            (Self::User(user), _) => Stored::User(user),
            (_, Some(("Bitmap", bits))) => Stored::Bitmap(bits.into()),
            (_, Some(("BitmapCardinality", bits))) => Stored::BitmapCardinality(bits.into()),
            _ => Stored::Id(self.definition().id.into()),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Function {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let id = match Stored::deserialize(deserializer)? {
            Stored::User(user) => return Ok(Self::User(user)),
            Stored::Bitmap(bits) => format!("Bitmap.{bits}"),
            Stored::BitmapCardinality(bits) => format!("BitmapCardinality.{bits}"),
            Stored::Id(id) => id,
        };
        let unnamed = super::exact::FUNCTIONS.iter().chain([&UNCHECKED_JSON_OBJECTAGG]);
        let mut all = Self::built_in().chain(unnamed.map(Self::Other));
        let found = all.find(|function| function.definition().id == id);
        found.ok_or_else(|| D::Error::custom(format!("unknown aggregate `{id}`")))
    }
}

/// The code of a call, with its DISTINCT but not its filter. Its states depend on whether the input `retracts`.
pub fn open(call: &Call, retracts: bool) -> flott_schema::Result<Box<dyn Aggregate>> {
    let definition = call.function.definition();
    let retraction = if retracts { definition.retraction } else { Retraction::Same };
    match (retraction, call.is_distinct, definition.distinct) {
        (Retraction::BySet(open), ..) | (_, true, Some(open)) | (Retraction::By(open), false, _) => {
            open(call)
        }
        (_, true, None) => replayed(call, Kept::Distinct),
        (Retraction::Replay(kept), false, _) => replayed(call, kept),
        (Retraction::Same, false, _) => (definition.open)(call),
    }
}

/// The same for slices and sessions. A function that cannot merge gets its values at the end.
pub fn open_merging(call: &Call) -> flott_schema::Result<Box<dyn Aggregate>> {
    if call.function.merges() || call.is_distinct { open(call, false) } else { replayed(call, Kept::All) }
}

fn replayed(call: &Call, kept: Kept) -> flott_schema::Result<Box<dyn Aggregate>> {
    Ok(Box::new(Replayed { kept, inner: (call.function.definition().open)(call)? }))
}
