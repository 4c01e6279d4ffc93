//! The connector of the temporary tables that stand for DataStreams.

use std::collections::BTreeSet;
use std::rc::Rc;

use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::program::Upstream;
use flott_dataflow::source::Boundedness;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, Scan, ScanRequest, TableConnector, TableInfo};

pub(super) const CONNECTOR: &str = "datastream";

/// Adds the conversion of a stream to its job.
pub(super) type Read = Rc<dyn Fn(&ScanRequest) -> Result<ChangeStream>>;

/// Tells the planner of a stream. The stream itself is not `Sync`, so plans get it from the table environment.
pub(super) struct StreamConnector;

pub(super) struct StreamScan {
    pub(super) is_bounded: bool,
    pub(super) changelog: Changelog,
}

impl TableConnector for StreamConnector {
    fn name(&self) -> &'static str {
        CONNECTOR
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        let has = |key: &str, value: &str| table.options.get(key).is_some_and(|own| own == value);
        let changelog = [Changelog::Retract, Changelog::Upsert]
            .into_iter()
            .find(|one| has("changes", &format!("{one:?}")));
        Ok(Box::new(StreamScan {
            is_bounded: has("bounded", "true"),
            changelog: changelog.unwrap_or(Changelog::Append),
        }))
    }
}

impl Scan for StreamScan {
    fn is_bounded(&self) -> bool {
        self.is_bounded
    }

    fn changelog(&self) -> Changelog {
        self.changelog
    }

    fn is_exact(&self) -> bool {
        self.changelog == Changelog::Retract
    }

    fn build(&self, _: &StreamEnv, _: ScanRequest) -> Result<ChangeStream> {
        Err(Error::user(format!("SQL cannot declare a table of the connector '{CONNECTOR}'"))
            .with_remedy("call from_data_stream"))
    }
}

/// Whether all sources before a stream end.
pub(super) fn is_bounded(env: &StreamEnv, upstreams: &[Upstream]) -> bool {
    let (mut open, mut seen, mut ends) =
        (Vec::from_iter(upstreams.iter().map(|one| one.node)), BTreeSet::new(), true);
    while let Some(at) = open.pop() {
        if seen.insert(at) {
            env.with_node(at, |node| {
                ends &= node.factory.boundedness() != Some(Boundedness::Unbounded);
                open.extend(node.inputs.iter().map(|one| one.node));
            });
        }
    }
    ends
}
