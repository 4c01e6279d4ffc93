//! Standard output and error of a job's processes, stored in the workers' log directories.

use serde::Deserialize;

use super::views::Workers;
use super::{Client, ClientError};

/// An output stream of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error.
    Error,
}

/// A file that holds part of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFile {
    /// The worker that stores the file.
    pub worker: String,
    /// File name on the worker.
    pub name: String,
    /// Size in bytes when listed.
    pub size: u64,
}

#[derive(Deserialize)]
struct Listed {
    logs: Vec<ListedFile>,
}

#[derive(Deserialize)]
struct ListedFile {
    name: String,
    size: u64,
}

impl Client {
    /// Lists a job's files by worker and process, oldest first. Takes the full job id.
    pub fn logs_of(&self, job: &str, stream: Stream) -> Result<Vec<LogFile>, ClientError> {
        let workers: Workers = self.get("/taskmanagers")?;
        let mut files = Vec::new();
        for worker in workers.taskmanagers {
            files.extend(self.logs_on(&worker.id, job, stream)?);
        }
        Ok(files)
    }

    /// Lists a job's files on one worker.
    pub(crate) fn logs_on(
        &self,
        worker: &str,
        job: &str,
        stream: Stream,
    ) -> Result<Vec<LogFile>, ClientError> {
        let listed: Listed = self.get(&format!("/taskmanagers/{worker}/logs"))?;
        let mut files: Vec<_> = listed
            .logs
            .into_iter()
            .filter_map(|file| Some((place(&file.name, job, stream)?, file)))
            .map(|(place, ListedFile { name, size })| (place, LogFile { worker: worker.into(), name, size }))
            .collect();
        files.sort_by_key(|(place, _)| *place);
        Ok(files.into_iter().map(|(_, file)| file).collect())
    }

    /// The text of a file.
    pub fn log(&self, file: &LogFile) -> Result<String, ClientError> {
        self.get_text(&format!("/taskmanagers/{}/logs/{}", file.worker, file.name))
    }
}

/// Sort key of a job's log file: process number and rotation age; `None` for other files. Files are named
/// `flott-executor-JOB-2.out`, and `flott-executor-JOB-2.out.1` once full and rotated.
fn place(name: &str, job: &str, stream: Stream) -> Option<(u32, std::cmp::Reverse<u32>)> {
    let ending = match stream {
        Stream::Output => "out",
        Stream::Error => "log",
    };
    let rest = name.strip_prefix("flott-executor-")?.strip_prefix(job)?.strip_prefix('-')?;
    let (number, rest) = rest.split_once('.')?;
    let age = match rest.strip_prefix(ending)? {
        "" => 0,
        aside => aside.strip_prefix('.')?.parse().ok()?,
    };
    Some((number.parse().ok()?, std::cmp::Reverse(age)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_job_are_in_the_order_in_which_they_were_written() {
        let names = [
            "flott-executor-3f9a-10.out",
            "flott-executor-3f9a-2.log",
            "flott-executor-3f9a-2.out",
            "flott-executor-3f9a-2.out.1",
            "flott-executor-3f9a-2.out.2",
            "flott-executor-3f9b-1.out",
            "flott-worker.log",
        ];
        let ordered = |stream| {
            let mut found: Vec<_> =
                names.iter().filter_map(|name| Some((place(name, "3f9a", stream)?, *name))).collect();
            found.sort();
            found.into_iter().map(|(_, name)| &name["flott-executor-3f9a-".len()..]).collect::<Vec<_>>()
        };
        assert_eq!(ordered(Stream::Output), ["2.out.2", "2.out.1", "2.out", "10.out"]);
        assert_eq!(ordered(Stream::Error), ["2.log"]);
    }
}
