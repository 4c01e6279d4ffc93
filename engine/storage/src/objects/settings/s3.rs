//! S3 access settings: Flink's keys, falling back to the `AWS_*` environment variables.

use std::collections::BTreeMap;

use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};

use super::{Environment, Timeouts};

/// Key prefixes in order of precedence; Flink passes all of them to its file systems.
const PREFIXES: [&str; 4] = ["s3.", "s3a.", "s3p.", "fs.s3a."];

/// Key suffixes; `-` is equivalent to `.`.
const ACCESS_KEY: &str = "access.key";
const SECRET_KEY: &str = "secret.key";
const SESSION_TOKEN: &str = "session.token";
const ENDPOINT: &str = "endpoint";
const REGION: &str = "region";
const ENDPOINT_REGION: &str = "endpoint.region";
const PATH_STYLE: &str = "path.style.access";
const NAMES: [&str; 7] =
    [ACCESS_KEY, SECRET_KEY, SESSION_TOKEN, ENDPOINT, REGION, ENDPOINT_REGION, PATH_STYLE];

/// Environment settings that supply credentials or select their provider.
const WHO_ASKS: [AmazonS3ConfigKey; 13] = [
    AmazonS3ConfigKey::AccessKeyId,
    AmazonS3ConfigKey::SecretAccessKey,
    AmazonS3ConfigKey::Token,
    AmazonS3ConfigKey::SkipSignature,
    AmazonS3ConfigKey::ImdsV1Fallback,
    AmazonS3ConfigKey::MetadataEndpoint,
    AmazonS3ConfigKey::ContainerCredentialsRelativeUri,
    AmazonS3ConfigKey::ContainerCredentialsFullUri,
    AmazonS3ConfigKey::ContainerAuthorizationTokenFile,
    AmazonS3ConfigKey::WebIdentityTokenFile,
    AmazonS3ConfigKey::RoleArn,
    AmazonS3ConfigKey::RoleSessionName,
    AmazonS3ConfigKey::StsEndpoint,
];

/// Endpoint variables in order of precedence, as in Amazon's own clients.
const ENDPOINT_VARIABLES: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

/// S3 access settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    values: BTreeMap<&'static str, String>,
}

