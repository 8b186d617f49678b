//! Commands on the embedded server, behind a relay that makes it look like ClickHouse Keeper.

use zookeeper_blocking::testing::Ensemble;

use crate::support::keeper::Keeper;
use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn trees_are_saved_restored_moved_and_deleted() {
    let server = Ensemble::builder().members(1).start().expect("a loopback port");
    let keeper = Keeper::start(server.members()[0].address());
    Terminal::on(keeper.connect_string()).shows(
        r"
        $ zkctl set --create /app/colour red
        $ zkctl export / >$TMP/all 2>/dev/null && ! grep /keeper $TMP/all
        $ zkctl rm -r --yes /app &>/dev/null && zkctl ls /
        keeper
        zookeeper
        $ zkctl import $TMP/all &>/dev/null && zkctl get /app/colour
        red
        $ zkctl mirror /app @$TMP/app/ &>/dev/null && zkctl mirror @$TMP/app /mirrored &>/dev/null
        $ zkctl cp -r /mirrored /copy &>/dev/null && zkctl mv /copy /moved &>/dev/null
        $ zkctl get /moved/colour
        red
        $ zkctl acl add /app digest:ops:AAAAAAAAAAAAAAAAAAAAAAAAAAA=:r
        zkctl: [..]Keeper may drop world:anyone:cdrwa[..]
        [2]
        $ zkctl acl get /app
        world:anyone:cdrwa
        $ zkctl acl add /moved world:anyone:r && zkctl acl set /app world:anyone:cdrwa,digest:ops:AAAAAAAAAAAAAAAAAAAAAAAAAAA=:r
        ",
    );
    assert_eq!(keeper.fatal_requests(), [0; 0]);
}

#[test]
fn container_is_not_taken_for_an_ephemeral_node() {
    let server = Ensemble::builder().members(1).start().expect("a loopback port");
    let keeper = Keeper::start(server.members()[0].address());
    keeper.add_container("/app");
    keeper.add_container("/app/box");
    Terminal::on(keeper.connect_string()).shows(
        r"
        $ zkctl set --create /app/box/colour red && zkctl stat /app/box | grep Owner
        ephemeralOwner = 0x8000000000000000
        $ zkctl find / --ephemeral
        $ zkctl export / 2>/dev/null | grep -c box/colour
        1
        $ zkctl mirror /app /mirrored &>/dev/null && zkctl get /mirrored/box/colour
        red
        $ zkctl cp -r /app /copy &>/dev/null && zkctl get /copy/box/colour
        red
        $ zkctl mv /app /moved &>/dev/null && zkctl get /moved/box/colour
        red
        ",
    );
}

#[test]
fn owner_shows_the_address_of_a_client() {
    let server = Ensemble::builder().members(1).start().expect("a loopback port");
    let keeper = Keeper::start(server.members()[0].address());
    Terminal::on(keeper.connect_string()).shows(
        r#"
        $ printf '%s\n' 'create -e /mine' "owner --format 'from {address}' /mine" | zkctl batch
        /mine
        from 127.0.0.1:[..]
        "#,
    );
}

/// The job moves from the list that is read last into a list that was read already.
#[test]
fn job_that_moves_during_the_read_is_not_lost_silently() {
    let server = Ensemble::builder().members(1).start().expect("a loopback port");
    let keeper = Keeper::start(server.members()[0].address());
    let proxy = Proxy::start(keeper.connect_string().parse().expect("one address"));
    let terminal = Terminal::on(keeper.connect_string());
    let far = proxy.connect_string();
    let move_job_during_the_read = || {
        terminal.shows(
            "
            $ zkctl rm -rfy /app; zkctl set -c /app/a x; zkctl set -c /app/z/1/2/job work
            $ zkctl mirror -qy /app /standby
            ",
        );
        let mut mover =
            terminal.command(r"printf 'rm /app/z/1/2/job\ncreate /app/a/job work\n' | zkctl txn");
        proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 5, move || {
            assert!(mover.output().expect("a shell").status.success());
        });
    };
    move_job_during_the_read();
    terminal.shows(&format!(
        r#"
        $ zkctl -z {far} export /app >$TMP/out; grep -o 'work\|"in_doubt":1' $TMP/out
        zkctl: /app: this is not one moment, because 1 node changed during the read: /app/z/1/2;[..]
        "in_doubt":1
        "#
    ));
    move_job_during_the_read();
    terminal.shows(&format!(
        "
        $ zkctl mirror -qy zk://{far}/app /standby 2>/dev/null; echo $?; zkctl grep work /standby
        2
        /standby/z/1/2/job: work
        $ zkctl mirror -qy zk://{far}/app /standby && zkctl grep work /standby
        /standby/a/job: work
        "
    ));
    assert_eq!(keeper.fatal_requests(), [0; 0]);
}
