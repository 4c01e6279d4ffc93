//! Temporary sequences of batches on disk, and what a batch costs in memory.
//!
//! All runs of a [`Scratch`] share one file without a name, so the system frees it even after a kill. The file is
//! divided into blocks, and those of a run that was read or dropped are used again.

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::ByteViewType;
use arrow_array::{Array, ArrayRef, GenericByteViewArray, UInt32Array, make_array};
use arrow_schema::DataType;

use flott_dataflow::batch::DataBatch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, ErrorKind, Result};

use crate::row::arrow_error;

const BLOCK_BYTES: usize = if cfg!(test) { 512 } else { 256 << 10 };
/// What an array costs besides its buffers.
const ARRAY_BYTES: usize = 160;

/// The temporary file of an operator. It is created by the first write.
#[derive(Clone)]
pub struct Scratch(Rc<RefCell<Blocks>>);

struct Blocks {
    directory: PathBuf,
    file: Option<File>,
    count: u32,
    free: Vec<u32>,
    buffer: Vec<u8>,
    written_bytes: u64,
}

impl Scratch {
    pub fn new(ctx: &OperatorContext) -> Self {
        Scratch::under(ctx.task.settings.scratch.clone())
    }

    pub fn under(directory: PathBuf) -> Self {
        let blocks = Blocks {
            directory,
            file: None,
            count: 0,
            free: Vec::new(),
            buffer: Vec::new(),
            written_bytes: 0,
        };
        Scratch(Rc::new(RefCell::new(blocks)))
    }

    /// An empty run. It costs no file and no buffer.
    pub fn run(&self) -> Run {
        Run { scratch: self.clone(), blocks: Vec::new(), released: 0, ends: Vec::new(), rows: 0, bytes: 0 }
    }

    /// The bytes that all runs have written so far.
    pub fn written_bytes(&self) -> u64 {
        self.0.borrow().written_bytes
    }
}

impl Blocks {
    fn file(&mut self) -> io::Result<&File> {
        let file = match self.file.take() {
            Some(file) => file,
            None => {
                std::fs::create_dir_all(&self.directory)?;
                tempfile::tempfile_in(&self.directory)?
            }
        };
        Ok(self.file.insert(file))
    }

    fn take(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.count += 1;
            self.count - 1
        })
    }

    fn release(&mut self, blocks: &[u32]) {
        self.free.extend(blocks.iter().rev());
        if self.free.len() == self.count as usize {
            (self.file, self.count, self.free, self.buffer) = (None, 0, Vec::new(), Vec::new());
        }
    }

    fn error(&self, action: &str, error: &io::Error) -> Error {
        let remedy = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free space there, or",
            _ => "check that directory, or",
        };
        let message = format!(
            "cannot {action} a temporary file in '{}' for rows that do not fit in memory: {error}; {remedy} give the job more memory",
            self.directory.display()
        );
        Error::new(ErrorKind::Io, message)
    }
}

/// A temporary file of small blocks, each of up to `BYTES`, which are read in any order.
pub struct SmallBlocks<const BYTES: usize>(Scratch);

/// Its space is used again once it is dropped.
pub struct SmallBlock<const BYTES: usize> {
    scratch: Scratch,
    number: u32,
    len: u32,
}

impl<const BYTES: usize> SmallBlocks<BYTES> {
    pub fn under(directory: PathBuf) -> Self {
        SmallBlocks(Scratch::under(directory))
    }

    pub fn put(&self, bytes: &[u8]) -> Result<SmallBlock<BYTES>> {
        let mut block = self.reserve();
        block.write(bytes).map(|()| block)
    }

    /// A block that is written later.
    pub fn reserve(&self) -> SmallBlock<BYTES> {
        SmallBlock { scratch: self.0.clone(), number: self.0.0.borrow_mut().take(), len: 0 }
    }

