//! What a container is started with: by the ResourceManager, which takes JSON, and by NodeManagers, which take messages.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::credentials::{Credentials, Token};
use crate::hdfs::FileStatus;
use crate::messages::node::{LaunchContext, LocalResource, NamedResource, Url, Variable};

/// What NodeManagers put in place of the folder of logs.
pub const LOG_FOLDER: &str = "<LOG_DIR>";

/// `FILE`, and `PRIVATE`: a node keeps it for all applications of the user.
const FILE: i32 = 2;
const PRIVATE: i32 = 2;

/// A file in HDFS that a container gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipped {
    /// `hdfs://..`.
    pub uri: String,
    /// Bytes.
    pub length: u64,
    /// Milliseconds since 1970. One that has changed since is refused.
    pub modified_ms: u64,
}

impl Shipped {
    /// The file at `uri`.
    pub fn new(uri: String, status: FileStatus) -> Self {
        Shipped { uri, length: status.length, modified_ms: status.modified_ms }
    }
}

/// What a container is started with.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Launch {
    /// By their names in the container's folder; they are executable.
    pub files: BTreeMap<String, Shipped>,
    pub environment: BTreeMap<String, String>,
    /// A line for the shell; see [`LOG_FOLDER`] and [`quoted`].
    pub command: String,
    /// What the file of tokens holds; others can't see it.
    pub secrets: BTreeMap<String, Vec<u8>>,
    /// Delegation tokens, with which the NodeManager fetches the files.
    pub tokens: BTreeMap<String, Token>,
}

impl Launch {
    /// For a NodeManager.
    pub fn context(&self) -> LaunchContext {
        let file = |(name, file): (&String, &Shipped)| NamedResource {
            key: Some(name.clone()),
            value: Some(LocalResource {
                resource: Some(url(&file.uri)),
                size: i64::try_from(file.length).ok(),
                timestamp: i64::try_from(file.modified_ms).ok(),
                kind: Some(FILE),
                visibility: Some(PRIVATE),
            }),
        };
        let variable = |(key, value): (&String, &String)| Variable {
            key: Some(key.clone()),
            value: Some(value.clone()),
        };
        let credentials = Credentials { secrets: self.secrets.clone(), tokens: self.tokens.clone() };
        LaunchContext {
            local_resources: self.files.iter().map(file).collect(),
            tokens: Some(credentials.write()),
            environment: self.environment.iter().map(variable).collect(),
            command: vec![self.command.clone()],
        }
    }

    /// For the REST API of the ResourceManager.
    pub(crate) fn json(&self) -> Value {
        let files = self.files.iter().map(|(name, file)| {
            let resource = json!({
                "resource": file.uri,
                "type": "FILE",
                "visibility": "PRIVATE",
                "size": file.length,
                "timestamp": file.modified_ms,
            });
            json!({ "key": name, "value": resource })
        });
        let pairs = |pairs: &BTreeMap<String, String>| -> Value {
            pairs.iter().map(|(key, value)| json!({ "key": key, "value": value })).collect()
        };
        let tokens = self.tokens.iter().map(|(name, token)| (name.clone(), token.to_text())).collect();
        let secrets =
            self.secrets.iter().map(|(name, secret)| (name.clone(), STANDARD.encode(secret))).collect();
        json!({
            "local-resources": { "entry": files.collect::<Vec<_>>() },
            "environment": { "entry": pairs(&self.environment) },
            "commands": { "command": self.command },
            "credentials": { "tokens": { "entry": pairs(&tokens) }, "secrets": { "entry": pairs(&secrets) } },
        })
    }
}

/// A URI as NodeManagers take it. One without a port names several NameNodes.
fn url(uri: &str) -> Url {
    let (scheme, rest) = uri.split_once("://").unwrap_or(("hdfs", uri));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) => (host, port.parse().unwrap_or(-1)),
        None => (authority, -1),
    };
    Url { scheme: Some(scheme.into()), host: Some(host.into()), port: Some(port), file: Some(path.into()) }
}

/// A word that the shell takes as it is.
pub fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uris_are_taken_apart() {
        let parts = |uri: &str| {
            let url = url(uri);
            (url.host().to_string(), url.port(), url.file().to_string())
        };
        assert_eq!(parts("hdfs://nn:8020/a/b"), ("nn".into(), 8020, "/a/b".into()));
        assert_eq!(parts("hdfs://main/a"), ("main".into(), -1, "/a".into()));
    }

    #[test]
    fn words_reach_the_program_as_they_are() {
        let word = "a 'b' $HOME \"c\" \\ `d`\n*";
        let said =
            std::process::Command::new("sh").args(["-c", &format!("printf %s {}", quoted(word))]).output();
        assert_eq!(String::from_utf8(said.unwrap().stdout).unwrap(), word);
    }
}
