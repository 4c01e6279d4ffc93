//! The blocks of a pipeline's file. Each value knows its line and column.

use std::collections::BTreeMap;
use std::path::Path;

use flott_schema::config::yaml::{self, Content, Node};
use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use serde::{Deserialize, Serialize};

const BLOCKS: [&str; 5] = ["source", "sink", "route", "transform", "pipeline"];

/// A value, or a list with commas between its items.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Text {
    pub value: String,
    /// Like `pipeline.yaml:7:11`.
    pub place: String,
    key_place: String,
}

impl Text {
    pub fn locate(&self, error: Error) -> Error {
        error.with_kind(ErrorKind::Configuration).at(&self.place)
    }

    /// The items between commas.
    pub fn list(&self) -> Vec<String> {
        self.value.split(',').map(|item| item.trim().to_string()).filter(|item| !item.is_empty()).collect()
    }
}

/// A mapping. Keys of nested ones are joined with dots.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Block {
    name: String,
    place: String,
    entries: BTreeMap<String, Text>,
    #[serde(skip)]
    asked: Vec<&'static str>,
}

/// A file that was read. Coordinators store it with its job, so a new field needs a default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct File {
    /// Without its folder and its extension.
    pub(super) name: String,
    pub(super) source: Block,
    pub(super) sink: Block,
    pub(super) routes: Vec<Block>,
    pub(super) transforms: Vec<Block>,
    pub(super) pipeline: Block,
}

struct Reader<'a> {
    path: &'a str,
    expand: &'a dyn Fn(&str, &str) -> Result<String>,
}

impl Reader<'_> {
    fn place(&self, line: usize, column: usize) -> String {
        format!("{}:{line}:{column}", self.path)
    }

    fn wrong(&self, node: &Node, why: impl Into<String>) -> Error {
        Error::configuration(why).at(self.place(node.line, node.column))
    }

    fn block(&self, name: &str, node: &Node) -> Result<Block> {
        let mut block =
            Block { name: name.into(), place: self.place(node.line, node.column), ..Block::default() };
        match node.content {
            Content::Null | Content::Mapping(_) => self.flatten("", node, &mut block).map(|()| block),
            _ => Err(self.wrong(
                node,
                format!("'{name}' must have keys with values, each on a line like `type: mysql`"),
            )),
        }
    }

    fn blocks(&self, name: &str, node: &Node) -> Result<Vec<Block>> {
        match &node.content {
            Content::Sequence(items) => items.iter().map(|item| self.block(name, item)).collect(),
            Content::Null => Ok(Vec::new()),
            _ => Ok(vec![self.block(name, node)?]),
        }
    }

    fn flatten(&self, prefix: &str, node: &Node, block: &mut Block) -> Result<()> {
        let Content::Mapping(entries) = &node.content else { return Ok(()) };
        for entry in entries {
            let (key, node) = (format!("{prefix}{}", entry.key), &entry.value);
            let scalar = |item: &Node| {
                if let Content::Scalar(text) = &item.content { text.clone() } else { "?".into() }
            };
            let value = match &node.content {
                Content::Mapping(_) => {
                    self.flatten(&format!("{key}."), node, block)?;
                    continue;
                }
                Content::Null => String::new(),
                Content::Scalar(text) => text.clone(),
                Content::Sequence(items) => Vec::from_iter(items.iter().map(scalar)).join(","),
            };
            let (place, key_place) =
                (self.place(node.line, node.column), self.place(entry.line, entry.column));
            let value = (self.expand)(&key, &value)
                .map_err(|error| error.with_kind(ErrorKind::Configuration).at(&place))?;
            if let Some(first) = block.entries.get(&key) {
                return Err(Error::configuration(format!(
                    "'{key}' is given twice, first at {}",
                    first.key_place
                ))
                .at(key_place));
            }
            block.entries.insert(key, Text { value, place, key_place });
        }
        Ok(())
    }
}

