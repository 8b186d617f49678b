//! Builds the C programs, and runs them with the library under test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::server::{Ward, temporary_directory};
use crate::support::wait::scaled;

/// How long a program may take. One that hangs is killed.
const LIMIT: Duration = Duration::from_secs(100);

/// Returns a program from the directory `programs`, built on its first use.
pub(crate) fn program(name: &'static str) -> PathBuf {
    static BUILT: Mutex<BTreeMap<&str, PathBuf>> = Mutex::new(BTreeMap::new());
    let mut built = BUILT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let build = || {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/capi/programs");
        let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        // Apache's library has no locks, and Debian's build of it no SASL.
        let library = if matches!(name, "locks" | "sasl") { library() } else { apache() };
        compile(&sources.join(name).with_extension("c"), &program, &library);
        program
    };
    built.entry(name).or_insert_with(build).clone()
}

/// Builds a program with the library in this directory.
pub(crate) fn compile(source: &Path, program: &Path, library: &Path) {
    let headers = concat!(env!("CARGO_MANIFEST_DIR"), "/src/capi/include");
    // A test that has a process of its own may build the program while another one runs it.
    let new = program.with_extension(std::process::id().to_string());
    let mut compiler = Command::new("cc");
    // A case that needs only some of the helpers must not be warned of the others.
    compiler.args(["-Wall", "-Wextra", "-Werror", "-Wno-unused-function", "-g", "-O1"]);
    compiler.args(["-DTHREADED", "-pthread", "-I", headers, "-o"]).arg(&new).arg(source);
    if program.ends_with("calls") {
        // Such a program has copies of the library's constants.
        compiler.args(["-fno-pie", "-no-pie"]);
    }
    if program.ends_with("plugin") {
        compiler.args(["-shared", "-fPIC"]);
    }
    if program.ends_with("loader") || program.ends_with("linked_loader") {
        // The first uses nothing of the library, so that only its plugin loads it.
        compiler.args(["-Wl,--as-needed", "-ldl"]);
    }
    if Checker::chosen() == Some(Checker::AddressSanitizer) {
        compiler.args(["-fsanitize=address", "-fno-omit-frame-pointer"]);
    }
    let done = compiler.arg("-L").arg(library).arg("-lzookeeper_mt").status();
    let done = done.expect("the C compiler that links Rust");
    assert!(done.success(), "{source:?} does not compile: is libzookeeper-mt-dev installed?");
    fs::rename(new, program).expect("the directory of the tests");
}

/// What looks for wrong accesses to memory while the programs run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Checker {
    Valgrind,
    /// Compiled into the programs, and into the C part of the library.
    AddressSanitizer,
}

impl Checker {
    fn chosen() -> Option<Self> {
        match std::env::var("ZK_CAPI_CHECKER").ok()?.as_str() {
            "valgrind" => Some(Self::Valgrind),
            "address" => Some(Self::AddressSanitizer),
            other => panic!("no such checker: {other}"),
        }
    }
}

/// Returns a command that runs `scripts/capi`.
pub(crate) fn script() -> Command {
    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/capi"))
}

/// The directory of Apache's library.
pub(crate) fn apache() -> PathBuf {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    let find = || {
        let found = script().arg("apache").output().expect("bash");
        assert!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr));
        let path = String::from_utf8_lossy(&found.stdout);
        Path::new(path.trim_end()).parent().expect("in a directory").into()
    };
    FOUND.get_or_init(find).clone()
}

/// How a program has ended, and what it wrote to both of its outputs.
#[derive(Debug)]
pub(crate) struct Ended {
    /// `None` if it was still running.
    pub(crate) status: Option<ExitStatus>,
    pub(crate) output: String,
}

/// Returns the directory of the library under test.
pub(crate) fn library() -> PathBuf {
    std::env::var_os("ZK_CAPI_LIBRARY").expect("run scripts/capi torture").into()
}

/// Runs a program with the library in this directory.
pub(crate) fn run_with(library: &Path, command: &mut Command) -> Ended {
    let directory = temporary_directory();
    let output = directory.join("output");
    let file = fs::File::create(&output).expect("a temporary file");
    command.env("LD_LIBRARY_PATH", library).stdin(Stdio::null());
    command.stderr(file.try_clone().expect("a descriptor")).stdout(file);
    let mut child = Ward::start(command);
    let limit = Instant::now() + scaled(LIMIT);
    let status = loop {
        match child.try_wait().expect("our own child") {
            None if Instant::now() < limit => thread::sleep(Duration::from_millis(10)),
            status => break status,
        }
    };
    drop(child);
    let output = String::from_utf8_lossy(&fs::read(&output).expect("written")).into_owned();
    fs::remove_dir_all(directory).expect("our own directory");
    Ended { status, output }
}

/// Runs a case of a program, and expects its claim to hold. Returns what it wrote.
#[track_caller]
pub(crate) fn case(name: &'static str, case: &str, connect_string: &str, argument: &str) -> String {
    case_with(&[], name, case, connect_string, argument)
}

/// Like [`case`], with these environment variables.
pub(crate) fn case_with(
    variables: &[(&str, &str)],
    name: &'static str,
    case: &str,
    connect_string: &str,
    argument: &str,
) -> String {
    let program = program(name);
    // A forked child loses what only the threads of its parent knew. Memory that a program can
    // still reach is not lost.
    let may_lose = name == "processes";
    let mut command = match Checker::chosen() {
        Some(Checker::Valgrind) => {
            let mut valgrind = Command::new("valgrind");
            valgrind.args(["--quiet", "--error-exitcode=99"]);
            if case == "closed_handles_leave_nothing" {
                // It measures the memory, so what was freed is not kept.
                valgrind.arg("--freelist-vol=0");
            }
            if name == "tls" {
                // It takes keys that the TLS library has computed for undefined, and all that is
                // encrypted with them, although both sides agree on the keys.
                valgrind.arg("--undef-value-errors=no");
            }
            if !may_lose {
                valgrind.args(["--leak-check=full", "--show-leak-kinds=definite"]);
                valgrind.arg("--errors-for-leak-kinds=definite");
            }
            valgrind.arg(program);
            valgrind
        }
        Some(Checker::AddressSanitizer) => {
            let mut command = Command::new(program);
            let leaks = format!("detect_leaks={}", u8::from(!may_lose));
            // Freed memory is kept for a while, to find late accesses; but not where it is
            // measured.
            let kept = match case {
                "closed_handles_leave_nothing" => {
                    ":quarantine_size_mb=0:thread_local_quarantine_size_kb=0"
                }
                _ => "",
            };
            command.env("ASAN_OPTIONS", leaks + kept);
            command
        }
        None => Command::new(program),
    };
    command.args([case, connect_string, argument]).envs(variables.iter().copied());
    let Ended { status, output } = run_with(&library(), &mut command);
    match status {
        Some(status) => assert!(status.success(), "{case}: {status}\n{output}"),
        None => panic!("{case}: it hangs\n{output}"),
    }
    output
}
