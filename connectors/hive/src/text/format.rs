//! The properties of the text format.

use flott_dataflow::columnar::ChangeBatch;
use flott_filesystem::warehouse::{TextDecoder, TextFormat};
use flott_metastore::{Field, Parameters};
use flott_schema::{Error, Result};
use flott_types::Column;
use serde::{Deserialize, Serialize};

use super::{read, write};

/// Hive's separators of the deeper levels.
const DEEPER: [u8; 23] =
    [4, 5, 6, 7, 8, 11, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 28, 29, 30, 31];
const HEADER_LINES_MAX: usize = 1000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Delimited {
    /// Of fields, of items, and of a key and its value.
    pub(super) separators: [u8; 3],
    pub(super) null: String,
    pub(super) escape: Option<u8>,
    pub(super) header_lines: usize,
    pub(super) last_takes_rest: bool,
    /// Whether `t`, `f`, `1` and `0` are booleans.
    pub(super) has_short_booleans: bool,
    /// For each column of `VARCHAR` or `CHAR`: its position and length.
    pub lengths: Vec<(usize, usize)>,
}

impl Delimited {
    pub fn new(properties: &Parameters, columns: &[Field]) -> Result<Self> {
        let first = |keys: &[&str]| keys.iter().find_map(|key| properties.get(*key));
        // A number is the code of a byte. Of any other text only the first character counts.
        let byte = |keys: &[&str], default: u8| {
            let code = |text: &String| {
                text.parse::<i8>().ok().map(|code| code as u8).or(text.chars().next().map(|it| it as u8))
            };
            first(keys).and_then(code).unwrap_or(default)
        };
        let only = |key: &str, allowed: &[&str]| match properties.get(key) {
            Some(value) if !allowed.iter().any(|one| one.eq_ignore_ascii_case(value)) => {
                Err(Error::unsupported(format!("the property '{key}' = {value:?} is not supported"))
                    .with_remedy("copy the table in Hive to one without it"))
            }
            _ => Ok(()),
        };
        only("line.delim", &["\n", "10"])?;
        only("textinputformat.record.delimiter", &["\n"])?;
        only("serialization.encoding", &["UTF-8", "UTF8"])?;
        only("skip.footer.line.count", &["0"])?;
        only("timestamp.formats", &[])?;
        only("hive.serialization.decode.binary.as.base64", &["true"])?;
        let header_lines =
            first(&["skip.header.line.count"]).map_or(Some(0), |count| count.trim().parse().ok());
        let length = |(at, field): (usize, &Field)| {
            let (name, length) = field.type_name.strip_suffix(')')?.split_once('(')?;
            ["char", "varchar"].contains(&name).then_some((at, length.parse().ok()?))
        };
        Ok(Delimited {
            separators: [
                byte(&["field.delim", "serialization.format"], 1),
                // Hive 2 has the misspelled name.
                byte(&["collection.delim", "colelction.delim"], 2),
                byte(&["mapkey.delim"], 3),
            ],
            null: first(&["serialization.null.format"]).map_or("\\N".into(), String::clone),
            escape: first(&["escape.delim"]).map(|_| byte(&["escape.delim"], b'\\')),
            header_lines: header_lines.filter(|count| *count <= HEADER_LINES_MAX).ok_or_else(|| {
                Error::configuration(format!(
                    "'skip.header.line.count' must be a number up to {HEADER_LINES_MAX}"
                ))
            })?,
            last_takes_rest: is_on(properties, "serialization.last.column.takes.rest"),
            has_short_booleans: is_on(properties, "hive.lazysimple.extended_boolean_literal"),
            lengths: columns.iter().enumerate().filter_map(length).collect(),
        })
    }

    pub(super) fn separator(&self, level: usize) -> Result<u8, String> {
        let separator = self.separators.get(level).or_else(|| DEEPER.get(level - self.separators.len()));
        separator
            .copied()
            .ok_or_else(|| "it is nested too deeply for text; store the table as Parquet".into())
    }
}

impl TextFormat for Delimited {
    fn decoder(&self, columns: &[Column]) -> Box<dyn TextDecoder> {
        Box::new(read::Decoder::new(self, columns))
    }

    fn encode(
        &self,
        columns: &[Column],
        batch: &ChangeBatch,
        first_of_file: bool,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        write::lines(self, columns, batch, first_of_file, out)
    }

    fn header_lines(&self) -> usize {
        self.header_lines
    }
}

pub fn is_on(properties: &Parameters, key: &str) -> bool {
    properties.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}
