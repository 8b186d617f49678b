//! Commands on the embedded server, behind a relay that makes it look like ClickHouse Keeper.

use zookeeper_blocking::testing::Ensemble;

use crate::support::keeper::Keeper;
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
