//! Elasticsearch and OpenSearch as sink, scan and lookup table.
//!
//! `write` turns changes into `_bulk` requests, and `read` turns searches into rows. Both speak through `http`.
//! DataStream programs pass a connector, such as [`opensearch`], to `flott::table::Table`.

mod connector;
mod http;
mod id;
mod options;
mod read;
mod write;

pub use connector::{
    connectors, elasticsearch_6, elasticsearch_7, elasticsearch_8, opensearch, opensearch_2,
};
/// For pipelines.
#[doc(hidden)]
pub use write::mirror;
