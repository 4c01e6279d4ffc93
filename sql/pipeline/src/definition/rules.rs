//! The items of `route` and `transform`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use flott_connector_base::mirror::TableName;
use flott_schema::{Error, Result};
use regex::{Captures, Regex};

use super::patterns::{Patterns, is_for_several};
use super::{Block, Text};

static GROUP: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$([0-9])").expect("the pattern is constant"));
static ALIAS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?is)^(.*\S)\s+AS\s+(\w+|`(?:[^`]|``)+`)$").expect("the pattern is constant")
});
/// Flink CDC takes the pattern of a `LIKE` without `ESCAPE` for a regular expression.
static REGEX_IN_LIKE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)\bLIKE\s+'(\^|[^']*\.[*+]|[^']*\$')").expect("the pattern is constant")
});

pub struct Route {
    from: Patterns,
    /// The schema, which may be empty, and the table.
    to: [String; 2],
    symbol: Option<String>,
    /// Whether it may give several tables one name.
    pub merges: bool,
}

impl Route {
    pub(super) fn new(mut block: Block) -> Result<Self> {
        let (from, to) = (block.required("source-table")?, block.required("sink-table")?);
        let symbol = block.take("replace-symbol").map(|symbol| symbol.value);
        block.take("description");
        block.finish()?;
        let mut parts = to.value.trim().rsplit('.').map(String::from);
        let [table, schema] = [(); 2].map(|()| parts.next().unwrap_or_default());
        if table.is_empty() || parts.count() > 1 {
            return Err(
                to.locate(Error::configuration(format!("'{}' is no name like `schema.table`", to.value)))
            );
        }
        let keeps_name =
            GROUP.is_match(&to.value) || symbol.as_ref().is_some_and(|symbol| to.value.contains(symbol));
        Ok(Route {
            merges: is_for_several(&from) && !keeps_name,
            from: Patterns::parse(&from)?,
            to: [schema, table],
            symbol,
        })
    }

    /// What is filled in stays text, whatever characters it has.
    pub fn target(&self, name: &TableName) -> Option<TableName> {
        self.from.with_groups(name, |groups| {
            let group = |number: &Captures<'_>| {
                groups.get(number[1].parse().unwrap_or(0)).map_or("", |group| group.as_str())
            };
            let filled = |part: &String| {
                let pieces = self
                    .symbol
                    .as_ref()
                    .map_or(vec![part.as_str()], |symbol| part.split(symbol.as_str()).collect());
                Vec::from_iter(pieces.into_iter().map(|piece| GROUP.replace_all(piece, group)))
                    .join(&name.table)
            };
            TableName::new(filled(&self.to[0]), filled(&self.to[1]))
        })
    }
}

/// Of a projection.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    All,
    /// An expression, and its name unless it is a column.
    One(String, Option<String>),
}

pub struct Transform {
    tables: Patterns,
    pub projection: Option<(Text, Vec<Item>)>,
    pub filter: Option<Text>,
    pub key: Option<Text>,
    pub partition_keys: Option<Text>,
    pub options: BTreeMap<String, String>,
}

/// Splits at the commas outside of quotes and brackets.
pub(super) fn items(projection: &str) -> Vec<Item> {
    let (mut quote, mut depth) = (None, 0);
    let pieces = projection.split(|letter| {
        match (letter, quote) {
            ('\'' | '`' | '"', None) => quote = Some(letter),
            ('(' | '[', None) => depth += 1,
            (')' | ']', None) => depth -= 1,
            _ => quote = quote.filter(|quote| *quote != letter),
        }
        letter == ',' && quote.is_none() && depth == 0
    });
    let item = |piece: &str| match ALIAS.captures(piece) {
        _ if ["*", "\\*"].contains(&piece) => Item::All,
        Some(parts) => Item::One(parts[1].into(), Some(unquoted(&parts[2]))),
        None => Item::One(piece.into(), None),
    };
    pieces.map(str::trim).map(item).collect()
}

pub fn unquoted(name: &str) -> String {
    name.strip_prefix('`')
        .and_then(|name| name.strip_suffix('`'))
        .map_or(name.into(), |name| name.replace("``", "`"))
}

impl Transform {
    pub(super) fn new(mut block: Block) -> Result<Self> {
        let tables = Patterns::parse(&block.required("source-table")?)?;
        let projection = block.take("projection").map(|text| (text.clone(), items(&text.value)));
        let (filter, key, partition_keys) =
            (block.take("filter"), block.take("primary-keys"), block.take("partition-keys"));
        let delimiter = block.take("table-options.delimiter").map_or(",".into(), |text| text.value);
        let pair =
            |pair: &str| pair.split_once('=').map(|(key, value)| (key.trim().into(), value.trim().into()));
        let options = block.parsed("table-options", "a list like 'a=1,b=2'", |text| {
            text.split(&delimiter).map(pair).collect()
        })?;
        if let Some(text) = block.take("converter-after-transform") {
            return Err(text
                .locate(Error::unsupported("a pipeline keeps no deleted rows"))
                .with_remedy("use a SQL job with 'scan.read-changelog-as-append-only.enabled'"));
        }
        block.take("description");
        block.finish()?;
        for text in projection.iter().map(|(text, _)| text).chain(&filter) {
            if REGEX_IN_LIKE.is_match(&text.value) && !text.value.to_uppercase().contains("ESCAPE") {
                return Err(text
                    .locate(Error::unsupported("LIKE takes `%` and `_` here, and no regular expression"))
                    .with_remedy(
                        "write REGEXP(column, 'pattern'), or add ESCAPE '!' if the pattern is meant as it is",
                    ));
            }
        }
        Ok(Transform {
            tables,
            projection,
            filter,
            key,
            partition_keys,
            options: options.unwrap_or_default(),
        })
    }

    pub fn matches(&self, name: &TableName) -> bool {
        self.tables.matches(name)
    }

    pub fn names(list: &Text) -> Vec<String> {
        list.list().iter().map(|name| unquoted(name)).collect()
    }
}
