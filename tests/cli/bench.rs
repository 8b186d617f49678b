//! `bench` counts what the server has done.

use crate::support::proxy::Proxy;
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn each_printed_read_reaches_the_server() {
    let terminal = Terminal::new();
    let proxy = Proxy::start(terminal.chroot.server().address());
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    let line =
        format!("zkctl -z {servers} bench -d 300ms -n 100 --format '{{operation}} {{count}}'");
    let output = terminal.command(&line).output().expect("a shell");
    assert!(output.status.success(), "{output:?}");

    let printed = String::from_utf8(output.stdout).expect("text");
    let counts = printed.lines().filter_map(|line| line.strip_prefix("get "));
    let reads: usize = counts.map(|count| count.parse::<usize>().expect("a count")).sum();
    assert_eq!(reads, proxy.counts().to_server.ops[&op::GET_DATA]);
}
