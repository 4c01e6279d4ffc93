//! Where a scan's columns are in one version of a table, and their decoders. Columns are matched by name.

use flott_cdc::{Origin, Table};
use flott_connector_base::columns::Builder;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::pgoutput::{Cell, Relation, Row};
use super::progress::{Attribute, Captured};
use super::slot::START_ANEW;
use crate::client::{Bytes, Connection};
use crate::values::{Decoder, Kind};

/// The columns that a scan reads.
#[derive(Clone, Default)]
pub struct Columns(Vec<Column>);

#[derive(Clone)]
struct Column {
    name: String,
    declared: usize,
    position: usize,
    decoder: Decoder,
}

impl Columns {
    /// The outer error is the server's. The inner one says why this version of the table does not suit the scan.
    pub fn new(
        scan: &Table,
        table: &Captured,
        origin: &Origin,
        attributes: &[Attribute],
        connection: &mut Connection,
    ) -> Result<Result<Self, String>> {
        let mut columns = Vec::new();
        for (declared, column) in
            scan.columns.iter().enumerate().filter(|(_, column)| column.ty != Type::Null)
        {
            let unfit = |why: &str| {
                let name = &column.name;
                Ok(Err(format!("the column '{name}' of the table {origin} {why}, or {START_ANEW}")))
            };
            let Some(position) = scan.position(declared, attributes.iter().map(|one| &*one.name)) else {
                if scan.follower.is_some() {
                    continue;
                }
                return unfit(
                    "is not in the log, as when it was dropped or renamed; remove it from the query",
                );
            };
            let kind = Kind::of(connection, attributes[position].oid)?;
            let kind = if table.keeps_padding { kind.with_padding() } else { kind };
            let Some(decoder) = Decoder::new(&kind, &column.ty, scan.zone) else {
                if scan.follower.is_some() {
                    continue;
                }
                return unfit(&format!(
                    "has a new type, which is no {}; remove it from the query",
                    column.ty
                ));
            };
            columns.push(Column { name: attributes[position].name.clone(), declared, position, decoder });
        }
        Ok(Ok(Columns(columns)))
    }

    /// Two of these columns, in their order `before`, that have the other order in the version `logged`.
    pub fn swapped<'a>(&self, before: &'a [Attribute], logged: &[Attribute]) -> Option<[&'a str; 2]> {
        let read = before.iter().filter(|one| self.0.iter().any(|column| column.name == one.name));
        let read = Vec::from_iter(read.map(|one| (&*one.name, position(logged, &one.name))));
        read.windows(2).find(|two| two[0].1 > two[1].1).map(|two| [two[0].0, two[1].0])
    }

    /// The expressions on the table `t`, each after a comma.
    pub fn select(&self) -> String {
        self.0.iter().map(|column| format!(", {}", column.decoder.select("t.", &column.name))).collect()
    }

    /// Decodes the values of [`select`](Self::select).
    #[inline]
    pub fn decode_selected(&mut self, mut values: Bytes<'_>, builders: &mut [Builder]) -> Result<()> {
        for column in &mut self.0 {
            let value =
                values.value().ok_or_else(|| Error::internal("a row of the snapshot ends too early"))?;
            if let Some(value) = value {
                let decoded = column.decoder.selected(value, &mut builders[column.declared]);
                decoded.map_err(|why| column.misfit(&why))?;
            }
        }
        Ok(())
    }

    /// The positions of the values that it reads, and that a row of the log lacks.
    #[inline]
    pub fn lacking(&self, row: Row<'_>) -> Vec<usize> {
        self.0.iter().map(|column| column.position).filter(|at| row.cells[*at] == Cell::Unchanged).collect()
    }

    /// Decodes a row of the log, or `only` these declared columns of it.
    #[inline]
    pub fn decode(&mut self, row: Row<'_>, builders: &mut [Builder], only: Option<&[usize]>) -> Result<()> {
        for column in
            self.0.iter_mut().filter(|column| only.is_none_or(|only| only.contains(&column.declared)))
        {
            match row.cells[column.position] {
                Cell::Null => {}
                Cell::Unchanged => return Err(column.unchanged()),
                Cell::Text(..) => {
                    let decoded =
                        column.decoder.text(row.text(column.position), &mut builders[column.declared]);
                    decoded.map_err(|why| column.misfit(&why))?;
                }
            }
        }
        Ok(())
    }
}

