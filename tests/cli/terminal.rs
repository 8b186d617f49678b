//! Runs commands as a user types them, and compares what appears on the terminal.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use snapbox::Assert;

use crate::support::server::{self, Chroot};

/// A shell whose `zkctl` uses an empty subtree of a real server.
pub(crate) struct Terminal {
    pub(crate) chroot: Chroot,
    /// The servers and the chroot.
    connect: String,
    /// An empty directory, `$TMP` in the commands.
    pub(crate) directory: PathBuf,
}

impl Terminal {
    pub(crate) fn new() -> Self {
        let chroot = server::fresh_chroot();
        let directory =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(chroot.path().replace('/', "_"));
        fs::create_dir_all(&directory).expect("a directory for the test");
        Self { connect: chroot.connect_string(), chroot, directory }
    }

    /// A shell for other servers.
    pub(crate) fn on(connect: String) -> Self {
        let mut terminal = Self::new();
        terminal.connect = connect;
        terminal
    }

    /// Runs each line that starts with `$ `, in order, and compares the whole with what is printed.
    ///
    /// stdout and stderr appear together, as on a terminal. An exit code other than 0 follows in
    /// brackets. Where output varies, `[..]` stands for the rest of a line or a part of it, and a
    /// line `...` for any lines.
    ///
    /// ```text
    /// $ zkctl get /b
    /// zkctl: /b: no such node
    /// [3]
    /// ```
    #[track_caller]
    pub(crate) fn shows(&self, expected: &str) {
        let expected = indented_once(expected);
        let actual: String = expected
            .lines()
            .filter_map(|line| line.strip_prefix("$ "))
            .map(|line| self.run(line))
            .collect();
        Assert::new().normalize_paths(false).eq(actual, expected);
    }

    /// Runs one line and returns it as the terminal shows it.
    fn run(&self, line: &str) -> String {
        let output = self.command(&format!("exec 2>&1; {line}")).output().expect("a shell");
        let mut shown = format!("$ {line}\n{}", String::from_utf8_lossy(&output.stdout));
        if !shown.ends_with('\n') {
            shown.push('\n');
        }
        if !output.status.success() {
            shown.push_str(&format!(
                "[{}]\n",
                output.status.code().expect("the shell was not killed")
            ));
        }
        shown
    }

    /// A shell that runs this line.
    pub(crate) fn command(&self, line: &str) -> Command {
        let program = Path::new(env!("CARGO_BIN_EXE_zkctl")).parent().expect("it has a directory");
        let mut path = OsString::from(program);
        path.push(":");
        path.push(env::var_os("PATH").unwrap_or_default());
        let mut command = Command::new("bash");
        command.args(["-c", line]).env_clear().env("PATH", path).env("HOME", "/nonexistent");
        command.env("ZKCTL_CONNECT", &self.connect);
        command.env("TMP", &self.directory).env("TMPDIR", &self.directory);
        command.env("XDG_STATE_HOME", self.state_directory());
        command
    }

    /// Beside `$TMP`, which tests list.
    fn state_directory(&self) -> PathBuf {
        self.directory.with_extension("state")
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // It only takes space if it stays.
        let _ = fs::remove_dir_all(&self.directory);
        let _ = fs::remove_dir_all(self.state_directory());
    }
}

/// Removes the indentation that the text has in its source.
pub(crate) fn indented_once(text: &str) -> String {
    let text = text.strip_prefix('\n').unwrap_or(text).trim_end();
    let indentation = text.len() - text.trim_start().len();
    text.lines().map(|line| format!("{}\n", line.get(indentation..).unwrap_or_default())).collect()
}
