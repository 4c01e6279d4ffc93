//! URLs and names. What needs a server is in tests/databases.

use proptest::prelude::*;

use crate::Url;
use crate::table::split_name;

/// Compares bytes with their line in samples/states.txt, and returns that.
#[track_caller]
pub fn assert_frozen(name: &str, bytes: &[u8]) -> Vec<u8> {
    let line = include_str!("../samples/states.txt").lines().find_map(|line| line.strip_prefix(name));
    let (frozen, written) =
        (line.unwrap_or_default().trim(), String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))));
    assert_eq!(frozen, written, "{name}");
    (0..frozen.len()).step_by(2).map(|at| u8::from_str_radix(&frozen[at..at + 2], 16).unwrap()).collect()
}

#[test]
fn urls_are_read_as_scripts_write_them() {
    for (text, place) in [
        ("jdbc:postgresql://db/shop", "db/shop"),
        (" JDBC:PostgreSQL://a:1,[::1]:2,[::2]/my%20shop?x", "a:1,[::1]:2,[::2]/my shop"),
        ("jdbc:postgresql:shop", "localhost/shop"),
        ("jdbc:mysql:loadbalance://ann:secret@a,b?useSSL=false", "a,b/"),
    ] {
        assert_eq!(Url::parse(text).unwrap().place(), place);
    }
    let url =
        Url::parse("jdbc:mysql://db/shop?user=ann&amp;password=a%26b=&serverTimezone=GMT+8&a=1&A=2").unwrap();
    assert_eq!((url.user.as_deref(), url.password.as_deref()), (Some("ann"), Some("a&b=")));
    assert_eq!((url.parameter("servertimezone"), url.parameter("a")), (Some("GMT+8"), Some("2")));
    let url = Url::parse("jdbc:mysql://db/shop?user=a%3Bb&password=?;=&sessionVariables=a=1;b=2").unwrap();
    assert_eq!((url.user.as_deref(), url.password.as_deref()), (Some("a;b"), Some("?;=")));
}

#[test]
fn a_refused_url_shows_no_password() {
    for text in [
        "mysql://ann:hunter2@db",
        "jdbc:mysql://ann:hunter2/x@db/shop",
        "jdbc:mysql://ann:hunter2?@db",
        "jdbc:mysql://db/shop;password=hunter2",
        "jdbc:mysql://db/shop?user=ann?password=hunter2",
        "jdbc:postgresql://db/shop?user=ann;password=hunter2",
        "jdbc:postgresql://db/shop?currentSchema=a;Password=hunter2",
        "jdbc:mysql://db;user=ann;password=hunter2@x/shop",
    ] {
        let error = Url::parse(text).err().unwrap();
        assert!(!error.message().contains("hunter2"), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn no_url_or_name_panics(text in "[a1:/@?&=%,\\[\\].\"`中]{0,20}") {
        _ = (Url::parse(&format!("jdbc:x:{text}")).map(|url| url.place()), split_name(&text));
    }

    #[test]
    fn quoted_names_come_back(schema in "[a.\"` 中]{0,6}", name in "[a.\"` 中]{0,6}") {
        let text = format!("\"{}\".`{}`", schema.replace('"', "\"\""), name.replace('`', "``"));
        prop_assert_eq!(split_name(&text), Some(vec![schema, name]));
    }
}
