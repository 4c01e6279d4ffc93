//! Combines the watermarks and idleness of a gate's channels.

use flott_dataflow::element::Signal;

use super::{Input, InputGate};

impl InputGate {
    /// Emits the combined status or watermark if it has changed.
    pub(super) fn combine_time(&mut self) {
        let live = self.channels.iter().filter(|channel| !channel.ended);
        let active = live.clone().filter(|channel| !channel.idle).map(|channel| channel.watermark).min();
        // A finishing channel must not end event time for idle ones, which may resume.
        let active =
            active.filter(|time| *time < i64::MAX || live.clone().all(|channel| channel.watermark == *time));
        if active.is_none() && live.clone().count() > 0 {
            // The result must not depend on the order in which the channels went idle.
            self.advance(live.map(|channel| channel.watermark).filter(|time| *time < i64::MAX).max());
            if !std::mem::replace(&mut self.idle, true) {
                self.out.push_back(Input::Signal(Signal::Idle(true)));
            }
            return;
        }
        if active.is_some() && std::mem::take(&mut self.idle) {
            self.out.push_back(Input::Signal(Signal::Idle(false)));
        }
        // Once all channels have ended, their last watermarks apply; sources end with the final one.
        self.advance(active.or_else(|| self.channels.iter().map(|channel| channel.watermark).min()));
    }

    fn advance(&mut self, combined: Option<i64>) {
        if let Some(watermark) = combined.filter(|watermark| *watermark > self.watermark) {
            self.watermark = watermark;
            self.out.push_back(Input::Signal(Signal::Watermark(watermark)));
        }
    }
}
