//! `blackhole`: drops all rows.

use flott_dataflow::api::ChangeStream;
use flott_schema::Result;
use flott_types::connector::{Changelog, TableConnector, TableInfo, Write};

use crate::options::{Node, OptionSpec, Options, check_metadata};

const OPTIONS: &[OptionSpec] = &[OptionSpec::new("sink.parallelism", "Tasks that drop rows.")];

pub struct Blackhole;

struct Table(Node);

impl TableConnector for Blackhole {
    fn name(&self) -> &'static str {
        "blackhole"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![OPTIONS]
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        check_metadata(table, &[])?;
        let options = Options::declared(&table.options, self.options())?;
        let node = Node::new(table, &options, "sink")?;
        Ok(Box::new(Table(node)))
    }
}

impl Write for Table {
    fn changelog(&self) -> Changelog {
        Changelog::Upsert
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        self.0.sink(input.sink_to(flott_connectors::blackhole::Blackhole::new(), &self.0.name), uid);
        Ok(())
    }
}
