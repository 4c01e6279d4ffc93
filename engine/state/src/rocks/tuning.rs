//! Settings of the databases, and the memory they share.

use std::sync::Mutex;

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompactionStyle, DBCompressionType,
    IngestExternalFileOptions, LogLevel, Options, ReadOptions, SliceTransform, UniversalCompactOptions,
};

use flott_dataflow::snapshot::ScanRange;
use flott_schema::sync::lock;

use super::deferral::Urgency;
use super::native;
use crate::options::StateOptions;

/// Initial cache size, which gives 16 shards. With more, a shard of a small budget would hold hardly a block.
const CACHE_BYTES: usize = 8 << 20;
/// Target size of an SST file.
pub(crate) const FILE_BYTES: u64 = 64 << 20;
/// Files a database keeps open.
const OPEN_FILES_MAX: i32 = 512;
/// Overlapping files allowed: each checkpoint adds one or more, and they cause no stalls.
const OVERLAPPING_FILES: i32 = 8;
/// Deferred compaction keeps three times as many files open, so it needs this limit on them.
const OPEN_FILES_TO_DEFER: u64 = 16_384;
/// Of a write-heavy database. A lookup reads and decompresses a whole block, so eager compaction writes small ones.
const BLOCK_BYTES: usize = 16 << 10;
const EAGER_BLOCK_BYTES: usize = 4 << 10;
const BITS_PER_KEY: f64 = 10.0;
/// Readahead per compaction input file. There are about ten, and this memory is outside the cache budget.
const COMPACTION_READ_BYTES: usize = 128 << 10;
/// Buffer of each file being written; also outside the budget.
const FILE_BUFFER_BYTES: u64 = 256 << 10;

/// Each checkpoint uploads the MANIFEST, a log of changes to the set of files. It is rewritten at this size, or when
/// it has outgrown its live content by this much.
const MANIFEST_BYTES: usize = 4 << 10;
const MANIFEST_GROWTH_PERCENT: i32 = 50;
const LOG_BYTES: usize = 256 << 10;
/// Each checkpoint adds a file, whose blocks would outlive it until the cache is full. At this level RocksDB erases a
/// deleted file's blocks for as long as a twentieth of them are cached.
const UNCACHE_AGGRESSIVENESS: u32 = 300;

/// How a write-heavy database merges its sorted runs.
struct Merging {
    /// Runs before some are merged.
    runs: i32,
    width_min: i32,
    /// Whether a run joins a merge depending on the size of the previous run, or of all so far.
    stop_style: &'static str,
    /// The percentage by which it may be larger.
    size_ratio: i32,
    /// Everything is merged when the newer runs are this large, relative to the oldest.
    amplification_percent: i32,
}

/// Any slack in the ratio lets a merge of small runs take the previous result along, like a carry in a counter.
const PROMPT: Merging =
    Merging { runs: 32, width_min: 16, stop_style: "TotalSize", size_ratio: 0, amplification_percent: 400 };
/// Rewrites the first 3,000 files once, where [`PROMPT`] does so three times.
const DEFERRED: Merging = Merging {
    runs: 96,
    width_min: 24,
    stop_style: "SimilarSize",
    size_ratio: 1_200,
    amplification_percent: 6_400,
};

/// A lookup probes few filters, and expired rows soon leave the checkpoints.
const EAGER: Merging =
    Merging { runs: 8, width_min: 4, stop_style: "TotalSize", size_ratio: 0, amplification_percent: 200 };

/// The suffix of a part begins with a 64-bit count of writes, whose top bytes are zero. The prefixes of other keys could
/// double the size of the filters. Files that have those too remain valid.
fn may_be_part(key: &[u8]) -> bool {
    matches!(key.split_last_chunk::<{ ScanRange::PART_BYTES }>(), Some(([_, ..], [0, 0, ..])))
}

/// Settings of the databases of an executor.
pub(crate) struct Tuning {
    options: Options,
    write_heavy: Options,
    /// For the files that are ingested while compaction is eager.
    eager: Options,
    pub(super) may_defer: bool,
    /// Block, index and filter cache of all databases, and the sum of their tasks' shares.
    cache: Mutex<(Cache, usize)>,
}

impl std::fmt::Debug for Tuning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tuning").finish_non_exhaustive()
    }
}

