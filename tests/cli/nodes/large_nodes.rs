//! Nodes above 1 MiB, on servers whose `jute.maxbuffer` allows them.

use std::fs;
use std::sync::OnceLock;

use crate::support::server::{Options, Server};
use crate::terminal::Terminal;

/// A terminal with 2 MB in `$TMP/big`, and with an export of such a node in `$TMP/big.jsonl`.
fn with_files(terminal: Terminal) -> Terminal {
    let data = "x".repeat(2_000_000);
    fs::write(terminal.directory.join("big"), &data).unwrap();
    let line = format!("{{\"path\":\"/big\",\"data\":\"{data}\"}}\n");
    fs::write(terminal.directory.join("big.jsonl"), line).unwrap();
    terminal
}

/// Such a terminal for a server that takes 10 MiB.
fn on_large_server() -> Terminal {
    static SERVER: OnceLock<Server> = OnceLock::new();
    let start = || Server::with(&Options::new().flag("-Djute.maxbuffer=10485760"));
    with_files(Terminal::on(SERVER.get_or_init(start).connect_string()))
}

#[test]
fn error_says_how_to_raise_the_limit() {
    with_files(Terminal::new()).shows(
        "
        $ zkctl create /big @$TMP/big
        zkctl: create /big[..]: the request has [..] bytes; the limit is 1048575. If the servers' jute.maxbuffer is larger, raise it with --max-buffer SIZE, or with max_buffer in the profile
        [2]
        $ zkctl import $TMP/big.jsonl 2>&1 | grep -c -e --max-buffer
        1
        ",
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn copies_name_the_size_if_the_server_has_a_lower_limit() {
    with_files(Terminal::new()).shows(
        "
        $ cd $TMP; mkdir set; cp big set; echo 1 >set/a; echo 2 >set/z
        $ cd $TMP; zkctl --max-buffer 30M cp -r @set /set
        zkctl: [..] has 2000[..] bytes, which may exceed the server's `jute.maxbuffer`[..]
        [8]
        $ cd $TMP; zkctl --max-buffer 30M mirror @set /mirror
        zkctl: [..] has 2000[..] bytes, which may exceed the server's `jute.maxbuffer`[..]
        [8]
        $ cd $TMP; zkctl --max-buffer 30M import big.jsonl
        zkctl: big.jsonl: it cannot be checked whether this file is complete[..]
        zkctl: [..] has 2000[..] bytes, which may exceed the server's `jute.maxbuffer`[..]
        [8]
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn option_variable_profile_and_java_file_each_raise_the_limit() {
    on_large_server().shows(
        r#"
        $ cd $TMP; zkctl --max-buffer 10M create /each @big && zkctl get /each | cmp - big
        /each
        $ cd $TMP; ZKCTL_MAX_BUFFER=10485760 zkctl set /each - <big
        $ cd $TMP; echo 'jute.maxbuffer = 0xa00000' >java; zkctl --client-configuration java set /each @big
        $ cd $TMP; mkdir zkctl; printf '[profile.%s]\n%s\n' text 'max_buffer = "10M"' number 'max-buffer = 10485760' java 'client_configuration = "java"' wrong 'max_buffer = true' >zkctl/config.toml
        $ cd $TMP; for profile in text number java wrong; do XDG_CONFIG_HOME=$TMP zkctl --profile $profile set /each @big; done
        zkctl: [..]/config.toml: line 8: expected a size from 1K to below 2G, such as 10M or 10485760
        [2]
        $ cd $TMP; XDG_CONFIG_HOME=$TMP zkctl --profile text --max-buffer 1M set /each @big
        zkctl: [..]; the limit is 1048576. [..]
        [2]
        $ cd $TMP; echo 'set /each @big' | zkctl --max-buffer 10M txn && zkctl --max-buffer 10M queue put /each/queue @big
        set /each
        "#,
    );
}

#[test]
fn java_file_never_lowers_the_limit_or_stops_a_command() {
    Terminal::new().shows(
        r"
        $ cd $TMP; echo jute.maxbuffer=2048 >java; printf %4000d 1 | zkctl --client-configuration java set / -
        $ cd $TMP; echo jute.maxbuffer=large >java; zkctl --client-configuration java get / | wc -c
        zkctl: java: line 1: jute.maxbuffer is ignored: expected a size [..]
        4000
        $ zkctl --client-configuration <(echo zookeeper.ssl.unknown=1) ls /
        zkctl: [..]zookeeper.ssl.unknown: this setting is not supported
        [2]
        ",
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn export_is_restored_at_each_kind_of_location() {
    on_large_server().shows(
        r#"
        $ cd $TMP; mkdir zkctl; printf '[profile.%s]\nconnect = "%s"\n%s\n' plain $ZKCTL_CONNECT '' large $ZKCTL_CONNECT 'max_buffer = "10M"' >zkctl/config.toml
        $ cd $TMP; zkctl --max-buffer 10M import big.jsonl && zkctl export /big >again.jsonl
        ...
        $ cd $TMP; zkctl --max-buffer 10M cp @again.jsonl zk://$ZKCTL_CONNECT/by-url
        ...
        $ cd $TMP; export XDG_CONFIG_HOME=$TMP; zkctl --max-buffer 10M cp /big plain:/by-option && zkctl cp /big large:/by-profile
        ...
        $ cd $TMP; zkctl --max-buffer 10M mv /big /moved
        ...
        $ cd $TMP; for node in by-url by-option by-profile moved; do zkctl get /$node | cmp - big && echo $node; done
        by-url
        by-option
        by-profile
        moved
        "#,
    );
}

#[test]
fn serve_passes_its_limit_on_to_its_import_and_its_command() {
    with_files(Terminal::new()).shows(
        "
        $ cd $TMP; echo jute.maxbuffer=10485760 >zoo.cfg; zkctl serve --config zoo.cfg --import big.jsonl -c 'zkctl get /big | zkctl create /copy -'
        ...
        zkctl: serving on [..]
        /copy
        $ cd $TMP; zkctl serve --config zoo.cfg --max-buffer 3M -c 'echo $ZKCTL_MAX_BUFFER; zkctl create /big @big'
        zkctl: serving on [..]
        3145728
        /big
        ",
    );
}

#[test]
fn node_above_64_mib_is_written_and_read_as_far_as_the_limit_says() {
    // The request of `set` has 22 bytes besides the data.
    Terminal::new().shows(
        "
        $ zkctl serve --max-buffer 65M --tick 10s -c 'export ZKCTL_TIMEOUT=3m; zkctl create /a; head -c $((ZKCTL_MAX_BUFFER - 22)) /dev/zero | zkctl --session-timeout 3m set /a - && zkctl --session-timeout 3m get /a | wc -c; unset ZKCTL_MAX_BUFFER; zkctl --session-timeout 3m get /a'
        zkctl: serving on [..]
        /a
        68157418
        zkctl: [..] at most 67108864; raise it with --max-buffer SIZE, or with max_buffer in the profile
        [2]
        ",
    );
}
