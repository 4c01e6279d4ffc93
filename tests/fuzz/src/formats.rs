//! The formats of tables, from a message to columns and on to text. The first byte of an input chooses a variant.

use flott_connector_base::options::Options;
use flott_dataflow::columnar::RowKind;
use flott_formats::columns::{Cells, Rows};
use flott_formats::{Declared, Format};
use flott_syntax::ast::Expr;
use flott_types::connector::TableInfo;
use flott_types::{Type, ZoneId};

use crate::Target;

pub const JSON: Target = Target {
    name: "json",
    read: |bytes| JSONS.with(|it| read(it, bytes)),
    seeds: || JSONS.with(|it| seeds(it)),
};
pub const CSV: Target = Target {
    name: "csv",
    read: |bytes| CSVS.with(|it| read(it, bytes)),
    seeds: || CSVS.with(|it| seeds(it)),
};
/// With the text of a schema, which files and registries bring.
pub const AVRO: Target = Target {
    name: "avro",
    read: |bytes| match bytes {
        [b'{', ..] => flott_avro::Schema::with_references(&String::from_utf8_lossy(bytes), &[])
            .and_then(|it| it.normalized())
            .is_ok(),
        _ => AVROS.with(|it| read(it, bytes)),
    },
    seeds: || [AVROS.with(|it| seeds(it)), vec![SCHEMA.into()]].concat(),
};

const FLAT: &str = "i INT, l BIGINT, s STRING, b BOOLEAN, f DOUBLE, n DECIMAL(20, 4), d DATE, t TIMESTAMP(3)";
const NESTED: &str = "y BYTES, c TIME, a ARRAY<INT>, r ROW<s STRING, n DECIMAL(5, 2)>";
const MAPS: &str = "m MAP<STRING, ARRAY<TINYINT>>, s STRING";
const ROW: &str = r#"{"i":-7,"l":12345678901,"s":"a,\"é\n","b":true,"f":1.5e30,"n":12.5,"d":"2024-02-29","t":"2024-02-29 12:00:00.123",
"y":"AQI=","c":"12:30:00","a":[1,2],"r":{"s":"x","n":1.25},"m":{"k":[1,null]},"z":"2024-02-29 12:00:00Z","v":{"a":[1.5,"x"]}}"#;
const SCHEMA: &str = r#"{"type":"record","name":"a.R","fields":[{"name":"n","type":["null","R"],"default":null},
{"name":"e","aliases":["x"],"type":{"type":"map","values":{"type":"enum","name":"E","symbols":["A"]}},"default":{"k":"A"}},
{"name":"d","type":{"type":"array","items":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":5,"scale":2}}}]}"#;

thread_local! {
    static JSONS: Vec<Table> = vec![
        Table::new("json", FLAT, &[]),
        Table::new("json", FLAT, &[("ignore-parse-errors", "true"), ("timestamp-format.standard", "ISO-8601")]),
        Table::new("json", NESTED, &[("ignore-parse-errors", "true")]),
        Table::new("json", MAPS, &[]),
        Table::new("json", "z TIMESTAMP_LTZ(6), v VARIANT", &[]),
        Table::new("debezium-json", FLAT, &[]),
        Table::new("canal-json", NESTED, &[]),
        Table::new("maxwell-json", MAPS, &[]),
    ];
    static CSVS: Vec<Table> = vec![
        Table::new("csv", FLAT, &[]),
        Table::new("csv", FLAT, &[("field-delimiter", ";"), ("escape-character", "\\"), ("null-literal", "N"), ("allow-comments", "true")]),
        Table::new("csv", NESTED, &[]),
        Table::new("csv", NESTED, &[("ignore-parse-errors", "true")]),
    ];
    static AVROS: Vec<Table> = [FLAT, NESTED, MAPS].map(|columns| Table::new("avro", columns, &[])).into();
}

struct Table {
    declared: &'static str,
    info: TableInfo,
    format: Format,
}

impl Table {
    fn new(name: &str, declared: &'static str, options: &[(&str, &str)]) -> Self {
        let Ok(Expr::Cast { data_type, .. }) =
            flott_syntax::parse_expr(&format!("CAST(NULL AS ROW<{declared}>)"))
        else {
            panic!("{declared} are no columns")
        };
        let Ok(Type::Row(columns)) = flott_syntax::to_type(&data_type) else {
            panic!("{declared} have no types")
        };
        let mut info = TableInfo { columns: columns.to_vec(), ..TableInfo::default() };
        info.options.insert("format".into(), name.into());
        info.options.extend(options.iter().map(|(key, value)| (format!("{name}.{key}"), value.to_string())));
        let format =
            Declared::new(&info, &Options::of(&info), "format", &[name], &Vec::from_iter(0..columns.len()))
                .and_then(|declared| Format::new(&declared))
                .expect("the table is valid");
        Table { declared, info, format }
    }

    /// Decodes a message twice, since decoders learn from the one before.
    fn decode(&self, message: &[u8]) -> Option<Cells> {
        let columns = &self.info.columns;
        let (mut decoder, mut rows) = (self.format.decoder(columns.len()).ok()?, Rows::new(columns));
        let [first, second] = [(); 2].map(|()| {
            let before = rows.len();
            decoder.decode(message, &mut rows).inspect_err(|_| rows.truncate(before)).is_ok()
        });
        assert_eq!(first, second);
        let batch = rows.finish().expect("accepted rows make a batch");
        for (column, values) in columns.iter().zip(&batch.columns) {
            assert_eq!(values.len(), batch.kinds.len());
            (0..values.len()).for_each(|row| {
                flott_types::text::write_value(values, &column.ty, row, ZoneId::UTC, &mut String::new())
            });
        }
        Cells::of_columns(columns, &batch.columns).ok().filter(|_| !batch.kinds.is_empty())
    }

    /// The message of the first row.
    fn encode(&self, mut cells: Cells) -> Option<Vec<u8>> {
        let mut message = Vec::new();
        self.format
            .encoder(None)
            .ok()?
            .encode(&mut cells, 0, RowKind::Insert, &mut message)
            .is_ok()
            .then_some(message)
    }
}

fn read(tables: &[Table], bytes: &[u8]) -> bool {
    let [variant, message @ ..] = bytes else { return false };
    let table = &tables[usize::from(*variant) % tables.len()];
    table.decode(message).and_then(|cells| table.encode(cells)).is_some()
}

fn seeds(tables: &[Table]) -> Vec<Vec<u8>> {
    let message =
        |table: &Table| table.encode(Table::new("json", table.declared, &[]).decode(ROW.as_bytes())?);
    tables
        .iter()
        .zip(0..)
        .map(|(table, variant)| [vec![variant], message(table).expect("the row fits")].concat())
        .collect()
}
