//! The texts that were parsed, to which positions refer.

use flott_schema::{Error, Result};
use sqlparser::tokenizer::Location;

use crate::position::{LINE_BITS, Position};
use crate::{Command, Salvaged, is_secret_option, mask_options, parse, recover, script};

/// The texts that were parsed, with their names.
#[derive(Default)]
pub struct Sources(Vec<(String, String)>);

impl Sources {
    /// Parses a whole script. Errors call it `name`.
    pub fn commands(&mut self, name: &str, text: &str) -> Result<Vec<Command>> {
        parse::script(text, self.add(name, text)?)
    }

    /// Like [`Sources::commands`], but goes on after errors.
    pub fn salvage(&mut self, name: &str, text: &str) -> Result<Vec<Salvaged>> {
        Ok(recover::script(text, self.add(name, text)?))
    }

    fn add(&mut self, name: &str, text: &str) -> Result<Location> {
        script::check_size(text.len())?;
        self.0.push((name.into(), text.into()));
        Ok(Location::new(((self.0.len() as u64) << LINE_BITS) + 1, 1))
    }

    /// The name and content of the text that a [`Position`] is in.
    pub fn text(&self, number: usize) -> Option<(&str, &str)> {
        self.0.get(number).map(|(name, text)| (&**name, &**text))
    }

    /// Frees a text that no definition refers to.
    pub fn forget(&mut self, number: usize) {
        self.0.get_mut(number).map(std::mem::take);
    }

    /// The number that the next text will have.
    pub fn next_number(&self) -> usize {
        self.0.len()
    }

    /// Adds file, line, column and the marked source line to an error that has a position.
    pub fn annotate(&self, error: Error) -> Error {
        self.annotate_masking(error, is_secret_option)
    }

    /// Like [`Sources::annotate`], hiding the options whose key and value `is_secret` accepts.
    pub fn annotate_masking(&self, error: Error, is_secret: fn(&str, &str) -> bool) -> Error {
        self.describe(&error, is_secret).map(|text| error.reworded(text)).unwrap_or(error)
    }

    fn describe(&self, error: &Error, is_secret: fn(&str, &str) -> bool) -> Option<String> {
        let at @ Position { text, line, column } = Position::of(error)?;
        let (name, text) = self.text(text).filter(|(name, text)| !name.is_empty() || !text.is_empty())?;
        let excerpt = at.excerpt(mask_options(text, is_secret).split('\n').nth(line.checked_sub(1)?)?);
        Some(format!("{name}:{line}:{column}: {error}\n{excerpt}"))
    }
}
