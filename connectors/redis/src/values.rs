//! Values as Redis strings, spelled as by `flink-connector-redis`. Nested ones are JSON.

use flott_connector_base::columns::{Builder, Cells};
use flott_connector_base::json::{self, Json, JsonSettings, Numbers};
use flott_connector_base::options::Options;
use flott_connectors::bad_record::excerpt;
use flott_connectors::json::Parser;
use flott_schema::{Error, Result};
use flott_types::{Column, Type, text};

#[derive(Clone)]
pub struct Codec {
    pub json: Json,
    has_raw_bytes: bool,
    scratch: String,
}

impl Codec {
    /// `columns` are those that are stored outside of JSON.
    pub fn new<'a>(options: &Options<'_>, columns: impl IntoIterator<Item = &'a Column>) -> Result<Self> {
        for Column { name, ty } in columns {
            if matches!(ty, Type::Timestamp(4..) | Type::TimestampLtz(4..)) {
                return Err(Error::configuration(format!(
                    "the column '{name}' is a {ty}, but Redis gets milliseconds"
                ))
                .with_remedy("give it the precision 3, or make it a STRING"));
            }
        }
        let numbers = Numbers { has_plain_decimals: true, is_legacy: false };
        Ok(Codec {
            json: Json::new(JsonSettings { numbers, ..JsonSettings::default() }),
            has_raw_bytes: options.choice("bytes.encoding", &[("base64", false), ("raw", true)])?
                == Some(true),
            scratch: String::new(),
        })
    }

    /// A value that is not null.
    #[inline]
    pub fn encode<'a>(&'a mut self, cells: &'a mut Cells, row: usize) -> &'a [u8] {
        self.scratch.clear();
        match cells.ty {
            Type::String => return cells.bytes(row),
            Type::Bytes if self.has_raw_bytes => return cells.bytes(row),
            Type::Date | Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_) => {
                text::write_integer(cells.word(row), &mut self.scratch)
            }
            Type::Row(_) | Type::Array(_) | Type::Map(..) => self.json.encode(cells, row, &mut self.scratch),
            _ => cells.write(row, ' ', &mut self.scratch),
        }
        self.scratch.as_bytes()
    }

    /// Appends a value, or says why it does not fit. The row must then be truncated.
    #[inline]
    pub fn decode(&mut self, bytes: &[u8], column: &mut Builder) -> Result<(), String> {
        match column.ty {
            Type::Null => column.null(),
            Type::Bytes if self.has_raw_bytes => column.bytes(bytes),
            _ => {
                let text = utf8(bytes)?;
                if column.ty.is_nested() {
                    let mut parser = Parser::new(text);
                    self.json.value(&mut parser, column)?;
                    return parser.peek().map_or(Ok(()), |_| Err(column.misfit(text)));
                }
                scalar(text, column).ok_or_else(|| column.misfit(text))?;
            }
        }
        Ok(())
    }
}

pub fn utf8(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes).map_err(|_| {
        format!("{} is not UTF-8; declare BYTES, and set 'bytes.encoding' = 'raw'", excerpt(bytes))
    })
}

/// Also takes times as text, and what Redis itself writes for scores and flags.
#[inline]
fn scalar(text: &str, column: &mut Builder) -> Option<()> {
    let number = || text.parse::<i64>().ok();
    match (&column.ty, text) {
        (Type::Date, _) if let Some(days) = number() => {
            column.word(Some(days).filter(|days| (-719_528..=2_932_896).contains(days))?)
        }
        (Type::Time(_), _) if let Some(ms) = number() => {
            column.time(Some(ms).filter(|ms| (0..text::DAY_MS).contains(ms))?)
        }
        (Type::Timestamp(_) | Type::TimestampLtz(_), _) if let Some(ms) = number() => {
            let (seconds, nanos) = text::split_timestamp(ms, 3);
            column.timestamp(seconds, nanos)?
        }
        (Type::Boolean, "0" | "1") => column.word((text == "1").into()),
        (Type::Float | Type::Double, "inf") => column.float(f64::INFINITY),
        (Type::Float | Type::Double, "-inf") => column.float(f64::NEG_INFINITY),
        _ => json::parse(text, column)?,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::connector::tests::table;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn whatever_is_read_is_written_so_that_it_reads_the_same(
            bytes in prop_oneof![any::<Vec<u8>>(), "-?[0-9]{1,20}(\\.[0-9]{1,3})?|\\[[0-9,]{0,5}\\]".prop_map(String::into_bytes)]
        ) {
            let mut codec = Codec::new(&Options::of(&table(0, &[], "")), []).unwrap();
            let list = Type::Array(Box::new(Type::Int));
            for ty in [Type::String, Type::Bytes, Type::Int, Type::Double, Type::Decimal(9, 2), Type::Date, Type::Time(0), Type::Timestamp(3), list] {
                let mut column = Builder::new(&ty);
                if codec.decode(&bytes, &mut column).is_ok() {
                    let first = column.finish().unwrap();
                    let written = codec.encode(&mut Cells::new(&ty, &first).unwrap(), 0).to_vec();
                    codec.decode(&written, &mut column).unwrap();
                    prop_assert_eq!(&column.finish().unwrap(), &first);
                }
            }
        }
    }
}
