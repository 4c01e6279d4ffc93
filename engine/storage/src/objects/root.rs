//! A bucket or container, and whose it is.

use std::fmt;

/// Azure's clouds. Tokens go to the host in a URI, so it may be no other.
const CLOUDS: [&str; 3] = ["core.windows.net", "core.chinacloudapi.cn", "core.usgovcloudapi.net"];

/// The kind of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Provider {
    S3,
    Google,
    Azure,
}

impl Provider {
    /// The provider of a scheme in lower case.
    pub(crate) fn of(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" | "s3a" | "s3p" => Some(Provider::S3),
            "gs" => Some(Provider::Google),
            "abfs" | "abfss" | "wasb" | "wasbs" => Some(Provider::Azure),
            _ => None,
        }
    }

    /// How its URIs are written.
    pub(crate) fn form(self) -> &'static str {
        match self {
            Provider::S3 => "s3://BUCKET/PATH",
            Provider::Google => "gs://BUCKET/PATH",
            Provider::Azure => "abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/PATH",
        }
    }
}

/// A bucket. It displays as its canonical URI.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Root {
    S3(String),
    Google(String),
    Azure(Container),
}

/// Azure's bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Container {
    pub(super) name: String,
    pub(super) account: String,
    pub(super) cloud: &'static str,
}

impl Root {
    /// Parses the part of a URI between `://` and the path. The error says what is wrong.
    pub(super) fn parse(provider: Provider, authority: &str) -> Result<Self, String> {
        let root = match provider {
            Provider::S3 => is_name(authority, 63, "-._").then(|| Root::S3(authority.into())),
            Provider::Google => is_name(authority, 222, "-._").then(|| Root::Google(authority.into())),
            Provider::Azure => Container::parse(authority).map(Root::Azure),
        };
        let what = if provider == Provider::Azure { "container and account" } else { "bucket name" };
        root.ok_or_else(|| format!("'{authority}' is not a valid {what}; write {}", provider.form()))
    }

    pub(super) fn provider(&self) -> Provider {
        match self {
            Root::S3(_) => Provider::S3,
            Root::Google(_) => Provider::Google,
            Root::Azure(_) => Provider::Azure,
        }
    }
}

impl Container {
    fn parse(authority: &str) -> Option<Self> {
        let (name, host) = authority.split_once('@')?;
        let host = host.to_ascii_lowercase();
        let (account, service) = host.split_once('.')?;
        let cloud = service.strip_prefix("dfs.").or_else(|| service.strip_prefix("blob."))?;
        let cloud = CLOUDS.into_iter().find(|known| *known == cloud)?;
        (is_name(name, 63, "-$") && is_name(account, 63, "-")).then(|| Container {
            name: name.into(),
            account: account.into(),
            cloud,
        })
    }
}

impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Root::S3(bucket) => write!(f, "s3://{bucket}"),
            Root::Google(bucket) => write!(f, "gs://{bucket}"),
            Root::Azure(Container { name, account, cloud }) => {
                write!(f, "abfss://{name}@{account}.dfs.{cloud}")
            }
        }
    }
}

fn is_name(name: &str, length_max: usize, signs: &str) -> bool {
    (3..=length_max).contains(&name.len())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || signs.contains(letter))
}