    /// Reads a part of a block.
    #[inline]
    pub fn read_at(&self, position: u64, bytes: &mut [u8]) -> Result<()> {
        let disk = &mut *self.0.0.borrow_mut();
        let read = disk.file().and_then(|file| file.read_exact_at(bytes, position));
        read.map_err(|error| disk.error("read", &error))
    }

    /// Writes a part of a block.
    pub fn write_at(&self, position: u64, bytes: &[u8]) -> Result<()> {
        let disk = &mut *self.0.0.borrow_mut();
        let written = disk.file().and_then(|file| file.write_all_at(bytes, position));
        written.map_err(|error| disk.error("write", &error))
    }

    /// Of the blocks that are in use.
    pub fn bytes(&self) -> usize {
        let disk = self.0.0.borrow();
        (disk.count as usize - disk.free.len()) * BYTES
    }

    /// The error for bytes that are not what was written.
    pub fn damaged(&self) -> Error {
        self.0.0.borrow().error("read", &io::Error::other("its checksum is wrong"))
    }
}

impl<const BYTES: usize> SmallBlock<BYTES> {
    /// Where it begins in the file.
    #[inline]
    pub fn position(&self) -> u64 {
        u64::from(self.number) * BYTES as u64
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        assert!(bytes.len() <= BYTES);
        let disk = &mut *self.scratch.0.borrow_mut();
        let written = disk.file().and_then(|file| file.write_all_at(bytes, self.position()));
        self.len = bytes.len() as u32;
        written.map_err(|error| disk.error("write", &error))
    }

    pub fn read<'a>(&self, buffer: &'a mut [u8; BYTES]) -> Result<&'a [u8]> {
        let (disk, bytes) = (&mut *self.scratch.0.borrow_mut(), &mut buffer[..self.len as usize]);
        let read = disk.file().and_then(|file| file.read_exact_at(bytes, self.position()));
        read.map(|()| &*bytes).map_err(|error| disk.error("read", &error))
    }
}

impl<const BYTES: usize> Drop for SmallBlock<BYTES> {
    fn drop(&mut self) {
        self.scratch.0.borrow_mut().release(&[self.number]);
    }
}

/// Batches on disk, in the order in which they were pushed.
pub struct Run {
    scratch: Scratch,
    blocks: Vec<u32>,
    /// How many of the first blocks a reader has given back.
    released: usize,
    /// Where each batch ends.
    ends: Vec<usize>,
    rows: usize,
    bytes: usize,
}

impl Run {
    /// Writes a batch at once, so collect tiny ones first. Only the strings of its own rows are written.
    pub fn push(&mut self, batch: &ChangeBatch) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let disk = &mut *self.scratch.0.borrow_mut();
        let (mut buffer, mut at) = (std::mem::take(&mut disk.buffer), self.start_of(self.ends.len()));
        buffer.clear();
        batch.encode(&mut buffer)?;
        let mut rest = &buffer[..];
        while !rest.is_empty() {
            if at / BLOCK_BYTES == self.blocks.len() {
                self.blocks.push(disk.take());
            }
            let (offset, len) = self.place(at, rest.len());
            let written = disk.file().and_then(|file| file.write_all_at(&rest[..len], offset));
            written.map_err(|error| disk.error("write", &error))?;
            (rest, at) = (&rest[len..], at + len);
        }
        disk.written_bytes += buffer.len() as u64;
        disk.buffer = buffer;
        self.ends.push(at);
        self.rows += batch.len();
        self.bytes += used_bytes(batch);
        Ok(())
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    /// About what all batches take in memory once they are read.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The batch with this number, or none after the last. It shares no memory with others.
    pub fn get(&self, number: usize) -> Result<Option<ChangeBatch>> {
        let Some(end) = self.ends.get(number) else { return Ok(None) };
        let disk = &mut *self.scratch.0.borrow_mut();
        let (mut buffer, start) = (std::mem::take(&mut disk.buffer), self.start_of(number));
        buffer.resize(end - start, 0);
        let mut done = 0;
        while done < buffer.len() {
            let (offset, len) = self.place(start + done, buffer.len() - done);
            let read = disk.file().and_then(|file| file.read_exact_at(&mut buffer[done..done + len], offset));
            read.map_err(|error| disk.error("read", &error))?;
            done += len;
        }
        let batch = ChangeBatch::decode(&buffer);
        disk.buffer = buffer;
        batch.map(Some)
    }

