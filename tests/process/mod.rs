//! Runs the project's programs as processes, with a deadline.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{OnceLock, mpsc};
use std::time::{Duration, Instant};

/// Timeout for any program, long enough for a busy machine.
const DEADLINE: Duration = Duration::from_secs(300);

/// Set by `scripts/test.sh`, which has built the programs of other packages.
const ARE_BUILT: &str = "FLOTT_TEST_PROGRAMS_BUILT";

/// The path of `flott`. `FLOTT_BIN` names another one to test.
pub fn flott_path() -> PathBuf {
    std::env::var_os("FLOTT_BIN").map_or_else(|| built().join("flott"), PathBuf::from)
}

/// The `flott` command.
pub fn flott(arguments: &[&str]) -> Command {
    let mut command = Command::new(flott_path());
    // The developer may have a cluster of their own configured.
    command.args(arguments).env_remove("FLOTT_COORDINATOR");
    command
}

/// The path of an example, or of another program that the workspace builds.
pub fn example(name: &str) -> PathBuf {
    let is_example = ["examples", "sql/examples"]
        .iter()
        .any(|folder| root().join(folder).join(name).with_extension("rs").exists());
    built().join(if is_example { "examples" } else { "" }).join(name)
}

/// The workspace root.
pub fn root() -> &'static Path {
    Path::new(flott_testing::crate_folder()).parent().expect("the tests are a folder of the workspace")
}

/// The folder of the programs, once they are up to date: cargo builds only a test's own package for it.
fn built() -> &'static Path {
    static FOLDER: OnceLock<&Path> = OnceLock::new();
    FOLDER.get_or_init(|| {
        let folder = Path::new(env!("CARGO_BIN_EXE_test_job")).parent().expect("it is in a folder");
        if std::env::var_os(ARE_BUILT).is_none() {
            build_programs(folder);
        }
        folder
    })
}

fn build_programs(profile: &Path) {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(root()).args([
        "build",
        "--quiet",
        "--workspace",
        "--exclude",
        "flott-benches",
        "--examples",
        "--bins",
    ]);
    cargo.arg("--target-dir").arg(profile.parent().expect("a profile has its folder in the target folder"));
    if profile.ends_with("release") {
        cargo.arg("--release");
    }
    // Inherited package variables would trigger a rebuild of the libraries that read them.
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"CARGO_PKG_"))
    {
        cargo.env_remove(name);
    }
    cargo.env_remove("CARGO_MANIFEST_DIR").env_remove("CARGO_MANIFEST_PATH");
    let status = cargo.status().expect("cargo runs: it runs this test");
    assert!(status.success(), "{cargo:?}: {status}");
}

/// [`example`] as text, for an argument.
pub fn example_text(name: &str) -> String {
    example(name).to_str().expect("the target folder is UTF-8").to_string()
}

/// Sleeps between two looks at a condition that lasts. A look can cost a process, so pauses grow with the wait.
pub fn pause(since: Instant) {
    std::thread::sleep((since.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_millis(250)));
}

/// Runs a command to completion.
pub fn run(command: &mut Command) -> Ended {
    Started::new(command).wait()
}

/// A program's exit code and output.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Asserts success and returns stdout.
    #[track_caller]
    pub fn succeeded(self) -> String {
        assert_eq!(self.code, Some(0), "{}", self.stderr);
        self.stdout
    }

    /// Asserts the exit `code` and returns stderr.
    #[track_caller]
    pub fn failed_with(self, code: i32) -> String {
        assert_eq!(self.code, Some(code), "{}{}", self.stdout, self.stderr);
        self.stderr
    }
}

/// A running program, leader of a process group of its own.
pub struct Started {
    child: Option<Child>,
    lines: mpsc::Receiver<String>,
    deadline: Instant,
}

impl Started {
    pub fn new(command: &mut Command) -> Self {
        // Tests that run in a shell's background ignore Ctrl-C, and a script that inherits that cannot trap it.
        // SAFETY: `signal` may be called between fork and exec.
        unsafe {
            command.pre_exec(|| {
                libc::signal(libc::SIGINT, libc::SIG_DFL);
                Ok(())
            });
        }
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let stdout = child.stdout.take().expect("it is piped");
        let (sender, lines) = mpsc::sync_channel(1 << 20);
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                // Keep reading even without a receiver, so that the program can keep writing.
                let _ = sender.try_send(line);
            }
        });
        Started { child: Some(child), lines, deadline: Instant::now() + DEADLINE }
    }

    /// Waits for the next line on the standard output.
    pub fn next_line(&self) -> String {
        let left = self.deadline.saturating_duration_since(Instant::now());
        self.lines.recv_timeout(left).expect("a line before the deadline")
    }

    /// Sends a signal to the program alone.
    pub fn signal(&self, signal: i32) {
        self.kill(self.id(), signal);
    }

    /// Sends a signal to the program and its children, as a terminal does.
    pub fn signal_group(&self, signal: i32) {
        self.kill(-self.id(), signal);
    }

    /// The process id.
    pub fn id(&self) -> i32 {
        self.child.as_ref().expect("it was not waited for").id() as i32
    }

    fn kill(&self, target: i32, signal: i32) {
        // SAFETY: touches no memory; the child has not been reaped, so its pid was not reused.
        let result = unsafe { libc::kill(target, signal) };
        assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
    }

    /// Waits for the program to exit.
    pub fn wait(mut self) -> Ended {
        let mut child = self.child.take().expect("it is waited for once");
        let mut stderr = child.stderr.take().expect("it is piped");
        let errors = std::thread::spawn(move || {
            let mut text = String::new();
            let _ = stderr.read_to_string(&mut text);
            text
        });
        let status = loop {
            match child.try_wait().expect("a child can be waited for") {
                Some(status) => break Some(status),
                None if Instant::now() > self.deadline => break None,
                None => std::thread::sleep(Duration::from_millis(5)),
            }
        };
        if status.is_none() {
            kill_group(&mut child);
        }
        let stdout = self.lines.iter().map(|line| line + "\n").collect();
        let stderr = errors.join().expect("it reads only");
        let status = status.unwrap_or_else(|| panic!("still running after {DEADLINE:?}:\n{stdout}{stderr}"));
        Ended { code: status.code(), stdout, stderr }
    }
}

impl Drop for Started {
    /// A test that fails leaves no program behind.
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            kill_group(child);
        }
    }
}

fn kill_group(child: &mut Child) {
    // SAFETY: touches no memory; the child has not been reaped, so its pid was not reused.
    unsafe {
        libc::kill(-(child.id() as i32), libc::SIGKILL);
    }
    let _ = child.wait();
}
