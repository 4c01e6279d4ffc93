//! Project rules that the compiler does not check. See docs/ARCHITECTURE.md for the reasons.

mod arrows;
mod cycles;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use self::arrows::{ARROWS, LAYERS};
use crate::process::root;

/// They use no other crate, and the tests of every crate may use them.
const TEST_HELPERS: &[&str] = &["flott-ports", "flott-testing"];

/// Maximum file length, excluding tests.
const LINES_MAX: usize = 600;

/// Files that may be longer, each with the reason.
const LONGER: &[(&str, &str)] = &[];

/// Parts of the worker that depend on actix; the rest could run on anything that polls futures.
const KNOW_ACTIX: &[&str] = &["slot.rs", "subtask.rs", "enumerator.rs", "service.rs", "executor/run.rs"];

/// Every Rust file of the project, relative to its root, with its text.
fn rust_files() -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    let mut folders = vec![root().to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                // Generated code has its own test.
                if !name.starts_with('.') && !["target", "generated", "node_modules"].contains(&name.as_str())
                {
                    folders.push(path);
                }
            } else if name.ends_with(".rs") {
                let text = std::fs::read_to_string(&path).unwrap();
                files.insert(path.strip_prefix(root()).unwrap().to_string_lossy().into_owned(), text);
            }
        }
    }
    assert!(files.len() > 100, "the walk over the tree has lost its way: {} files", files.len());
    files
}

/// The crates' source files, excluding test-only files.
fn source_files() -> BTreeMap<String, String> {
    let is_test = |path: &str| {
        let path = Path::new(path);
        let stem = path.file_stem().unwrap().to_string_lossy();
        path.iter().any(|part| part == "tests") || stem == "tests" || stem.ends_with("_tests")
    };
    let mut files = rust_files();
    files.retain(|path, _| (path.starts_with("src/") || path.contains("/src/")) && !is_test(path));
    files
}

/// A file's text without its trailing test module.
fn without_tests(text: &str) -> &str {
    let is_inline = |at: &usize| {
        let mut lines = text[*at..].lines().skip(1).map(str::trim);
        lines
            .find(|line| !line.starts_with("#["))
            .is_some_and(|line| line.contains("mod ") && line.ends_with('{'))
    };
    let mut starts = text.match_indices("#[cfg(test)]\n").map(|(at, _)| at);
    starts.find(is_inline).map_or(text, |at| &text[..at])
}

