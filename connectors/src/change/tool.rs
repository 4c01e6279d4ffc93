//! Hands a message to the reader of the tool that wrote it.

use super::columns::{Columns, Schemas};
use super::event::Event;
use super::members::Shortcut;
use super::{canal, debezium, dms, goldengate, maxwell};
use crate::bad_record::Undecodable;

/// The tool that writes the messages.
#[derive(Clone, Copy, PartialEq)]
pub enum Tool {
    /// Debezium.
    Debezium,
    /// Canal.
    Canal,
    /// Maxwell's daemon.
    Maxwell,
    /// Oracle GoldenGate.
    GoldenGate,
    /// AWS Database Migration Service.
    Dms,
}

/// Finds the events in a tool's messages.
#[derive(Clone)]
pub struct Events {
    tool: Tool,
    schemas: Schemas,
}

impl Events {
    /// `declared` has the types of columns for messages without a schema.
    pub fn new(tool: Tool, declared: Columns) -> Self {
        Events { tool, schemas: Schemas::new(declared) }
    }

    /// The event and the types of its columns; `None` if the message changes no row.
    #[inline]
    pub fn read<'a>(&'a mut self, message: &'a str) -> Result<Option<(Event<'a>, &'a Columns)>, Undecodable> {
        self.read_by(message, &mut ())
    }

    /// Like [`Self::read`], with a shortcut to the members of the message.
    #[inline]
    pub fn read_by<'a>(
        &'a mut self,
        message: &'a str,
        shortcut: &mut impl Shortcut,
    ) -> Result<Option<(Event<'a>, &'a Columns)>, Undecodable> {
        if matches!(message.trim_ascii(), "" | "null") {
            return Ok(None);
        }
        let event = match self.tool {
            Tool::Debezium => debezium::read(message),
            Tool::Canal => canal::read(message, shortcut),
            Tool::Maxwell => maxwell::read(message, shortcut),
            Tool::GoldenGate => goldengate::read(message, shortcut),
            Tool::Dms => dms::read(message),
        }?;
        let Some(event) = event else { return Ok(None) };
        let columns = self.schemas.columns(event.schema)?;
        Ok(Some((event, columns)))
    }
}
