//! Scripts and command lines that were written for zkCli.sh.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::{env, iter};

use zookeeper_blocking::{Client, op, path};

use super::ClosedPort;
use crate::support::server::Server;
use crate::terminal::Terminal;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/lines/zkcli.txt");

/// What zkCli.sh starts, of the same release as the servers. Without JLine, which edits the lines.
fn zkcli() -> Command {
    let debian = |name| PathBuf::from(format!("/usr/share/java/{name}.jar"));
    let jars: Vec<PathBuf> = match env::var_os("ZOOKEEPER_HOME").filter(|home| !home.is_empty()) {
        Some(home) => fs::read_dir(PathBuf::from(home).join("lib"))
            .expect("a release")
            .map(|entry| entry.expect("a release"))
            .filter(|entry| !entry.file_name().to_string_lossy().starts_with("jline"))
            .map(|entry| entry.path())
            .collect(),
        None => vec![debian("zookeeper")],
    };
    let jars = jars.into_iter().chain(iter::once(debian("commons-cli")));
    let java = env::var_os("JAVA_HOME").filter(|home| !home.is_empty());
    let mut command = Command::new(
        java.map_or_else(|| "java".into(), |home| PathBuf::from(home).join("bin/java")),
    );
    command.args(["-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp"]);
    command.arg(env::join_paths(jars).expect("plain names"));
    command.arg("org.apache.zookeeper.ZooKeeperMain");
    command
}