/// The locations of any of `words` in `files`.
fn places(files: &BTreeMap<String, String>, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (path, text) in files {
        for (number, line) in text.lines().enumerate() {
            if words.iter().any(|word| line.contains(word)) {
                found.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    found
}

fn refuse(rule: &str, found: Vec<String>) {
    assert!(found.is_empty(), "{rule}:\n  {}", found.join("\n  "));
}

fn metadata() -> Value {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version", "1"])
        .current_dir(root())
        .output()
        .expect("cargo runs: it runs this test");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The crates of the workspace that a package depends on, each with the kind of dependency.
fn uses(package: &Value) -> impl Iterator<Item = (&str, &str)> {
    let own = package["dependencies"].as_array().unwrap().iter().filter(|on| on["path"].is_string());
    own.map(|on| (on["name"].as_str().unwrap(), on["kind"].as_str().unwrap_or("normal")))
        .filter(|(on, kind)| *kind != "dev" || !TEST_HELPERS.contains(on))
}

/// The top-level folder of a package; the root package's is `src`.
fn top_folder(package: &Value) -> &str {
    let manifest = Path::new(package["manifest_path"].as_str().unwrap()).strip_prefix(root()).unwrap();
    manifest.parent().unwrap().iter().next().map_or("src", |folder| folder.to_str().unwrap())
}

#[test]
fn dependencies_between_folders_run_one_way() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().unwrap();
    let folders: BTreeMap<&str, &str> =
        packages.iter().map(|package| (package["name"].as_str().unwrap(), top_folder(package))).collect();
    let layer = |folder: &str| {
        let found = LAYERS.iter().position(|layer| layer.contains(&folder));
        found.unwrap_or_else(|| panic!("{folder}/ is in none of the LAYERS"))
    };
    let mut found = Vec::new();
    for package in packages {
        let from = top_folder(package);
        let wrong = uses(package).filter(|(on, _)| folders[on] != from && layer(folders[on]) >= layer(from));
        found.extend(
            wrong.map(|(on, kind)| format!("{from}/: {} -> {on} ({kind} dependency)", package["name"])),
        );
    }
    refuse("folders that use a later one, or one beside them", found);
}

/// `scripts/test.sh` runs tests by these names, and each binary costs a link.
#[test]
fn a_crate_has_one_binary_of_integration_tests() {
    let metadata = metadata();
    let mut found = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        let expected = if package["name"] == "flott-tests" { "system" } else { "integration" };
        let tested = package["targets"].as_array().unwrap().iter().filter(|target| target["test"] == true);
        let others = tested.filter(|target| target["kind"][0] != "lib" && target["name"] != expected);
        found.extend(others.map(|target| target["src_path"].to_string()));
    }
    refuse("tests that belong into tests/integration/main.rs or the library", found);
}

/// Cargo does not look for modules: a file that `main.rs` lacks would never run.
#[test]
fn every_file_of_tests_is_a_module() {
    let files = rust_files();
    let mut found = Vec::new();
    for path in files.keys().map(Path::new) {
        let module = if path.ends_with("mod.rs") { path.parent().unwrap() } else { path };
        let (name, folder) = (module.file_stem().unwrap().to_str().unwrap(), module.parent().unwrap());
        let index = ["main.rs", "mod.rs"].iter().find_map(|index| files.get(folder.join(index).to_str()?));
        let is_test =
            files[path.to_str().unwrap()].contains("#[test]") && !path.iter().any(|part| part == "src");
        if is_test && name != "main" && index.is_some_and(|index| !index.contains(&format!("mod {name};"))) {
            found.push(path.display().to_string());
        }
    }
    refuse("files of tests that no `mod` names", found);
}

#[test]
fn a_datastream_program_compiles_no_sql_and_the_executable_no_librdkafka() {
    let tree = |package: &str| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args([
            "tree",
            "--offline",
            "--features",
            "flott/kafka-native,flott/avro,flott/protobuf,flott/columnar,flott/postgres,flott/mysql,flott/elasticsearch,\
             flott/clickhouse,flott/hbase,flott/hive,flott/iceberg,flott/mongodb,flott/redis",
            "--edges",
            "normal,build",
            "--prefix",
            "none",
            "-p",
            package,
        ]);
        crate::process::run(cargo.current_dir(root())).succeeded()
    };
    let (library, executable) = (tree("flott"), tree("flott-sql"));
    assert!(executable.contains("\nsqlparser ") && !library.contains("\nsqlparser "), "{library}");
    assert!(executable.contains("\nflott-kafka ") && !executable.contains("\nrdkafka"), "{executable}");
}

#[test]
fn a_program_without_brokers_and_databases_needs_no_openssl() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args("tree --offline --edges normal,build --prefix none -p flott".split(' '));
    cargo.args(["--features", "commands,avro,protobuf,columnar"]);
    let tree = crate::process::run(cargo.current_dir(root())).succeeded();
    assert!(tree.contains("\nflott-net ") && !tree.contains("\nopenssl-sys "), "{tree}");
}

#[test]
fn clients_use_the_network_layer() {
    let mut files = source_files();
    files.retain(|path, _| !["platform/net/", "tests", "benches/"].iter().any(|part| path.contains(part)));
    let words =
        ["Agent::config_builder", "TlsConfig::builder", "X509StoreBuilder", "TcpStream::connect_timeout"];
    refuse("connections that are set up outside platform/net", places(&files, &words));
    // Kafka's client builds on the layer's trust and identity. The cluster's own TLS reloads its files.
    files.retain(|path, _| {
        !["kafka/src/client/wire/tls.rs", "platform/security/"].iter().any(|part| path.contains(part))
    });
    let words = ["SslConnector::builder", "SslContext::builder", "ClientConfig::builder"];
    refuse("TLS that is set up outside platform/net", places(&files, &words));
}

