//! Validates a Parquet footer before the library reads it: one corrupt byte could give a list millions of
//! elements and exhaust memory.
//!
//! The footer uses Thrift's compact protocol
//! (<https://github.com/apache/thrift/blob/master/doc/specs/thrift-compact-protocol.md>), with the fields of
//! `parquet.thrift` (<https://github.com/apache/parquet-format>).

use flott_schema::encoding::read_varint;

/// Maximum struct nesting; deeper than any real footer.
const DEPTH_MAX: u32 = 64;

/// Fields of `FileMetaData`.
const SCHEMA: i16 = 2;
const ENCRYPTION: i16 = 8;
/// A field of `SchemaElement`.
const CHILD_COUNT: i16 = 5;
/// Fields of `PageHeader`.
const UNCOMPRESSED_BYTES: i16 = 2;
const DICTIONARY_HEADER: i16 = 7;
/// Fields of `ColumnIndex`.
const NULL_PAGES: i16 = 1;
const LEAST_VALUES: i16 = 2;
const GREATEST_VALUES: i16 = 3;
const NULL_COUNTS: i16 = 5;
/// A field of `PageLocation`.
const FIRST_ROW: i16 = 3;

/// Types of fields and elements.
const BOOLEANS: [u8; 2] = [1, 2];
const BYTE: u8 = 3;
const NUMBERS: [u8; 3] = [4, 5, 6];
const DOUBLE: u8 = 7;
const BYTES: u8 = 8;
const LISTS: [u8; 2] = [9, 10];
const MAP: u8 = 11;
const STRUCT: u8 = 12;
const UUID: u8 = 13;

/// Footer properties needed before the full parse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footer {
    /// Whether some columns are encrypted.
    pub has_encryption: bool,
}

/// Validates a footer; `None` if it is corrupt.
pub fn look_over(footer: &[u8]) -> Option<Footer> {
    let mut input = Input(footer);
    let mut found = Footer::default();
    let mut field = 0;
    while let Some(kind) = input.field(&mut field)? {
        match (field, kind) {
            (SCHEMA, kind) if LISTS.contains(&kind) => input.schema()?,
            _ => input.skip(kind, 1)?,
        }
        found.has_encryption |= field == ENCRYPTION;
    }
    Some(found)
}

/// Reads a page's uncompressed size from the start of its header; `None` if not found.
pub fn page_bytes(header: &[u8]) -> Option<i64> {
    let mut input = Input(header);
    let mut field = 0;
    while let Some(kind) = input.field(&mut field)? {
        if field == UNCOMPRESSED_BYTES {
            return input.number();
        }
        input.skip(kind, 1)?;
    }
    None
}

/// The number of values, if this is the header of a dictionary page.
pub fn dictionary_len(header: &[u8]) -> Option<u64> {
    Input(header).go_to(DICTIONARY_HEADER, &[STRUCT])?.go_to(1, &NUMBERS)?.number()?.try_into().ok()
}

/// The first row of each page in an `OffsetIndex`.
pub fn first_rows(index: &[u8]) -> Option<Vec<u64>> {
    Input(index).items(1, &[STRUCT], |input| {
        let row = Input(input.0).go_to(FIRST_ROW, &NUMBERS)?.number()?.try_into().ok();
        input.skip(STRUCT, 1).and(row)
    })
}

/// What a `ColumnIndex` says of a page.
#[derive(Debug, PartialEq)]
pub struct PageStatistics<'a> {
    pub bounds: Option<(&'a [u8], &'a [u8])>,
    pub nulls: Option<u64>,
}

