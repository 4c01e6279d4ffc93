//! The events of a binary log, as far as a reader of rows needs them.

use std::borrow::Cow;
use std::io::Read;

use flott_schema::encoding::hex;

use super::super::schema::SqlMode;
use super::bits::{big_endian, varlen};
use super::gtid::{Gtid, GtidSet, Origin};
use crate::client::Reader;

pub const HEADER_BYTES: usize = 19;
/// The largest `max_allowed_packet`, and room for a header.
const MAX_EVENT_BYTES: u64 = (1 << 30) + 4096;
const FORMAT_DESCRIPTION: u8 = 15;
const ARTIFICIAL: u64 = 0x20;
const IGNORABLE: u64 = 0x80;

#[derive(Clone, Copy, Debug)]
pub struct Header {
    pub seconds: u32,
    pub code: u8,
    server: u32,
    size: u32,
    /// The low 32 bits of the next event's offset; 0 for events that the server made up.
    pub end: u32,
    flags: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Insert,
    Update,
    /// An update whose new JSON values may be differences.
    PartialUpdate,
    Delete,
}

pub enum Event<'a> {
    /// Begins a file.
    Format,
    Rotate {
        file: &'a str,
        offset: u64,
    },
    /// The transactions of all earlier files.
    EarlierGtids(GtidSet),
    /// Begins a transaction or a single statement. MariaDB says here which it is, not by `BEGIN` or `XA START`.
    Begin {
        gtid: Option<Gtid>,
        is_transaction: bool,
        is_xa: bool,
        /// MariaDB logs the rows of a transaction that is rolled back if it has also done what cannot be undone.
        may_roll_back: bool,
    },
    Commit,
    /// Ends the first phase of an XA transaction.
    Prepare {
        xid: Xid,
        is_commit: bool,
    },
    Statement {
        database: &'a [u8],
        text: Cow<'a, [u8]>,
        /// The collation of the client, which `text` is in.
        collation: Option<u16>,
        sql_mode: SqlMode,
    },
    TableMap {
        id: u64,
        body: &'a [u8],
    },
    Rows(RowsEvent<'a>),
    /// The events of a transaction.
    Payload(Payload<'a>),
    /// The server lost changes.
    Incident,
    Other,
    Unknown,
}

/// An XA transaction's identifier, as the server spells it in statements.
pub type Xid = String;

pub struct RowsEvent<'a> {
    pub table: u64,
    pub operation: Operation,
    pub columns: usize,
    /// Bitmaps of the columns in the old and the new images.
    pub present: [&'a [u8]; 2],
    images: &'a [u8],
    is_compressed: bool,
}

impl<'a> RowsEvent<'a> {
    pub fn images(&self) -> Option<Cow<'a, [u8]>> {
        if self.is_compressed { inflate(self.images).map(Cow::Owned) } else { Some(self.images.into()) }
    }
}

impl Header {
    pub fn parse(event: &[u8]) -> Option<Header> {
        let mut bytes = Reader(event);
        Some(Header {
            seconds: bytes.number(4)? as u32,
            code: bytes.byte()?,
            server: bytes.number(4)? as u32,
            size: bytes.number(4)? as u32,
            end: bytes.number(4)? as u32,
            flags: bytes.number(2)?,
        })
    }
}

/// Removes the checksum from an event, if it is right. Each file says in its first event whether it has checksums.
pub fn verified<'a>(event: &'a [u8], has_checksums: &mut bool) -> Option<&'a [u8]> {
    if Header::parse(event)?.code == FORMAT_DESCRIPTION {
        // Servers change this event as they send it, and not all of them correct its checksum.
        *has_checksums = event[event.len() - 5] == 1;
        return Some(event);
    }
    if !*has_checksums {
        return Some(event);
    }
    let (content, sum) = event.split_last_chunk()?;
    (crc32fast::hash(content) == u32::from_le_bytes(*sum)).then_some(content)
}

