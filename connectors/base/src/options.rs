//! The `WITH` clause. An option is known if it is declared, or once a connector has asked for it; all others are refused.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

use flott_connectors::OnBadRecord;
use flott_dataflow::api::{ChangeStream, DataStream, StreamEnv, StreamSink};
use flott_dataflow::batch::Record;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::source::Source;
use flott_schema::config::{MemorySize, parse_duration};
use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::connector::{ScanRequest, TableInfo};
pub use flott_types::options::OptionSpec;
use flott_types::options::find;

pub struct Options<'a> {
    given: &'a BTreeMap<String, String>,
    known: RefCell<BTreeSet<String>>,
    declared: Vec<&'static [OptionSpec]>,
    /// Whether a declared option is accepted even if nobody asks for it.
    takes_unread: bool,
}

impl<'a> Options<'a> {
    pub fn of(table: &'a TableInfo) -> Self {
        Self::dependent(table, Vec::new())
    }

    /// For a table whose options depend on its format or its columns. Getters know the declared defaults. Ask for all
    /// options that apply, then call `finish`.
    pub fn dependent(table: &'a TableInfo, declared: Vec<&'static [OptionSpec]>) -> Self {
        let known = RefCell::new(["connector".to_string()].into());
        Options { given: &table.options, known, declared, takes_unread: false }
    }

    /// Refuses what is not declared. Getters then know former names and defaults, and `finish` is not needed.
    pub fn declared(
        given: &'a BTreeMap<String, String>,
        declared: Vec<&'static [OptionSpec]>,
    ) -> Result<Self> {
        let keys = declared.iter().flat_map(|group| group.iter()).map(|spec| spec.key);
        let known = RefCell::new(keys.chain(["connector"]).map(String::from).collect());
        let options = Options { given, known, declared, takes_unread: true };
        options.check().map(|()| options)
    }

    /// The value, or the declared default.
    pub fn text(&self, key: &str) -> Option<&'a str> {
        self.given(key).or_else(|| self.spec(key)?.default)
    }

    /// The value, if the user has set one.
    pub fn given(&self, key: &str) -> Option<&'a str> {
        self.known.borrow_mut().insert(key.into());
        match self.spec(key) {
            Some(spec) if spec.key == key => spec.given(self.given),
            _ => self.given.get(key).map(String::as_str),
        }
    }

    fn spec(&self, key: &str) -> Option<&'static OptionSpec> {
        find(&self.declared, key)
    }

    fn is_known(&self, key: &str) -> bool {
        self.known.borrow().contains(key) || self.takes_unread && self.spec(key).is_some()
    }

    pub fn required(&self, key: &str) -> Result<&'a str> {
        self.text(key).ok_or_else(|| self.missing(key))
    }

    pub fn missing(&self, key: &str) -> Error {
        let others = self.given.keys().map(String::as_str).filter(|other| !self.is_known(other));
        let typo = nearest(key, others);
        let remedy = typo.map_or("add it to WITH".into(), |typo| format!("is '{typo}' misspelled?"));
        let error = Error::configuration(format!("the option '{key}' is missing"))
            .with_code(ErrorCode::MissingOption);
        error.about(key).with_label("typo", typo).with_remedy(remedy)
    }

    /// The error for an option whose value is not `wanted`.
    pub fn invalid(&self, key: &str, wanted: &str) -> Error {
        let message = match self.given(key) {
            Some(_) if self.spec(key).is_some_and(|spec| spec.is_secret) => {
                format!("the option '{key}' must be {wanted}")
            }
            Some(value) => format!("the option '{key}' is '{value}', but must be {wanted}"),
            None => format!("the option '{key}' must be set to {wanted}"),
        };
        Error::configuration(message)
            .with_code(ErrorCode::InvalidOption)
            .about(key)
            .with_label("expected", Some(wanted))
    }

    pub fn parsed<T>(
        &self,
        key: &str,
        wanted: &str,
        parse: impl Fn(&'a str) -> Option<T>,
    ) -> Result<Option<T>> {
        self.text(key).map(|text| parse(text).ok_or_else(|| self.invalid(key, wanted))).transpose()
    }

    pub fn number<T: FromStr + PartialOrd + std::fmt::Display>(
        &self,
        key: &str,
        low: T,
        high: T,
    ) -> Result<Option<T>> {
        let parse = |text: &str| text.trim().parse().ok().filter(|number| low <= *number && *number <= high);
        self.parsed(key, &format!("a number from {low} to {high}"), parse)
    }

    pub fn choice<T: Copy>(&self, key: &str, choices: &[(&str, T)]) -> Result<Option<T>> {
        let names: Vec<&str> = choices.iter().map(|choice| choice.0).collect();
        self.parsed(key, &format!("'{}'", names.join("' or '")), |text| {
            choices.iter().find(|choice| choice.0.eq_ignore_ascii_case(text)).map(|choice| choice.1)
        })
    }

    pub fn boolean(&self, key: &str) -> Result<Option<bool>> {
        self.choice(key, &[("true", true), ("false", false)])
    }

    /// A boolean that is off by default.
    pub fn flag(&self, key: &str) -> Result<bool> {
        Ok(self.boolean(key)?.unwrap_or(false))
    }

    pub fn duration(&self, key: &str) -> Result<Option<Duration>> {
        const CENTURY: Duration = Duration::from_secs(36_525 * 86_400);
        let parse = |text| parse_duration(text).ok().filter(|duration| *duration <= CENTURY);
        self.parsed(key, "a duration such as '30 s', up to 100 years", parse)
    }

    pub fn millis(&self, key: &str) -> Result<Option<i64>> {
        Ok(self.duration(key)?.map(|duration| duration.as_millis() as i64))
    }

    pub fn bytes(&self, key: &str) -> Result<Option<u64>> {
        self.parsed(key, "a size such as '128 mb'", |text| text.parse().ok().map(MemorySize::bytes))
    }

    /// From `SIDE.dead-letter.path` and `SIDE.skip-bad-rows`, where `side` is `scan` or `sink`.
    pub fn on_bad_row(&self, side: &str) -> Result<OnBadRecord> {
        Ok(
            match (
                self.text(&format!("{side}.dead-letter.path")),
                self.flag(&format!("{side}.skip-bad-rows"))?,
            ) {
                (Some(path), _) => {
                    OnBadRecord::DeadLetter(path.strip_prefix("file://").unwrap_or(path).into())
                }
                (None, true) => OnBadRecord::SkipAndCount,
                (None, false) => OnBadRecord::Fail,
            },
        )
    }

    /// All options that begin with `prefix`, without it.
    pub fn under(&self, prefix: &str) -> Vec<(String, String)> {
        let pair = |key: &String| Some((key.strip_prefix(prefix)?.into(), self.text(key)?.into()));
        self.given.keys().filter_map(pair).collect()
    }

    /// Refuses the options that nobody asked for.
    pub fn finish(self) -> Result<()> {
        self.check()
    }

    fn check(&self) -> Result<()> {
        let known = self.known.borrow();
        let is_unknown = |key: &&String| {
            !self.is_known(key) && ![TableInfo::NOT_NULL, TableInfo::ZONE].contains(&key.as_str())
        };
        let Some(key) = self.given.keys().find(is_unknown) else { return Ok(()) };
        let names: Vec<&str> = known.iter().map(String::as_str).collect();
        let with_prefix = names.iter().copied().find(|name| name.ends_with(&format!(".{key}")));
        let near = with_prefix.or_else(|| nearest(key, names.iter().copied()));
        let error = Error::configuration(format!("unknown option '{key}'"))
            .with_code(ErrorCode::UnknownOption)
            .about(key);
        Err(error.suggesting(near, format!("this table takes '{}'", names.join("', '"))))
    }
}

