//! The sink. `table` reads its options. `address` gives each row its index (`index_name`) and id before base's writer
//! buffers it, so that the writer's key is the document and a retry repeats the same address. `bulk` sends,
//! after `fence` has waited for earlier requests.

mod address;
mod bulk;
mod fence;
mod index_name;
mod table;

pub use table::IndexWrite;
