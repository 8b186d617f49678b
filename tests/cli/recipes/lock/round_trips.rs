//! What `lock` sends before it starts its command.

use std::sync::Arc;
use std::time::Duration;

use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn check_of_the_layout_and_watch_of_the_node_share_a_round_trip() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl lock /l -- true");
    let proxy = Arc::new(Proxy::start(terminal.chroot.server().address()));
    // The lock itself sends the first list, the check the second, and the watch the third.
    let observer = Arc::downgrade(&proxy);
    proxy.before(Way::ToClient, Pick::Op(op::GET_CHILDREN), 2, move || {
        let proxy = observer.upgrade().expect("zkctl still runs");
        let is_watch_sent = || proxy.counts().to_server.ops[&op::GET_CHILDREN] >= 3;
        eventually("the watch is sent", Duration::from_secs(5), is_watch_sent);
    });
    let servers = format!("{}{}", proxy.connect_string(), terminal.chroot.path());
    terminal.shows(&format!("$ zkctl -z {servers} lock /l -- true"));
}
