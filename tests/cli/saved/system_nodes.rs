//! The writes after which a server would not start again.

use crate::support::server::Server;
use crate::terminal::Terminal;

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn server_survives_every_way_to_write_a_quota() {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    terminal.shows(
        r#"
        $ for path in /a '/ ' /zookeeper_limits2 /zookeeper2; do zkctl create "$path"; done >$TMP/out
        $ zkctl quota set / -n 1000
        zkctl: /: the root cannot have a quota: the servers would not start again
        [2]
        $ zkctl setquota -n 1000 /
        zkctl: /: the root cannot have a quota[..]
        [2]
        $ zkctl delquota -n / 2>$TMP/out; zkctl quota rm /
        [1]
        $ for path in '/ ' /zookeeper_limits2 /zookeeper/quota /a/zookeeper_stats; do zkctl quota set "$path" -n 1; done
        zkctl: / : servers would take this path for the root, which cannot have a quota
        zkctl: /zookeeper_limits2: servers would take this name for a part of a quota
        zkctl: /zookeeper/quota: the nodes of the quotas cannot have a quota
        zkctl: /a/zookeeper_stats: servers would take this name for a part of a quota
        [2]
        $ zkctl ls /zookeeper/quota
        $ zkctl -z $ZKCTL_CONNECT/zookeeper create /quota/zookeeper_limits count=1,bytes=1
        zkctl: [..]the root cannot have a quota[..]
        [2]
        $ echo create /zookeeper/quota/zookeeper_limits count=1,bytes=1 | zkctl txn
        zkctl: [..]the root cannot have a quota[..]
        [2]
        $ zkctl cp /a /zookeeper/quota/zookeeper_limits 2>&1 | grep -om1 'the root cannot have a quota'
        the root cannot have a quota
        $ echo '{"path":"/zookeeper/quota/zookeeper_limits"}' | zkctl import - 2>&1 | grep -om1 'the root cannot have a quota'
        the root cannot have a quota
        $ zkctl create /zookeeper2/zookeeper_limits
        zkctl: [..]stop for good when it is deleted
        [2]
        $ zkctl -z $ZKCTL_CONNECT/a quota set / -n 3000000000
        $ echo count=1,bytes=1 | zkctl set /zookeeper/quota/a/zookeeper_stats -
        zkctl: [..]a quota that they cannot read[..]
        [2]
        $ zkctl set /zookeeper/quota/a/zookeeper_limits count=7,bytes=-1 && zkctl create /a/b
        /a/b
        "#,
    );
    server.restart();
    terminal.shows("$ zkctl quota get /a --format '{used} {limit}' | head -1\n2 7");
}
