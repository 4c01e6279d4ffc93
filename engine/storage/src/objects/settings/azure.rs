//! Access to Azure Blob Storage: the keys of Hadoop's drivers, which Flink passes on.
//!
//! A key may end in the host of an account, and then holds only for that one.

use std::collections::BTreeMap;

use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};

use super::super::root::Container;
use super::{Environment, Timeouts, endpoint_of};

const PREFIX: &str = "fs.azure.";

const ACCOUNT_KEY: &str = "account.key";
const SAS_TOKEN: &str = "sas.fixed.token";
/// The `wasb` driver's form: the container follows, and then the host.
const SAS_OF_CONTAINER: &str = "sas";
const CLIENT_ID: &str = "account.oauth2.client.id";
const CLIENT_SECRET: &str = "account.oauth2.client.secret";
const LOGIN: &str = "account.oauth2.client.endpoint";
/// Hadoop has no key for this.
const ENDPOINT: &str = "endpoint";
/// The last three choose among Hadoop's classes. Here the credentials that are set do that.
const NAMES: [&str; 10] = [
    ACCOUNT_KEY,
    SAS_TOKEN,
    SAS_OF_CONTAINER,
    CLIENT_ID,
    CLIENT_SECRET,
    LOGIN,
    ENDPOINT,
    "account.auth.type",
    "account.keyprovider",
    "account.oauth.provider.type",
];

const ENDPOINT_VARIABLE: &str = "AZURE_STORAGE_ENDPOINT";
const CREDENTIAL_VARIABLES: [(&str, AzureConfigKey); 9] = [
    ("AZURE_STORAGE_ACCOUNT_KEY", AzureConfigKey::AccessKey),
    ("AZURE_STORAGE_KEY", AzureConfigKey::AccessKey),
    ("AZURE_STORAGE_SAS_TOKEN", AzureConfigKey::SasKey),
    ("AZURE_CLIENT_ID", AzureConfigKey::ClientId),
    ("AZURE_CLIENT_SECRET", AzureConfigKey::ClientSecret),
    ("AZURE_TENANT_ID", AzureConfigKey::AuthorityId),
    ("AZURE_AUTHORITY_HOST", AzureConfigKey::AuthorityHost),
    ("AZURE_FEDERATED_TOKEN_FILE", AzureConfigKey::FederatedTokenFile),
    ("IDENTITY_ENDPOINT", AzureConfigKey::MsiEndpoint),
];

#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Settings {
    /// By name, and then the rest of the key with its leading dot.
    values: BTreeMap<(&'static str, String), String>,
}

pub(super) fn is_key(key: &str) -> bool {
    key.starts_with(PREFIX)
}

impl Settings {
    /// Parses and validates the settings. Ignores unsupported Flink keys with a warning.
    pub(super) fn of(pairs: &[(String, String)]) -> Result<Self> {
        let mut values = BTreeMap::new();
        for (key, value) in pairs.iter().filter(|(_, value)| !value.trim().is_empty()) {
            let Some(name) = key.strip_prefix(PREFIX) else { continue };
            let is_host =
                |rest: &str| rest.starts_with('.') && [".blob.", ".dfs."].iter().any(|it| rest.contains(it));
            let split =
                |known| Some((known, name.strip_prefix(known).filter(|it| it.is_empty() || is_host(it))?));
            let Some((known, rest)) = NAMES.into_iter().find_map(split) else {
                let near = nearest(name, NAMES).map(|near| format!("{PREFIX}{near}")).unwrap_or_default();
                tracing::warn!(key, near, "this Azure key has no effect");
                continue;
            };
            let value = match known {
                ENDPOINT | LOGIN => endpoint_of(key, value.trim())?,
                _ => value.trim().into(),
            };
            values.insert((known, rest.to_ascii_lowercase()), value);
        }
        Ok(Settings { values })
    }

    /// The value for the container's account, under either of its hosts. `before` precedes the host in the key.
    fn own(&self, name: &'static str, before: &str, container: &Container) -> Option<&String> {
        let Container { account, cloud, .. } = container;
        let at = |service| self.values.get(&(name, format!("{before}.{account}.{service}.{cloud}")));
        at("dfs").or_else(|| at("blob"))
    }

    fn shared(&self, name: &'static str) -> Option<&String> {
        self.values.get(&(name, String::new()))
    }

    pub(super) fn builder(
        &self,
        container: &Container,
        environment: &Environment,
        timeouts: Timeouts,
    ) -> Result<MicrosoftAzureBuilder> {
        let Container { name, account, cloud } = container;
        let endpoint = match (
            self.own(ENDPOINT, "", container).or(self.shared(ENDPOINT)),
            environment.get(ENDPOINT_VARIABLE),
        ) {
            (Some(endpoint), _) => endpoint.clone(),
            (None, Some(endpoint)) => endpoint_of(ENDPOINT_VARIABLE, endpoint)?,
            // It serves accounts with a hierarchical namespace too.
            (None, None) => format!("https://{account}.blob.{cloud}"),
        };
        let builder = self.credentials(container)?.unwrap_or_else(|| of_environment(environment));
        let options = timeouts.options(environment, "AZURE_").with_allow_http(endpoint.starts_with("http:"));
        Ok(builder
            .with_account(account)
            .with_container_name(name)
            .with_endpoint(endpoint)
            .with_client_options(options))
    }

