//! The source: one task with one split, which holds all progress. `reader` has that task.

use std::marker::PhantomData;
use std::path::PathBuf;

use derive_where::derive_where;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Assignment, Boundedness, Source, SplitEnumerator};
use flott_schema::Result;

use crate::output::Tagged;
use crate::reader::Reader;
use crate::replay::Origin;
use crate::{Database, Startup, Table};

/// The encoded progress, after what `replay` adds. It is empty at the start.
pub(crate) type Split = Vec<u8>;

#[derive_where(Clone)]
pub(crate) struct CaptureSource<D: Database> {
    pub tables: Vec<Table>,
    pub settings: Vec<D::Settings>,
    pub implied_for: Option<String>,
    pub origin: Origin,
    /// Where `flott resync` leaves its requests.
    pub requests: Option<PathBuf>,
    pub database: PhantomData<fn() -> D>,
}

impl<D: Database> Source for CaptureSource<D> {
    type Record = Tagged;
    type Split = Split;
    type Enumerator = OneSplit;
    type Reader = Reader<D>;

    fn boundedness(&self) -> Boundedness {
        match self.tables[0].startup {
            Startup::Snapshot => Boundedness::Bounded,
            _ => Boundedness::Unbounded,
        }
    }

    fn check(&self) -> Result<()> {
        self.tables.iter().try_for_each(|table| table.on_bad_row.check())
    }

    fn enumerator(&self, _readers: u32) -> Result<OneSplit> {
        Ok(OneSplit { is_given: false })
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader<D>> {
        Ok(Reader::new(self.clone(), ctx))
    }
}

/// Gives one reader an empty split.
#[derive(Default)]
pub struct OneSplit {
    is_given: bool,
}

impl SplitEnumerator for OneSplit {
    type Split = Split;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<Split>> {
        let was_given = std::mem::replace(&mut self.is_given, true);
        Ok(if was_given { Assignment::NoMore } else { Assignment::Split(Vec::new()) })
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(vec![self.is_given.into()])
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.is_given = state == [1];
        Ok(())
    }
}
