//! How a table's rows are divided into partitions.

use base64::prelude::{BASE64_STANDARD, Engine};
use flott_schema::calendar::date_of;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{Datum, Kind, Transform, Unknown};

/// File systems limit a name to 255 bytes. Readers take the values from manifests, so a folder's name may be cut.
const FOLDER_BYTES_MAX: usize = 200;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PartitionSpec {
    #[serde(rename = "spec-id")]
    pub id: i32,
    pub fields: Vec<PartitionField>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionField {
    /// 0 for a transform of several columns, which version 3 allows.
    #[serde(default)]
    pub source_id: i32,
    /// Old files of version 1 lack it; reading them fills it in.
    #[serde(default)]
    pub field_id: i32,
    pub name: String,
    pub transform: Transform,
    #[serde(flatten)]
    unknown: Unknown,
}

impl PartitionField {
    pub const FIRST_ID: i32 = 1000;

    pub fn new(source_id: i32, field_id: i32, name: &str, transform: Transform) -> Self {
        PartitionField { source_id, field_id, name: name.into(), transform, unknown: Unknown::new() }
    }
}

impl PartitionSpec {
    pub fn is_unpartitioned(&self) -> bool {
        self.fields.iter().all(|field| field.transform == Transform::Void)
    }

    /// The folders of a partition, such as `day=2026-01-31/city=Oslo`. `kinds` are the types of `values`.
    pub fn path(&self, kinds: &[Kind], values: &[Option<Datum>]) -> String {
        let folder = |((field, kind), value): ((&PartitionField, &Kind), &Option<Datum>)| {
            let text = value.as_ref().map_or("null".into(), |value| text(&field.transform, kind, value));
            let [name, text] = [&field.name, &text].map(|part| utf8_percent_encode(part, ESCAPED));
            let mut folder = format!("{name}={text}");
            if folder.len() > FOLDER_BYTES_MAX {
                let escape = folder[FOLDER_BYTES_MAX - 2..FOLDER_BYTES_MAX].find('%');
                folder.truncate(FOLDER_BYTES_MAX - 2 + escape.unwrap_or(2));
            }
            folder
        };
        self.fields.iter().zip(kinds).zip(values).map(folder).collect::<Vec<_>>().join("/")
    }
}

fn text(transform: &Transform, kind: &Kind, value: &Datum) -> String {
    let date = |days: i64| {
        let (year, month, day) = date_of(days);
        format!("{year:04}-{month:02}-{day:02}")
    };
    match (value, kind) {
        (Datum::Int(number), _) => match (transform, i64::from(*number)) {
            (Transform::Year, years) => format!("{:04}", 1970 + years),
            (Transform::Month, months) => {
                format!("{:04}-{:02}", 1970 + months.div_euclid(12), months.rem_euclid(12) + 1)
            }
            (Transform::Hour, hours) => format!("{}-{:02}", date(hours.div_euclid(24)), hours.rem_euclid(24)),
            (_, days) if *kind == Kind::Date => date(days),
            _ => number.to_string(),
        },
        (Datum::Long(micros), Kind::Timestamp | Kind::TimestampTz) => {
            let (day, second) =
                (micros.div_euclid(86_400_000_000), micros.rem_euclid(86_400_000_000) / 1_000_000);
            format!("{}T{:02}:{:02}:{:02}", date(day), second / 3600, second / 60 % 60, second % 60)
        }
        (Datum::Decimal(number), Kind::Decimal(_, scale @ 1..)) => {
            let digits = format!("{:01$}", number.unsigned_abs(), usize::from(*scale) + 1);
            let (whole, fraction) = digits.split_at(digits.len() - usize::from(*scale));
            format!("{}{whole}.{fraction}", if *number < 0 { "-" } else { "" })
        }
        (Datum::Decimal(number), _) => number.to_string(),
        (Datum::Long(number), _) => number.to_string(),
        (Datum::Boolean(value), _) => value.to_string(),
        (Datum::Float(number), _) => format!("{number:?}"),
        (Datum::Double(number), _) => format!("{number:?}"),
        (Datum::String(text), _) => text.clone(),
        (Datum::Bytes(bytes), _) => BASE64_STANDARD.encode(bytes),
    }
}