impl Column {
    #[cold]
    fn misfit(&self, why: &str) -> Error {
        Error::bad_input(format!("column '{}': {why}", self.name))
    }

    #[cold]
    fn unchanged(&self) -> Error {
        Error::configuration(format!(
            "the log lacks the large value of the column '{}', which an update has left as it was",
            self.name
        ))
        .with_remedy(format!("run ALTER TABLE .. REPLICA IDENTITY FULL, {START_ANEW}"))
    }
}

/// A pipeline may have missed several renames of its key. The log marks the key's columns, which then tell by their place.
pub fn with_key_names(scan: &Table, relation: &Relation) -> Relation {
    let (mut named, names) = (relation.clone(), relation.columns.iter().map(|column| &*column.name));
    if scan.follower.is_none()
        || relation.has_full_identity
        || relation.identity.len() != scan.primary_key.len()
    {
        return named;
    }
    for &at in scan.primary_key.iter().filter(|at| scan.position(**at, names.clone()).is_none()) {
        let is_unknown = |column: &&mut Attribute| scan.columns.iter().all(|own| own.name != column.name);
        if let Some(column) = named.columns.get_mut(at).filter(is_unknown)
            && let Some(marked) = named.identity.iter_mut().find(|name| **name == column.name)
        {
            marked.clone_from(&scan.columns[at].name);
            column.name.clone_from(marked);
        }
    }
    named
}

/// A change of a column's type rewrites its values without an event.
pub fn check_widening(
    columns: &Columns,
    origin: &Origin,
    before: &[Attribute],
    now: &[Attribute],
) -> Result<()> {
    let has_changed = |column: &&Column| {
        before.iter().any(|before| before.name == column.name && !before.widens_to(&now[column.position]))
    };
    columns.0.iter().find(has_changed).map_or(Ok(()), |column| {
        Err(Error::configuration(format!(
            "the column '{}' of the table {origin} has a narrower or different type now, which may have changed its values without an event; {START_ANEW}",
            column.name
        )))
    })
}

fn position(all: &[Attribute], name: &str) -> Option<usize> {
    all.iter().position(|column| column.name == name)
}

/// Columns that swap their names and swap them back leave no trace in the catalog. If the catalog `now` has the
/// [new order](Columns::swapped), a column was replaced, which its fingerprint shows.
pub fn check_swap(origin: &Origin, [first, second]: [&str; 2], now: &[Attribute]) -> Result<()> {
    match position(now, first).zip(position(now, second)) {
        Some((one, other)) if one < other => Err(Error::configuration(format!(
            "the table {origin} was changed while its columns '{first}' and '{second}' had other names, which are undone now"
        ))
        .with_remedy(START_ANEW)),
        _ => Ok(()),
    }
}

/// One version of a table, for one scan.
pub struct Layout {
    /// In the progress.
    pub table: usize,
    pub scan: usize,
    pub origin: Origin,
    pub attributes: Vec<Attribute>,
    /// An error counts only once a row is to be sent: the snapshot may be newer than this version.
    pub columns: Result<Columns, String>,
    /// Whether it was compared with the version before.
    pub is_adopted: bool,
    /// The positions of the declared key.
    pub declared_key: Vec<usize>,
    /// Those by which the server finds a row.
    pub row_key: Vec<usize>,
    /// Those of the chunks' key, if this version has them all.
    pub chunk_key: Option<Vec<usize>>,
}

impl Layout {
    /// The columns by which a sink knows a row.
    pub fn identity(&self) -> &[usize] {
        match &self.chunk_key {
            Some(key) if self.declared_key.is_empty() => key,
            _ => &self.declared_key,
        }
    }
}