#[test]
fn dependencies_between_crates_run_one_way() {
    let arrows: BTreeMap<&str, &[&str]> = ARROWS.iter().copied().collect();
    let metadata = metadata();
    let mut found = Vec::new();
    let mut crates = BTreeSet::new();
    for package in metadata["packages"].as_array().unwrap() {
        let name = package["name"].as_str().unwrap();
        // The system tests use every crate.
        if name == "flott-tests" {
            continue;
        }
        crates.insert(name);
        let Some(allowed) = arrows.get(name) else {
            found.push(format!("{name}: enter it in ARROWS and say in docs/ARCHITECTURE.md who needed it"));
            continue;
        };
        let wrong = uses(package).filter(|(on, _)| !allowed.contains(on));
        found.extend(wrong.map(|(on, kind)| format!("{name} -> {on} ({kind} dependency)")));
    }
    found.extend(arrows.keys().filter(|name| !crates.contains(*name)).map(|name| format!("{name} is gone")));
    refuse("arrows that run the wrong way", found);
}

#[test]
fn no_import_cycle_has_more_than_three_files() {
    let files = source_files();
    let all = cycles::cycles(files.iter().map(|(path, text)| (path.as_str(), without_tests(text))));
    let long = all.iter().filter(|cycle| cycle.len() > 3).map(|cycle| cycle.join(", "));
    refuse("files that import each other; move what they share into a file below them", long.collect());
}

#[test]
fn no_file_is_long() {
    let mut found = Vec::new();
    for (path, text) in source_files() {
        let lines = without_tests(&text).lines().count();
        let allowed = LONGER.iter().any(|(longer, _)| path == *longer);
        match lines > LINES_MAX {
            true if !allowed => found.push(format!("{path}: {lines} lines without tests")),
            false if allowed => found.push(format!("{path}: {lines} lines; take it off LONGER")),
            _ => {}
        }
    }
    refuse(&format!("a file has one subject and at most {LINES_MAX} lines; split it"), found);
}

#[test]
fn nothing_is_left_unfinished() {
    let words = [
        concat!("to", "do!("),
        concat!("unim", "plemented!("),
        concat!("FIX", "ME"),
        concat!("#[ig", "nore"),
    ];
    refuse("leftovers", places(&rust_files(), &words));
}

/// Detects a string literal that was wrapped and then rejoined with its indentation.
#[test]
fn no_text_has_a_gap() {
    let has_gap = |line: &str| {
        let gap = line.find("        ").filter(|at| line[..*at].matches('"').count() % 2 == 1);
        gap.is_some_and(|at| {
            let is_word = |letter: Option<char>| {
                letter.is_some_and(|letter| letter.is_alphanumeric() || ",;:.".contains(letter))
            };
            is_word(line[..at].chars().last()) && is_word(line[at..].trim_start().chars().next())
        })
    };
    assert!(has_gap("\"that the job          does not have\"") && !has_gap("        \"a\",        b"));
    let mut found = Vec::new();
    for (path, text) in source_files() {
        let lines = without_tests(&text).lines().map(str::trim).enumerate();
        found.extend(
            lines.filter(|(_, line)| has_gap(line)).map(|(at, line)| format!("{path}:{}: {line}", at + 1)),
        );
    }
    refuse("texts with a gap; break them with a backslash", found);
}

#[test]
fn every_option_is_read_or_says_why_not() {
    let files = source_files();
    let is_option = |path: &str| path.starts_with("schema/src/config/options/");
    let (options, others): (Vec<_>, Vec<_>) = files.iter().partition(|(path, _)| is_option(path));
    let words: BTreeSet<&str> = others
        .iter()
        .flat_map(|(_, text)| {
            without_tests(text).split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
        })
        .collect();
    let (mut found, mut count) = (Vec::new(), 0);
    for (path, text) in options {
        for declared in text.split(";\n").filter(|part| part.contains(" = \"")) {
            let lines = declared
                .lines()
                .map(str::trim)
                .find(|line| line.contains(" = \"") && !line.starts_with("//"));
            let Some((name, _)) = lines.and_then(|line| line.split_once(": ")) else { continue };
            count += 1;
            if !words.contains(name) && !declared.contains("no_effect(") {
                found.push(format!("{path}: {name}"));
            }
        }
    }
    assert!(count > 100, "the options are not found: {count}");
    refuse("options that nobody reads; say `no_effect(\"why, and what acts instead\")`", found);
}

