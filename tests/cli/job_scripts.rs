//! Runs scripts that start jobs under zkctl: with and without a terminal, and without privileges.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::thread;

use crate::terminal::Terminal;

/// `sh work NAME` runs until it is killed, and has a shared lock on the file `alive` meanwhile.
const WORK: &str = r#"
exec 9>alive; flock -s 9
[ $1 != ignores-term ] || trap '' TERM INT QUIT
touch started/$1
sleep 300
"#;

/// Starts work that has escaped in each way, and then runs the line `$event`.
const JOB: &str = r#"
sh ../work background &
sh ../work ignores-term &
setsid -f sh ../work daemon
env -i setsid -f sh ../work cleared-daemon
bash -c 'set -m; sh ../work job-control &'
setsid -f sh -c 'timeout 300 sh ../work step-of-daemon; :'
until [ $(ls started | wc -l) = 6 ]; do sleep .05; done
eval "$event"
for _ in $(seq 300); do sleep 1; done
"#;

/// `run EVENT ARGUMENT...` runs the job with these arguments of zkctl. It prints the exit code, and
/// whether any work is left. In an event, `$zkctl` is the pid of zkctl.
const RUN: &str = r#"
run() {
    cd $(mktemp -d -p $home); mkdir started
    event=$1 bash -c 'zkctl=$$ exec zkctl "$@"' - "${@:2}" -- sh ../job >/dev/null 2>&1
    code=$?
    # Only the subreaper may end the work after zkctl has ended.
    [[ $1 != *'-KILL $zkctl' && $1 != *'-KILL -$zkctl' ]] || flock -w 30 alive true
    echo $code $(flock -n alive echo ended || echo left)
}
"#;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Stdin {
    Null,
    Terminal,
}

/// A directory with the scripts, which every user may write.
pub(crate) struct Home(pub(crate) PathBuf);

impl Home {
    pub(crate) fn new(main: &str) -> Self {
        let path = PathBuf::from(format!("/tmp/zkctl-job-{:016x}", fastrand::u64(..)));
        fs::create_dir(&path).expect("a new directory");
        fs::set_permissions(&path, Permissions::from_mode(0o777)).expect("our own directory");
        // Another user may be unable to reach the build's directory, but inherits the open file.
        std::os::unix::fs::symlink("/proc/self/fd/6", path.join("zkctl")).expect("a new name");
        let main = format!("cd {0}; home={0}; PATH={0}:$PATH\n{RUN}\n{main}\n", path.display());
        for (name, text) in [("work", WORK), ("job", JOB), ("main", &main)] {
            fs::write(path.join(name), text).expect("our own directory");
        }
        Self(path)
    }

    /// Runs the script `main` after the words `prefix`, and compares its stdout.
    #[track_caller]
    pub(crate) fn shows(&self, terminal: &Terminal, prefix: &str, stdin: Stdin, expected: &str) {
        let main =
            format!("{prefix} bash {}/main 6<$(type -p zkctl) 2>/dev/null", self.0.display());
        let line = match stdin {
            Stdin::Null => format!("setsid -w {main}"),
            Stdin::Terminal => {
                format!(r"SHELL=/bin/bash script -qec '{main}' /dev/null </dev/null | tr -d '\r'")
            }
        };
        terminal.shows(&format!("$ {line}\n{expected}"));
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        // It only takes space if it stays.
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub(crate) const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";

/// Returns the words before a command that make it run without privileges.
pub(crate) fn unprivileged() -> &'static str {
    let is_root = Path::new("/proc/self").metadata().expect("it is Linux").uid() == 0;
    if is_root { AS_NOBODY } else { "" }
}

/// Calls `test` as this user and without privileges, and with and without a terminal.
pub(crate) fn with_each_launcher(test: impl Fn(&str, Stdin) + Sync) {
    let test = &test;
    thread::scope(|scope| {
        for stdin in [Stdin::Null, Stdin::Terminal] {
            scope.spawn(move || test("", stdin));
            scope.spawn(move || test(unprivileged(), stdin));
        }
    });
}

pub(crate) fn check(main: &str, expected: &str) {
    with_each_launcher(|prefix, stdin| {
        Home::new(main).shows(&Terminal::new(), prefix, stdin, expected)
    });
}

#[track_caller]
pub(crate) fn check_without_terminal(main: &str, expected: &str) {
    Home::new(main).shows(&Terminal::new(), unprivileged(), Stdin::Null, expected);
}
