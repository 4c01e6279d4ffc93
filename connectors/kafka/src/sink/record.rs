//! An outgoing message.

/// A message to be written. Each task reuses one instance, to keep its buffers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerRecord {
    topic: String,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    /// The spare buffer of an absent key or value.
    spare: [Vec<u8>; 2],
    /// Names and values, concatenated.
    header_bytes: Vec<u8>,
    /// Where each name and each value ends; `None`: there is no value.
    headers: Vec<(usize, Option<usize>)>,
    partition: Option<i32>,
    is_for_all_partitions: bool,
    ordering_hash: Option<u64>,
    /// The partitioner chooses among so many of the topic's partitions.
    pub(super) pinned_count: Option<u32>,
    timestamp_ms: Option<i64>,
}

impl ProducerRecord {
    /// An empty message.
    pub fn new() -> Self {
        ProducerRecord::default()
    }

    /// Clears everything but the topic.
    pub fn clear(&mut self) {
        for (part, spare) in [&mut self.key, &mut self.value].into_iter().zip(&mut self.spare) {
            if let Some(mut bytes) = part.take() {
                bytes.clear();
                *spare = bytes;
            }
        }
        self.header_bytes.clear();
        self.headers.clear();
        (self.partition, self.is_for_all_partitions) = (None, false);
        (self.ordering_hash, self.pinned_count, self.timestamp_ms) = (None, None, None);
    }

    /// The destination topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Sets the destination topic.
    #[inline]
    pub fn set_topic(&mut self, topic: &str) {
        if self.topic != topic {
            self.topic.clear();
            self.topic.push_str(topic);
        }
    }

    /// The key, if it has one.
    pub fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// Gives the message a key, and returns the buffer to append to.
    #[inline]
    pub fn key_mut(&mut self) -> &mut Vec<u8> {
        self.key.get_or_insert_with(|| std::mem::take(&mut self.spare[0]))
    }

    /// The value; `None` deletes the key from a compacted topic.
    pub fn value(&self) -> Option<&[u8]> {
        self.value.as_deref()
    }

    /// Gives the message a value, and returns the buffer to append to.
    #[inline]
    pub fn value_mut(&mut self) -> &mut Vec<u8> {
        self.value.get_or_insert_with(|| std::mem::take(&mut self.spare[1]))
    }

    /// Removes the value, making the message a tombstone.
    pub fn set_tombstone(&mut self) {
        if let Some(mut bytes) = self.value.take() {
            bytes.clear();
            self.spare[1] = bytes;
        }
    }

    /// Adds a header. Names may repeat.
    pub fn add_header(&mut self, name: &str, value: Option<&[u8]>) {
        self.header_bytes.extend_from_slice(name.as_bytes());
        let name_end = self.header_bytes.len();
        let value_end = value.map(|value| {
            self.header_bytes.extend_from_slice(value);
            self.header_bytes.len()
        });
        self.headers.push((name_end, value_end));
    }

    /// The headers, in order.
    pub fn headers(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        let mut at = 0;
        self.headers.iter().map(move |(name_end, value_end)| {
            let name = &self.header_bytes[at..*name_end];
            let value = value_end.map(|end| &self.header_bytes[*name_end..end]);
            at = value_end.unwrap_or(*name_end);
            (name, value)
        })
    }

    /// The partition, if set; otherwise the client partitions by key.
    pub fn partition(&self) -> Option<i32> {
        self.partition
    }

    /// Chooses the partition.
    pub fn set_partition(&mut self, partition: Option<i32>) {
        self.partition = partition;
    }

    /// Sends a copy to each partition that the topic has.
    #[doc(hidden)]
    pub fn set_for_all_partitions(&mut self, is_for_all: bool) {
        self.is_for_all_partitions = is_for_all;
    }

    /// Messages with the same hash share a partition, where the partitioner would choose any.
    #[doc(hidden)]
    pub fn set_ordering_hash(&mut self, hash: Option<u64>) {
        self.ordering_hash = hash;
    }

    pub(crate) fn ordering_hash(&self) -> Option<u64> {
        self.ordering_hash
    }

    pub(crate) fn is_for_all_partitions(&self) -> bool {
        self.is_for_all_partitions
    }

    /// The timestamp in epoch milliseconds; `None` means the record's timestamp, or else the time of writing.
    pub fn timestamp_ms(&self) -> Option<i64> {
        self.timestamp_ms
    }

    /// Sets the timestamp.
    pub fn set_timestamp_ms(&mut self, timestamp_ms: Option<i64>) {
        self.timestamp_ms = timestamp_ms;
    }

    /// The size of key and value, in bytes.
    pub fn len_bytes(&self) -> usize {
        self.key.as_ref().map_or(0, Vec::len) + self.value.as_ref().map_or(0, Vec::len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_come_out_as_they_went_in_and_are_gone_when_cleared() {
        let mut message = ProducerRecord::new();
        message.set_topic("orders");
        message.key_mut().extend(b"k");
        message.value_mut().extend(b"value");
        message.add_header("a", Some(b"1"));
        message.add_header("b", None);
        message.add_header("a", Some(b""));
        let headers: Vec<_> = message.headers().collect();
        assert_eq!(headers, [(&b"a"[..], Some(&b"1"[..])), (b"b", None), (b"a", Some(b""))]);
        assert_eq!(
            (message.key(), message.value(), message.len_bytes()),
            (Some(&b"k"[..]), Some(&b"value"[..]), 6)
        );
        message.clear();
        assert_eq!((message.topic(), message.key(), message.value()), ("orders", None, None));
        assert_eq!(message.headers().len(), 0);
        assert!(message.value_mut().is_empty());
        message.set_tombstone();
        assert_eq!(message.value(), None);
    }
}
