//! Command lines give the results that they gave with the `zkctl` of the release 31d90d2.
//!
//! `command_lines/31d90d2.txt` has the lines and their recorded results.
//! `command_lines/exceptions.txt` has the present results of the lines that differ on purpose.
//! Each line runs in bash, in a chroot with the [`NODES`] and a directory with the [`BACKUP`].
//!
//! | a line that begins with | is |
//! |---|---|
//! | `$` | the command line |
//! | `\|` | a line of stdout, in which [`MASKS`] replace what differs between runs |
//! | `\` | a remark that stdout does not end with a newline |
//! | `[` | an exit code other than 0 |
//! | `-`, `+` | a node before and after the line, if it differs: path, data, version, ACL |
//!
//! Messages on stderr may change, and are not compared.
//!
//! To add a line, write it without a result, and run this test with `ZK_TEST_RECORD` set to the
//! directory of the release's `zkctl`. The test then records all results with that program.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{env, fs, thread};

use regex::Regex;
use zookeeper_blocking::{Acl, Client, op};

use crate::fixtures::LONG;
use crate::support::server::{Server, temporary_directory};

#[test]
#[ignore = "takes long; use scripts/test"]
fn command_lines_give_the_results_of_the_release() {
    if let Some(release) = env::var_os("ZK_TEST_RECORD") {
        record(Path::new(&release));
    }
    let table = read(TABLE);
    let exceptions = read(EXCEPTIONS);
    let program = Path::new(env!("CARGO_BIN_EXE_zkctl"));
    let outcomes = run_all(&table, program.parent().unwrap());
    let mut differences = String::new();
    for (case, Outcome { result, stderr }) in table.iter().zip(outcomes) {
        let exception = exceptions.iter().find(|exception| exception.line == case.line);
        let Case { line, result: expected, .. } = exception.unwrap_or(case);
        if result != *expected {
            differences += &format!("\n$ {line}\n{result}expected:\n{expected}stderr:\n{stderr}");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn each_exception_differs_from_a_recorded_line_and_is_in_the_guide() {
    let table = read(TABLE);
    let guide = GUIDE_PAGES.map(|page| fs::read_to_string(page).unwrap()).concat();
    for Case { comments, line, result } in read(EXCEPTIONS) {
        let recorded = table.iter().find(|case| case.line == line);
        let recorded = recorded.unwrap_or_else(|| panic!("the table lacks {line}"));
        assert_ne!(recorded.result, result, "{line} needs no exception");
        let quote = comments.lines().find_map(|comment| comment.strip_prefix("# upgrading: "));
        let quote = quote.unwrap_or_else(|| panic!("{line} does not quote the guide"));
        assert!(guide.contains(quote), "guide::upgrading lacks {quote:?}");
    }
}

struct Case {
    /// The comments and the empty lines before it.
    comments: String,
    line: String,
    result: String,
}

fn read(file: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    let mut comments = String::new();
    for text in fs::read_to_string(file).unwrap().lines() {
        if let Some(line) = text.strip_prefix("$ ") {
            let comments = std::mem::take(&mut comments);
            cases.push(Case { comments, line: line.to_owned(), result: String::new() });
        } else if text.is_empty() || text.starts_with('#') {
            comments += &format!("{text}\n");
        } else {
            cases.last_mut().expect("a command line before a result").result +=
                &format!("{text}\n");
        }
    }
    assert!(!cases.is_empty(), "{file} has no command lines");
    cases
}

fn record(programs: &Path) {
    assert!(programs.is_absolute() && programs.join("zkctl").is_file(), "ZK_TEST_RECORD");
    let table = read(TABLE);
    let mut text = String::new();
    for (case, outcome) in table.iter().zip(run_all(&table, programs)) {
        text += &format!("{}$ {}\n{}", case.comments, case.line, outcome.result);
    }
    fs::write(TABLE, text).unwrap();
}

struct Outcome {
    result: String,
    stderr: String,
}

/// Runs the lines with the `zkctl` in the directory `programs`.
fn run_all(cases: &[Case], programs: &Path) -> Vec<Outcome> {
    let server = Server::start();
    let servers = server.connect_string();
    let client = Client::builder(&servers).connect_timeout(LONG).connect().unwrap();
    let client = client.with_timeout(LONG);
    client.add_auth("digest", "super:test").unwrap();
    let mut path = OsString::from(programs);
    path.push(":");
    path.push(env::var_os("PATH").unwrap());
    let runner = Runner { servers, client, path, directory: temporary_directory() };

    let numbered: Vec<_> = cases.iter().enumerate().collect();
    let run_part = |part: &[(usize, &Case)]| -> Vec<Outcome> {
        part.iter().map(|(number, case)| runner.run(*number, &case.line)).collect()
    };
    thread::scope(|scope| {
        let parts = numbered.chunks(cases.len().div_ceil(THREADS));
        let threads: Vec<_> = parts.map(|part| scope.spawn(|| run_part(part))).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

struct Runner {
    servers: String,
    /// It may read all nodes.
    client: Client,
    /// The value of `$PATH`.
    path: OsString,
    directory: PathBuf,
}

impl Runner {
    fn run(&self, number: usize, line: &str) -> Outcome {
        let chroot = format!("/line-{number:03}");
        self.client.ensure_path(&chroot).unwrap();
        let client = self.client.with_chroot(&chroot).unwrap();
        create_nodes(&client);
        let directory = self.directory.join(number.to_string());
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("backup.jsonl"), BACKUP).unwrap();

        let before = describe_nodes(&client);
        let mut command = Command::new("timeout");
        command.args(["5m", "bash", "-o", "pipefail", "-c", line]).stdin(Stdio::null());
        command.current_dir(&directory).env_clear().env("PATH", &self.path).env("HOME", &directory);
        command.env("ZKCTL_CONNECT", format!("{}{chroot}", self.servers));
        let output = command.env("ZKCTL_TIMEOUT", "2m").output().unwrap();
        let after = describe_nodes(&client);

        let mut result = describe_stdout(&output.stdout);
        if !output.status.success() {
            result += &format!("[{}]\n", output.status.code().expect("an exit code"));
        }
        result += &describe_changes(&before, &after);
        Outcome { result, stderr: String::from_utf8_lossy(&output.stderr).into_owned() }
    }
}

fn create_nodes(client: &Client) {
    let mut transaction = client.transaction();
    for &(path, data, acl) in NODES {
        let acl = acl.split(',').map(|entry| entry.parse::<Acl>().unwrap());
        let create = op::Create::new(path).acl(acl);
        transaction = transaction.op(match data {
            Some(data) => create.data(data),
            None => create.null_data(),
        });
    }
    transaction.commit().unwrap();
}

/// Returns a line for each node, by its path.
fn describe_nodes(client: &Client) -> BTreeMap<String, String> {
    let describe = |path: String| {
        let (data, stat) = client.call(op::GetDataOrNull::new(&path)).unwrap();
        let data = data.map_or_else(|| "null".into(), |data| format!("<{}>", escape(&data)));
        let (acl, _) = client.get_acl(&path).unwrap();
        let acl: Vec<String> = acl.iter().map(Acl::to_string).collect();
        let line = format!("{path} {data} v{} {}", stat.version, acl.join(","));
        (path, mask(line.trim_end_matches(OPEN).trim_end()))
    };
    client.walk("/").paths().map(|path| describe(path.unwrap())).collect()
}

fn describe_changes(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> String {
    let mut changes = String::new();
    for (sign, nodes, others) in [('-', before, after), ('+', after, before)] {
        for (path, line) in nodes {
            if others.get(path) != Some(line) {
                changes += &format!("{sign} {line}\n");
            }
        }
    }
    changes
}

fn describe_stdout(stdout: &[u8]) -> String {
    let mut text = String::new();
    for line in stdout.split_inclusive(|byte| *byte == b'\n') {
        text += &match line.strip_suffix(b"\n") {
            Some(line) => format!("|{}\n", mask(&escape(line))),
            None => format!("|{}\n\\ no newline\n", mask(&escape(line))),
        };
    }
    text
}

/// Writes backslashes, control characters and invalid bytes as Rust does.
fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for ch in chunk.valid().chars() {
            if ch == '\\' || ch.is_control() {
                text.extend(ch.escape_default());
            } else {
                text.push(ch);
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}

fn mask(text: &str) -> String {
    static REGEXES: LazyLock<Vec<Regex>> =
        LazyLock::new(|| MASKS.iter().map(|(regex, _)| Regex::new(regex).unwrap()).collect());
    let mut text = text.to_owned();
    for (regex, (_, name)) in REGEXES.iter().zip(MASKS) {
        text = regex.replace_all(&text, *name).into_owned();
    }
    text
}

const MASKS: &[(&str, &str)] = &[
    (r"127\.0\.0\.1:[0-9]+", "ADDRESS"),
    (r"/line-[0-9]{3}", "/CHROOT"),
    (r"0x[1-9a-f][0-9a-f]*", "HEX"),
    (r"[0-9a-f]{32}|[0-9a-f]{8}-[0-9a-f-]{27}", "UUID"),
    (r"[0-9-]{10}T[0-9:.]+Z", "TIME"),
    (r"[0-9]{13}", "MILLISECONDS"),
];

/// The path, the data and the ACL of the nodes with which each line starts.
const NODES: &[(&str, Option<&[u8]>, &str)] = &[
    ("/app", Some(b"top"), OPEN),
    ("/app/bin", Some(b"\xff\0"), OPEN),
    ("/app/db", Some(b""), OPEN),
    ("/app/db/host", Some(b"db1"), OPEN),
    ("/app/db/port", Some(b"5432"), OPEN),
    ("/app/motd", Some("it's \"on\"\né\n".as_bytes()), OPEN),
    ("/app/null", None, OPEN),
    ("/app/rules", Some(b"r"), "world:anyone:r,ip:127.0.0.1:cdrwa"),
    ("/live", Some(b""), OPEN),
    ("/live/host", Some(b"db0"), OPEN),
    ("/live/old", Some(b"x"), OPEN),
];

/// The file `backup.jsonl`: the release's export of `/app`.
const BACKUP: &str = r#"{"path":"/app","data":"top"}
{"path":"/app/bin","data_b64":"/wA="}
{"path":"/app/db","data":""}
{"path":"/app/db/host","data":"db1"}
{"path":"/app/db/port","data":"5432"}
{"path":"/app/motd","data":"it's \"on\"\né\n"}
{"path":"/app/null"}
{"path":"/app/rules","data":"r","acl":"world:anyone:r,ip:127.0.0.1:cdrwa"}
"#;

/// A node's line leaves this ACL out.
const OPEN: &str = "world:anyone:cdrwa";

const THREADS: usize = 4;

const GUIDE_PAGES: [&str; 2] = [
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/guide/upgrading.md"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/guide/upgrading_from_0_1_0.md"),
];
const TABLE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases/command_lines/31d90d2.txt");
const EXCEPTIONS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases/command_lines/exceptions.txt");
