//! A table's columns in the order of its row images, with what the log does not say about them by default.

use flott_connectors::change::tokens::{Words, tokens};
use serde::{Deserialize, Serialize};

use crate::values::{Charset, Description, Kind};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    pub columns: Vec<Definition>,
    /// The default for new columns.
    pub charset: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    pub name: String,
    /// As the catalog's `DATA_TYPE` has it.
    pub ty: String,
    /// Lengths and digits, or the labels of an `ENUM` or `SET`.
    pub arguments: Vec<String>,
    pub is_unsigned: bool,
    pub charset: Option<String>,
    /// False also if it is not known.
    pub may_be_null: bool,
    /// Whether it is `AUTO_INCREMENT`, if that is known.
    pub counts: Option<bool>,
}

/// Column names ignore case.
pub fn same_name(a: &str, b: &str) -> bool {
    a.chars().flat_map(char::to_lowercase).eq(b.chars().flat_map(char::to_lowercase))
}

impl Layout {
    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| same_name(&column.name, name))
    }

    pub fn column(&self, name: &str) -> Option<&Definition> {
        self.position(name).map(|at| &self.columns[at])
    }
}

/// Where `ALTER TABLE` puts a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Default,
    First,
    After(String),
}

const SYNONYMS: &[(&str, &[&str])] = &[
    ("tinyint", &["bool", "boolean", "int1"]),
    ("smallint", &["int2"]),
    ("mediumint", &["int3", "middleint"]),
    ("int", &["integer", "int4"]),
    ("bigint", &["int8", "serial"]),
    ("decimal", &["dec", "numeric", "fixed"]),
    ("float", &["float4"]),
    ("double", &["real", "float8"]),
    ("varchar", &["character varying", "char varying", "nvarchar", "national varchar"]),
    ("char", &["character", "nchar", "national char"]),
];
const INTEGERS: [&str; 5] = ["tinyint", "smallint", "mediumint", "int", "bigint"];
const TEXTS: [&str; 4] = ["tinytext", "text", "mediumtext", "longtext"];
const ALL_LETTERS: [&str; 4] = ["utf8mb4", "utf16", "utf16le", "utf32"];
const BLOBS: [&str; 4] = ["tinyblob", "blob", "mediumblob", "longblob"];

/// Reads `CHARACTER SET x` or `COLLATE x_ci`, if it comes next and names a character set.
pub fn charset(words: &mut Words<'_>) -> Option<String> {
    words.eat_any(&["CHARACTER SET", "CHAR SET", "CHARSET", "COLLATE"]).then_some(())?;
    words.sign('=');
    let name = words.name()?.to_ascii_lowercase();
    name.split('_').next().filter(|name| !["default", "uca1400"].contains(name)).map(String::from)
}

impl Definition {
    /// From the catalog's `COLUMN_TYPE`.
    pub fn of(name: &str, ty: &str, charset: Option<String>) -> Option<Self> {
        let (column, _) = Self::parse(name.into(), Words(&tokens(ty, true).collect::<Vec<_>>()))?;
        Some(Definition { charset, may_be_null: false, counts: None, ..column })
    }

