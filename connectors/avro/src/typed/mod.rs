//! Records of user-defined types.
//!
//! `read`: messages to records. `write`: records to messages, with `compound` for compound values and
//! `choice` for unions.

mod choice;
mod compound;
mod read;
mod write;

pub(crate) use read::Take;
pub(crate) use write::write;

/// A type's name without its module path.
pub(crate) fn short_name<T: ?Sized>() -> &'static str {
    let name = std::any::type_name::<T>();
    let end = name.find('<').unwrap_or(name.len());
    let begin = name[..end].rfind("::").map_or(0, |at| at + 2);
    &name[begin..]
}
