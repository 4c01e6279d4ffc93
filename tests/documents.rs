//! Checks the documentation: links resolve, and keys and commands exist.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flott::schema::config::{Configuration, is_known_key, options};

use crate::process::{flott, root, run};

/// Every documentation file, with its text.
fn documents() -> BTreeMap<PathBuf, String> {
    let mut documents = BTreeMap::new();
    let mut folders = vec![root().to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy();
            if path.is_dir()
                && !name.starts_with('.')
                && !["target", "node_modules", "dist"].contains(&&*name)
            {
                folders.push(path);
            } else if name.ends_with(".md") {
                documents.insert(path.clone(), std::fs::read_to_string(&path).unwrap());
            }
        }
    }
    assert!(documents.len() >= 5, "documents are missing: {:?}", documents.keys());
    documents
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().to_lowercase();
    kept.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
}

fn has_anchor(path: &Path, wanted: &str) -> bool {
    let text = std::fs::read_to_string(path).unwrap();
    text.lines()
        .filter(|line| line.starts_with('#'))
        .any(|line| anchor(line.trim_start_matches('#')) == wanted)
}

#[test]
fn links_lead_somewhere() {
    let mut broken = Vec::new();
    let mut checked = 0;
    for (path, text) in documents() {
        for (_, rest) in text.match_indices("](").map(|(at, found)| (at, &text[at + found.len()..])) {
            let target = rest.split(')').next().unwrap();
            if target.starts_with("https://") {
                continue;
            }
            checked += 1;
            let (file, fragment) = target.split_once('#').unwrap_or((target, ""));
            let leads_to = if file.is_empty() { path.clone() } else { path.parent().unwrap().join(file) };
            if !leads_to.exists() || (!fragment.is_empty() && !has_anchor(&leads_to, fragment)) {
                broken.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert!(checked > 5, "no links were found");
    assert!(broken.is_empty(), "broken links: {broken:#?}");
}

#[test]
fn the_keys_of_the_book_are_known_and_have_the_defaults_it_says() {
    let text = std::fs::read_to_string(root().join("docs/book/configuration.md")).unwrap();
    let rows: Vec<(&str, &str)> = text
        .lines()
        .filter_map(|line| {
            let mut cells = line.strip_prefix("| `")?.split(" | ");
            Some((cells.next()?.trim_end_matches('`'), cells.next()?))
        })
        .collect();
    assert!(rows.len() >= 10, "the table is not found: {rows:?}");
    for (key, default) in rows {
        assert!(is_known_key(key), "{key}");
        let option = options::all().find(|option| option.key() == key);
        let option = option.unwrap_or_else(|| panic!("{key} is no option that Flott reads"));
        let declared = option.default_text();
        // Defaults that are computed, by the embedded cluster or from other settings, are described in words.
        let is_sentence = default.contains("the") || default.contains("number");
        assert!(
            is_sentence || declared == Some(default),
            "{key}: the book says {default}, it is {declared:?}"
        );
        if !is_sentence {
            Configuration::from_pairs([format!("{key}={default}")]).unwrap();
        }
    }
}

#[test]
fn the_readme_names_scripts_that_can_be_run() {
    use std::os::unix::fs::PermissionsExt;
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    for script in ["scripts/quickstart.sh", "scripts/test.sh"] {
        assert!(readme.contains(script));
        let mode = std::fs::metadata(root().join(script)).unwrap().permissions().mode();
        assert_eq!(mode & 0o111, 0o111, "{script} is not executable");
    }
    let ci = std::fs::read_to_string(root().join(".ci/run")).unwrap();
    assert!(ci.contains("scripts/test.sh"), "{ci}");
}

#[test]
fn the_job_of_the_readme_has_twenty_lines() {
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    let code = readme.split("```rust,no_run\n").nth(1).unwrap().split("```").next().unwrap();
    assert!(code.lines().filter(|line| !line.trim().is_empty()).count() <= 20, "{code}");
}

#[test]
fn the_sql_of_the_readme_and_the_book_gives_the_output_that_it_shows() {
    let readme = std::fs::read_to_string(root().join("README.md")).unwrap();
    let first = readme.split("```sql\n").nth(1).unwrap().split("```").next().unwrap();
    let example = std::fs::read_to_string(root().join("examples/live_sales.sql")).unwrap();
    assert!(example.ends_with(first), "{example}");

    let documents = documents();
    let examples: BTreeSet<_> = documents.values().flat_map(|text| sql_with_output(text)).collect();
    assert!(examples.len() >= 3 && examples.iter().any(|(sql, _)| *sql == first), "{examples:?}");
    for (sql, output) in examples {
        let shown = run(flott(&["sql", "--output", "table", "-e", sql]).current_dir(root())).succeeded();
        assert!(shown.starts_with(output), "{sql}\n{shown}");
    }
}

/// Each block of SQL that is directly followed by a table of results, with that table.
fn sql_with_output(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```sql\n").skip(1).filter_map(|rest| {
        let (sql, rest) = rest.split_once("```")?;
        let (output, _) = rest.strip_prefix("\n\n```text\n")?.split_once("```")?;
        output.starts_with("+-").then_some((sql, output))
    })
}

#[test]
fn the_example_of_the_archive_gives_the_best_sellers() {
    let shown = run(flott(&["sql", "-f", "examples/best_sellers.sql"]).current_dir(root())).succeeded();
    assert_eq!(
        shown,
        "product\torders\trevenue\nchair\t134\t47311.22\nbook\t128\t41747.80\ndesk\t117\t36201.65\n"
    );
}

/// The archive has only this folder, and mdBook builds only the listed pages. `scripts/book.sh` checks the built ones.
#[test]
fn the_book_lists_all_its_pages_and_links_to_no_other_file() {
    let (book, documents) = (root().join("docs/book"), documents());
    let contents = &documents[&book.join("SUMMARY.md")];
    for (path, text) in &documents {
        let Ok(page) = path.strip_prefix(&book) else { continue };
        let page = page.to_str().unwrap();
        assert!(page == "SUMMARY.md" || contents.contains(&format!("]({page})")), "SUMMARY.md lacks {page}");
        assert!(!text.contains("](../") && !text.contains("](/"), "{page} has a link that leaves the book");
    }
}

#[test]
fn the_manual_and_the_files_for_deployment_name_this_version() {
    for (file, before) in [
        ("deploy/Dockerfile", "ARG VERSION="),
        ("deploy/kubernetes/chart/Chart.yaml", "appVersion: "),
        ("deploy/kubernetes/chart/values.yaml", "image: flott:"),
        ("deploy/kubernetes/session.yaml", "image: flott:"),
        ("tests/kubernetes/scenario.sh", "load_image flott:"),
        ("docs/book/install.md", "tar -xzf flott-"),
        ("docs/book/kubernetes.md", "REGISTRY/flott:"),
        ("docs/book/releases.md", "\n| "),
    ] {
        let wanted = format!("{before}{}", env!("CARGO_PKG_VERSION"));
        assert!(
            std::fs::read_to_string(root().join(file)).unwrap().contains(&wanted),
            "{file} lacks {wanted}"
        );
    }
}
