//! Settings of the operator that produces a stream.

/// Special values of the buffer timeout, which is otherwise how many milliseconds a partial batch may wait
/// for more records.
///
/// ```
/// use flott_dataflow::api::{BufferTimeout, StreamEnv};
/// StreamEnv::new().set_buffer_timeout(BufferTimeout::IMMEDIATELY);
/// ```
pub enum BufferTimeout {}

impl BufferTimeout {
    /// Send a batch as soon as the current records are processed: the lowest latency.
    pub const IMMEDIATELY: i64 = 0;
    /// Send a batch when it is full or its task goes idle: the highest throughput.
    pub const WHEN_FULL: i64 = -1;
}

/// Adds the methods that set name, uid, parallelism and so on to a stream type.
macro_rules! operator_settings {
    () => {
        /// The display name.
        pub fn name(self, name: &str) -> Self {
            self.set("name", |node| node.name = name.to_string())
        }

        /// Unique name that identifies the operator's state; keep it stable across upgrades.
        pub fn uid(self, uid: &str) -> Self {
            self.set("uid", |node| node.uid = Some(uid.to_string()))
        }

        /// Number of parallel tasks.
        pub fn parallelism(self, parallelism: u32) -> Self {
            self.set("parallelism", |node| node.parallelism = Some(parallelism))
        }

        /// Number of key groups: the upper bound of the parallelism.
        pub fn max_parallelism(self, max_parallelism: u32) -> Self {
            self.set("max_parallelism", |node| node.max_parallelism = Some(max_parallelism))
        }

        /// Tasks of different slot-sharing groups never share a slot.
        pub fn slot_sharing_group(self, group: &str) -> Self {
            self.set("slot_sharing_group", |node| node.slot_sharing_group = Some(group.to_string()))
        }

        /// Keeps the operator at one task, also when the job is rescaled.
        #[doc(hidden)]
        pub fn single_task(self) -> Self {
            self.parallelism(1).max_parallelism(1)
        }

        /// Runs the operator as a separate task.
        pub fn disable_chaining(self) -> Self {
            self.set("disable_chaining", |node| node.chaining = $crate::program::Chaining::Never)
        }

        /// Does not chain the operator to its input.
        pub fn start_new_chain(self) -> Self {
            self.set("start_new_chain", |node| node.chaining = $crate::program::Chaining::Head)
        }

        /// How long a partial batch of this operator may wait: milliseconds, or a [`BufferTimeout`]($crate::api::BufferTimeout).
        pub fn buffer_timeout(self, timeout_ms: i64) -> Self {
            self.set("buffer_timeout", |node| node.buffer_timeout_ms = Some(timeout_ms))
        }
    };
}

pub(super) use operator_settings;
