//! The plan of an `OVER`.

use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::aggregate::Call;
use crate::row::{SortKey, Values, float_of};
use crate::window::Delay;

/// Emits the first `width` columns of each row, then the results of each frame.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Over {
    /// So many first columns are the partition.
    pub keys: usize,
    pub width: usize,
    pub order: Vec<SortKey>,
    pub frames: Vec<Frame>,
    pub pace: Pace,
    pub retracts: bool,
    /// With [`Pace::Changes`] and a rank as the only function: rows with a higher one are not emitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// With [`Pace::Changes`]: a key is dropped when the watermark reaches this column plus a delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closes: Option<(usize, Delay)>,
    pub input: Vec<Type>,
    pub output: Vec<Type>,
}

/// When a row is emitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Pace {
    /// At once. The order is that of arrival, a range is of processing time, and no row has peers.
    Arrival,
    /// When the watermark reaches the first column of the order.
    EventTime,
    /// At once, and again whenever its results change.
    Changes,
    /// At the end of the input.
    AtEnd,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frame {
    pub extent: Extent,
    pub functions: Vec<Analytic>,
}

/// The rows of a frame. Both bounds are inclusive, and `None` is unbounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub unit: Unit,
    pub start: Option<Offset>,
    pub end: Option<Offset>,
}

/// What the offsets of a frame count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unit {
    Rows,
    /// The only offset is zero, which stands for all rows that tie with the current one.
    Peers,
    /// Steps of the first column of the order, which is an integer or a time.
    Integers,
    /// Steps of its last digit.
    Decimals,
    /// See [`Offset::of_float`].
    Floats,
}

/// A distance from the current row; negative before it. It is stored as text, since JSON has no numbers so wide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Offset(pub i128);

impl Offset {
    pub const CURRENT: Option<Offset> = Some(Offset(0));

    pub fn of_float(distance: f64) -> Self {
        Offset(Values::of_float(distance + 0.0).into())
    }

    pub fn as_float(self) -> f64 {
        float_of(self.0 as i64)
    }
}

impl From<Offset> for String {
    fn from(offset: Offset) -> String {
        offset.0.to_string()
    }
}

impl TryFrom<String> for Offset {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Offset)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Analytic {
    Aggregate(Call),
    /// Of the frame's last row. The frame must have no start.
    Rank {
        is_dense: bool,
    },
    /// One value of a column, of the rows that pass a boolean column.
    Value {
        pick: Pick,
        column: usize,
        filter: Option<usize>,
        skips_nulls: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pick {
    /// Counted from one.
    Nth(i64),
    Last,
    /// For a row that the filter skips, an array of up to so many last values, the latest first. NULL for the other rows,
    /// which would otherwise all store such an array. The frame must be [`Extent::RUNNING`].
    Recent(i64),
}

impl Extent {
    /// All rows up to the current one.
    pub const RUNNING: Extent = Extent { unit: Unit::Rows, start: None, end: Offset::CURRENT };
    pub const ALL: Extent = Extent { unit: Unit::Rows, start: None, end: None };

    /// Whether it has rows that come after the current one and its peers.
    pub fn follows(&self) -> bool {
        self.end.is_none_or(|end| end.0 > 0)
    }
}

impl Over {
    /// How far back in time a frame reaches, if all of them are ranges of time.
    pub fn span_ms(&self) -> Option<i64> {
        let span = |frame: &Frame| match frame.extent {
            Extent { unit: Unit::Integers | Unit::Peers, start: Some(start), .. } => {
                i64::try_from(-start.0).ok()
            }
            _ => None,
        };
        let is_by_time = matches!(self.pace, Pace::Arrival | Pace::EventTime);
        self.frames.iter().try_fold(0, |most, frame| Some(span(frame)?.max(most))).filter(|_| is_by_time)
    }
}
