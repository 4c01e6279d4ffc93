//! The method signatures of serde's `Serializer`, written once for all formats.

/// Defines the methods of a `Serializer` that take no scalar, like the arms of a `match`.
///
/// The first line names the serializer. An arm is like `serialize_seq(_) | serialize_tuple(_) => self.list(),`.
#[doc(hidden)]
#[macro_export]
macro_rules! serializer_methods {
    ($self:ident; $($($method:ident $(($($argument:tt),+))?)|+ => $body:expr,)+) => {
        $($($crate::serializer_methods! { @ $method($self $($(, $argument)+)?) $body })+)+
    };
    (@ serialize_none($self:ident) $body:expr) => {
        #[inline]
        fn serialize_none($self) -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_some($self:ident, $value:tt) $body:expr) => {
        #[inline]
        fn serialize_some<T: serde::Serialize + ?Sized>($self, $value: &T)
            -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_unit($self:ident) $body:expr) => {
        #[inline]
        fn serialize_unit($self) -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_unit_struct($self:ident, $name:tt) $body:expr) => {
        #[inline]
        fn serialize_unit_struct($self, $name: &'static str) -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_unit_variant($self:ident, $name:tt, $index:tt, $variant:tt) $body:expr) => {
        #[inline]
        fn serialize_unit_variant($self, $name: &'static str, $index: u32, $variant: &'static str)
            -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_newtype_struct($self:ident, $name:tt, $value:tt) $body:expr) => {
        #[inline]
        fn serialize_newtype_struct<T: serde::Serialize + ?Sized>($self, $name: &'static str, $value: &T)
            -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_newtype_variant($self:ident, $name:tt, $index:tt, $variant:tt, $value:tt) $body:expr) => {
        #[inline]
        fn serialize_newtype_variant<T: serde::Serialize + ?Sized>($self, $name: &'static str, $index: u32, $variant: &'static str, $value: &T)
            -> std::result::Result<Self::Ok, Self::Error> { $body }
    };
    (@ serialize_seq($self:ident, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_seq($self, $len: Option<usize>) -> std::result::Result<Self::SerializeSeq, Self::Error> { $body }
    };
    (@ serialize_tuple($self:ident, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_tuple($self, $len: usize) -> std::result::Result<Self::SerializeTuple, Self::Error> { $body }
    };
    (@ serialize_tuple_struct($self:ident, $name:tt, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_tuple_struct($self, $name: &'static str, $len: usize)
            -> std::result::Result<Self::SerializeTupleStruct, Self::Error> { $body }
    };
    (@ serialize_tuple_variant($self:ident, $name:tt, $index:tt, $variant:tt, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_tuple_variant($self, $name: &'static str, $index: u32, $variant: &'static str, $len: usize)
            -> std::result::Result<Self::SerializeTupleVariant, Self::Error> { $body }
    };
    (@ serialize_map($self:ident, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_map($self, $len: Option<usize>) -> std::result::Result<Self::SerializeMap, Self::Error> { $body }
    };
    (@ serialize_struct($self:ident, $name:tt, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_struct($self, $name: &'static str, $len: usize)
            -> std::result::Result<Self::SerializeStruct, Self::Error> { $body }
    };
    (@ serialize_struct_variant($self:ident, $name:tt, $index:tt, $variant:tt, $len:tt) $body:expr) => {
        #[inline]
        fn serialize_struct_variant($self, $name: &'static str, $index: u32, $variant: &'static str, $len: usize)
            -> std::result::Result<Self::SerializeStructVariant, Self::Error> { $body }
    };
}
