//! The archive format: `{"archive": [{"path": "/jobs/ID", "json": "{..}"}, ..]}`, with one part per REST
//! path.

use std::collections::BTreeMap;

use flott_schema::error::{Error, Result};
use serde::{Deserialize, Serialize};

/// The path whose response holds the job's summary; Flott writes it first.
pub const OVERVIEW: &str = "/jobs/overview";

/// The response for one path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub path: String,
    pub json: String,
}

#[derive(Serialize, Deserialize)]
struct Archive<P> {
    archive: P,
}

/// Serializes an archive.
pub fn write(parts: &[Part]) -> Vec<u8> {
    serde_json::to_vec(&Archive { archive: parts }).expect("texts can be written")
}

/// Parses an archive into responses by path.
pub fn read(bytes: &[u8]) -> Result<BTreeMap<String, String>> {
    let Archive::<Vec<Part>> { archive } = serde_json::from_slice(bytes)
        .map_err(|error| Error::bad_input(format!("it is not an archive of a job: {error}")))?;
    Ok(archive.into_iter().map(|Part { path, json }| (path, json)).collect())
}

/// Extracts the overview response from the head of an archive; `None` if it comes later or is truncated.
pub fn first(head: &[u8]) -> Option<String> {
    let text = head.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start().strip_prefix(b"\"archive\"")?;
    let parts = text.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start().strip_prefix(b"[")?;
    let part: Part = serde_json::Deserializer::from_slice(parts).into_iter().next()?.ok()?;
    (part.path == OVERVIEW).then_some(part.json)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(path: &str, json: &str) -> Part {
        Part { path: path.into(), json: json.into() }
    }

    #[test]
    fn an_archive_is_read_as_it_was_written_and_its_head_alone_says_enough() {
        let parts = [part(OVERVIEW, r#"{"jobs":[]}"#), part("/jobs/a", "{}")];
        let bytes = write(&parts);
        assert!(bytes.starts_with(br#"{"archive":[{"path":"/jobs/overview","json":"{\"jobs\":[]}"},"#));
        assert_eq!(read(&bytes).unwrap()["/jobs/a"], "{}");
        assert_eq!(first(&bytes[..bytes.len() - 5]).as_deref(), Some(r#"{"jobs":[]}"#));
        assert_eq!(first(&bytes[..30]), None);
        assert_eq!(first(&write(&parts[1..])), None);
        assert_eq!(
            first(b" { \"archive\" : [ {\"path\":\"/jobs/overview\",\"json\":\"1\"}").as_deref(),
            Some("1")
        );
        assert!(read(b"{}").is_err() && read(b"").is_err() && first(b"").is_none());
    }
}