    /// Reads what follows a column's name.
    pub fn parse(name: String, mut words: Words<'_>) -> Option<(Self, Place)> {
        let is_serial = { words }.eat("SERIAL");
        let is_national = { words }.eat_any(&["NATIONAL", "NCHAR", "NVARCHAR"]);
        let ty = match SYNONYMS.iter().find(|(_, synonyms)| words.eat_any(synonyms)) {
            Some((ty, _)) => ty.to_string(),
            None => words.name()?.to_ascii_lowercase(),
        };
        words.eat("PRECISION");
        let listed = words.group().map(Words::list).unwrap_or_default();
        // The server drops the spaces at the end of a label.
        let argument = |mut words: Words<'_>| {
            words.name().filter(|_| words.0.is_empty()).map(|text| text.trim_end_matches(' ').to_string())
        };
        let arguments = listed.into_iter().map(argument).collect::<Option<_>>()?;
        let national = is_national.then(|| "utf8mb3".into());
        let mut column = Definition {
            name,
            ty,
            arguments,
            is_unsigned: is_serial,
            charset: national,
            may_be_null: !is_serial,
            counts: Some(is_serial),
        };
        let mut place = Place::Default;
        loop {
            if words.eat_any(&["UNSIGNED", "ZEROFILL"]) {
                column.is_unsigned = true;
            } else if let Some(charset) = charset(&mut words) {
                column.charset = Some(charset);
            } else if words.eat_any(&["AUTO_INCREMENT", "SERIAL DEFAULT VALUE"]) {
                (column.may_be_null, column.counts) = (false, Some(true));
            } else if words.eat_any(&["NOT NULL", "PRIMARY KEY"]) {
                column.may_be_null = false;
            } else if words.eat("FIRST") {
                place = Place::First;
            } else if words.eat("AFTER") {
                place = Place::After(words.name()?);
            } else if words.eat_any(&["ASCII", "UNICODE", "BYTE"]) {
                return None;
            } else if !words.skip() {
                return Some((column, place));
            }
        }
    }

    pub fn is_text(&self) -> bool {
        matches!(&*self.ty, "char" | "varchar" | "enum" | "set") || TEXTS.contains(&&*self.ty)
    }

    /// Text in the character set `binary` has the type for bytes, which pads with zeros.
    pub fn with_charset(&self, charset: Option<String>) -> Definition {
        let types =
            [("char", "binary"), ("varchar", "varbinary")].into_iter().chain(TEXTS.into_iter().zip(BLOBS));
        match { types }.find(|(text, _)| *text == self.ty && charset.as_deref() == Some("binary")) {
            Some((_, bytes)) => Definition { ty: bytes.into(), charset: None, ..self.clone() },
            None => Definition { charset, ..self.clone() },
        }
    }

    fn number(&self, at: usize, default: u64) -> u64 {
        self.arguments.get(at).and_then(|number| number.parse().ok()).unwrap_or(default)
    }

    /// Whether values are bytes, and how many characters or bytes fit.
    fn capacity(&self) -> Option<(bool, u64)> {
        let size =
            |types: [&str; 4]| types.iter().position(|ty| *ty == self.ty).map(|at| (256 << (8 * at)) - 1);
        match &*self.ty {
            "char" | "varchar" => Some((false, self.number(0, 1))),
            "binary" | "varbinary" => Some((true, self.number(0, 1))),
            "enum" => Some((false, self.arguments.iter().map(|label| label.chars().count() as u64).max()?)),
            "json" => Some((false, u32::MAX.into())),
            _ => size(TEXTS).map(|size| (false, size)).or(size(BLOBS).map(|size| (true, size))),
        }
    }

    /// Whether a column that becomes `new` keeps every value, so that later old rows equal the rows sent before.
    pub fn widens_to(&self, new: &Definition) -> bool {
        let rank = |column: &Definition| INTEGERS.iter().position(|ty| *ty == column.ty);
        let digits = |column: &Definition| {
            (column.number(0, 10).saturating_sub(column.number(1, 0)), column.number(1, 0))
        };
        if let (Some(old_rank), Some(new_rank)) = (rank(self), rank(new)) {
            // Keys often become unsigned as they grow. A strict server refuses that if a value is negative.
            return new_rank > old_rank || new_rank == old_rank && new.is_unsigned >= self.is_unsigned;
        }
        match (&*self.ty, &*new.ty) {
            ("decimal", "decimal") => digits(new).0 >= digits(self).0 && digits(new).1 >= digits(self).1,
            ("datetime", "datetime") | ("timestamp", "timestamp") | ("time", "time") => {
                new.number(0, 0) >= self.number(0, 0)
            }
            ("enum", "enum") => self.arguments.iter().all(|label| new.arguments.contains(label)),
            ("set", "set") => {
                new.arguments.iter().filter(|label| self.arguments.contains(label)).eq(&self.arguments)
            }
            ("bit", "bit") => new.number(0, 1) >= self.number(0, 1),
            ("year", "year") => true,
            (old, ty) if old == ty && self.arguments == new.arguments => true,
            // These pad, trim or respell.
            (_, "binary" | "enum" | "json") => false,
            (old, "char") if old != "char" => false,
            (_, "tinytext") if self.may_outgrow(new) => false,
            _ => {
                self.capacity().zip(new.capacity()).is_some_and(|(old, new)| old.0 == new.0 && old.1 <= new.1)
            }
        }
    }

    /// Whether text may have more bytes than a `TEXT` type holds, although it has no more characters.
    pub fn may_outgrow(&self, new: &Definition) -> bool {
        let capacities = self.capacity().zip(new.capacity()).filter(|_| TEXTS.contains(&&*new.ty));
        let Some(((false, size), (_, new_bytes))) = capacities else { return false };
        let is_unicode =
            |column: &Definition| column.charset.as_ref().is_none_or(|name| name.starts_with("utf8"));
        let keeps_bytes = self.charset == new.charset || is_unicode(self) && is_unicode(new);
        // A `VARCHAR` has no more bytes than a `TEXT`.
        let has_bytes =
            keeps_bytes && (self.ty == "json" || TEXTS.contains(&&*self.ty) || new.ty != "tinytext");
        let letter_bytes = match [self, new].map(|column| column.charset.as_deref()) {
            _ if has_bytes => 1,
            [_, Some("ascii" | "latin1")] => 1,
            [Some("ascii"), _] if is_unicode(new) => 1,
            [_, Some("utf8" | "utf8mb3")] => 3,
            _ => 4,
        };
        size.saturating_mul(letter_bytes) > new_bytes && new.ty != "longtext"
    }

    /// Whether the values of a wider column get more digits after the point, or more bytes.
    pub fn pads_to(&self, new: &Definition) -> bool {
        match &*self.ty {
            "decimal" => self.number(1, 0) != new.number(1, 0),
            "datetime" | "timestamp" | "time" => self.number(0, 0) != new.number(0, 0),
            "bit" => self.number(0, 1) != new.number(0, 1),
            _ => false,
        }
    }

    /// Whether a strict server refuses the change unless it keeps every value.
    pub fn never_rounds_to(&self, new: &Definition) -> bool {
        let is_integer = |column: &Definition| INTEGERS.contains(&&*column.ty);
        is_integer(self) && (is_integer(new) || new.ty == "decimal" && new.number(1, 0) == 0)
            || self.is_text() && (new.ty == "varchar" || TEXTS.contains(&&*new.ty))
    }

    /// What a wider column may do to its values even in strict mode. Unless the server `copies` the table, it refuses a NULL.
    pub fn strict_loss(&self, new: &Definition, copies: bool) -> Option<&'static str> {
        match () {
            () if (self.counts, new.counts) == (Some(false), Some(true)) => {
                Some("AUTO_INCREMENT, which renumbers NULL and 0")
            }
            () if (copies || self.arguments != new.arguments)
                && new.ty == "timestamp"
                && self.may_be_null
                && !new.may_be_null =>
            {
                Some("NOT NULL, which turns NULL into the current time")
            }
            () => None,
        }
    }

    /// What a wider column may still do to values that do not fit it, where a strict session would have failed.
    pub fn lenient_loss(&self, new: &Definition) -> Option<&'static str> {
        let has_all_letters = match (self.charset.as_deref(), new.charset.as_deref()) {
            (Some(old), Some(new)) => {
                old == new
                    || ALL_LETTERS.contains(&new)
                    || old == "ascii"
                    || new.starts_with("utf8") && ["latin1", "utf8", "utf8mb3"].contains(&old)
            }
            (None, Some(new)) => !self.is_text() || ALL_LETTERS.contains(&new),
            (Some(_), None) => !new.is_text(),
            (None, None) => true,
        };
        match () {
            () if self.may_be_null && !new.may_be_null => Some("NOT NULL"),
            () if !has_all_letters => Some("another character set"),
            () if new.is_unsigned && !self.is_unsigned => Some("no sign"),
            () => None,
        }
    }

    /// Text in an unknown character set is read only if it is ASCII.
    pub fn description(&self) -> Description {
        let mut column = Description::of_catalog(&self.name, &self.type_text(), self.charset.as_deref());
        if matches!(column.kind, Kind::Enum | Kind::Set) {
            column.labels.clone_from(&self.arguments);
        } else if self.is_text() && self.charset.is_none() {
            column.charset = Charset::Unknown;
        }
        column
    }

    pub fn type_text(&self) -> String {
        let arguments =
            if self.arguments.is_empty() { String::new() } else { format!("({})", self.arguments.join(",")) };
        format!("{}{arguments}{}", self.ty, if self.is_unsigned { " unsigned" } else { "" })
    }
}
