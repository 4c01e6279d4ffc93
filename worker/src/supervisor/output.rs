//! Copies an executor's stdout and stderr to log files, and keeps the last lines in memory for failure
//! messages.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::oneshot;

use crate::rotate::RotatingFile;

/// Trailing bytes kept in memory.
const TAIL_BYTES_MAX: usize = 4 << 10;
/// Trailing lines shown in a failure message.
const TAIL_LINES: usize = 10;
const STACK_BYTES: usize = 128 << 10;

/// The last bytes of a stream.
#[derive(Clone, Default)]
pub struct Tail(Arc<Mutex<VecDeque<u8>>>);

impl Tail {
    /// Appends bytes.
    pub fn push(&self, bytes: &[u8]) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = &bytes[bytes.len().saturating_sub(TAIL_BYTES_MAX)..];
        let over = (kept.len() + bytes.len()).saturating_sub(TAIL_BYTES_MAX);
        kept.drain(..over);
        kept.extend(bytes);
    }

    /// The last lines.
    pub fn lines(&self) -> String {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(kept.make_contiguous()).into_owned();
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

/// Copies a stream to a file on a dedicated thread, so that a verbose executor slows only itself. The
/// receiver resolves when the stream ends.
pub fn copy(
    mut stream: impl Read + Send + 'static,
    mut file: RotatingFile,
    tail: Tail,
) -> std::io::Result<oneshot::Receiver<()>> {
    let (ended, at_end) = oneshot::channel();
    let thread = std::thread::Builder::new().name("flott-output".into()).stack_size(STACK_BYTES);
    thread.spawn(move || {
        let mut buffer = vec![0; 16 << 10];
        let mut failed = false;
        loop {
            match stream.read(&mut buffer) {
                Ok(0) => break,
                Ok(read) => {
                    tail.push(&buffer[..read]);
                    // A full disk must not stop the job; logging resumes once there is space.
                    let written = file.write_all(&buffer[..read]);
                    if let (Err(error), false) = (&written, failed) {
                        tracing::warn!("{}: {error}", file.path().display());
                    }
                    failed = written.is_err();
                }
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => {
                    tracing::warn!("{}: cannot read further output: {error}", file.path().display());
                    break;
                }
            }
        }
        let _ = ended.send(());
    })?;
    Ok(at_end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rotate::Rotation;

    #[test]
    fn all_goes_to_the_file_and_the_last_lines_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("executor.log");
        let text: String = (0..5000).map(|line| format!("line {line}\n")).collect();
        let tail = Tail::default();
        let file = RotatingFile::open(&path, Rotation::default()).unwrap();
        let ended = copy(std::io::Cursor::new(text.clone()), file, tail.clone()).unwrap();
        ended.blocking_recv().unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        assert_eq!(
            tail.lines(),
            (4990..5000).map(|line| format!("line {line}")).collect::<Vec<_>>().join("\n")
        );
    }
}
