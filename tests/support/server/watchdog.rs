//! Processes and directories that end with the test process, even if it is killed.

use std::fs;
use std::io::{self, Write as _};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock};

/// A process that outlives the test process by a moment. When its pipe closes, for whatever reason,
/// it kills the remaining servers and removes their directories. A destructor cannot do that after
/// kill -9, or for the shared server, which is a static. Tying a child's life to its parent's would
/// need unsafe code.
#[derive(Debug)]
pub(super) struct Watchdog {
    pipe: Mutex<ChildStdin>,
    /// Never waited for: it outlives us.
    _process: Child,
}

impl Watchdog {
    pub(super) fn note(&self, what: &str, whom: impl std::fmt::Display) {
        let mut pipe = self.pipe.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        writeln!(pipe, "{what} {whom}").expect("the watchdog lives");
    }
}

pub(super) fn watchdog() -> &'static Watchdog {
    static WATCHDOG: OnceLock<Watchdog> = OnceLock::new();
    WATCHDOG.get_or_init(|| {
        // Ctrl-C reaches the whole process group, and the watchdog must survive it.
        const SCRIPT: &str = r#"
            trap '' INT TERM HUP
            declare -A pids homes
            while read -r what whom; do
                case $what in
                    run) pids[$whom]= ;;
                    ended) unset "pids[$whom]" ;;
                    made) homes[$whom]= ;;
                    kept) unset "homes[$whom]" ;;
                esac
            done
            for pid in "${!pids[@]}"; do kill -9 "$pid"; done
            sleep 0.2
            for home in "${!homes[@]}"; do rm -rf "$home"; done
        "#;
        let mut command = Command::new("bash");
        command.args(["-c", SCRIPT]).stdin(Stdio::piped());
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn().expect("bash");
        let pipe = Mutex::new(child.stdin.take().expect("piped"));
        Watchdog { pipe, _process: child }
    })
}

/// A process that a test started, and that must not outlive it: not even if it is stopped, and the
/// test process is killed.
#[derive(Debug)]
pub struct Ward(Child);

impl Ward {
    pub fn start(command: &mut Command) -> Self {
        let child = command.spawn().expect("starts");
        watchdog().note("run", child.id());
        Self(child)
    }
}

impl Deref for Ward {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Ward {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Ward {
    fn drop(&mut self) {
        end(&mut self.0);
    }
}

pub(super) fn end(child: &mut Child) {
    let pid = child.id();
    // It may have ended by itself.
    let _ = child.kill();
    child.wait().expect("our own child");
    watchdog().note("ended", pid);
}

/// A new directory, which the watchdog removes after the end of this process.
pub fn temporary_directory() -> PathBuf {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let directory = loop {
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("zk-test-{}-{number}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        match fs::create_dir(&directory) {
            // Left by a process of the same number that was killed with its watchdog.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => break made.map(|()| directory).expect("a temporary directory"),
        }
    };
    let directory = directory.canonicalize().expect("just made");
    watchdog().note("made", directory.display());
    directory
}