/// Reads an event without a checksum.
pub fn parse(event: &[u8]) -> Option<(Header, Event<'_>)> {
    let (header, mut body) = (Header::parse(event)?, Reader(event.get(HEADER_BYTES..)?));
    let parsed = match header.code {
        FORMAT_DESCRIPTION => Event::Format,
        4 => Event::Rotate { offset: body.number(8)?, file: str::from_utf8(body.0).ok()? },
        2 | 18 | 165 => statement(header.code, body)?,
        16 => Event::Commit,
        19 => Event::TableMap { id: body.number(6)?, body: body.0.get(2..)? },
        23..=25 | 30..=32 | 39 | 166..=171 => Event::Rows(rows(header.code, body)?),
        26 => Event::Incident,
        33 => {
            let origin = Origin(body.take(17)?[1..].try_into().ok()?, String::new());
            Event::Begin {
                gtid: Some(Gtid::MySql(origin, body.number(8)?)),
                is_transaction: false,
                is_xa: false,
                may_roll_back: false,
            }
        }
        34 => Event::Begin { gtid: None, is_transaction: false, is_xa: false, may_roll_back: false },
        35 if !body.0.is_empty() => Event::EarlierGtids(GtidSet::decode(body)?),
        38 => {
            let (is_commit, format) = (body.byte()? != 0, body.number(4)?);
            let (global, branch) = (body.number(4)? as usize, body.number(4)? as usize);
            let xid = format!("X'{}',X'{}',{format}", hex(body.take(global)?), hex(body.take(branch)?));
            Event::Prepare { xid, is_commit }
        }
        40 => Event::Payload(payload(body)?),
        42 => Event::Begin {
            gtid: Some(tagged_gtid(body)?),
            is_transaction: false,
            is_xa: false,
            may_roll_back: false,
        },
        162 => {
            let (sequence, domain) = (body.number(8)?, body.number(4)? as u32);
            let gtid = Some(Gtid::MariaDb { domain, server: header.server, sequence });
            let flags = body.byte()?;
            Event::Begin {
                gtid,
                is_transaction: flags & 1 == 0,
                is_xa: flags & 64 != 0,
                may_roll_back: flags & 5 == 0,
            }
        }
        163 if header.flags & ARTIFICIAL == 0 => {
            let mut set = GtidSet::default();
            for _ in 0..body.number(4)? & 0x0fff_ffff {
                let (domain, server) = (body.number(4)? as u32, body.number(4)? as u32);
                set.add(&Gtid::MariaDb { domain, server, sequence: body.number(8)? });
            }
            Event::EarlierGtids(set)
        }
        // Stop, the context of statements, heartbeats, comments, and the bookkeeping of groups and of MariaDB.
        3 | 5 | 9 | 11 | 13 | 14 | 17 | 27..=29 | 35..=37 | 41 | 160 | 161 | 163 | 164 => Event::Other,
        _ if header.flags & IGNORABLE != 0 => Event::Other,
        _ => Event::Unknown,
    };
    Some((header, parsed))
}

