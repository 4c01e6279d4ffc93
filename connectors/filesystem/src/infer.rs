//! The table for a file, a folder or a pattern that nobody has declared.

use std::collections::BTreeMap;
use std::path::Path;

use flott_avro::Schema;
use flott_columnar::{Orc, Parquet, Survey};
use flott_connectors::files::{Compression, FileEntry, FolderFilter, InputFile, TextSample, first_bytes};
use flott_dataflow::notices;
use flott_formats::infer;
use flott_schema::config::MemorySize;
use flott_schema::{Context, Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};

use crate::decode::RECORD_BYTES_MAX;
use crate::guess;
use crate::partitions::{DEFAULT_NAME, unescape};
use crate::pattern::{self, Glob};
use crate::warehouse::HIVE_NULL;

const SAMPLE_FILES: usize = 8;
/// Of all files together.
const SAMPLE_BYTES: usize = 1 << 20;
const SAMPLE_BYTES_MAX: usize = 256 << 20;
const SAMPLE_SIZE: &str = "infer.sample-size";
/// A reader converts the types of a file, which may round, so far more schemas are compared.
const SCHEMAS_MAX: usize = 1000;

type Options = BTreeMap<String, String>;

/// Reads a sample. The given `options` stand, and settle what is ambiguous.
pub fn infer(path: &str, mut options: Options) -> Result<TableInfo> {
    let (root, mut filter) =
        (Glob::split(path).filter(|_| !Path::new(path).exists()), FolderFilter::default());
    options.extend(root.map(|(_, glob)| (pattern::OPTION.into(), glob.into())));
    if let Some(text) = options.get(pattern::OPTION) {
        filter = Glob::narrow(
            filter,
            Glob::parse(text).ok_or_else(|| Error::user(format!("'{text}' is not {}", pattern::WANTED)))?,
        );
    }
    let root = root.map_or(path, |(root, _)| root);
    let files = Vec::from_iter(filter.list(Path::new(root))?.into_iter().filter(|file| file.length > 0));
    let (sampled, count) = (spread(&files, SAMPLE_FILES), files.len().min(SAMPLE_FILES));
    let first = *sampled
        .first()
        .ok_or_else(|| Error::bad_input(format!("'{path}' is empty, or no file matches it")))?;
    let format = match options.get("format") {
        Some(format) => format.to_lowercase(),
        None => common_format(first, &sampled)?.into(),
    };
    let size = |text: &String| {
        let bytes = text.parse().ok().and_then(|size: MemorySize| usize::try_from(size.bytes()).ok());
        let wrong = || {
            Error::configuration(format!(
                "'{SAMPLE_SIZE}' must be a size from 1 kb to 256 mb, such as '64 mb'"
            ))
        };
        bytes.filter(|bytes| (1 << 10..=SAMPLE_BYTES_MAX).contains(bytes)).ok_or_else(wrong)
    };
    let sample_bytes = options.get(SAMPLE_SIZE).map_or(Ok(SAMPLE_BYTES), size)? / count;
    let texts = |options: &mut Options, bytes: usize| -> Result<Vec<TextSample>> {
        let read = |encoding: Option<&str>| {
            let read = |file: &&FileEntry| TextSample::read(&file.path, bytes, encoding);
            let whole = |one: TextSample| TextSample { is_all: one.is_all && count == files.len(), ..one };
            sampled.iter().map(|file| read(file).map(whole)).collect::<Result<Vec<_>>>()
        };
        read(options.get("encoding").map(String::as_str)).or_else(|error| {
            // The encoding would hold for files that nobody has looked at.
            if options.contains_key("encoding")
                || count < files.len()
                || !error.message().contains("not valid UTF-8")
            {
                return Err(error);
            }
            let starts =
                sampled.iter().map(|file| first_bytes(&file.path, bytes)).collect::<Result<Vec<_>>>()?;
            let (name, is_certain) = guess::encoding(&starts).ok_or(error)?;
            if !is_certain {
                return Err(Error::bad_input(format!("'{path}' is not valid UTF-8, and may be {name}"))
                    .with_remedy(format!("name its encoding, as in 'encoding' = '{name}'")));
            }
            notices::say(&format!(
                "'{path}' is not UTF-8, and is read as {name}; if that is wrong, set 'encoding'"
            ));
            options.insert("encoding".into(), name.into());
            read(Some(name))
        })
    };
    let mut columns = match &*format {
        "csv" => infer::csv(&texts(&mut options, sample_bytes)?, &mut options)?,
        // One object may be larger than the sample.
        "json" => {
            infer::json_with_options(&texts(&mut options, sample_bytes)?, &mut options).or_else(|_| {
                infer::json_with_options(
                    &texts(&mut options, sample_bytes.max(RECORD_BYTES_MAX))?,
                    &mut options,
                )
            })?
        }
        _ => common_schema(&format, first, &spread(&files, SCHEMAS_MAX))?,
    };
    let stored = columns.len();
    let mut top = Path::new(root);
    // To narrow a pattern to one partition must not take its column away.
    while root != path && top.file_name().is_some_and(|name| name.to_string_lossy().contains('=')) {
        top = top.parent().unwrap_or(Path::new(""));
    }
    columns.extend(partitions(top, &files, &columns));
    if format == "avro" {
        options.entry("avro.timestamp_mapping.legacy".into()).or_insert("false".into());
    }
    options.extend(
        [("connector", "filesystem"), ("path", root), ("format", &format)]
            .map(|(key, value)| (key.into(), value.into())),
    );
    Ok(TableInfo {
        name: path.into(),
        partitioned_by: (stored..columns.len()).collect(),
        columns,
        options,
        ..TableInfo::default()
    })
}

