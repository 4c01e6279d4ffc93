//! Patterns such as `2026-*/**/*.csv`, which choose files below a path.

use std::path::Path;

use flott_connectors::files::FolderFilter;
use glob::{MatchOptions, Pattern};

pub const OPTION: &str = "source.path.glob";
pub const WANTED: &str = "a pattern such as '*.csv' or '**/part-?.json'";

#[derive(Clone)]
pub struct Glob {
    whole: Pattern,
    /// For each level of folders.
    folders: Vec<Pattern>,
}

impl Glob {
    pub fn parse(text: &str) -> Option<Self> {
        let folders = text.split('/').take(text.matches('/').count() + usize::from(text.ends_with("**")));
        Some(Glob {
            whole: Pattern::new(text).ok()?,
            folders: folders.map(|name| Pattern::new(name).ok()).collect::<Option<_>>()?,
        })
    }

    /// Divides a path into a folder and the pattern below it.
    pub fn split(path: &str) -> Option<(&str, &str)> {
        let start = path[..path.find(['*', '?', '['])?].rfind('/').map_or(0, |slash| slash + 1);
        Some(if start == 0 { (".", path) } else { path.split_at(start) })
    }

    fn may_lead_to_files(&self, folder: &Path) -> bool {
        for (level, name) in folder.iter().enumerate() {
            match self.folders.get(level) {
                Some(pattern) if pattern.as_str() == "**" => break,
                Some(pattern) if pattern.matches(&name.to_string_lossy()) => {}
                _ => return false,
            }
        }
        true
    }

    pub fn narrow(filter: FolderFilter, glob: Glob) -> FolderFilter {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        filter.and(move |path, is_file| {
            if is_file { glob.whole.matches_path_with(path, options) } else { glob.may_lead_to_files(path) }
        })
    }
}