    /// Reads the run once, and frees its space on the way.
    pub fn into_reader(self) -> Reader {
        Reader { run: self, next: 0 }
    }

    fn start_of(&self, number: usize) -> usize {
        number.checked_sub(1).map_or(0, |last| self.ends[last])
    }

    /// The offset in the file of a position in the run, and how many of `len` bytes follow in the same block.
    fn place(&self, at: usize, len: usize) -> (u64, usize) {
        let within = at % BLOCK_BYTES;
        (
            u64::from(self.blocks[at / BLOCK_BYTES]) * BLOCK_BYTES as u64 + within as u64,
            len.min(BLOCK_BYTES - within),
        )
    }

    fn release(&mut self, blocks: usize) {
        if blocks > self.released {
            self.scratch.0.borrow_mut().release(&self.blocks[self.released..blocks]);
            self.released = blocks;
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.release(self.blocks.len());
    }
}

pub struct Reader {
    run: Run,
    next: usize,
}

impl Reader {
    /// The next batch, or none after the last.
    pub fn read(&mut self) -> Result<Option<ChangeBatch>> {
        let batch = self.run.get(self.next)?;
        self.next += usize::from(batch.is_some());
        self.run.release(self.run.start_of(self.next) / BLOCK_BYTES);
        Ok(batch)
    }
}

/// The memory that a batch keeps alive, with all of each buffer that it shares with others.
pub fn bytes_of(batch: &ChangeBatch) -> usize {
    batch.columns().iter().map(|column| ARRAY_BYTES + column.get_buffer_memory_size()).sum()
}

/// The bytes of a batch's own rows, which is about its size after [`compact`].
pub fn used_bytes(batch: &ChangeBatch) -> usize {
    batch.columns().iter().map(|column| ARRAY_BYTES + used_by(column)).sum()
}

/// The bytes of a column's own rows.
pub fn used_by(column: &dyn Array) -> usize {
    let of_items = |offsets: &[i32], items: &dyn Array| {
        let (first, end) = (offsets[0] as usize, offsets[column.len()] as usize);
        size_of_val(offsets) + used_by(&items.slice(first, end - first))
    };
    let values = match column.data_type() {
        DataType::Utf8View => used_by_views(column.as_string_view()),
        DataType::BinaryView => used_by_views(column.as_binary_view()),
        DataType::Struct(_) => column.as_struct().columns().iter().map(|field| used_by(field)).sum(),
        DataType::List(_) => of_items(column.as_list().value_offsets(), column.as_list::<i32>().values()),
        DataType::Map(..) => of_items(column.as_map().value_offsets(), column.as_map().entries()),
        other => match other.primitive_width() {
            Some(width) => column.len() * width,
            None => {
                column.to_data().get_slice_memory_size().unwrap_or_else(|_| column.get_buffer_memory_size())
            }
        },
    };
    values + column.nulls().map_or(0, |nulls| nulls.len().div_ceil(8))
}

fn used_by_views<T: ByteViewType>(column: &GenericByteViewArray<T>) -> usize {
    let outside = if column.data_buffers().is_empty() { 0 } else { column.total_buffer_bytes_used() };
    size_of_val(&column.views()[..]) + outside
}

/// The same rows, keeping little else alive. Call it before a batch is kept: a slice, or strings after a filter, hold
/// all of their parent's buffers. Columns that waste little are not copied. The rows become inserts without timestamps.
pub fn compact(batch: &ChangeBatch) -> Result<ChangeBatch> {
    ChangeBatch::new(batch.len(), batch.columns().iter().map(compact_column).collect::<Result<_>>()?)
}

/// [`compact`] for one column.
pub fn compact_column(column: &ArrayRef) -> Result<ArrayRef> {
    let used = used_by(column);
    if column.get_buffer_memory_size() <= used + used / 4 + ARRAY_BYTES {
        return Ok(column.clone());
    }
    let copy = || {
        let rows = UInt32Array::from_iter_values(0..column.len() as u32);
        arrow_select::take::take(column, &rows, None).map_err(arrow_error)
    };
    match column.data_type() {
        DataType::Utf8View => Ok(Arc::new(copy()?.as_string_view().gc())),
        DataType::BinaryView => Ok(Arc::new(copy()?.as_binary_view().gc())),
        nested if nested.is_nested() => {
            let data = copy()?.to_data();
            let children = data
                .child_data()
                .iter()
                .map(|child| Ok(compact_column(&make_array(child.clone()))?.to_data()));
            let children = children.collect::<Result<_>>()?;
            data.into_builder().child_data(children).build().map(make_array).map_err(arrow_error)
        }
        _ => copy(),
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::builder::{ListBuilder, StringViewBuilder};
    use arrow_array::{Int64Array, StringViewArray};

    use super::*;

    fn texts(rows: usize) -> ChangeBatch {
        let text = |row: usize| (!row.is_multiple_of(7)).then(|| format!("{row:0width$}", width = row % 40));
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        (0..rows).for_each(|row| lists.append_value([text(row), text(row + 1)]));
        let columns: Vec<ArrayRef> = vec![
            Arc::new(Int64Array::from_iter_values(0..rows as i64)),
            Arc::new(StringViewArray::from_iter((0..rows).map(text))),
            Arc::new(StringViewArray::from_iter_values((0..rows).map(|row| row.to_string()))),
            Arc::new(lists.finish()),
        ];
        ChangeBatch::new(rows, columns).unwrap()
    }

    #[test]
    fn interleaved_runs_read_back_and_their_space_is_used_again() {
        let (directory, all) = (tempfile::tempdir().unwrap(), texts(900));
        let scratch = Scratch::under(directory.path().join("new"));
        let mut runs = [(); 3].map(|()| scratch.run());
        (0..30).for_each(|part| runs[part % 3].push(&all.slice(part * 30, 30)).unwrap());
        assert_eq!(std::fs::read_dir(directory.path().join("new")).unwrap().count(), 0);
        let blocks = scratch.0.borrow().count;
        for (first, run) in runs.into_iter().enumerate() {
            assert_eq!(run.rows(), 300);
            let (mut reader, mut copy) = (run.into_reader(), scratch.run());
            while let Some(batch) = reader.read().unwrap() {
                copy.push(&batch).unwrap();
            }
            for number in 0..10 {
                assert_eq!(copy.get(number).unwrap(), Some(all.slice((number * 3 + first) * 30, 30)));
            }
            assert_eq!(copy.get(10).unwrap(), None);
            assert!(scratch.0.borrow().count <= blocks + 2);
        }
        assert!(scratch.0.borrow().file.is_none());
    }

    #[test]
    fn a_slice_neither_holds_nor_writes_its_parent() {
        let (directory, all) = (tempfile::tempdir().unwrap(), texts(20_000));
        let (scratch, slice) = (Scratch::under(directory.path().into()), all.slice(5000, 20));
        assert!(bytes_of(&slice) > 1 << 20 && used_bytes(&slice) < 4000);
        let small = compact(&slice).unwrap();
        assert_eq!(small, slice);
        assert!(bytes_of(&small) < 8000, "{}", bytes_of(&small));
        scratch.run().push(&slice).unwrap();
        assert!(scratch.written_bytes() < 8000);
    }

    #[test]
    fn a_directory_that_cannot_be_written_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = Scratch::under(file.path().join("below")).run().push(&texts(1)).unwrap_err().to_string();
        assert!(error.contains("cannot write a temporary file in") && error.contains("below"), "{error}");
    }
}