impl Tuning {
    pub(crate) fn new(state: &StateOptions) -> Self {
        let mut blocks = BlockBasedOptions::default();
        // The initial size sets the number of shards, which avoid contention between threads.
        let cache = Cache::new_lru_cache(CACHE_BYTES);
        blocks.set_block_cache(&cache);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        // Partitioned: a whole file's index or filter may be larger than the cache.
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
        blocks.set_pin_top_level_index_and_filter(true);
        blocks.set_format_version(5);
        if state.bloom_filter {
            blocks.set_bloom_filter(BITS_PER_KEY, false);
        }
        let mut options = Options::default();
        options.create_if_missing(true);
        native::use_working_files(&mut options);
        options.set_max_manifest_file_size(MANIFEST_BYTES);
        native::limit_manifest_growth(&mut options, MANIFEST_GROWTH_PERCENT);
        native::uncache_deleted_files(&mut options, UNCACHE_AGGRESSIVENESS);
        options.set_block_based_table_factory(&blocks);
        options.set_compression_type(DBCompressionType::Lz4);
        // Most lookups are hits, so filters on the last level would only waste memory.
        options.set_optimize_filters_for_hits(true);
        options.set_compaction_readahead_size(COMPACTION_READ_BYTES);
        options.set_writable_file_max_buffer_size(FILE_BUFFER_BYTES);
        options.set_max_open_files(OPEN_FILES_MAX);
        // Opening reads only a few files at this limit. Starting 16 threads for them lengthens every rescale.
        options.set_max_file_opening_threads(1);
        options.set_max_background_jobs(state.threads.clamp(1, 64) as i32);
        options.set_target_file_size_base(FILE_BYTES);
        options.set_level_compaction_dynamic_level_bytes(true);
        options.set_level_zero_file_num_compaction_trigger(OVERLAPPING_FILES);
        // Only the deletions that trim key groups go through memtables.
        options.set_write_buffer_size(1 << 20);
        options.set_log_level(LogLevel::Warn);
        options.set_max_log_file_size(LOG_BYTES);
        options.set_keep_log_file_num(1);
        options.set_stats_persist_period_sec(0);
        options.set_stats_dump_period_sec(0);
        let mut write_heavy = options.clone();
        blocks.set_block_size(BLOCK_BYTES);
        // Level 0 holds whole sorted runs here.
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(false);
        write_heavy.set_block_based_table_factory(&blocks);
        write_heavy.set_compaction_style(DBCompactionStyle::Universal);
        write_heavy.set_level_zero_slowdown_writes_trigger(2 * DEFERRED.runs);
        write_heavy.set_level_zero_stop_writes_trigger(4 * DEFERRED.runs);
        let mut universal = UniversalCompactOptions::default();
        universal.set_size_ratio(PROMPT.size_ratio);
        universal.set_min_merge_width(PROMPT.width_min);
        universal.set_max_size_amplification_percent(PROMPT.amplification_percent);
        write_heavy.set_universal_compaction_options(&universal);
        write_heavy.set_level_zero_file_num_compaction_trigger(PROMPT.runs);
        write_heavy.set_compaction_readahead_size(COMPACTION_READ_BYTES / 2);
        write_heavy.set_optimize_filters_for_hits(false);
        // Files store this name, and their filters are used only if it matches.
        write_heavy.set_prefix_extractor(SliceTransform::create(
            "flott.parts-1",
            |key| &key[..key.len().saturating_sub(ScanRange::PART_BYTES)],
            Some(may_be_part),
        ));
        // A negative level makes LZ4 skip faster over data without matches.
        write_heavy.set_compression_options(-14, -32, 0, 0);
        let mut eager = write_heavy.clone();
        blocks.set_block_size(EAGER_BLOCK_BYTES);
        eager.set_block_based_table_factory(&blocks);
        let may_defer = flott_host::raise_open_files().is_ok_and(|limit| limit >= OPEN_FILES_TO_DEFER);
        Tuning { options, write_heavy, eager, may_defer, cache: Mutex::new((cache, 0)) }
    }

    pub(crate) fn options(&self) -> &Options {
        &self.options
    }

    /// Write-heavy databases trade disk space and lookup time for fewer compactions.
    pub(crate) fn options_for(&self, is_write_heavy: bool) -> &Options {
        if is_write_heavy { &self.write_heavy } else { &self.options }
    }

    pub(crate) fn options_at(&self, urgency: Urgency) -> &Options {
        if urgency == Urgency::Eager { &self.eager } else { &self.write_heavy }
    }

    /// The changes to an open write-heavy database for another urgency.
    pub(crate) fn merging(urgency: Urgency) -> [(&'static str, String); 3] {
        let Merging { runs, width_min, stop_style, size_ratio, amplification_percent } = match urgency {
            Urgency::Deferred => DEFERRED,
            Urgency::Prompt => PROMPT,
            Urgency::Eager => EAGER,
        };
        let universal = format!(
            "{{min_merge_width={width_min};stop_style=kCompactionStopStyle{stop_style};size_ratio={size_ratio};\
             max_size_amplification_percent={amplification_percent}}}"
        );
        let block_bytes = if urgency == Urgency::Eager { EAGER_BLOCK_BYTES } else { BLOCK_BYTES };
        [
            ("block_based_table_factory", format!("{{block_size={block_bytes}}}")),
            ("level0_file_num_compaction_trigger", runs.to_string()),
            ("compaction_options_universal", universal),
        ]
    }

    /// Adds or removes a task's share of the cache.
    pub(crate) fn resize_cache(&self, bytes: usize, comes: bool) {
        let mut cache = lock(&self.cache);
        let (cache, capacity) = &mut *cache;
        *capacity = if comes { *capacity + bytes } else { capacity.saturating_sub(bytes) };
        cache.set_capacity(*capacity);
    }

    #[cfg(test)]
    pub(crate) fn cached_bytes(&self) -> usize {
        lock(&self.cache).0.get_usage()
    }

    /// Options for ingesting SST files.
    pub(crate) fn ingest() -> IngestExternalFileOptions {
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        options
    }

    /// Options for short ordered scans.
    pub(crate) fn page() -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_total_order_seek(true);
        options.fill_cache(false);
        options.set_verify_checksums(true);
        options
    }

    /// Options for the parts of keys. Each seek ends with its prefix.
    pub(crate) fn parts() -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_prefix_same_as_start(true);
        options.set_verify_checksums(true);
        // It serves scans, and keeps a seek from reusing the last block.
        options.set_auto_readahead_size(false);
        options
    }

    /// Options for a one-time full scan.
    pub(crate) fn scan() -> ReadOptions {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_verify_checksums(true);
        options.set_total_order_seek(true);
        options.set_readahead_size(1 << 20);
        options
    }
}