/// Describes each node by all that does not depend on when it was written.
fn tree(terminal: &Terminal) -> BTreeMap<String, String> {
    let client = Client::connect(&terminal.chroot.connect_string()).expect("a server");
    let (mut nodes, mut paths) = (BTreeMap::new(), vec!["/".to_owned()]);
    while let Some(path) = paths.pop() {
        let (data, stat) = client.call(op::GetDataOrNull::new(&path)).expect("readable");
        let data = data.map(|data| String::from_utf8(data).expect("text"));
        let (acl, _) = client.get_acl(&path).expect("readable");
        let acl: Vec<_> = acl.iter().map(ToString::to_string).collect();
        let versions = (stat.version, stat.cversion, stat.aversion, stat.ephemeral_owner);
        let names = client.get_children(&path).expect("readable");
        paths.extend(names.iter().map(|name| path::join(&path, name)));
        nodes.insert(path, format!("{data:?} {acl:?} {versions:?}"));
    }
    nodes
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn script_leaves_the_same_tree_as_in_the_real_zkcli() {
    let (theirs, ours) = (Terminal::new(), Terminal::new());
    let mut real = zkcli();
    real.args(["-waitforconnection", "-server", &theirs.chroot.connect_string()]);
    let real = real.stdin(File::open(SCRIPT).expect("our file")).output().expect("Java");
    let mut own = ours.command("zkctl -waitforconnection -server $ZKCTL_CONNECT");
    let own = own.stdin(File::open(SCRIPT).expect("our file")).output().expect("a shell");

    let (expected, actual) = (tree(&theirs), tree(&ours));
    assert!(expected.contains_key("/last"), "{}", String::from_utf8_lossy(&real.stderr));
    let differing: Vec<_> = (expected.keys().chain(actual.keys()))
        .map(|path| (path, expected.get(path), actual.get(path)))
        .filter(|(_, expected, actual)| expected != actual)
        .collect();
    assert!(differing.is_empty(), "{differing:#?}\n{}", String::from_utf8_lossy(&own.stderr));

    for (name, output) in [("zkCli.sh", real.stdout), ("zkctl", own.stdout)] {
        let output = String::from_utf8_lossy(&output);
        for line in [
            r#"{"version":1,"config":{"cleanup.policy":"compact"}}"#,
            "[0000000002, gone-0000000003, item-0000000000, item-0000000001]",
        ] {
            assert!(output.contains(&format!("{line}\n")), "{name} lacks {line}:\n{output}");
        }
    }
}

#[test]
fn next_line_makes_up_only_for_a_refusal_by_the_server() {
    Terminal::new().shows(
        r"
        $ printf 'create /a 1\ncreate /a 2\nget /a\nget /a\n' | zkctl -server $ZKCTL_CONNECT
        /a
        zkctl: line 2: /a: the node exists already
        1
        1
        $ printf 'set /a b c\nget /b\nquit\n' | zkctl -z $ZKCTL_CONNECT
        zkctl: line 1: ignoring 1 word at the end, as zkCli.sh does
        zkctl: line 2: /b: no such node
        [3]
        $ printf 'rmr /a\nrm /a\nclose\nconnect\nls /\n' | zkctl zkcli
        zkctl: line 1: zkCli.sh has dropped rmr, and zkctl lacks it too: use deleteall
        zkctl: line 2: zkCli.sh has no command 'rm'; `zkctl batch` runs those of zkctl
        [a]
        [2]
        $ zkctl 2>&1 </dev/null | head -1
        Apache ZooKeeper from the command line: [..]
        ",
    );
}

#[test]
fn lines_after_a_failed_connect_do_not_reach_the_old_servers() {
    let port = ClosedPort::new();
    let closed = port.address();
    Terminal::new().shows(&format!(
        r"
        $ for how in zkcli 'batch -k'; do printf 'connect {closed}\ncreate /a\n' | zkctl --timeout 100ms $how; done; zkctl ls /
        zkctl: line 1: cannot connect: [..]
        zkctl: line 1: cannot connect: [..]
        zkctl: line 2: cannot connect: [..]
        "
    ));
}

#[test]
fn delete_and_deleteall_refuse_the_paths_that_zkcli_refuses() {
    Terminal::new().shows(
        r"
        $ zkctl create -p /app/b/c
        /app/b/c
        $ zkctl deleteall /app/$EMPTY
        zkctl: /app/: the path must not end with /, as in zkCli.sh
        [2]
        $ for path in /app//b /app/b/.. /app/. app; do zkctl deleteall $path; done
        zkctl: /app//b: the path must not have an empty name, as in zkCli.sh
        zkctl: /app/b/..: the path must not have . or .. as a name, as in zkCli.sh
        zkctl: /app/.: the path must not have . or .. as a name, as in zkCli.sh
        zkctl: app: the path must begin with /, as in zkCli.sh
        [2]
        $ zkctl delete /app/b/; for how in batch txn shell; do echo delete /app/b/c/ | zkctl $how; done
        zkctl: /app/b/: the path must not end with /, as in zkCli.sh
        zkctl: line 1: /app/b/c/: the path must not end with /, as in zkCli.sh
        zkctl: line 1: /app/b/c/: the path must not end with /, as in zkCli.sh
        zkctl: line 1: /app/b/c/: the path must not end with /, as in zkCli.sh
        [2]
        $ printf 'cd /app\ndeleteall b/\ndelete b/c\n' | zkctl shell
        zkctl: line 2: /app/b/: the path must not end with /, as in zkCli.sh
        [2]
        $ zkctl rm /app/b && zkctl rm -r /app && zkctl ls /
        ",
    );
}

#[test]
fn delete_takes_a_relative_path() {
    Terminal::new().shows(
        r"
        $ printf 'create -p /app/%s\n' a b c d e f tmp | zkctl batch > /dev/null
        $ zkctl delete app/a && zkctl delete ./app/b && echo 'delete app/c' | zkctl batch && echo 'delete app/d' | zkctl txn
        rm /app/d
        $ printf 'cd /app/tmp\ndelete ../e\n' | zkctl shell
        $ zkctl delete -r app/$EMPTY; echo 'delete app//f' | zkctl txn
        zkctl: app/: the path must not have an empty name
        zkctl: line 1: app//f: the path must not have an empty name
        [2]
        $ echo 'delete app/f' | zkctl zkcli
        zkctl: line 1: app/f: the path must begin with /, as in zkCli.sh
        [2]
        $ zkctl ls /app
        f
        tmp
        ",
    );
}

#[test]
fn deleteall_refuses_the_root_of_the_servers() {
    let server = Server::start();
    Terminal::on(server.connect_string()).shows(
        "
        $ zkctl create -p /a/b && zkctl deleteall /$EMPTY
        /a/b
        zkctl: deleteall does not delete all nodes; `rm -r --no-preserve-root /` does
        [2]
        $ zkctl -z $ZKCTL_CONNECT/a deleteall / && zkctl ls -R /a
        /a
        ",
    );
}

#[test]
fn old_forms_and_commands_of_the_prompt_work_on_the_command_line() {
    Terminal::new().shows(
        r"
        $ zkctl create /a 1 && zkctl create /1
        /a
        /1
        $ zkctl set /a 2 0 && zkctl get -n /a true && zkctl ls /a false && zkctl stat /a watch | grep dataV
        2
        dataVersion = 1
        $ zkctl set /a 3 0; zkctl delete /a 0
        zkctl: /a: somebody else has changed the node: its version differs
        zkctl: /a: somebody else has changed the node: its version differs
        [6]
        $ zkctl delete /a 1 && zkctl ls /
        1
        $ zkctl -server $ZKCTL_CONNECT version && zkctl help | head -1 && zkctl help acl get | head -1
        zkctl [..]
        Apache ZooKeeper from the command line: [..]
        Print the entries, one per line
        $ zkctl addauth digest me:secret
        error: addauth is a line of `zkctl shell` or `zkctl batch`; elsewhere, authenticate with --auth-file or $ZKCTL_AUTH
        [2]
        ",
    );
}

#[test]
fn added_watch_prints_changes_while_the_next_lines_run() {
    Terminal::new().shows(
        r"
        $ lines() { printf 'addWatch /a\ncreate /a\nset /a 1\n'; timeout 20 sh -c 'until grep -qs changed $TMP/out; do sleep 0.05; done'; printf 'removewatches /a\nrm /a\nls /\n'; }; lines | timeout 30 zkctl shell >$TMP/out && sort $TMP/out
        /a
        changed /a
        created /a
        ",
    );
}

#[test]
fn misspelt_modes_of_watches_get_a_warning() {
    Terminal::new().shows(
        r"
        $ printf 'addWatch -m %s /a\n' persistent PERSISTENT_RECURSIVE PERSISTANT | zkctl zkcli
        zkctl: the mode PERSISTANT is neither PERSISTENT nor PERSISTENT_RECURSIVE, so the watch is recursive
        $ zkctl addWatch -m PERSISTANT --restart /a -- true
        zkctl: the mode PERSISTANT is neither [..]
        $ printf 'printwatches %s\n' on off ON | zkctl zkcli
        zkctl: printwatches ON is neither on nor off, so it means off
        ",
    );
}
