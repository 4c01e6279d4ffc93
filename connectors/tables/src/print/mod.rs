//! `print`: one line per change, such as `+I[1, tea]`, with values as Java prints them.

use flott_dataflow::api::ChangeStream;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::connector::{Changelog, TableConnector, TableInfo, Write};
use flott_types::text::write_integer;
use flott_types::{Column, Type};

use crate::options::{Node, OptionSpec, Options, check_metadata};
use flott_formats::columns::Cells;

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("print-identifier", "Precedes each line."),
    OptionSpec::new("standard-error", "Whether lines go to standard error.").default("false"),
    OptionSpec::new("sink.parallelism", "Tasks that print."),
];

pub struct Print;

struct Table {
    node: Node,
    columns: Vec<Column>,
    sink: flott_connectors::print::Print<String>,
}

impl TableConnector for Print {
    fn name(&self) -> &'static str {
        "print"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![OPTIONS]
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        check_metadata(table, &[])?;
        let options = Options::declared(&table.options, self.options())?;
        let node = Node::new(table, &options, "sink")?;
        let sink =
            flott_connectors::print::Print::display().prefix(options.text("print-identifier").unwrap_or(""));
        let sink = if options.flag("standard-error")? { sink.to_stderr() } else { sink };
        Ok(Box::new(Table { node, columns: table.columns.clone(), sink }))
    }
}

impl Write for Table {
    fn changelog(&self) -> Changelog {
        Changelog::Retract
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        let columns = self.columns.clone();
        let lines = input.to_records(move |batch: ChangeBatch| {
            let mut cells = Cells::of_columns(&columns, batch.columns())?;
            let line = |row| {
                let mut line = ["+I", "-U", "+U", "-D"][batch.kinds().get(row) as usize].to_string();
                fields(&mut cells, row, &mut line);
                line
            };
            Ok(Batch::of((0..batch.len()).map(line).collect()))
        });
        let lines = lines.uid(&format!("{uid}/lines"));
        // With other tasks in between, the changes of a single task would be reordered.
        let lines = self.node.before_sink(lines);
        self.node.sink(lines.sink_to(self.sink.clone(), &self.node.name), uid);
        Ok(())
    }
}

fn fields(cells: &mut Cells, row: usize, text: &mut String) {
    let fields = &mut cells.children;
    list(['[', ']'], 0..fields.len(), text, &mut |at, text| value(&mut fields[at], row, text));
}

fn list(
    ends: [char; 2],
    items: std::ops::Range<usize>,
    text: &mut String,
    item: &mut dyn FnMut(usize, &mut String),
) {
    text.push(ends[0]);
    for at in items.clone() {
        text.push_str(if at > items.start { ", " } else { "" });
        item(at, text);
    }
    text.push(ends[1]);
}

fn bitmap(bytes: &[u8], text: &mut String) {
    let ty = Type::bitmap();
    let mut column = flott_connector_base::columns::Builder::new(&ty);
    column.children[0].bytes(bytes);
    column.close();
    if let Ok(column) = column.finish() {
        flott_types::text::write_value(&column, &ty, 0, flott_types::ZoneId::UTC, text);
    }
}

fn value(cells: &mut Cells, row: usize, text: &mut String) {
    match cells.ty {
        _ if cells.is_null(row) => text.push_str("null"),
        Type::Row(_) if cells.ty.is_variant() => text.push_str(cells.children[0].text(row)),
        Type::Row(_) if cells.ty.is_bitmap() => bitmap(cells.children[0].bytes(row), text),
        Type::Row(_) => {
            text.push_str("+I");
            fields(cells, row, text);
        }
        Type::Array(_) => {
            list(['[', ']'], cells.items(row), text, &mut |at, text| value(&mut cells.children[0], at, text))
        }
        Type::Map(..) => list(['{', '}'], cells.items(row), text, &mut |at, text| {
            value(&mut cells.children[0], at, text);
            text.push('=');
            value(&mut cells.children[1], at, text);
        }),
        Type::Bytes => {
            let bytes = cells.bytes(row);
            list(['[', ']'], 0..bytes.len(), text, &mut |at, text| {
                write_integer((bytes[at] as i8).into(), text)
            });
        }
        Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_) => {
            let start = text.len();
            cells.write(row, 'T', text);
            let zone = text.ends_with('Z').then(|| text.pop()).flatten();
            // Fractions have 3, 6 or 9 digits, and local times omit zero seconds.
            match text[start..].rsplit_once('.').map(|(_, fraction)| fraction.len()) {
                Some(digits) => text.push_str(&"00"[..digits.next_multiple_of(3) - digits]),
                None if zone.is_none() && text.ends_with(":00") => text.truncate(text.len() - 3),
                None => {}
            }
            text.extend(zone);
        }
        _ => cells.write(row, 'T', text),
    }
}
