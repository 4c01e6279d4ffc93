//! Masks secrets for display.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::known::{self, Meaning};
use super::value::ConfigValue;
use crate::nearest::edit_distance;

/// The placeholder for a secret.
pub const MASKED: &str = "******";

/// Parts of a key, in lower case, that make its value a secret.
const SECRET_PARTS: &[&str] = &[
    "password",
    "passwd",
    "secret",
    "token",
    "fs.azure.account.key",
    "fs.azure.sas",
    "apikey",
    "api-key",
    "access-key",
    "access.key",
    "service-key",
    "private-key",
    "auth-params",
    "basic-auth",
    "credential",
    "jaas.config",
    "http-headers",
    "client.authorization",
];

/// Ends of such keys: private keys and logins in the settings of Kafka's clients.
const SECRET_ENDS: &[&str] = &["key.pem", "keystore.key", "user.info", "user-info"];

/// Whether the value of `key` must not be shown.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_lowercase();
    SECRET_PARTS.iter().any(|part| key.contains(part))
        || SECRET_ENDS.iter().any(|end| key.ends_with(end))
        || key.split(|letter: char| !letter.is_alphabetic()).any(is_nearly_secret)
}

/// Whether `word` is one typo away from a secret's name. The error about such a key may quote its line.
fn is_nearly_secret(word: &str) -> bool {
    let is_near = |name: &str| {
        let has_same_letters = word.len() == name.len() && name.chars().all(|letter| word.contains(letter));
        word.len().abs_diff(name.len()) <= 1 && edit_distance(word, name) <= 1 + usize::from(has_same_letters)
    };
    ["jaas", "jass", "jas"].contains(&word) || ["password", "passphrase", "secret"].into_iter().any(is_near)
}

/// Whether `value` must not be shown: because of its key, or because it is a URL or a connection string with
/// credentials.
pub fn is_secret_entry(key: &str, value: &str) -> bool {
    let in_url = |(_, rest): (&str, &str)| {
        has_login(rest) || rest.split_once(['?', ';']).is_some_and(|(_, parameters)| is_secret(parameters))
    };
    is_secret(key)
        || value.split_once("://").is_some_and(in_url)
        || value.to_lowercase().contains("password=")
}

/// Whether the text after a URL's scheme has `user:password@`. People leave slashes in passwords unescaped,
/// so only `host:port/` counts as the start of a path.
fn has_login(rest: &str) -> bool {
    let Some((_, password)) = rest.rsplit_once('@').and_then(|(login, _)| login.split_once(':')) else {
        return false;
    };
    let is_port = |(port, path): (&str, &str)| port.parse::<u16>().is_ok() && !path.contains(':');
    !password.split_once('/').is_some_and(is_port)
}

/// The value of `key`, safe for display. Map entries are masked individually.
pub fn masked_value<'a>(key: &str, value: &'a str) -> Cow<'a, str> {
    if is_secret(key) {
        return Cow::Borrowed(MASKED);
    }
    match known::meaning(key) {
        Meaning::Option(option) if option.is_map() => match BTreeMap::<String, String>::parse(value) {
            Ok(mut map) if map.iter().any(|(key, value)| is_secret_entry(key, value)) => {
                for (_, value) in map.iter_mut().filter(|(key, value)| is_secret_entry(key, value)) {
                    *value = MASKED.into();
                }
                Cow::Owned(map.render())
            }
            Ok(_) => Cow::Borrowed(value),
            // An unparsable value may contain anything.
            Err(_) => Cow::Borrowed(MASKED),
        },
        _ if is_secret_entry(key, value) => Cow::Borrowed(MASKED),
        _ => Cow::Borrowed(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_key_still_hides_its_value() {
        for key in ["sasl.pasword", "sasl.passwrod", "sasl.jaas.conifg", "sasl.jass.config", "s3.secert"] {
            assert!(is_secret(key), "{key}");
        }
        for key in ["fields.passport.length", "security.protocol", "select", "sasl.username"] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn credentials_are_masked_under_any_key() {
        let key = "pipeline.global-job-parameters.db";
        for value in [
            "postgres://ann:hush@db/x",
            "redis://:hush@cache:6379",
            "postgres://ann:hu/sh@db/x",
            "postgres://ann@corp:hush@db/x",
            "http://a:1/x,http://ann:hush@b",
            "jdbc:mysql://db/x?user=ann&password=hush",
            "https://api/x?access_token=hush",
            "host=db user=ann Password=hush",
        ] {
            assert_eq!(masked_value(key, value), MASKED, "{value}");
            let map = BTreeMap::from([("db".to_string(), value.to_string()), ("day".into(), "7".into())]);
            let whole = map.render();
            let shown = masked_value("pipeline.global-job-parameters", &whole);
            assert!(!shown.contains("hu") && shown.contains('7'), "{shown}");
        }
        for value in
            ["postgres://ann@db:5432/x", "hdfs://nn:8020/user/ann@corp", "https://api/x?day=7", "a:b@c"]
        {
            assert_eq!(masked_value(key, value), value);
        }
        assert_eq!(masked_value("properties.basic.auth.user.info", "ann:hush"), MASKED);
    }
}
