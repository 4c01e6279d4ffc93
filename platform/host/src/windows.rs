//! Windows.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::windows::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::{Command, ExitStatus};

use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};

use crate::EndSignal;

/// Listens for requests to end the process, in place of their default action.
pub struct EndSignals {
    interrupt: CtrlC,
    terminate: CtrlBreak,
}

impl EndSignals {
    /// Must be called inside a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(EndSignals { interrupt: ctrl_c()?, terminate: ctrl_break()? })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> EndSignal {
        tokio::select! {
            _ = self.interrupt.recv() => EndSignal::Interrupt,
            _ = self.terminate.recv() => EndSignal::Terminate,
        }
    }
}

/// Reads at an offset.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buffer, offset)
}

/// Writes at an offset.
pub fn write_all_at(file: &File, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        match file.seek_write(bytes, offset)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            count => (bytes, offset) = (&bytes[count..], offset + count as u64),
        }
    }
    Ok(())
}

/// NTFS journals the entries of folders by itself.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    std::fs::metadata(folder).map(drop)
}

/// A file inherits the access list of its folder.
pub fn private_file() -> OpenOptions {
    OpenOptions::new()
}

/// A folder inherits the access list of its parent.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder)
}

/// Access lists are not examined.
pub fn is_private_folder(folder: &Path) -> bool {
    folder.is_dir()
}

/// A writer can set all times of a file.
pub fn file_version(_file: &Metadata) -> Option<String> {
    None
}

/// Access lists are not examined.
pub fn is_world_readable(_file: &Metadata) -> bool {
    false
}

/// There is no such permission.
pub fn is_executable(file: &Metadata) -> bool {
    file.is_file()
}

/// Not known on Windows.
pub fn device(_file: &Metadata) -> Option<u64> {
    None
}

/// Not known on Windows, so every file counts.
pub fn is_only_link(_file: &Metadata) -> bool {
    true
}

/// Not known on Windows.
pub fn disk_space(_folder: &Path) -> Option<(u64, u64)> {
    None
}

/// Changes when the file is replaced by another.
pub fn file_identity(file: &Metadata) -> u64 {
    file.creation_time()
}

/// Windows has no numeric user IDs.
pub fn owner(_file: &Metadata) -> Option<u32> {
    None
}

/// Gives `new` the permissions of `old`.
pub fn copy_access(old: &Metadata, new: &File) -> io::Result<()> {
    new.set_permissions(old.permissions())
}

/// The fixed number of handles that a process may have.
pub fn raise_open_files() -> io::Result<u64> {
    Ok(1 << 24)
}

/// Only Linux can tie a child to this process.
pub fn end_with_this_process(_command: &mut Command) {}

/// The console has signalled the child already.
pub fn pass_on(_signal: EndSignal, _child: u32) {}

/// Every process ends with a code.
pub fn killed_by(_status: ExitStatus) -> Option<i32> {
    None
}

/// There is no such signal.
pub fn end_on_closed_pipe() {}

/// Not measured: only workers need it.
pub fn thread_cpu_time() -> Option<std::time::Duration> {
    None
}

/// A console need not take ANSI escapes.
pub fn terminal_rows() -> Option<usize> {
    None
}
