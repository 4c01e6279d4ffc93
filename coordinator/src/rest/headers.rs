//! HTTP headers that coordinators send each other.

/// Marks a request as already forwarded, and names the original client.
pub(super) const FORWARDED: &str = "x-flott-forwarded";
