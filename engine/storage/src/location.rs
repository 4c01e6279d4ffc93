//! Parses paths and URIs into storage locations.

use std::path::{Component, Path, PathBuf};

use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};

use crate::hdfs::HdfsPath;
use crate::objects::{Bucket, Provider};

/// Schemes that this build can read and write.
const SCHEMES: [&str; 11] =
    ["file", "hdfs", "webhdfs", "s3", "s3a", "s3p", "gs", "abfs", "abfss", "wasb", "wasbs"];

/// Flink schemes that this build does not support, listed so that they are not mistaken for typos of
/// supported ones.
const OTHERS: [&str; 7] = ["viewfs", "swebhdfs", "oss", "azure", "http", "https", "ftp"];

/// A parsed path or URI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// A local path, absolute and without `.` and `..`.
    Local(PathBuf),
    /// A directory in HDFS.
    Hdfs(HdfsPath),
    /// A directory in an object store.
    Bucket(Bucket),
}

/// Parses a path (`/data`, `data`) or URI (`file:///data`, `file:/data`, `hdfs://namenode:8020/data`,
/// `s3://bucket/data`). Relative paths resolve against the working directory.
pub(crate) fn parse(uri: &str) -> Result<Location> {
    let wrong = |reason: &str| Err(Error::configuration(format!("'{uri}' is not a valid folder: {reason}")));
    if uri.trim().is_empty() {
        return wrong("it is empty");
    }
    let Some((scheme, rest)) = scheme_of(uri) else { return local(uri, Path::new(uri)) };
    let scheme = scheme.to_ascii_lowercase();
    if let Some(provider) = Provider::of(&scheme) {
        return match rest.strip_prefix("//") {
            Some(rest) => {
                Bucket::parse(provider, rest).map(Location::Bucket).or_else(|reason| wrong(&reason))
            }
            None => wrong(&format!("write {}", provider.form())),
        };
    }
    match scheme.as_str() {
        "file" => match rest.strip_prefix("//") {
            // The host part may only name the local host.
            Some(rest) => match rest.split_once('/') {
                Some(("" | "localhost", path)) => {
                    local(uri, &Path::new("/").join(path.trim_start_matches('/')))
                }
                Some((host, _)) => wrong(&format!(
                    "'{host}' would be a host, and files of other hosts cannot be reached; use file:///{rest} if it is a folder"
                )),
                None => wrong("write file:///PATH with three slashes"),
            },
            None if rest.starts_with('/') => local(uri, Path::new(rest)),
            None => wrong("write file:///PATH"),
        },
        scheme @ ("hdfs" | "webhdfs") => {
            HdfsPath::parse(scheme, rest).map(Location::Hdfs).or_else(|reason| wrong(&reason))
        }
        other => {
            let near = nearest(other, SCHEMES.iter().copied()).filter(|_| !OTHERS.contains(&other));
            let near = near.map_or_else(String::new, |near| format!(", the nearest is '{near}'"));
            wrong(&format!(
                "scheme '{other}' is not built in{near}; there are plain paths and {}",
                SCHEMES.map(|scheme| format!("{scheme}://")).join(", ")
            ))
        }
    }
}

/// Scheme and rest of a URI; `None` for a path. One letter is a drive, not a scheme.
pub(crate) fn scheme_of(uri: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = uri.split_once(':')?;
    let is_scheme = scheme.len() > 1
        && scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter))
        && rest.starts_with('/');
    is_scheme.then_some((scheme, rest))
}

fn local(uri: &str, path: &Path) -> Result<Location> {
    let path = std::path::absolute(path).map_err(|error| Error::io(uri, error))?;
    Ok(Location::Local(plain(&path)))
}

/// Removes `.` and `..` from a path, without following symlinks.
pub(crate) fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => drop(plain.pop()),
            Component::CurDir => {}
            other => plain.push(other),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(uri: &str) -> String {
        match parse(uri).unwrap() {
            Location::Local(path) => path.display().to_string(),
            Location::Hdfs(place) => place.uri(),
            Location::Bucket(bucket) => bucket.uri(),
        }
    }

    #[test]
    fn paths_and_file_uris_name_the_same_folder() {
        for uri in ["/data/a", "file:///data/a", "file:/data/a", "FILE://localhost/data/a", "/data/./b/../a/"]
        {
            assert_eq!(path(uri), "/data/a", "{uri}");
        }
        assert_eq!(path("file:////data/a"), "/data/a");
        assert_eq!(path("a:b/c"), std::path::absolute("a:b/c").unwrap().display().to_string());
        assert_eq!(path("data"), std::path::absolute("data").unwrap().display().to_string());
    }

    #[test]
    fn all_schemes_of_s3_name_the_same_folder() {
        for uri in ["s3://bucket/a/b", "s3a://bucket/a/b/", "S3P://bucket//a/./b"] {
            assert_eq!(path(uri), "s3://bucket/a/b", "{uri}");
        }
    }

    #[test]
    fn all_schemes_of_azure_name_the_same_folder() {
        for (scheme, service) in [("abfs", "dfs"), ("abfss", "dfs"), ("wasb", "blob"), ("WASBS", "Blob")] {
            let uri = format!("{scheme}://data@one.{service}.core.windows.net/a/");
            assert_eq!(path(&uri), "abfss://data@one.dfs.core.windows.net/a");
        }
        assert_ne!(parse("gs://bucket/a").unwrap(), parse("s3://bucket/a").unwrap());
    }

    #[test]
    fn what_cannot_be_reached_is_refused_with_what_can() {
        let refusal = |uri: &str| parse(uri).unwrap_err().to_string();
        assert!(refusal("file://data/a").contains("'data' would be a host"), "{}", refusal("file://data/a"));
        assert!(refusal("file://data").contains("three slashes"));
        let other = refusal("oss://bucket/a");
        assert!(
            other.contains("scheme 'oss' is not built in; there are plain paths and file://, hdfs://"),
            "{other}"
        );
        for authority in ["data", "data@one", "@one.dfs.core.windows.net", "data@one.dfs.example.com"] {
            assert!(
                refusal(&format!("abfs://{authority}/a")).contains("write abfss://CONTAINER@"),
                "{authority}"
            );
        }
        assert!(refusal("gs:///a").contains("write gs://BUCKET/PATH"));
        assert!(refusal("webhdfs:/a").contains("write webhdfs://HOST:PORT/PATH"));
        assert!(refusal("s3:/bucket/a").contains("write s3://BUCKET/PATH"));
        assert!(refusal("s3:///a").contains("not a valid bucket name"));
        assert!(refusal("fiel:///data").contains("the nearest is 'file'"), "{}", refusal("fiel:///data"));
        assert!(refusal(" ").contains("it is empty"));
    }
}
