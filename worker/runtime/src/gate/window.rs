//! Times the batches of a gate, and returns their records to the windows of their channels.

use std::time::{Duration, Instant};

use super::{InputGate, Returns};
use crate::debloat::Debloater;

pub(super) struct Windows {
    debloater: Debloater,
    /// The size of the batch in progress, and when the task took it.
    current: Option<(usize, Instant)>,
}

impl InputGate {
    /// Bounds the records in flight by the time they take. Every channel must have a window.
    pub(crate) fn debloat(&mut self, target: Duration) {
        self.windows = Some(Windows { debloater: Debloater::new(target), current: None });
    }

    /// The task is ready for another batch.
    pub(super) fn end_batch(&mut self) {
        if let Some(Windows { debloater, current }) = &mut self.windows
            && let Some((records, since)) = current.take()
        {
            debloater.processed(records, since.elapsed(), self.channels.len());
        }
    }

    pub(super) fn begin_batch(&mut self, channel: u32, records: usize) {
        self.end_batch();
        let Some(windows) = &mut self.windows else { return };
        windows.current = Some((records, Instant::now()));
        let window = windows.debloater.window(self.channels.len());
        match &mut self.channels[channel as usize].returns {
            Returns::Local(credit) => credit.give_back_records(records, window),
            Returns::Remote(input) => input.give_back_records(records, window),
            Returns::Nothing => {}
        }
    }
}
