//! Calls into `native.cc`, and the options that the RocksDB crate does not wrap.

use std::collections::BTreeMap;
use std::ffi::{c_char, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, Weak};

use flott_schema::sync::lock;
use librocksdb_sys::{
    rocksdb_env_t, rocksdb_options_set_max_manifest_space_amp_pct,
    rocksdb_options_set_uncache_aggressiveness, rocksdb_t,
};
use rocksdb::{AsRawPtr, DB, Env, Options};

unsafe extern "C" {
    fn flott_working_env(closed: unsafe extern "C" fn(*const c_char, usize)) -> *mut rocksdb_env_t;
    fn flott_live_files(
        database: *mut rocksdb_t,
        manifest_bytes: *mut u64,
        names: *mut c_void,
        add: unsafe extern "C" fn(*mut c_void, *const c_char, usize),
    ) -> bool;
}

/// Hears of the SST files that RocksDB writes.
pub(super) trait OutputListener: Send + Sync {
    /// The file is complete. Its compaction waits for this call, and takes effect afterwards.
    fn written(&self, name: &str, path: &Path);
}

/// By the directories of their databases.
static LISTENERS: Mutex<BTreeMap<PathBuf, Weak<dyn OutputListener>>> = Mutex::new(BTreeMap::new());

/// Reports the files of the database in `directory` for as long as the listener lives.
pub(super) fn listen(directory: &Path, listener: Weak<dyn OutputListener>) {
    let mut listeners = lock(&LISTENERS);
    listeners.retain(|_, listener| listener.strong_count() > 0);
    listeners.insert(directory.into(), listener);
}

/// # Safety
/// `start` must point to `length` bytes that outlive the result.
unsafe fn text<'a>(start: *const c_char, length: usize) -> &'a str {
    // SAFETY: by the contract above.
    str::from_utf8(unsafe { std::slice::from_raw_parts(start.cast(), length) }).unwrap_or_default()
}

unsafe extern "C" fn closed(start: *const c_char, length: usize) {
    // SAFETY: the caller passes a string that it holds during the call.
    let path = Path::new(unsafe { text(start, length) });
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    // Files that wait for their ingestion have other names.
    if !name.strip_suffix(".sst").is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit())) {
        return;
    }
    let listener = path.parent().and_then(|directory| lock(&LISTENERS).get(directory)?.upgrade());
    if let Some(listener) = listener
        && catch_unwind(AssertUnwindSafe(|| listener.written(name, path))).is_err()
    {
        tracing::error!("{}: its upload panicked", path.display());
    }
}

/// Has databases with these options write without syncs.
pub(super) fn use_working_files(options: &mut Options) {
    // SAFETY: the handle is new, and `Env` takes it over.
    options.set_env(&unsafe { Env::from_raw(flott_working_env(closed)) });
}

/// Has the MANIFEST rewritten once it is `percent` larger than its live content.
pub(super) fn limit_manifest_growth(options: &mut Options, percent: i32) {
    // SAFETY: the pointer is valid while `options` is borrowed.
    unsafe { rocksdb_options_set_max_manifest_space_amp_pct(options.as_raw_ptr(), percent) }
}

/// Has the blocks of a deleted file leave the cache.
pub(super) fn uncache_deleted_files(options: &mut Options, aggressiveness: u32) {
    // SAFETY: the pointer is valid while `options` is borrowed.
    unsafe { rocksdb_options_set_uncache_aggressiveness(options.as_raw_ptr(), aggressiveness) }
}

/// The names of a database's files, and the length of the MANIFEST that describes exactly these.
pub(super) fn live_files(database: &DB) -> Option<(Vec<String>, u64)> {
    unsafe extern "C" fn add(names: *mut c_void, start: *const c_char, length: usize) {
        // SAFETY: `names` is the vector below, and the caller holds the string during the call.
        let (names, name) = unsafe { (&mut *names.cast::<Vec<String>>(), text(start, length)) };
        names.push(name.trim_start_matches('/').into());
    }
    let (mut names, mut manifest_bytes) = (Vec::<String>::new(), 0);
    // SAFETY: all pointers are valid during the call, which keeps none.
    let is_listed = unsafe {
        flott_live_files(database.as_raw_ptr(), &raw mut manifest_bytes, (&raw mut names).cast(), add)
    };
    is_listed.then_some((names, manifest_bytes))
}
