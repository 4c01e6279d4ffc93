//! The options of tables and of the catalog.

use flott_connector_base::options::OptionSpec;
use flott_connector_base::{scan, write};
use flott_types::lookup::LOOKUP_OPTIONS;

const LOGIN: &[OptionSpec] = &[
    OptionSpec::new("username", "The user. The URL's parameter `user` serves too."),
    OptionSpec::new("password", "The user's password.").secret(),
    OptionSpec::new("connection.max-retry-timeout", "How long transient errors are retried.").default("60 s"),
    OptionSpec::ignored("driver"),
    OptionSpec::ignored("compatible-mode"),
    OptionSpec::ignored("property-version"),
];

const TABLE: &[OptionSpec] = &[
    OptionSpec::new("url", "Such as `jdbc:postgresql://host:5432/shop` or `jdbc:mysql://host/shop`."),
    OptionSpec::new("table-name", "A table or view, as `name` or `schema.name`."),
];

const SCAN: &[OptionSpec] = &[
    OptionSpec::new("scan.query", "A query that is read in place of the table."),
    OptionSpec::new("scan.partition.column", "A numeric column that splits the scan, in place of the key."),
    OptionSpec::new("scan.partition.num", "Into how many parts."),
    OptionSpec::new("scan.partition.lower-bound", "The least value that is read."),
    OptionSpec::new("scan.partition.upper-bound", "The greatest value that is read."),
    OptionSpec::new("scan.parallelism", "Tasks that read."),
    OptionSpec::new("filter.handling.policy", "`never` sends no filters to the server.").default("always"),
    OptionSpec::ignored("scan.fetch-size"),
    OptionSpec::ignored("scan.auto-commit"),
];

const SINK: &[OptionSpec] = &[
    OptionSpec::new(
        "sink.delivery-guarantee",
        "`exactly-once` or `at-least-once`; see [Guarantees](guarantees.md).",
    ),
    OptionSpec::new("sink.buffer-flush.max-rows", "The most rows in a request.").default("10000"),
    OptionSpec::new("sink.buffer-flush.interval", "How long a row waits for others.").default("5 ms"),
    OptionSpec::new("sink.max-retries", "Retries of a failed write, in place of the time limit."),
    OptionSpec::new("sink.parallelism", "Tasks that write. Upserts that commit together have one."),
];

const CATALOG: &[OptionSpec] = &[
    OptionSpec::new("base-url", "The URL without a database."),
    OptionSpec::new("default-database", "The database of names that have none."),
];

pub fn of_table() -> Vec<&'static [OptionSpec]> {
    vec![
        TABLE,
        LOGIN,
        SCAN,
        scan::BAD_ROW_OPTIONS,
        LOOKUP_OPTIONS,
        SINK,
        write::collisions::OPTIONS,
        write::BAD_ROW_OPTIONS,
    ]
}

pub fn of_catalog() -> Vec<&'static [OptionSpec]> {
    vec![CATALOG, LOGIN]
}

/// Those of a pipeline's sink.
pub fn of_login() -> Vec<&'static [OptionSpec]> {
    vec![&TABLE[..1], LOGIN]
}
