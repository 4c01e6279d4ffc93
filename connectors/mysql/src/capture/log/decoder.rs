//! From the row images of one table map to the columns of one scan.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use flott_cdc::{Batches, Capture, Event, Origin, RowChange};
use flott_connector_base::columns::Builder;
use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::Type;

use super::super::binlog::image::{Form, Image, Scratch};
use super::super::binlog::table_map::Stored;
use super::super::charsets;
use super::super::dump::START_ANEW;
use super::super::options::MySql;
use super::super::progress::{Key, Progress};
use super::super::schema::{Layout, same_name};
use super::super::snapshot::Shape;
use crate::client::Version;
use crate::values::{Description, Mapping, Reading};

pub struct Decoder {
    /// Its position among the capture's tables.
    scan: usize,
    origin: Origin,
    /// Each column that the query reads: its position there, its cell, and the way between them.
    columns: RefCell<(Vec<(usize, Form, Mapping)>, Scratch)>,
    /// The cells of the declared key.
    declared_key: Vec<usize>,
    /// The cells of the snapshot's key.
    key: Vec<Form>,
    /// The cells that an image must have, with their names.
    needed: Vec<(usize, String)>,
}

pub fn reading(capture: &Capture<MySql>, progress: &Progress, scan: usize) -> Reading {
    let settings = &capture.settings[scan];
    let zone = settings.zone.or_else(|| progress.zone.as_ref()?.parse().ok());
    Reading {
        zone: zone.unwrap_or(capture.tables[scan].zone),
        zero_dates: settings.zero_dates,
        keeps_web_letters: progress.keeps_web_letters,
    }
}

/// Counts the zero dates of each column in this process, and tells of the first and of each tenfold.
pub fn report_zero_dates(mapping: &mut Mapping, origin: &Origin) {
    static COUNTS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());
    let more @ 1.. = mapping.take_zero_dates() else { return };
    let column = format!("the column '{}' of {origin}", mapping.column().name);
    let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
    let count = counts.entry(column.clone()).or_default();
    let before = std::mem::replace(count, *count + more);
    if before.checked_ilog10() < count.checked_ilog10() {
        notices::say(&format!(
            "zero dates in {column} are read as NULL, {count} so far; declare it as STRING to see them"
        ));
    }
}

impl Decoder {
    /// `shape` is given while the table's snapshot runs.
    pub fn new(
        capture: &Capture<MySql>,
        scan: usize,
        origin: Origin,
        reading: Reading,
        version: &Version,
        stored: &[Stored],
        layout: Option<&Layout>,
        shape: Option<&Shape>,
    ) -> Result<Self> {
        let known = |at: usize| match &stored[at].name {
            Some(name) => layout?.column(name),
            None => layout?.columns.get(at),
        };
        let describe = |at: usize| stored[at].description(known(at).map(|column| column.description()));
        let described: Vec<Description> = (0..stored.len()).map(describe).collect();
        let mut needed = Vec::new();
        let mut form = |found: Option<usize>, name: &str| {
            let Some(at) = found else {
                return Err(Error::configuration(format!(
                    "the rows of {origin} in the log have no column '{name}'"
                ))
                .with_remedy(format!("remove it from the query, or {START_ANEW}")));
            };
            if stored[at].is_compressed() {
                return Err(Error::unsupported(format!(
                    "the column '{name}' of {origin} is COMPRESSED, which is not supported"
                ))
                .with_remedy("leave it out of the query"));
            }
            needed.push((at, name.to_string()));
            Ok(Form::new(
                at,
                &stored[at],
                described[at].is_unsigned,
                known(at).map_or("", |column| &column.ty),
            ))
        };
        let (table, names) = (&capture.tables[scan], described.iter().map(|column| &*column.name));
        let (mut columns, mut declared_key) = (Vec::new(), Vec::new());
        // MariaDB's hidden hashes have no name.
        let logged = names.clone().filter(|name| !name.is_empty() && !name.starts_with("DB_ROW_HASH_"));
        let is_followed =
            table.report(|| Event::Columns(logged.map(|name| (name.into(), String::new())).collect()));
        for (at, declared) in table.columns.iter().enumerate().filter(|(_, column)| column.ty != Type::Null) {
            let found = table.position(at, names.clone());
            if found.is_none() && is_followed {
                continue;
            }
            let form = form(found, &declared.name)?;
            let mapping =
                charsets::mapping(&capture.settings[0].login, &described[form.at], &declared.ty, reading);
            if mapping.as_ref().is_err_and(|error| error.kind() != ErrorKind::Io)
                && table.report(|| Event::Doubt(format!("its column '{}' had another type", declared.name)))
            {
                continue;
            }
            columns.push((at, form, mapping.map_err(|error| error.at(format!("table {origin}")))?));
            declared_key.extend(table.primary_key.contains(&at).then_some(form.at));
        }
        let key_names = shape.into_iter().flat_map(Shape::names);
        let key = key_names
            .map(|name| form(names.clone().position(|own| same_name(own, name)), name))
            .collect::<Result<_>>()?;
        Ok(Decoder {
            scan,
            origin,
            columns: RefCell::new((columns, Scratch::new(version))),
            declared_key,
            key,
            needed,
        })
    }