#[test]
fn every_queue_has_a_bound() {
    let words =
        [concat!("unbounded", "_channel"), concat!("mpsc::", "unbounded"), concat!("Unbounded", "Sender")];
    refuse("queues without a bound", places(&rust_files(), &words));
}

#[test]
fn few_parts_of_the_worker_know_actix() {
    let mut files = source_files();
    files.retain(|path, _| {
        path.starts_with("worker/")
            && path.split_once("src/").is_some_and(|(_, file)| !KNOW_ACTIX.contains(&file))
    });
    assert!(files.len() > 5, "the worker's files are not found");
    let words = ["use actix", "actix::", "actix_rt"];
    refuse("only the actors and what starts them may know actix", places(&files, &words));
}

#[test]
fn the_job_state_machine_knows_no_runtime_clock_or_disk() {
    let mut files = source_files();
    files.retain(|path, _| path.starts_with("coordinator/src/machine/"));
    assert!(files.len() > 5, "the machine's files are not found");
    let words =
        ["tokio", "actix", "std::time", "std::fs", "std::net", "std::thread", "rand::", "HashMap", "HashSet"];
    refuse("the machine decides from its state and the event alone", places(&files, &words));
}

#[test]
fn every_module_says_at_its_head_what_lives_there() {
    let files = source_files();
    let found = files.iter().filter(|(_, text)| !text.starts_with("//!")).map(|(path, _)| path.clone());
    refuse("files that do not open with `//!`", found.collect());
}

#[test]
fn tests_behind_the_code_are_told_from_it() {
    let text = "a\n#[cfg(test)]\nmod outside;\nb\n#[cfg(test)]\n#[rustfmt::skip]\nmod tests {\nc\n}\n";
    assert_eq!(without_tests(text), "a\n#[cfg(test)]\nmod outside;\nb\n");
    assert_eq!(without_tests("a\n"), "a\n");
}

#[test]
fn the_rocksdb_that_the_build_asks_for_is_the_one_in_the_lock_file() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let lock = read("Cargo.lock");
    let package =
        lock.split("[[package]]").find(|package| package.contains("name = \"librocksdb-sys\"")).unwrap();
    let version = package.lines().find_map(|line| line.strip_prefix("version = ")).unwrap();
    let build = read("engine/state/build.rs");
    assert!(
        build.contains(&format!("const VERSION: &str = {version};")),
        "engine/state/build.rs does not name {version}"
    );
}

#[test]
fn a_package_includes_only_its_own_files() {
    let package_of = |file: &Path| {
        let file = file.canonicalize().ok()?;
        file.ancestors().find(|folder| folder.join("Cargo.toml").exists()).map(Path::to_path_buf)
    };
    let mut found = Vec::new();
    for (path, text) in source_files() {
        let source = root().join(&path);
        // Documents are included for their doc tests only.
        let calls = without_tests(&text)
            .split("include_")
            .filter_map(|rest| rest.strip_prefix("str!(\"").or(rest.strip_prefix("bytes!(\"")));
        for included in calls.filter_map(|rest| rest.split('"').next()).filter(|name| !name.ends_with(".md"))
        {
            if package_of(&source.with_file_name(included))
                .is_some_and(|package| Some(package) != package_of(&source))
            {
                found.push(format!("{path}: {included}"));
            }
        }
    }
    refuse("files that `cargo package` would leave behind", found);
}

#[test]
fn no_library_holds_the_path_of_its_checkout() {
    // In two parts, or this file would count as holding it.
    let path_macro = concat!("env!(\"CARGO_", "MANIFEST_DIR\")");
    let programs = ["benches/", "examples/", "sql/src/bin/", "tests/fuzz/"];
    for (path, text) in rust_files() {
        assert!(
            !text.contains(path_macro) || programs.iter().any(|folder| path.starts_with(folder)),
            "each new checkout would compile {path} and its dependents; use flott_testing::crate_folder"
        );
    }
}
