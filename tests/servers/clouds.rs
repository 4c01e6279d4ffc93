//! Emulators of Google Cloud Storage and Azure Blob Storage.
//!
//! Their keys always name the server and the credentials. Without them, a client would ask the machine's cloud.

use super::{Process, Shared, Unavailable, fetch, fresh_name, script};

/// "as-secret-as-can-be" in Base64.
const AZURE_KEY: &str = "YXMtc2VjcmV0LWFzLWNhbi1iZQ==";
/// The key that clients have for the account `other`, which is not that account's.
pub const WRONG_AZURE_KEY: &str = "bmV2ZXItdG9sZA==";

/// A server that this process's storage is configured for.
pub struct Emulator {
    /// The URI of its bucket.
    root: &'static str,
    keys: Vec<(String, String)>,
    _process: Process,
}

#[track_caller]
pub fn google() -> Option<&'static Emulator> {
    static SERVER: Shared<Emulator> = Shared::new();
    SERVER.get(|| {
        let (port, inner_port) = (flott_ports::port(), flott_ports::port());
        let variables = [("GCS_PORT", port.to_string()), ("GCS_INNER_PORT", inner_port.to_string())];
        let keys = [
            ("gs.storage.root.url", format!("http://127.0.0.1:{port}")),
            ("gs.auth.type", "UNAUTHENTICATED".into()),
        ];
        Emulator::start("gcs.sh", variables, "gs://bucket", &keys)
    })
}

#[track_caller]
pub fn azure() -> Option<&'static Emulator> {
    static SERVER: Shared<Emulator> = Shared::new();
    SERVER.get(|| {
        let port = flott_ports::port();
        let variables = [("AZURITE_PORT", port.to_string()), ("AZURITE_KEY", AZURE_KEY.into())];
        let keys = [
            ("fs.azure.endpoint.flott.blob.core.windows.net", format!("http://127.0.0.1:{port}/flott")),
            ("fs.azure.account.key.flott.blob.core.windows.net", AZURE_KEY.into()),
            ("fs.azure.endpoint.other.blob.core.windows.net", format!("http://127.0.0.1:{port}/other")),
            ("fs.azure.account.key.other.blob.core.windows.net", WRONG_AZURE_KEY.into()),
        ];
        Emulator::start("azurite.sh", variables, "abfss://container@flott.dfs.core.windows.net", &keys)
    })
}

impl Emulator {
    fn start(
        name: &str,
        variables: [(&str, String); 2],
        root: &'static str,
        keys: &[(&str, String)],
    ) -> Result<Self, Unavailable> {
        fetch(&mut script(name))?;
        let _process = Process::serve(script(name).envs(variables));
        let keys: Vec<_> = keys.iter().map(|(key, value)| (key.to_string(), value.clone())).collect();
        flott_storage::configure(&keys).unwrap();
        Ok(Emulator { root, keys, _process })
    }

    /// The URI of a folder that no other test has.
    pub fn folder(&self) -> String {
        format!("{}/{}", self.root, fresh_name())
    }

    /// The client settings as `-D` flags.
    pub fn flags(&self) -> Vec<String> {
        self.keys.iter().flat_map(|(key, value)| ["-D".to_string(), format!("{key}={value}")]).collect()
    }
}
