//! An updating result on a terminal: a table that is redrawn in place.

use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flott_dataflow::columnar::{Kinds, RowKind};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use crate::printer::{border, pad, widen};
use crate::settings::RESULT_MODE;

const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
const BYTES_MAX: usize = 1 << 30;
/// What the maps take for a row.
const ROW_BYTES: usize = 150;
/// Lines of the screen that show no row.
const FRAME_LINES: usize = 8;
const ERASE_BELOW: &str = "\r\x1b[J";

/// A changelog, folded. Cells are separated by tabs.
#[derive(Default)]
struct Rows {
    head: String,
    lines: BTreeMap<u64, Arc<str>>,
    places: HashMap<Arc<str>, Vec<u64>>,
    /// Of the row that was just retracted, so that its update stays in its line.
    vacant: Option<u64>,
    changes: u64,
    bytes: usize,
    needs_redraw: bool,
}

impl Rows {
    fn apply(&mut self, kind: RowKind, line: &str) {
        (self.changes, self.needs_redraw) = (self.changes + 1, true);
        if matches!(kind, RowKind::Insert | RowKind::UpdateAfter) {
            let (place, line) = (self.vacant.take().unwrap_or(self.changes), Arc::<str>::from(line));
            self.bytes += line.len() + ROW_BYTES;
            self.places.entry(line.clone()).or_default().push(place);
            self.lines.insert(place, line);
        } else if let Some(places) = self.places.get_mut(line) {
            self.vacant = places.pop().inspect(|place| drop(self.lines.remove(place)));
            self.bytes -= line.len() + ROW_BYTES;
            if places.is_empty() {
                self.places.remove(line);
            }
        }
    }

    /// A table of the newest `count` rows.
    fn table(&self, count: usize) -> String {
        let shown = Vec::from_iter(self.lines.values().rev().take(count).map(|line| &**line));
        let mut widths = vec![0; self.head.split('\t').count()];
        shown.iter().chain([&&*self.head]).for_each(|line| widen(&mut widths, line));
        let mut text = border(&widths);
        pad(&self.head, &widths, &mut text);
        text += &border(&widths);
        shown.iter().rev().for_each(|line| pad(line, &widths, &mut text));
        let part = if shown.len() < self.lines.len() {
            format!("the last {} of ", shown.len())
        } else {
            String::new()
        };
        format!(
            "{text}{}{part}{} row{}",
            border(&widths),
            self.lines.len(),
            if self.lines.len() == 1 { "" } else { "s" }
        )
    }

    fn redraw(&mut self) {
        if std::mem::take(&mut self.needs_redraw) {
            let table = self.table(rows_on_screen());
            // Long lines are cut, so that each takes one line. The cursor returns to a blank line above the table, where a
            // warning does no harm.
            let screen = format!(
                "{ERASE_BELOW}\x1b[?7l\n{table}; Ctrl-C ends the query\x1b[?7h\x1b[{}F",
                table.lines().count()
            );
            let mut out = std::io::stdout().lock();
            let _ = out.write_all(screen.as_bytes()).and_then(|()| out.flush());
        }
    }
}

fn rows_on_screen() -> usize {
    flott_host::terminal_rows().unwrap_or(0).saturating_sub(FRAME_LINES).max(1)
}

pub struct LiveTable(Arc<Mutex<Rows>>);

impl LiveTable {
    pub fn show(head: String) -> Result<Self> {
        let rows = Arc::new(Mutex::new(Rows { head, needs_redraw: true, ..Rows::default() }));
        let shown = Arc::downgrade(&rows);
        std::thread::Builder::new().name("flott-table".into()).spawn(move || {
            while let Some(rows) = shown.upgrade() {
                lock(&rows).redraw();
                std::thread::sleep(REDRAW_INTERVAL);
            }
        })?;
        Ok(LiveTable(rows))
    }

    pub fn apply(&self, kinds: &Kinds, lines: &str) -> Result<()> {
        let mut rows = lock(&self.0);
        lines.lines().enumerate().for_each(|(at, line)| rows.apply(kinds.get(at), line));
        if rows.bytes > BYTES_MAX {
            let message = format!(
                "the result is larger than 1 GiB; to print its changes, SET '{RESULT_MODE}' = 'changelog'"
            );
            return Err(Error::new(ErrorKind::Resources, message));
        }
        Ok(())
    }

    /// The text that stays on the screen.
    pub fn end(self, is_complete: bool) -> String {
        let rows = std::mem::take(&mut *lock(&self.0));
        match is_complete {
            true => format!("{ERASE_BELOW}{} in set\n", rows.table(usize::MAX)),
            false => format!("{ERASE_BELOW}{} when the query was terminated\n", rows.table(rows_on_screen())),
        }
    }
}