pub fn page_statistics(index: &[u8]) -> Option<Vec<PageStatistics<'_>>> {
    let are_null = Input(index).items(NULL_PAGES, &BOOLEANS, |input| Some(input.byte()? == 1))?;
    let values = |field| {
        let values = Input(index).items(field, &[BYTES], |input| {
            let len = input.unsigned()?.try_into().ok()?;
            input.take(len)
        });
        values.filter(|values| values.len() == are_null.len())
    };
    let (least, greatest) = (values(LEAST_VALUES)?, values(GREATEST_VALUES)?);
    let nulls =
        Input(index).items(NULL_COUNTS, &NUMBERS, Input::number).filter(|nulls| nulls.len() == least.len());
    let page = |at: usize| PageStatistics {
        bounds: (!are_null[at]).then_some((least[at], greatest[at])),
        // A writer without statistics calls every page null, and counts no nulls.
        nulls: nulls
            .as_ref()
            .and_then(|nulls| nulls[at].try_into().ok())
            .filter(|nulls| !are_null[at] || *nulls > 0),
    };
    Some((0..least.len()).map(page).collect())
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    /// Goes to the value of a struct's field, which must have one of the `kinds`.
    fn go_to(mut self, wanted: i16, kinds: &[u8]) -> Option<Self> {
        let mut field = 0;
        loop {
            let kind = self.field(&mut field)??;
            if field == wanted {
                return kinds.contains(&kind).then_some(self);
            }
            self.skip(kind, 1)?;
        }
    }

    /// The list in a struct's field.
    fn items<T>(self, field: i16, kinds: &[u8], item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut input = self.go_to(field, &LISTS)?;
        let (_, count) = input.list().filter(|(kind, _)| kinds.contains(kind))?;
        (0..count).map(|_| item(&mut input)).collect()
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    fn unsigned(&mut self) -> Option<u64> {
        read_varint(|| self.byte())
    }

    fn number(&mut self) -> Option<i64> {
        let value = self.unsigned()?;
        Some((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// Returns the next field's type and stores its id in `field`; `Some(None)` at the end of the struct.
    fn field(&mut self, field: &mut i16) -> Option<Option<u8>> {
        let head = self.byte()?;
        if head == 0 {
            return Some(None);
        }
        *field = match head >> 4 {
            0 => i16::try_from(self.number()?).ok()?,
            step => field.checked_add(i16::from(step))?,
        };
        Some(Some(head & 0x0f))
    }

    /// Reads a list's element type and count. Each element takes at least one byte.
    fn list(&mut self) -> Option<(u8, usize)> {
        let head = self.byte()?;
        let count = match head >> 4 {
            15 => usize::try_from(self.unsigned()?).ok()?,
            count => usize::from(count),
        };
        (count <= self.0.len()).then_some((head & 0x0f, count))
    }

    fn skip(&mut self, kind: u8, depth: u32) -> Option<()> {
        if depth > DEPTH_MAX {
            return None;
        }
        match kind {
            // A boolean field's value is in the field header.
            kind if BOOLEANS.contains(&kind) => Some(()),
            BYTE => self.byte().map(drop),
            kind if NUMBERS.contains(&kind) => self.unsigned().map(drop),
            DOUBLE => self.take(8).map(drop),
            UUID => self.take(16).map(drop),
            BYTES => {
                let count = usize::try_from(self.unsigned()?).ok()?;
                self.take(count).map(drop)
            }
            kind if LISTS.contains(&kind) => {
                let (kind, count) = self.list()?;
                (0..count).try_for_each(|_| self.skip_element(kind, depth + 1))
            }
            MAP => {
                let count = usize::try_from(self.unsigned()?).ok()?;
                if count == 0 {
                    return Some(());
                }
                let kinds = self.byte()?;
                (0..count).try_for_each(|_| {
                    self.skip_element(kinds >> 4, depth + 1)?;
                    self.skip_element(kinds & 0x0f, depth + 1)
                })
            }
            STRUCT => {
                let mut field = 0;
                while let Some(kind) = self.field(&mut field)? {
                    self.skip(kind, depth + 1)?;
                }
                Some(())
            }
            _ => None,
        }
    }

    fn skip_element(&mut self, kind: u8, depth: u32) -> Option<()> {
        if BOOLEANS.contains(&kind) { self.byte().map(drop) } else { self.skip(kind, depth) }
    }

    /// Checks that no schema element has more children than there are elements.
    fn schema(&mut self) -> Option<()> {
        let (kind, count) = self.list()?;
        if kind != STRUCT {
            return None;
        }
        for _ in 0..count {
            let mut field = 0;
            while let Some(kind) = self.field(&mut field)? {
                if field == CHILD_COUNT && NUMBERS.contains(&kind) {
                    let children = usize::try_from(self.number()?).ok()?;
                    if children >= count.max(1) {
                        return None;
                    }
                } else {
                    self.skip(kind, 2)?;
                }
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A schema of `elements` elements whose root claims `children` children.
    fn footer(children: u8, elements: u8) -> Vec<u8> {
        let mut bytes = vec![0x29, elements << 4 | STRUCT, 0x55, children * 2, 0];
        bytes.extend(std::iter::repeat_n([0x15, 0, 0], usize::from(elements) - 1).flatten());
        bytes.push(0);
        bytes
    }

    #[test]
    fn a_footer_is_whole_and_promises_no_more_than_it_has() {
        assert_eq!(look_over(&footer(2, 3)), Some(Footer::default()));
        assert_eq!(look_over(&footer(3, 3)), None, "a child too many");
        assert_eq!(look_over(&footer(2, 3)[..6]), None, "cut");
        // A list of two billion elements.
        assert_eq!(look_over(&[0x29, 0xfc, 0xff, 0xff, 0xff, 0xff, 0x07]), None);
        assert_eq!(look_over(&[0x8c, 0, 0]), Some(Footer { has_encryption: true }));
    }

    #[test]
    fn the_size_of_a_page_stands_in_its_header() {
        assert_eq!(page_bytes(&[0x15, 0, 0x15, 0x80, 0x10, 0x15, 2]), Some(1024));
        assert_eq!(page_bytes(&[0x15]), None);
    }

    #[test]
    fn structures_within_structures_have_an_end() {
        assert_eq!(look_over(&[0x1c; 10_000]), None);
    }
}
