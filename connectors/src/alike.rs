//! Serde trait methods shared by several types.
//!
//! Used by formats. Must contain nothing specific to one type.

/// For a `Serializer`: writes enum variants by name, rejects variants with fields, and treats wrappers as
/// transparent.
macro_rules! write_names_of_variants {
    () => {
        flott_dataflow::serializer_methods! {
            self;
            serialize_unit_variant(_, _, variant) => self.serialize_str(variant),
            serialize_newtype_variant(_, _, variant, _) | serialize_tuple_variant(_, _, variant, _)
            | serialize_struct_variant(_, _, variant, _) =>
                Err(serde::ser::Error::custom(format_args!("variant '{variant}' of an enum has fields"))),
            serialize_some(value) | serialize_newtype_struct(_, value) => value.serialize(self),
            serialize_unit | serialize_unit_struct(_) => self.serialize_none(),
        }
    };
}

pub(crate) use write_names_of_variants;
