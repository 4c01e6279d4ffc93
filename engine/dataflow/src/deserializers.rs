//! The method signatures of serde's `Deserializer`, written once for all formats.

/// Defines methods of a `Deserializer` like the arms of a `match`.
///
/// The first line names the input's lifetime, the deserializer and the visitor. A method's other arguments follow its name,
/// as in `deserialize_seq | deserialize_tuple(_) => self.list(visitor),`.
#[doc(hidden)]
#[macro_export]
macro_rules! deserializer_methods {
    ($de:lifetime, $self:ident, $visitor:ident; $($($method:ident $(($($argument:tt),+))?)|+ => $body:expr,)+) => {
        $($($crate::deserializer_methods! { @types $method($($($argument),+)?) $de $self $visitor $body })+)+
    };
    (@types deserialize_tuple($len:tt) $($rest:tt)+) => {
        $crate::deserializer_methods! { @define deserialize_tuple($len: usize,) $($rest)+ }
    };
    (@types deserialize_tuple_struct($name:tt, $len:tt) $($rest:tt)+) => {
        $crate::deserializer_methods! { @define deserialize_tuple_struct($name: &'static str, $len: usize,) $($rest)+ }
    };
    (@types $method:ident($($name:tt $(, $members:tt)?)?) $($rest:tt)+) => {
        $crate::deserializer_methods! {
            @define $method($($name: &'static str, $($members: &'static [&'static str],)?)?) $($rest)+
        }
    };
    (@define $method:ident($($arguments:tt)*) $de:lifetime $self:ident $visitor:ident $body:expr) => {
        #[inline]
        #[allow(unused_variables, reason = "a refusal needs no visitor")]
        fn $method<V: serde::de::Visitor<$de>>($self, $($arguments)* $visitor: V) -> std::result::Result<V::Value, Self::Error> {
            $body
        }
    };
}
