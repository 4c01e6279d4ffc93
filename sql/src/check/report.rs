//! The result of a check, as text and as JSON.

use std::collections::BTreeSet;
use std::fmt::Write;

use flott_dataflow::notices::printable;
use serde_json::json;

use super::finding::{Finding, Severity};

/// Of the JSON report. New fields and kinds do not change it.
const VERSION: u32 = 1;

pub struct Report {
    files: Vec<String>,
    statements: usize,
    /// By severity, then by place.
    findings: Vec<Finding>,
}

fn counted(number: usize, noun: &str) -> String {
    match number {
        0 => format!("no {noun}s"),
        1 => format!("1 {noun}"),
        _ => format!("{number} {noun}s"),
    }
}

impl Report {
    /// A view or table that is used twice gives its findings twice; one of each stays.
    pub(super) fn new(files: Vec<String>, statements: usize, mut findings: Vec<Finding>) -> Self {
        findings.sort_by_cached_key(|one| {
            (one.kind.severity(), files.iter().position(|file| *file == one.file), one.line, one.column)
        });
        let mut seen = BTreeSet::new();
        findings.retain(|one| seen.insert((one.file.clone(), one.line, one.column, one.message.clone())));
        Report { files, statements, findings }
    }

    fn of(&self, severity: Severity) -> Vec<&Finding> {
        self.findings.iter().filter(|finding| finding.kind.severity() == severity).collect()
    }

    pub fn has_obstacles(&self) -> bool {
        !self.of(Severity::Obstacle).is_empty()
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        for Finding { file, line, column, kind, message, remedy, excerpt, .. } in &self.findings {
            let severity = match kind.severity() {
                Severity::Obstacle => "error",
                Severity::Warning => "warning",
                Severity::Note => "note",
            };
            _ = writeln!(text, "{file}:{line}:{column}: {severity}: {}: {message}", kind.words().0);
            text.extend(excerpt.iter().flat_map(|excerpt| [excerpt, "\n"]));
            _ = writeln!(text, "    remedy: {remedy}\n");
        }
        let [obstacles, warnings] =
            [Severity::Obstacle, Severity::Warning].map(|severity| self.of(severity).len());
        let (obstacles, warnings) = (counted(obstacles, "obstacle"), counted(warnings, "warning"));
        _ = writeln!(text, "{obstacles} and {warnings} in {}", counted(self.statements, "statement"));
        printable(&text)
    }

    pub fn json(&self) -> String {
        let report = json!({
            "version": VERSION,
            "ok": !self.has_obstacles(),
            "files": self.files,
            "statements": self.statements,
            "obstacles": self.of(Severity::Obstacle),
            "warnings": self.of(Severity::Warning),
            "notes": self.of(Severity::Note),
        });
        format!("{report:#}\n")
    }
}
