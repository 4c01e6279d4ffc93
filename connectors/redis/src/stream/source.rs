//! A table of streams, as the planner and the job see it.

use flott_connector_base::columns::to_decode;
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::source::{Boundedness, Source};
use flott_schema::Result;
use flott_types::connector::{Scan, ScanRequest};

use super::enumerator::Enumerator;
use super::position::Split;
use super::reader::Reader;
use super::scan::StreamScan;

impl Scan for StreamScan {
    fn is_bounded(&self) -> bool {
        self.end.is_some()
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let columns = to_decode(&self.columns, &request.needed, &self.on_bad_row);
        Ok(self.node.source(env, StreamScan { columns, ..self.clone() }, request))
    }
}

impl Source for StreamScan {
    type Record = ChangeBatch;
    type Split = Split;
    type Enumerator = Enumerator;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        if self.end.is_some() { Boundedness::Bounded } else { Boundedness::Unbounded }
    }

    fn check(&self) -> Result<()> {
        self.on_bad_row.check()
    }

    fn assigns_splits(&self) -> bool {
        true
    }

    fn enumerator(&self, _parallelism: u32) -> Result<Enumerator> {
        Ok(Enumerator::new(self.clone()))
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        Ok(Reader::new(self.clone(), ctx))
    }
}
