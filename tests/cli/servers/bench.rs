//! `bench` counts what the server has done, and limits the size of its data.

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

#[test]
fn size_above_the_request_limit_is_refused_before_connecting() {
    let terminal = Terminal::new();
    let proxy = Proxy::start(terminal.chroot.server().address());
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!(
        "
        $ zkctl -z {servers} bench -s 1M
        zkctl: --size is above the limit of 1048575 bytes; see --max-buffer
        [2]
        $ zkctl -z {servers} --max-buffer 2M bench -s 3M
        zkctl: --size is above the limit of 2097152 bytes; see --max-buffer
        [2]
        "
    ));
    assert_eq!(proxy.counts().connections, 0);
}

#[test]
fn help_warns_that_a_large_size_can_end_a_server() {
    Terminal::new().shows("$ zkctl bench --help | grep -o heap\nheap");
}