/// With the first and the last file, between which a schema has had the most time to change.
pub(crate) fn spread<T>(files: &[T], most: usize) -> Vec<&T> {
    let count = files.len().min(most);
    (0..count).map(|at| &files[at * (files.len() - 1) / (count - 1).max(1)]).collect()
}

/// By its extension, or else by its first bytes.
fn format_of(file: &FileEntry) -> Result<&'static str> {
    let is_compressed = Compression::of_input(&file.path) != Compression::None;
    let name = file.path.to_string_lossy().to_lowercase();
    Ok(match name.rsplit('.').nth(is_compressed.into()) {
        Some("csv" | "tsv") => "csv",
        Some("json" | "jsonl" | "ndjson") => "json",
        Some("parquet") => "parquet",
        Some("avro") => "avro",
        Some("orc") => "orc",
        _ => match first_bytes(&file.path, 64)?.trim_ascii_start() {
            [b'P', b'A', b'R', b'1', ..] => "parquet",
            [b'O', b'b', b'j', 1, ..] => "avro",
            [b'O', b'R', b'C', rest @ ..] if rest.contains(&0) => "orc",
            [b'{', ..] | [b'[', b'{', ..] | [0xef, 0xbb, 0xbf, b'{', ..] => "json",
            _ => "csv",
        },
    })
}

fn differs(one: &FileEntry, other: &FileEntry, what: &str) -> Error {
    let (one, other) = (one.path.display(), other.path.display());
    Error::bad_input(format!("'{one}' and '{other}' have different {what}"))
        .with_remedy("choose files of one kind with a pattern, or use CREATE TABLE")
}

fn common_format(first: &FileEntry, files: &[&FileEntry]) -> Result<&'static str> {
    let format = format_of(first)?;
    for file in files {
        if format_of(file)? != format {
            return Err(differs(first, file, "formats"));
        }
    }
    Ok(format)
}

fn common_schema(format: &str, first: &FileEntry, files: &[&FileEntry]) -> Result<Vec<Column>> {
    let schema = |FileEntry { path, length, .. }: &FileEntry| match format {
        "parquet" => infer::arrow(Survey::schema(Parquet::default(), path, *length)?.fields()),
        "orc" => infer::arrow(Survey::schema(Orc, path, *length)?.fields()),
        "avro" => infer::avro(&Schema::of_container(std::io::BufReader::new(InputFile::open(path)?))?),
        _ => Err(Error::user(format!("the columns of the format '{format}' cannot be inferred"))
            .with_remedy("use CREATE TABLE")),
    };
    let of = |file: &FileEntry| schema(file).at(|| format!("'{}'", file.path.display()));
    let columns = of(first)?;
    for file in &files[1..] {
        let own = of(file)?;
        if own.len() != columns.len() || !own.iter().all(|column| columns.contains(column)) {
            return Err(differs(first, file, "columns"));
        }
    }
    Ok(columns)
}

/// The columns that all files have in folders named `KEY=VALUE`.
fn partitions(root: &Path, files: &[FileEntry], stored: &[Column]) -> Vec<Column> {
    let mut folders =
        Vec::from_iter(files.iter().filter_map(|file| file.path.strip_prefix(root).ok()?.parent()));
    folders.dedup();
    let pairs = |folder: &Path| {
        let pairs = folder.iter().filter_map(|name| name.to_str()?.split_once('='));
        Vec::from_iter(pairs.map(|(key, value)| (unescape(key), unescape(value))))
    };
    let all = Vec::from_iter(folders.into_iter().map(pairs));
    let column = |(key, _): &(String, String)| {
        let values = all.iter().map(|pairs| Some(&*pairs.iter().find(|(own, _)| own == key)?.1));
        let mut values = values.collect::<Option<Vec<_>>>()?;
        values.retain(|value| ![DEFAULT_NAME, HIVE_NULL].contains(value));
        Some(Column::new(key, infer::plain_type(&values).unwrap_or(Type::String)))
    };
    all.first()
        .into_iter()
        .flatten()
        .filter(|(key, _)| stored.iter().all(|column| column.name != *key))
        .filter_map(column)
        .collect()
}