/// Refuses metadata columns other than `keys`.
pub fn check_metadata(table: &TableInfo, keys: &[&str]) -> Result<()> {
    let Some(column) = table.metadata.iter().find(|column| !keys.contains(&&*column.name)) else {
        return Ok(());
    };
    let known = if keys.is_empty() { "none".into() } else { format!("'{}'", keys.join("', '")) };
    Err(Error::configuration(format!(
        "the metadata '{}' is not available here, where the connector has {known}",
        column.name
    ))
    .with_code(ErrorCode::UnknownMetadata)
    .about(&column.name)
    .with_remedy("read-only metadata must be declared VIRTUAL"))
}

/// The name and parallelism of a source or sink in the job.
#[derive(Clone)]
pub struct Node {
    pub name: String,
    pub parallelism: Option<u32>,
}

impl Node {
    /// `side` is `scan` or `sink`.
    pub fn new(table: &TableInfo, options: &Options<'_>, side: &str) -> Result<Self> {
        let parallelism = options.number(&format!("{side}.parallelism"), 1, 1 << 15)?;
        Ok(Node { name: table.name.clone(), parallelism })
    }

    pub fn source(
        &self,
        env: &StreamEnv,
        source: impl Source<Record = ChangeBatch>,
        request: ScanRequest,
    ) -> ChangeStream {
        let stream = env.from_change_source(source, request.watermarks, &self.name).uid(&request.uid);
        self.parallelism.into_iter().fold(stream, ChangeStream::parallelism)
    }

    pub fn sink(&self, sink: StreamSink, uid: &str) {
        let _ = match self.parallelism {
            Some(1) => sink.uid(uid).single_task(),
            tasks => tasks.into_iter().fold(sink.uid(uid), StreamSink::parallelism),
        };
    }

    /// Gives an operator before the sink the tasks of the sink.
    pub fn before_sink<T: Record>(&self, stream: DataStream<T>) -> DataStream<T> {
        match self.parallelism {
            Some(1) => stream.single_task(),
            tasks => tasks.into_iter().fold(stream, DataStream::parallelism),
        }
    }

    /// Refuses a parallelism of its own for a table of changes, except a single writer.
    pub fn keeping_order(self, side: &str) -> Result<Self> {
        match self.parallelism {
            Some(tasks) if tasks > 1 || side == "scan" => Err(Error::configuration(format!(
                "'{side}.parallelism' would reorder the updates of this table"
            ))
            .with_remedy("remove it, and SET 'parallelism.default'")),
            _ => Ok(self),
        }
    }
}
