//! Working files for the keyed state of an operator in a task.

use std::path::PathBuf;
use std::sync::Arc;

use flott_schema::Result;
use flott_schema::ids::OperatorId;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{AfterBarrier, Barrier, SnapshotFile};

use crate::files;
pub(crate) use crate::files::discard;
use crate::options::TaskIdentity;
use crate::service::{StateService, WorkDirectory};
use crate::snapshot::SnapshotTarget;

/// An operator in a task, and its working files.
pub(crate) struct OperatorFiles {
    pub(crate) service: Arc<StateService>,
    pub(crate) operator: OperatorId,
    pub(crate) key_groups: KeyGroupRange,
    /// File name stem, unique within the job.
    pub(crate) stem: String,
    /// Deleted when the last reference is dropped.
    pub(crate) directory: Arc<WorkDirectory>,
    pub(crate) job_epoch: u32,
    pub(crate) is_write_heavy: bool,
}

impl OperatorFiles {
    pub(crate) fn new(
        service: &Arc<StateService>,
        task: &TaskIdentity,
        operator: OperatorId,
        is_write_heavy: bool,
    ) -> Result<Self> {
        Ok(OperatorFiles {
            service: service.clone(),
            operator,
            key_groups: task.key_groups(),
            stem: task.file_stem(operator),
            directory: service.work_directory(&task.file_stem(operator))?,
            job_epoch: task.attempt.job_epoch,
            is_write_heavy,
        })
    }

    /// Sibling working files for a subset of the key groups, identified by `number`.
    pub(crate) fn member(&self, number: usize, key_groups: KeyGroupRange) -> Result<Self> {
        let stem = format!("{}.{number}", self.stem);
        Ok(OperatorFiles {
            service: self.service.clone(),
            operator: self.operator,
            key_groups,
            directory: self.service.work_directory(&stem)?,
            stem,
            job_epoch: self.job_epoch,
            is_write_heavy: self.is_write_heavy,
        })
    }

    /// A path among the working files.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

/// Whether a snapshot's files enter the cache. After a savepoint that stops the job, its successor needs them.
pub(crate) fn is_cached(barrier: &Barrier) -> bool {
    !barrier.kind.is_savepoint() || barrier.after != AfterBarrier::GoOn
}

/// Stores a local file in a snapshot's directory, and perhaps in the cache.
pub(crate) fn put_own(
    place: &OperatorFiles,
    barrier: &Barrier,
    target: &SnapshotTarget,
    name: &str,
    local: &std::path::Path,
) -> Result<SnapshotFile> {
    let file = files::put_file(&target.folder, &format!("{}.{name}", place.stem), local)?;
    if is_cached(barrier) {
        place.service.cache.add(barrier.checkpoint, &target.folder, &file, local);
    }
    Ok(SnapshotFile { name: name.into(), ..file })
}
