//! The registry's options: Flink's own, and the properties that it hands to Confluent's client.

use flott_avro::Registry;
use flott_schema::Result;

use super::super::Declared;

/// Properties that tune Confluent's client. This one has its own cache, retries and time limits.
const WITHOUT_EFFECT: [&str; 6] = [
    "http.connect.timeout.ms",
    "http.read.timeout.ms",
    "max.retries",
    "retries.wait.ms",
    "retries.max.wait.ms",
    "max.schemas.per.subject",
];

/// The key under which an option or its property is set.
fn key(format: &Declared<'_>, option: &str) -> String {
    let property = option.replace('-', ".");
    let names =
        [option.into(), format!("properties.{property}"), format!("properties.schema.registry.{property}")];
    // Each is asked for, so that all are known.
    let keys = names.map(|name: String| format.key(&name)).map(|key| (format.options.text(&key), key));
    keys.into_iter().find(|(value, _)| value.is_some()).map_or_else(|| format.key(option), |(_, key)| key)
}

/// The registry, and whether a writer may add its schema to it.
pub fn registry(format: &Declared<'_>) -> Result<(Registry, bool)> {
    let (options, text) = (format.options, |name| format.options.text(&key(format, name)));
    let old_url = options.text(&format.key("schema-registry.url"));
    let mut registry =
        Registry::new(text("url").or(old_url).ok_or_else(|| options.missing(&format.key("url")))?);
    options.choice(&key(format, "basic-auth.credentials-source"), &[("USER_INFO", ()), ("URL", ())])?;
    options.choice(&key(format, "bearer-auth.credentials-source"), &[("STATIC_TOKEN", ())])?;
    if let Some(login) = text("basic-auth.user-info") {
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        registry = registry.basic_auth(user, password);
    }
    registry = text("bearer-auth.token").into_iter().fold(registry, Registry::bearer_token);
    options.choice(&key(format, "ssl.truststore.type"), &[("PEM", ())])?;
    registry = text("ssl.truststore.location").into_iter().fold(registry, Registry::ca_certificates);
    let is_pem = options.choice(&key(format, "ssl.keystore.type"), &[("PEM", true), ("PKCS12", false)])?;
    let (of_key, of_store) = (text("ssl.key.password"), text("ssl.keystore.password"));
    let password = of_key.filter(|_| is_pem == Some(true)).or(of_store).or(of_key).unwrap_or_default();
    if let Some(path) = text("ssl.keystore.location") {
        registry = registry.client_certificate(path, password);
    }
    registry.check()?;
    let property = |name: &str| format.key(&format!("properties.{name}"));
    for name in WITHOUT_EFFECT {
        options.number(&property(name), 0, u64::MAX)?;
    }
    for name in ["use.latest.version", "normalize.schemas", "specific.avro.reader"] {
        options.choice(&property(name), &[("false", ())])?;
    }
    Ok((registry, options.boolean(&property("auto.register.schemas"))?.unwrap_or(true)))
}
