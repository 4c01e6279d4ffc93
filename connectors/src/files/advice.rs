//! Messages whose advice names the Rust API. They travel as plain text, in which a SQL table replaces them.

pub const GZIP: &str =
    "compressed with gzip; give it the extension .gz, or use compression(Compression::Gzip)";
pub const ZSTD: &str =
    "compressed with zstd; give it the extension .zst, or use compression(Compression::Zstd)";
pub const PARQUET: &str =
    "a Parquet file; write it as CSV or JSON lines, or read it with a source for Parquet";
pub const AVRO: &str = "an Avro file; write it as CSV or JSON lines, or read it with a source for Avro";
pub const LONG_LINE: &str = "raise max_line_bytes if that is intended";
pub const LONG_RECORD: &str = "is a quote missing? If not, raise max_line_bytes";