impl File {
    /// `expand` fills in the references in the value of a key.
    pub fn parse(path: &str, text: &str, expand: &dyn Fn(&str, &str) -> Result<String>) -> Result<File> {
        let reader = Reader { path, expand };
        let root = yaml::parse(text)
            .map_err(|error| Error::configuration(error.reason).at(reader.place(error.line, error.column)))?;
        let Some(Node { content: Content::Mapping(entries), .. }) = &root else {
            return Err(Error::configuration(format!("{path} is no pipeline"))
                .with_remedy("it needs the blocks `source:` and `sink:`"));
        };
        let name = Path::new(path).file_stem().unwrap_or_default().to_string_lossy().into();
        let mut file = File { name, ..File::default() };
        for (at, entry) in entries.iter().enumerate() {
            let (key, node, place) = (&*entry.key, &entry.value, reader.place(entry.line, entry.column));
            match key {
                _ if entries[..at].iter().any(|other| other.key == key) => {
                    return Err(Error::configuration(format!("'{key}' is given twice")).at(place));
                }
                "source" => file.source = reader.block(key, node)?,
                "sink" => file.sink = reader.block(key, node)?,
                "pipeline" => file.pipeline = reader.block(key, node)?,
                "route" => file.routes = reader.blocks(key, node)?,
                "transform" => file.transforms = reader.blocks(key, node)?,
                _ => return Err(unknown(key, &BLOCKS, "a pipeline").at(place)),
            }
        }
        match [("source", file.source.name.is_empty()), ("sink", file.sink.name.is_empty())]
            .into_iter()
            .find(|(_, is_missing)| *is_missing)
        {
            Some((name, _)) => {
                Err(Error::configuration(format!("the block `{name}:` is missing")).at(reader.place(1, 1)))
            }
            None => Ok(file),
        }
    }
}

fn unknown(key: &str, known: &[&str], owner: &str) -> Error {
    let error =
        Error::configuration(format!("unknown key '{key}'")).with_code(ErrorCode::UnknownOption).about(key);
    error.suggesting(nearest(key, known.iter().copied()), format!("{owner} takes '{}'", known.join("', '")))
}

impl Block {
    /// An empty value counts as none.
    pub fn take(&mut self, key: &'static str) -> Option<Text> {
        self.take_any(key).filter(|text| !text.value.trim().is_empty())
    }

    pub fn take_any(&mut self, key: &'static str) -> Option<Text> {
        self.asked.push(key);
        self.entries.remove(key)
    }

    pub fn required(&mut self, key: &'static str) -> Result<Text> {
        let near = nearest(key, self.entries.keys().map(String::as_str)).map(String::from);
        self.take(key).ok_or_else(|| match near.and_then(|near| self.entries.get_key_value(&near)) {
            Some((near, text)) => unknown(near, &[key], "it").at(&text.key_place),
            None => Error::configuration(format!("'{}' lacks the key '{key}'", self.name))
                .with_code(ErrorCode::MissingOption)
                .about(key)
                .at(&self.place),
        })
    }

    /// The keys with this prefix, without it.
    pub fn take_under(&mut self, prefix: &'static str) -> BTreeMap<String, String> {
        self.asked.push(prefix);
        let taken = self.entries.extract_if(.., |key, _| key.starts_with(prefix));
        taken.map(|(key, text)| (key[prefix.len()..].into(), text.value)).collect()
    }

    pub fn parsed<T>(
        &mut self,
        key: &'static str,
        wanted: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        let wrong = |text: &Text| {
            text.locate(Error::configuration(format!("'{key}' is '{}', but must be {wanted}", text.value)))
        };
        self.take(key).map(|text| parse(text.value.trim()).ok_or_else(|| wrong(&text))).transpose()
    }

    pub fn choice<T: Copy>(&mut self, key: &'static str, choices: &[(&str, T)]) -> Result<Option<T>> {
        let wanted =
            format!("one of '{}'", Vec::from_iter(choices.iter().map(|choice| choice.0)).join("', '"));
        self.parsed(key, &wanted, |text| {
            choices.iter().find(|choice| choice.0.eq_ignore_ascii_case(text)).map(|choice| choice.1)
        })
    }

    pub fn flag(&mut self, key: &'static str) -> Result<Option<bool>> {
        self.choice(key, &[("true", true), ("false", false)])
    }

    /// What was not taken, as the options of a connector.
    pub fn rest(&self) -> BTreeMap<String, String> {
        self.entries.iter().map(|(key, text)| (key.clone(), text.value.clone())).collect()
    }

    /// Places a connector's error at the option that it is about.
    pub fn locate(&self, error: Error) -> Error {
        let key = error.subject().unwrap_or_default().to_string();
        let place = match self.entries.get(&key) {
            Some(text) if error.code() == ErrorCode::UnknownOption => {
                match nearest(&key, self.asked.iter().copied()) {
                    Some(near) => return unknown(&key, &[near], "it").at(&text.key_place),
                    None => &text.key_place,
                }
            }
            Some(text) => &text.place,
            None => &self.place,
        };
        error.with_kind(ErrorKind::Configuration).at(place)
    }

    /// Refuses what was not taken.
    pub fn finish(self) -> Result<()> {
        let owner = format!("'{}'", self.name);
        self.entries
            .iter()
            .next()
            .map_or(Ok(()), |(key, text)| Err(unknown(key, &self.asked, &owner).at(&text.key_place)))
    }
}
