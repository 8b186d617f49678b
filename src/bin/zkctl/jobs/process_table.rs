//! The processes of the system: from /proc on Linux, and from `ps` on macOS.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use crossbeam_channel::bounded;
use rustix::process::{Pid, RawPid, getsid};

/// A live process. Zombies are left out, because a container without an init process may never reap
/// them.
pub(super) struct Process {
    pub(super) pid: RawPid,
    pub(super) parent: RawPid,
    pub(super) group: RawPid,
    /// The name of its program, without the directory.
    pub(super) name: String,
    /// Whether only other threads are left. The process then looks like a zombie, but works on.
    has_main_thread_ended: bool,
    /// `None` from `ps`, which lists no sessions on macOS.
    pub(super) session: Option<RawPid>,
    /// The arguments and the environment, if `ps` has listed them.
    ps_line: Option<String>,
}

impl Process {
    /// Whether the process is in zkctl's Unix session.
    pub(super) fn is_in_own_session(&self, all: &[Self]) -> bool {
        if self.session.is_none() {
            return getsid(Pid::from_raw(self.pid)) == getsid(None);
        }
        // In a pid namespace of Linux, a session can be 0, which rustix's `getsid` does not expect.
        let own = all.iter().find(|entry| entry.pid.unsigned_abs() == std::process::id());
        own.is_some_and(|own| own.session == self.session)
    }

    /// Whether the process was started with this `NAME=VALUE` in its environment.
    pub(super) fn has_variable(&self, variable: &str) -> bool {
        match &self.ps_line {
            Some(ps_line) => ps_line.contains(variable),
            None => fs::read(format!("/proc/{}/environ", self.pid)).is_ok_and(|all| {
                all.split(|byte| *byte == 0).any(|entry| entry == variable.as_bytes())
            }),
        }
    }
}

/// Returns the path of `ps`, or `None` on Linux. Tests set `ZKCTL_TEST_PS` to run the code for
/// macOS on Linux. A release build ignores that variable, because it names a program to run.
pub(super) fn ps() -> Option<OsString> {
    let for_tests = if cfg!(debug_assertions) { env::var_os("ZKCTL_TEST_PS") } else { None };
    for_tests.or_else(|| cfg!(not(target_os = "linux")).then(|| "/bin/ps".into()))
}

/// Returns zkctl's process group, and all processes. Fails if the list lacks zkctl itself: such a
/// list is incomplete, and does not prove that the command has ended.
pub(super) fn read() -> io::Result<(RawPid, Vec<Process>)> {
    let (source, entries) = match ps() {
        Some(ps) => (ps.to_string_lossy().into_owned(), from_ps(&ps)),
        None => ("/proc".into(), from_proc()),
    };
    let failed = |why: String| io::Error::other(format!("{source}: {why}"));
    let mut entries = entries.map_err(|error| failed(error.to_string()))?;
    entries.retain(|entry| !entry.has_main_thread_ended);
    let own = entries.iter().find(|entry| entry.pid.unsigned_abs() == std::process::id());
    let own = own.ok_or_else(|| failed("it does not list zkctl itself".into()))?;
    Ok((own.group, entries))
}

/// Returns the processes in /proc, with those whose main thread has ended.
pub(super) fn from_proc() -> io::Result<Vec<Process>> {
    let entries = fs::read_dir("/proc")?.flatten().filter_map(|process| {
        let pid = process.file_name().to_str()?.parse().ok()?;
        // The name, in parentheses, can contain anything.
        let stat = fs::read(process.path().join("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        parse_process(pid, name, fields, None)
    });
    Ok(entries.collect())
}

/// Returns the Unix session of this process from /proc. In a pid namespace, it can be 0.
pub(super) fn own_session() -> RawPid {
    let stat = fs::read("/proc/self/stat").unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    let own = stat.rsplit_once(')').and_then(|(_, fields)| parse_process(0, "", fields, None));
    own.and_then(|own| own.session).unwrap_or(0)
}

/// Whether a process that its parent has not reaped is known to have exited without a signal. With
/// `ps`, every end counts as such an exit.
pub(super) fn has_exited(pid: RawPid) -> bool {
    if ps().is_some() {
        return read().is_ok_and(|(_, all)| all.iter().all(|process| process.pid != pid));
    }
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    let Some(fields) = stat.rsplit_once(") ").and_then(|(_, rest)| rest.strip_prefix('Z')) else {
        return false;
    };
    let number = |index| fields.split_whitespace().nth(index)?.parse().ok();
    let status = number(WAIT_STATUS_FIELD).map(ExitStatus::from_raw);
    number(THREAD_COUNT_FIELD) == Some(1) && status.is_some_and(|status| status.code().is_some())
}

fn from_ps(ps: &OsStr) -> io::Result<Vec<Process>> {
    // All processes, with their environments, on lines of any length.
    let all = if cfg!(target_os = "linux") { "axeww" } else { "-AEww" };
    let columns = ["pid=", "stat=", "ppid=", "pgid=", "command="].map(|column| ["-o", column]);
    let mut command = Command::new(ps);
    command.arg(all).args(columns.as_flattened()).env_clear();
    // Ctrl-C must not reach `ps`.
    command.process_group(0);
    let mut ps =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let (sender, receiver) = bounded(1);
    if let Some(mut stdout) = ps.stdout.take() {
        // If the thread cannot start, the sender is dropped, and `recv_timeout` fails.
        let _ = thread::Builder::new().spawn(move || {
            let mut text = Vec::new();
            let _ = sender.send(stdout.read_to_end(&mut text).map(|_| text));
        });
    }
    let text = receiver.recv_timeout(PS_TIMEOUT).map_err(|_| io::Error::other("no answer"));
    if text.is_err() {
        ps.kill()?;
    }
    let status = ps.wait()?;
    let text = text??;
    if !status.success() {
        return Err(io::Error::other(status.to_string()));
    }
    Ok(String::from_utf8_lossy(&text).lines().filter_map(from_line).collect())
}

fn from_line(line: &str) -> Option<Process> {
    let (pid, rest) = line.trim_start().split_once(' ')?;
    let name = rest.split_whitespace().nth(3).and_then(|program| program.rsplit('/').next());
    parse_process(pid.parse().ok()?, name.unwrap_or_default(), rest, Some(rest.to_owned()))
}

/// `fields` begins with the state, the parent and the group. In /proc, the session follows.
fn parse_process(
    pid: RawPid,
    name: &str,
    fields: &str,
    ps_line: Option<String>,
) -> Option<Process> {
    let mut fields = fields.split_whitespace();
    let has_main_thread_ended = fields.next()?.starts_with(['Z', 'X']);
    let has_other_threads = || {
        let count = fields.clone().nth(THREAD_COUNT_FIELD).and_then(|count| count.parse().ok());
        ps_line.is_none() && count > Some(1_u32)
    };
    if has_main_thread_ended && !has_other_threads() {
        return None;
    }
    Some(Process {
        pid,
        parent: fields.next()?.parse().ok()?,
        group: fields.next()?.parse().ok()?,
        name: name.into(),
        has_main_thread_ended,
        session: if ps_line.is_none() { Some(fields.next()?.parse().ok()?) } else { None },
        ps_line,
    })
}

/// The index of `num_threads` among the fields of /proc/PID/stat that follow the state.
const THREAD_COUNT_FIELD: usize = 16;
/// The index of `exit_code` among the same fields.
const WAIT_STATUS_FIELD: usize = 48;

const PS_TIMEOUT: Duration = Duration::from_secs(10);
