//! A second signal during the clean-up. `timeout` sends one at once, and an impatient user later.

use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use crate::copies::proxy_for;
use crate::support::process::signal;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;
use crate::terminal::Terminal;

/// Sends SIGTERM to `$pid` twice, so that the two signals do not merge.
const TERM_TWICE: &str = r#"kill $pid; while [[ $(</proc/$pid/status) = *ShdPnd:?0000000000004000* ]]; do :; done; kill $pid"#;

/// Starts an import, and holds its replies while the ACL of /s is wider than in the export.
fn stalled_import(terminal: &Terminal) -> (Child, Proxy) {
    terminal.shows(
        r#"$ (echo '{"path":"/s","acl":"world:anyone:ra"}'; seq -f '{"path":"/s/%05.0f"}' 30000) >$TMP/s"#,
    );
    let (proxy, connect) = proxy_for(terminal);
    // The first transaction lets the server catch up.
    proxy.once(Way::ToClient, Pick::Op(op::MULTI), 2, Act::Hold);
    let mut command = terminal.command("exec zkctl import $TMP/s");
    let import = command.env("ZKCTL_CONNECT", connect).stderr(Stdio::null()).spawn();
    proxy.wait_caught(1);
    terminal.shows("$ zkctl acl get /s | wc -l\n2");
    (import.expect("a shell"), proxy)
}

#[test]
fn repeated_signal_leaves_no_widened_acl() {
    let terminal = Terminal::new();
    let (mut import, proxy) = stalled_import(&terminal);
    terminal.shows(&format!("$ pid={}; {TERM_TWICE}", import.id()));
    proxy.release(Way::ToClient);
    assert_eq!(import.wait().expect("it ends").code(), Some(143));
    terminal.shows("$ zkctl acl get /s\nworld:anyone:ra");
}

#[test]
fn two_signals_at_once_leave_no_waiter_in_the_lock() {
    // A stopped process gets both signals when it continues.
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -c 'for _ in 1 2 3 4 5; do zkctl lock /l -- true & zkctl wait /l --children 2; for signal in STOP TERM HUP CONT; do kill -$signal $!; done; wait $!; zkctl ls /l | wc -l; done' </dev/null | uniq
        1
        "#,
    );
}

#[test]
fn signal_after_a_second_skips_the_clean_up() {
    let terminal = Terminal::new();
    let (mut import, _proxy) = stalled_import(&terminal);
    let start = Instant::now();
    signal(import.id(), "HUP");
    eventually("it ends", Duration::ZERO, || {
        signal(import.id(), "TERM");
        import.try_wait().expect("our own child").is_some()
    });
    assert!(start.elapsed() >= Duration::from_secs(1));
    // The clean-up would have ended with the code of the first signal.
    assert_eq!(import.wait().expect("it has ended").code(), Some(143));
}
