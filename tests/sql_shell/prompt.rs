//! The prompt, on a pseudo-terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Child;
use std::ptr::null_mut;
use std::time::Instant;

use super::scripts::ENDLESS;
use super::sql;

/// The editor turns on bracketed paste when it starts to read.
const READING: &str = "\x1b[?2004h";

pub struct Terminal {
    screen: File,
    shell: Child,
}

impl Terminal {
    pub fn open(arguments: &[&str], state: &Path) -> Self {
        let (mut ours, mut theirs) = (0, 0);
        let mut size = libc::winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
        // SAFETY: openpty returns two new descriptors, which the files then own.
        let (screen, line) = unsafe {
            assert_eq!(libc::openpty(&mut ours, &mut theirs, null_mut(), null_mut(), &raw mut size), 0);
            (File::from_raw_fd(ours), File::from_raw_fd(theirs))
        };
        let mut command = sql(arguments);
        command.env("TERM", "xterm").env("XDG_STATE_HOME", state);
        command.stdin(line.try_clone().unwrap()).stdout(line.try_clone().unwrap()).stderr(line);
        // SAFETY: only system calls run between fork and exec.
        unsafe {
            command.pre_exec(|| {
                libc::setsid();
                libc::ioctl(0, libc::TIOCSCTTY as _, 0);
                Ok(())
            })
        };
        let mut terminal = Terminal { screen, shell: command.spawn().unwrap() };
        terminal.press("", READING);
        terminal
    }

    /// Types keys, and returns the output up to `wanted`.
    pub fn press(&mut self, keys: &str, wanted: &str) -> String {
        self.screen.write_all(keys.as_bytes()).unwrap();
        let (mut seen, started) = (String::new(), Instant::now());
        while !seen.ends_with(wanted) {
            assert!(started.elapsed().as_secs() < 120, "no {wanted:?} in {seen:?}");
            let mut ready = libc::pollfd { fd: self.screen.as_raw_fd(), events: libc::POLLIN, revents: 0 };
            // SAFETY: `ready` is one valid entry.
            if unsafe { libc::poll(&mut ready, 1, 1000) } == 1 {
                let mut byte = [0];
                self.screen.read_exact(&mut byte).expect(&seen);
                seen.push(byte[0].into());
            }
        }
        seen
    }

    /// Types keys, and checks what is shown before the next prompt.
    pub fn enter(&mut self, keys: &str, wanted: &str) {
        let seen = self.press(keys, READING);
        assert!(seen.contains(wanted), "no {wanted:?} in {seen:?}");
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}

#[test]
fn the_prompt_outlives_errors_and_cancelled_queries() {
    let state = tempfile::tempdir().unwrap();
    let mut terminal = Terminal::open(&[], state.path());
    terminal.enter(&format!("{ENDLESS}\r"), "");
    terminal.enter("SELEC 1;\r", "did you mean SELECT?");
    for _ in 0..2 {
        terminal.press("sele\t *\rFROM endl\t;\r", "| +I |");
        terminal.enter("\x03", "Query terminated");
    }
    terminal.enter("never mind\x03", "");
    terminal.enter("SELECT U&'\\001b[2J' AS s;\r", "\\u{1b}[2J |");
    terminal.enter("SET 's3.secret-key' = 'hunter2';\r", "");
    terminal.press("\x04", "\n");
    assert!(terminal.shell.wait().unwrap().success());

    // The last entry of the history is the one before the secret.
    Terminal::open(&["-o", "csv"], state.path()).enter("\x1b[A\r", "s\r\n\\u{1b}[2J\r\n");
}

#[test]
fn an_updating_result_is_redrawn_in_place_and_a_limit_ends_a_query() {
    let state = tempfile::tempdir().unwrap();
    let mut terminal = Terminal::open(&[], state.path());
    terminal.enter("CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');\r", "");
    let query = "SELECT LEAST(COUNT(*), 9) AS n FROM t;\r";
    terminal.press(query, "+---+\r\n| 9 |\r\n+---+\r\n1 row; Ctrl-C ends the query\x1b[?7h\x1b[6F");
    terminal.enter("\x03", "1 row when the query was terminated");
    terminal.enter("SELECT * FROM t LIMIT 2;\r", "Received a total of 2 rows");
    terminal.enter("SET 'sql-client.execution.result-mode' = 'changelog';\r", "");
    terminal.press("SELECT COUNT(*) FROM t;\r", "| -U |");
}