    /// A builder with the configured credentials, if there are any. The most specific win.
    fn credentials(&self, container: &Container) -> Result<Option<MicrosoftAzureBuilder>> {
        let builder = MicrosoftAzureBuilder::new();
        if let Some(token) = self.own(SAS_OF_CONTAINER, &format!(".{}", container.name), container) {
            return Ok(Some(builder.with_config(AzureConfigKey::SasKey, token)));
        }
        let any = |name| self.own(name, "", container).or(self.shared(name));
        for is_own in [true, false] {
            let get = |name| if is_own { self.own(name, "", container) } else { self.shared(name) };
            if let Some(key) = get(ACCOUNT_KEY) {
                return Ok(Some(builder.with_access_key(key)));
            }
            if let Some(token) = get(SAS_TOKEN) {
                return Ok(Some(builder.with_config(AzureConfigKey::SasKey, token)));
            }
            if let Some(secret) = get(CLIENT_SECRET) {
                let login = any(LOGIN).and_then(|url| url.split_once("/oauth2/")?.0.rsplit_once('/'));
                let (Some(id), Some((host, tenant))) = (any(CLIENT_ID), login) else {
                    return Err(Error::configuration(format!(
                        "{PREFIX}{CLIENT_SECRET} is set for the account {}; also set {PREFIX}{CLIENT_ID}, and \
                         {PREFIX}{LOGIN} as https://login.microsoftonline.com/TENANT/oauth2/token",
                        container.account
                    )));
                };
                return Ok(Some(
                    builder.with_client_secret_authorization(id, secret, tenant).with_authority_host(host),
                ));
            }
        }
        // Alone, it chooses one of the machine's identities.
        Ok(any(CLIENT_ID).map(|id| builder.with_client_id(id)))
    }
}

/// A builder with the credentials in the environment. Without any, it asks for the machine's identity.
fn of_environment(environment: &Environment) -> MicrosoftAzureBuilder {
    let mut builder = MicrosoftAzureBuilder::new();
    for (name, key) in CREDENTIAL_VARIABLES {
        if let Some(value) = environment.get(name) {
            builder = builder.with_config(key, value);
        }
    }
    builder
}

#[cfg(test)]
mod tests {
    use super::super::owned;
    use super::*;

    /// What the client of `data@one` is told.
    fn said<const N: usize>(pairs: &[(&str, &str)], names: [&str; N]) -> Result<[String; N]> {
        let container = Container { name: "data".into(), account: "one".into(), cloud: "core.windows.net" };
        let environment = owned(&[("AZURE_STORAGE_KEY", "of-environment")]).into_iter().collect();
        let builder = Settings::of(&owned(pairs))?.builder(&container, &environment, Timeouts::default())?;
        Ok(names.map(|name| builder.get_config_value(&name.parse().unwrap()).unwrap_or_default()))
    }

    #[test]
    fn an_account_gets_the_most_specific_credentials_and_never_those_of_another() {
        let mut pairs = Vec::new();
        for (key, value, wanted) in [
            ("fs.azure.account.key.two.blob.core.windows.net", "other", ["of-environment", ""]),
            ("fs.azure.account.keyprovider.one.blob.core.windows.net", "class", ["of-environment", ""]),
            ("fs.azure.account.key", "shared", ["shared", ""]),
            ("fs.azure.sas.fixed.token.one.dfs.core.windows.net", "sig=1", ["", "sig=1"]),
            ("fs.azure.account.key.one.blob.core.windows.net", "own", ["own", ""]),
            ("fs.azure.sas.logs.one.blob.core.windows.net", "sig=2", ["own", ""]),
            ("fs.azure.sas.data.one.blob.core.windows.net", "sig=3", ["", "sig=3"]),
        ] {
            pairs.push((key, value));
            assert_eq!(said(&pairs, ["access_key", "sas_key"]).unwrap(), wanted, "{key}");
        }
    }

    #[test]
    fn a_service_principal_needs_all_three_keys() {
        let keys = [
            ("fs.azure.account.oauth2.client.secret.one.dfs.core.windows.net", "never-told"),
            ("fs.azure.account.oauth2.client.id", "id"),
            ("fs.azure.account.oauth2.client.endpoint", "https://login.example/tenant/oauth2/v2.0/token"),
        ];
        let names = ["client_id", "tenant_id", "authority_host", "access_key"];
        assert_eq!(said(&keys, names).unwrap(), ["id", "tenant", "https://login.example", ""]);
        let refused = said(&keys[..2], names).unwrap_err().to_string();
        assert!(refused.contains("client.endpoint") && !refused.contains("never-told"), "{refused}");
    }

    #[test]
    fn the_server_is_the_accounts_unless_another_is_set() {
        assert_eq!(said(&[], ["endpoint"]).unwrap(), ["https://one.blob.core.windows.net"]);
        let own = [("fs.azure.endpoint.one.blob.core.windows.net", "http://127.0.0.1:1/one/")];
        assert_eq!(said(&own, ["endpoint"]).unwrap(), ["http://127.0.0.1:1/one"]);
        let refused =
            said(&[("fs.azure.endpoint", "https://host?sig=never-told")], []).unwrap_err().to_string();
        assert!(refused.contains("fs.azure.endpoint") && !refused.contains("never-told"), "{refused}");
    }
}
