//! Snapshot files in real remote stores.

mod clouds;
mod hdfs;
mod s3;
