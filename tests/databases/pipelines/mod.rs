//! Pipelines: `flott run pipeline.yaml` between real servers.

mod cluster;
mod departures;
mod files;
mod keeping;
mod keys;
mod mending;
mod random;
mod rekeying;
mod schemas;
mod targets;
mod types;
mod unlogged;

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use self::targets::Target;
use crate::process::{Ended, flott, run};
use crate::servers::database::{Database, PASSWORD, Product};
use crate::servers::sql::eventually;

/// A pipeline's file in a folder of its own, and the process that runs it with `--state`.
struct Pipeline {
    source: Database,
    target: Target,
    folder: TempDir,
    process: Option<Group>,
}

/// A command with its children, which are all killed when it is dropped.
pub struct Group(Child);

impl Group {
    pub fn spawn(command: &mut Command) -> Self {
        Group(command.process_group(0).stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // A job is a child of its command, and would end in order without it.
        // SAFETY: touches no memory; an id is not reused while its group has members.
        unsafe { libc::killpg(self.0.id() as i32, libc::SIGKILL) };
        let _ = self.0.wait();
    }
}

/// What the source has before a table's name.
fn schema(source: &Database) -> &str {
    if source.product == Product::Postgres { "public" } else { &source.name }
}

impl Pipeline {
    /// Copies all tables under their own names. `more` is appended to the file; with `first_match`, all `o_…` merge into `o`.
    fn new(source: &Database, target: &Target, more: &str) -> Self {
        let pipeline = Pipeline {
            source: source.clone(),
            target: target.clone(),
            folder: tempfile::tempdir().unwrap(),
            process: None,
        };
        pipeline.write(more);
        pipeline
    }

    fn write(&self, more: &str) {
        let Database { name, address, user, password, product, .. } = &self.source;
        let (port, schema) = (address.port(), schema(&self.source));
        let own = match product {
            Product::Postgres => format!("type: postgres\n  slot.name: {name}\n  tables: {name}.public.\\.*"),
            _ => format!("type: mysql\n  tables: {name}.\\.*"),
        };
        let first = if more.contains("first_match") {
            format!("  - source-table: {schema}.o_\\.*\n    sink-table: {}.o\n", self.target.name())
        } else {
            String::new()
        };
        let text = format!(
            "source:\n  {own}\n  hostname: 127.0.0.1\n  port: {port}\n  username: {user}\n  password: {password}\nsink:\n{}\n\
             route:\n{first}  - source-table: {schema}.(\\.*)\n    sink-table: {}.$1\n{more}\n",
            self.target.sink(),
            self.target.name(),
        );
        std::fs::write(self.folder.path().join("p.yaml"), text).unwrap();
    }

    /// Replaces a text in the file.
    fn edit(&self, old: &str, new: &str) {
        let path = self.folder.path().join("p.yaml");
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replacen(old, new, 1)).unwrap();
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = flott(words);
        command.current_dir(self.folder.path());
        command
    }

    /// Runs a command of `flott` in the folder, to its end.
    fn flott(&self, words: &[&str]) -> Ended {
        let ended = run(&mut self.command(words));
        assert!(!format!("{ended:?}").contains(PASSWORD), "{ended:?}");
        ended
    }

    /// Kills the process, if there is one, and resumes the job in another.
    fn start(&mut self) {
        self.kill();
        let output =
            File::options().create(true).append(true).open(self.folder.path().join("output")).unwrap();
        let mut command =
            self.command(&["run", "--state", "state", "-Dexecution.checkpointing.interval=200ms", "p.yaml"]);
        self.process = Some(Group::spawn(command.stdout(output.try_clone().unwrap()).stderr(output)));
    }

    fn kill(&mut self) {
        self.process = None;
    }

    /// Of all its processes.
    fn output(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("output")).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for(&self, text: &str) {
        eventually(|| self.output().contains(text).then_some(text), Some(text));
    }

    /// Waits for one that has all that the job has done so far.
    fn await_checkpoint(&self) {
        let inside =
            |folder: PathBuf| folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let complete = || {
            let all = inside(self.folder.path().join("state/flott-state")).flat_map(inside);
            Vec::from_iter(all.filter(|folder| folder.join("_metadata").exists()))
        };
        for _ in 0..2 {
            let before = complete();
            eventually(|| complete().iter().any(|folder| !before.contains(folder)), true);
        }
        // Those may hold an older state. The job removes a request only once a checkpoint has a later one.
        let folder = self.folder.path().join("state/flott-state/resync");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(".request"), "no table").unwrap();
        std::fs::rename(folder.join(".request"), folder.join("request")).unwrap();
        eventually(|| folder.join("request").exists(), false);
    }

    /// Waits until the target has the source's rows, in the source's columns.
    #[track_caller]
    fn await_equal(&mut self, table: &str) {
        let schema = schema(&self.source);
        let columns = self.source.rows(&format!(
            "SELECT column_name FROM information_schema.columns WHERE table_schema = '{schema}' AND table_name = '{table}'"
        ));
        self.await_rows(
            table,
            &columns.join(", "),
            &self.source.rows(&format!("SELECT {} FROM {table}", columns.join(", "))),
        );
    }

    #[track_caller]
    fn await_rows(&mut self, table: &str, columns: &str, rows: &[impl ToString]) {
        let mut wanted = Vec::from_iter(rows.iter().map(ToString::to_string));
        wanted.sort();
        let look = || {
            assert_eq!(
                self.process.as_mut().and_then(|process| process.0.try_wait().unwrap()),
                None,
                "the job has ended"
            );
            (table, self.target.rows(table, columns))
        };
        eventually(look, (table, Some(wanted)));
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.kill();
        println!("{}", self.output());
        if std::thread::panicking() {
            return;
        }
        assert!(!self.output().contains(PASSWORD));
        if self.source.product == Product::Postgres {
            eventually(|| self.source.try_rows(&drop_slots(&self.source)).is_ok(), true);
        }
    }
}

fn drop_slots(source: &Database) -> String {
    format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = '{}'",
        source.name
    )
}

/// A source, and a target on the same server.
fn pair(product: Product) -> Option<(Database, Target)> {
    Some((product.database()?, Target::Jdbc(product.database()?)))
}
