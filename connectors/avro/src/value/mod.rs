//! Records whose fields are known only at run time.

mod read;
mod write;

pub(crate) use read::read;
pub(crate) use write::{put, put_default};
