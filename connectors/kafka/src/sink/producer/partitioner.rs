//! Maps keys to partitions as librdkafka does, so that keys keep their partitions.

use std::ffi::c_void;
use std::ptr;

use rdkafka::bindings as native;

use flott_schema::{Error, Result};

type Hash = unsafe extern "C" fn(
    *const native::rd_kafka_topic_t,
    *const c_void,
    usize,
    i32,
    *mut c_void,
    *mut c_void,
) -> i32;

/// Chooses the partition for records that specify none.
#[derive(Clone, Copy, Debug)]
pub struct Partitioner {
    /// `None` ignores keys.
    hash: Option<Hash>,
    /// Keyless messages go to any partition, instead of the one a missing key hashes to.
    spreads_keyless: bool,
    spreads_empty: bool,
}

impl Partitioner {
    /// Looks up a partitioner by its librdkafka name.
    pub fn of(name: &str) -> Result<Self> {
        let (hash, spreads_keyless): (Option<Hash>, _) = match name {
            "random" => (None, true),
            "consistent" => (Some(native::rd_kafka_msg_partitioner_consistent), false),
            "consistent_random" => (Some(native::rd_kafka_msg_partitioner_consistent), true),
            "murmur2" => (Some(native::rd_kafka_msg_partitioner_murmur2), false),
            "murmur2_random" => (Some(native::rd_kafka_msg_partitioner_murmur2), true),
            "fnv1a" => (Some(native::rd_kafka_msg_partitioner_fnv1a), false),
            "fnv1a_random" => (Some(native::rd_kafka_msg_partitioner_fnv1a), true),
            other => {
                return Err(Error::configuration(format!("`partitioner` is '{other}', which is unknown")));
            }
        };
        Ok(Partitioner { hash, spreads_keyless, spreads_empty: name == "consistent_random" })
    }

    /// The key's partition out of `count`; `None` means any.
    #[inline]
    pub fn partition(&self, key: Option<&[u8]>, count: usize) -> Option<usize> {
        let hash = self.hash?;
        let key = match key {
            None if self.spreads_keyless => return None,
            Some([]) if self.spreads_empty => return None,
            None => &[],
            Some(key) => key,
        };
        let count = i32::try_from(count).unwrap_or(i32::MAX);
        // SAFETY: these functions read only the key, not the other pointers.
        let partition = unsafe {
            hash(ptr::null(), key.as_ptr().cast(), key.len(), count, ptr::null_mut(), ptr::null_mut())
        };
        usize::try_from(partition).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_go_where_other_programs_put_them() {
        let partition = |name: &str, key: Option<&str>| {
            Partitioner::of(name).unwrap().partition(key.map(str::as_bytes), 1000)
        };
        // Hashes from the Java client's tests.
        assert_eq!(
            partition("murmur2_random", Some("21")),
            Some(((-973932308i32 & i32::MAX) % 1000) as usize)
        );
        assert_eq!(partition("murmur2", Some("foobar")), Some(((-790332482i32 & i32::MAX) % 1000) as usize));
        assert_eq!(partition("murmur2_random", None), None);
        assert!(partition("murmur2", None).is_some());
        assert_eq!(partition("murmur2_random", Some("")), partition("murmur2", Some("")));
        assert_eq!(partition("consistent_random", Some("")), None);
        // The CRC of "123456789" is 0xcbf43926.
        assert_eq!(partition("consistent", Some("123456789")), Some(0xcbf4_3926_usize % 1000));
        assert_eq!(partition("random", Some("21")), None);
        assert!(Partitioner::of("nearest").is_err());
    }
}