    /// A column that it reads and the image lacks. The images of one event have the same columns.
    pub fn lacking(&self, image: &Image) -> Option<&str> {
        self.needed.iter().find(|(at, _)| image.lacks(*at)).map(|(_, name)| &**name)
    }

    /// For a change that lacks a column. A pipeline takes its delete, and reads the table again for the rest.
    #[cold]
    pub fn push_partial(
        &self,
        capture: &Capture<MySql>,
        column: &str,
        [old, new]: [Option<&Image>; 2],
        time_ms: i64,
        to: &mut Batches,
    ) -> Result<()> {
        let table = &capture.tables[self.scan];
        let cause = format!("was logged without its column '{column}'");
        if table.follower.is_none() {
            return Err(Error::configuration(format!(
                "a change of {} {cause}; every session that writes it needs binlog_row_image = FULL; then {START_ANEW}",
                self.origin
            )));
        }
        let cause = || format!("a change {cause}, by a session that lacks binlog_row_image = FULL");
        if let Some(old) = old {
            if !table.is_upsert || self.declared_key.iter().any(|at| old.lacks(*at)) {
                table.report(|| Event::Unreadable(cause()));
                return Ok(());
            }
            let moves = |new: &Image| {
                self.declared_key.iter().any(|at| !new.lacks(*at) && new.stored(*at) != old.stored(*at))
            };
            if new.is_none_or(moves) {
                self.add(RowChange::Delete(old), old.size_bytes(), time_ms, to)?;
            }
        }
        if new.is_some() {
            table.report(|| Event::Doubt(cause()));
        }
        Ok(())
    }

    pub fn key(&self, shape: &Shape, image: &Image) -> Result<Key> {
        let (mut key, scratch) = (Key::new(), &mut self.columns.borrow_mut().1);
        for (part, form) in self.key.iter().enumerate() {
            shape.push(part, image.value(form, scratch).ok_or_else(undecodable)?, &mut key)?;
        }
        Ok(key)
    }

    /// Adds the change from `old` to `new`.
    #[inline]
    pub fn push(
        &self,
        old: Option<&Image>,
        new: Option<&Image>,
        time_ms: i64,
        to: &mut Batches,
    ) -> Result<()> {
        let change = match (old, new) {
            (Some(old), Some(new))
                if self.declared_key.iter().all(|at| old.stored(*at) == new.stored(*at)) =>
            {
                RowChange::Update(Some(old), new)
            }
            (Some(old), Some(new)) => RowChange::Move(old, new),
            (Some(old), None) => RowChange::Delete(old),
            (None, Some(new)) => RowChange::Insert(new),
            (None, None) => return Ok(()),
        };
        self.add(change, old.map_or(0, Image::size_bytes) + new.map_or(0, Image::size_bytes), time_ms, to)
    }

    /// Adds a row of the snapshot.
    pub fn push_read(&self, row: &Image, to: &mut Batches) -> Result<()> {
        self.add(RowChange::Read(row), row.size_bytes(), 0, to)
    }

    /// Inserts and deletes a row. A bad row was never sent, and must not fail the job after the user has corrected it.
    pub fn push_ghost(&self, row: &Image, time_ms: i64, to: &mut Batches) -> Result<()> {
        match to.try_row(self.scan, |builders| self.decode(row, builders, None)) {
            Err(error) if error.kind() == ErrorKind::BadInput => Ok(()),
            _ => {
                self.push(None, Some(row), time_ms, to).and_then(|()| self.push(Some(row), None, time_ms, to))
            }
        }
    }

    #[inline]
    fn add(&self, change: RowChange<&Image>, bytes: usize, time_ms: i64, to: &mut Batches) -> Result<()> {
        to.push_or_key(self.scan, &self.origin, time_ms, bytes, change, |image, builders, only| {
            self.decode(image, builders, only)
        })
    }

    #[inline]
    fn decode(&self, image: &Image, builders: &mut [Builder], only: Option<&[usize]>) -> Result<()> {
        let (columns, scratch) = &mut *self.columns.borrow_mut();
        columns.iter_mut().filter(|(at, ..)| only.is_none_or(|only| only.contains(at))).try_for_each(
            |(at, form, mapping)| {
                mapping.append(image.value(form, scratch).ok_or_else(undecodable)?, &mut builders[*at])
            },
        )
    }

    pub fn report_zero_dates(&self) {
        self.columns
            .borrow_mut()
            .0
            .iter_mut()
            .for_each(|(_, _, mapping)| report_zero_dates(mapping, &self.origin));
    }
}

#[cold]
fn undecodable() -> Error {
    Error::bad_input("a value in the log cannot be decoded")
}