fn statement(code: u8, mut body: Reader<'_>) -> Option<Event<'_>> {
    let database_bytes = body.take(11)?[8];
    let status_bytes = body.number(2)? as usize;
    body.take(if code == 18 { 13 } else { 0 })?;
    let mut sql_mode = SqlMode::STRICT;
    let collation = client_collation(Reader(body.take(status_bytes)?), &mut sql_mode);
    let (database, _) = (body.take(database_bytes.into())?, body.byte()?);
    Some(Event::Statement {
        database,
        collation,
        sql_mode,
        text: if code == 165 { inflate(body.0)?.into() } else { body.0.into() },
    })
}

/// Status variables have no lengths, but only these come before the character sets.
fn client_collation(mut status: Reader<'_>, sql_mode: &mut SqlMode) -> Option<u16> {
    loop {
        let length = match status.byte()? {
            0 | 3 => 4,
            1 => {
                sql_mode.0 = status.number(8)?;
                0
            }
            6 => status.byte()?.into(),
            4 => return status.number(2).map(|id| id as u16),
            _ => return None,
        };
        status.take(length)?;
    }
}

fn rows(code: u8, mut body: Reader<'_>) -> Option<RowsEvent<'_>> {
    let operation = match code {
        23 | 30 | 166 | 169 => Operation::Insert,
        24 | 31 | 167 | 170 => Operation::Update,
        39 => Operation::PartialUpdate,
        _ => Operation::Delete,
    };
    let (table, _flags) = (body.number(6)?, body.take(2)?);
    if matches!(code, 30..=39 | 169..) {
        let extra_bytes = body.number(2)?.checked_sub(2)?;
        body.take(extra_bytes as usize)?;
    }
    let columns = body.length()? as usize;
    let first = body.take(columns.div_ceil(8))?;
    let has_two = matches!(operation, Operation::Update | Operation::PartialUpdate);
    let present = [first, if has_two { body.take(first.len())? } else { first }];
    Some(RowsEvent { table, operation, columns, present, images: body.0, is_compressed: code >= 166 })
}

/// MariaDB's compressed part of an event.
fn inflate(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Reader(bytes);
    let width = bytes.byte().filter(|head| head & 0xf0 == 0x80)? & 7;
    let (length, mut inflated) = (big_endian(bytes.take(width.into())?), Vec::new());
    flate2::read::ZlibDecoder::new(bytes.0)
        .take(length.min(MAX_EVENT_BYTES))
        .read_to_end(&mut inflated)
        .ok()?;
    (inflated.len() as u64 == length).then_some(inflated)
}

/// After a version, a size and the last needed field, each field follows its number.
fn tagged_gtid(mut body: Reader<'_>) -> Option<Gtid> {
    let field = |body: &mut Reader<'_>, number| (varlen(body)? == number).then_some(());
    let (_version, _size, _last_needed) = (varlen(&mut body)?, varlen(&mut body)?, varlen(&mut body)?);
    field(&mut body, 0).and_then(|()| varlen(&mut body))?;
    field(&mut body, 1)?;
    let mut uuid = [0; 16];
    for byte in &mut uuid {
        *byte = varlen(&mut body)? as u8;
    }
    // The lowest bit is the sign.
    let number = field(&mut body, 2).and_then(|()| varlen(&mut body))? >> 1;
    let length = field(&mut body, 3).and_then(|()| varlen(&mut body))?;
    Some(Gtid::MySql(Origin(uuid, str::from_utf8(body.take(length as usize)?).ok()?.into()), number))
}

pub struct Payload<'a> {
    bytes: &'a [u8],
    is_compressed: bool,
}

fn payload(mut body: Reader<'_>) -> Option<Payload<'_>> {
    let mut algorithm = 0;
    loop {
        match body.length()? {
            0 => break,
            2 => algorithm = Reader(body.string()?).length()?,
            _ => drop(body.string()?),
        }
    }
    matches!(algorithm, 0 | 255).then_some(Payload { bytes: body.0, is_compressed: algorithm == 0 })
}

/// The events of a payload. Only one at a time is inflated.
pub struct Unpacked<'a> {
    input: Box<dyn Read + 'a>,
    event: Vec<u8>,
}

impl<'a> Payload<'a> {
    pub fn unpack(&self) -> Option<Unpacked<'a>> {
        let input: Box<dyn Read> = match self.is_compressed {
            true => Box::new(zstd::stream::read::Decoder::with_buffer(self.bytes).ok()?),
            false => Box::new(self.bytes),
        };
        Some(Unpacked { input, event: Vec::new() })
    }
}

impl Unpacked<'_> {
    /// Empty at the end.
    pub fn next_event(&mut self) -> Option<&[u8]> {
        self.event.clear();
        if self.input.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut self.event).ok()? > 0 {
            let size = u64::from(Header::parse(&self.event)?.size);
            let rest = size.min(MAX_EVENT_BYTES).checked_sub(HEADER_BYTES as u64)?;
            self.input.by_ref().take(rest).read_to_end(&mut self.event).ok()?;
            (self.event.len() as u64 == size).then_some(())?;
        }
        Some(&self.event)
    }
}