/// Whether the key is an S3 setting.
pub(super) fn is_key(key: &str) -> bool {
    PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

impl Settings {
    /// Parses and validates the settings. Ignores unsupported Flink keys with a warning.
    pub(super) fn of(pairs: &[(String, String)]) -> Result<Self> {
        let mut values = BTreeMap::new();
        for prefix in PREFIXES {
            for (key, value) in pairs {
                let Some(name) = key.strip_prefix(prefix) else { continue };
                let name = name.replace('-', ".");
                match NAMES.iter().find(|known| **known == name) {
                    Some(known) => drop(values.entry(*known).or_insert_with(|| value.trim().to_string())),
                    None => {
                        let near = nearest(&name, NAMES).map(|near| format!("s3.{near}")).unwrap_or_default();
                        tracing::warn!(key, near, "this S3 key has no effect");
                    }
                }
            }
        }
        let settings = Settings { values };
        settings.path_style()?;
        if settings.get(ACCESS_KEY).is_some() != settings.get(SECRET_KEY).is_some() {
            let wrong = "only one of s3.access-key and s3.secret-key is set";
            return Err(Error::configuration(wrong).with_remedy("set both or neither"));
        }
        if let Some(endpoint) = settings.get(ENDPOINT) {
            settings.endpoint_of("bucket", endpoint)?;
        }
        Ok(settings)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Lays a bucket's own settings over these.
    pub(super) fn with(mut self, own: &Settings) -> Self {
        // A session token belongs to its keys.
        if own.get(ACCESS_KEY).is_some() {
            self.values.remove(SESSION_TOKEN);
        }
        self.values.extend(own.values.clone());
        self
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn path_style(&self) -> Result<Option<bool>> {
        match self.get(PATH_STYLE).map(str::to_ascii_lowercase).as_deref() {
            None => Ok(None),
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(other) => Err(Error::configuration(format!("s3.path.style.access is '{other}'"))
                .with_remedy("use true or false")),
        }
    }

    /// A bucket's endpoint, and whether it is virtual-hosted. Non-Amazon servers default to path-style
    /// requests, since few have a host name per bucket.
    fn endpoint_of(&self, bucket: &str, endpoint: &str) -> Result<(String, bool)> {
        let (scheme, host) = endpoint.split_once("://").unwrap_or(("https", endpoint));
        let host = host.trim_end_matches('/');
        let is_web = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
        if !is_web || host.is_empty() || host.contains(['/', '?', '#', '@', ' ']) {
            return Err(Error::configuration(format!("s3.endpoint is '{endpoint}'"))
                .with_remedy("write it as http://HOST:PORT or https://HOST"));
        }
        Ok(match self.path_style()? {
            Some(false) => (format!("{scheme}://{bucket}.{host}"), true),
            _ => (format!("{scheme}://{host}"), false),
        })
    }

    /// The configuration overrides the environment. Credentials never mix the two: a session token from the
    /// environment belongs to the environment's keys.
    pub(super) fn builder(
        &self,
        bucket: &str,
        environment: &Environment,
        timeouts: Timeouts,
    ) -> Result<AmazonS3Builder> {
        let keys = self.get(ACCESS_KEY).zip(self.get(SECRET_KEY));
        let mut builder = of_environment(environment, keys.is_none()).with_bucket_name(bucket);
        let mut options = timeouts.options(environment, "AWS_");
        let named = ENDPOINT_VARIABLES.iter().filter_map(|name| environment.get(*name));
        let of_environment = named.map(String::as_str).find(|endpoint| !endpoint.is_empty());
        match self.get(ENDPOINT).or(of_environment) {
            Some(endpoint) => {
                let (endpoint, is_in_name) = self.endpoint_of(bucket, endpoint)?;
                options = options.with_allow_http(endpoint.starts_with("http:"));
                builder = builder.with_endpoint(endpoint).with_virtual_hosted_style_request(is_in_name);
            }
            // Bucket names with dots match no certificate.
            None => {
                let is_in_name = !self.path_style()?.unwrap_or(bucket.contains('.'));
                builder = builder.with_virtual_hosted_style_request(is_in_name);
            }
        }
        if let Some(region) = self.get(REGION).or_else(|| self.get(ENDPOINT_REGION)) {
            builder = builder.with_region(region);
        }
        if let Some((key, secret)) = keys {
            builder = builder.with_access_key_id(key).with_secret_access_key(secret);
            if let Some(token) = self.get(SESSION_TOKEN) {
                builder = builder.with_token(token);
            }
        }
        Ok(builder.with_client_options(options))
    }
}

/// Applies the `AWS_*` store settings (region, encryption, requester pays, checksums) except the endpoint,
/// and optionally the credentials.
fn of_environment(environment: &Environment, with_keys: bool) -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::new();
    // An empty variable counts as unset, as in Amazon's own clients.
    let is_set = |(name, value): &(&String, &String)| name.starts_with("AWS_") && !value.is_empty();
    for (name, value) in environment.iter().filter(is_set) {
        let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() else { continue };
        // `requester` is the value that the protocol and other clients use.
        let is_requester = key == AmazonS3ConfigKey::RequestPayer && value.eq_ignore_ascii_case("requester");
        let value = if is_requester { "true" } else { value.as_str() };
        let is_server = matches!(key, AmazonS3ConfigKey::Endpoint | AmazonS3ConfigKey::S3Endpoint);
        if !is_server && (with_keys || !WHO_ASKS.contains(&key)) {
            builder = builder.with_config(key, value);
        }
    }
    builder
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Result<Settings> {
        let pairs: Vec<_> = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        Settings::of(&pairs)
    }

    #[test]
    fn the_keys_have_the_names_that_flink_gives_them() {
        let plain =
            settings(&[("s3.access-key", "a"), ("s3.secret-key", "b"), ("s3.path.style.access", "true")]);
        let hadoop = [("fs.s3a.access.key", "a"), ("s3a.secret.key", "b"), ("s3.path-style-access", "true")];
        assert_eq!(plain.unwrap(), settings(&hadoop).unwrap());
        let both = settings(&[("fs.s3a.endpoint", "http://b"), ("s3.endpoint", "http://a")]).unwrap();
        assert_eq!(both.get(ENDPOINT), Some("http://a"));
        assert!(settings(&[("s3.entropy.key", "x"), ("state.backend.type", "y")]).unwrap().values.is_empty());
    }

    #[test]
    fn a_bucket_keeps_what_it_does_not_set_but_a_token_of_other_keys() {
        let keys = |key| [("s3.access-key", key), ("s3.secret-key", "s")];
        let all = settings(&[&keys("a")[..], &[("s3.session-token", "t"), ("s3.region", "r")]].concat());
        let own = all.unwrap().with(&settings(&keys("b")).unwrap());
        assert_eq!(
            [ACCESS_KEY, REGION, SESSION_TOKEN].map(|name| own.get(name)),
            [Some("b"), Some("r"), None]
        );
    }

    #[test]
    fn values_that_cannot_be_meant_are_refused() {
        let refused = |pairs: &[(&str, &str)]| settings(pairs).unwrap_err().to_string();
        assert!(refused(&[("s3.access-key", "secret-a")]).contains("only one of"));
        assert!(!refused(&[("s3.access-key", "secret-a")]).contains("secret-a"));
        assert!(refused(&[("s3.path.style.access", "yes")]).contains("true or false"));
        for endpoint in ["ftp://host", "http://", "http://host/path", "http://user@host"] {
            assert!(refused(&[("s3.endpoint", endpoint)]).contains("http://HOST:PORT"), "{endpoint}");
        }
    }

    #[test]
    fn the_bucket_is_in_the_path_or_in_the_name() {
        let plain = settings(&[]).unwrap();
        let expected = ("http://localhost:9000".to_string(), false);
        assert_eq!(plain.endpoint_of("b", "http://localhost:9000/").unwrap(), expected);
        let named = settings(&[("s3.path.style.access", "false")]).unwrap();
        assert_eq!(
            named.endpoint_of("b", "minio.local").unwrap(),
            ("https://b.minio.local".to_string(), true)
        );
    }

    #[test]
    fn the_environment_counts_where_the_configuration_is_silent() {
        let environment = [
            ("AWS_ACCESS_KEY_ID", "of-environment"),
            ("AWS_SECRET_ACCESS_KEY", "of-environment"),
            ("AWS_SESSION_TOKEN", "of-environment"),
            ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1"),
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:2"),
            ("AWS_DEFAULT_REGION", "eu-west-1"),
            ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"),
            ("AWS_SSE_KMS_KEY_ID", "key"),
            ("AWS_REQUEST_PAYER", "requester"),
            ("AWS_SKIP_SIGNATURE", ""),
            ("AWS_CHECKSUM_ALGORITHM", "sha256"),
            ("AWS_PROXY_URL", "http://127.0.0.1:3"),
        ];
        let environment = environment.map(|(name, value)| (name.to_string(), value.to_string())).into();
        let said = |pairs: &[(&str, &str)], name: &str| {
            let builder =
                settings(pairs).unwrap().builder("bucket", &environment, Timeouts::default()).unwrap();
            let said = builder.get_config_value(&name.parse().unwrap()).unwrap_or_default();
            builder.build().unwrap();
            said
        };
        let keys = [("s3.access-key", "a"), ("s3.secret-key", "b")];
        for pairs in [&keys[..], &[]] {
            let (own, token) =
                if pairs.is_empty() { ("of-environment", "of-environment") } else { ("a", "") };
            assert_eq!((said(pairs, "access_key_id").as_str(), said(pairs, "token").as_str()), (own, token));
            assert_eq!(said(pairs, "region"), "eu-west-1");
            assert_eq!(said(pairs, "aws_server_side_encryption"), "aws:kms");
            assert_eq!(said(pairs, "aws_sse_kms_key_id"), "key");
            assert_eq!(said(pairs, "request_payer"), "true");
            assert_eq!(said(pairs, "checksum_algorithm").to_ascii_lowercase(), "sha256");
            assert_eq!(said(pairs, "proxy_url"), "http://127.0.0.1:3");
            assert_eq!(said(pairs, "endpoint"), "http://127.0.0.1:1");
        }
        // The configured endpoint overrides all variables.
        let own = [("s3.endpoint", "http://127.0.0.1:4")];
        assert_eq!(
            (said(&own, "endpoint").as_str(), said(&own, "aws_endpoint_url_s3").as_str()),
            ("http://127.0.0.1:4", "")
        );
    }

    #[test]
    fn what_is_handed_on_is_what_the_configuration_says_of_s3() {
        let pairs = ["s3.access-key=a", "fs.s3a.endpoint=http://b", "parallelism.default=2", "fs.s3.x=y"];
        let configuration = flott_schema::config::Configuration::from_pairs(pairs).unwrap();
        let expected = [("fs.s3a.endpoint", "http://b"), ("s3.access-key", "a")];
        assert_eq!(crate::keys_of(&configuration), expected.map(|(key, value)| (key.into(), value.into())));
        assert!(is_key("s3.secret-key") && !is_key("state.s3.x"));
    }
}
