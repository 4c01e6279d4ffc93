//! What scans and lookups share: the collection, and the way from its documents to rows.

use flott_connector_base::columns::{Rows, to_decode};
use flott_connector_base::options::Options;
use flott_connectors::OnBadRecord;
use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::{Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type, ZoneId};
use mongodb::bson::{Document, RawBsonRef, RawDocument, doc};

use super::filter::is_addressable;
use crate::client::{Collection, set};
use crate::values::{Decoder, Dialect, relaxed};

#[derive(Clone)]
pub struct Table {
    pub collection: Collection,
    /// Those that are not read have the type `NULL`.
    pub columns: Vec<Column>,
    pub zone: ZoneId,
    pub fetch_size: u32,
    pub on_bad_row: OnBadRecord,
}

impl Table {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        let fetch_size = options.number("scan.fetch-size", -1, i32::MAX)?.filter(|size| *size > 0);
        Ok(Table {
            collection: Collection::new(options)?,
            columns: table.columns.clone(),
            zone: table.zone_id(),
            fetch_size: fetch_size.unwrap_or(2048) as u32,
            on_bad_row: options.on_bad_row("scan")?,
        })
    }

    pub fn reading(&self, needed: &[Vec<usize>]) -> Self {
        Table { columns: to_decode(&self.columns, needed, &self.on_bad_row), ..self.clone() }
    }

    /// A `find` command without a filter.
    pub fn find(&self) -> Document {
        let mut command = doc! { "find": &self.collection.name, "batchSize": i64::from(self.fetch_size) };
        set(&mut command, "projection", projection(&self.columns));
        set(&mut command, "readConcern", self.collection.server.read_concern());
        command
    }

    pub fn decoding(&self) -> Decoding {
        Decoding {
            decoder: Decoder::new(&self.columns, Dialect::Table, self.zone),
            rows: Rows::new(&self.columns),
            origin: self.collection.describe(),
        }
    }
}

/// The fields that are read, and `_id`. `None` if a name would be taken for a path.
pub fn projection(columns: &[Column]) -> Option<Document> {
    let read = columns.iter().filter(|column| column.ty != Type::Null).map(|column| &*column.name);
    read.chain(["_id"]).map(|name| is_addressable(name).then(|| (name.into(), 1.into()))).collect()
}

pub struct Decoding {
    decoder: Decoder,
    pub rows: Rows,
    origin: String,
}

impl Decoding {
    pub fn push(&mut self, document: &RawDocument, bad_rows: &mut BadRecords) -> Result<()> {
        let Err(error) = self.decoder.decode(document, &mut self.rows.row.children) else {
            self.rows.close(RowKind::Insert);
            return Ok(());
        };
        self.rows.truncate(self.rows.len());
        if bad_rows.fails() {
            return Err(Error::bad_input(format!("{}: {}", self.origin, error.message()))
                .with_remedy("declare another type, such as STRING, or set 'scan.skip-bad-rows' or 'scan.dead-letter.path'"));
        }
        let place = Place { origin: &self.origin, line: None, offset: None };
        bad_rows.reject(
            place,
            &Undecodable(error.message().into()),
            relaxed(RawBsonRef::Document(document)).as_bytes(),
        )
    }

    pub fn take(&mut self) -> Result<ChangeBatch> {
        let finished = self.rows.finish()?;
        ChangeBatch::new(finished.kinds.len(), finished.columns)
    }
}
