//! The formats in which commands take and print nodes: JSON, base64, metadata and zero bytes.

use crate::terminal::Terminal;

/// Returns a terminal with `/db/host`, `/db/port`, `/live/host` and `/live/old`.
fn terminal() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows(
        "$ printf 'create -p %s\\n' '/db/host db1' '/db/port 5432' '/live/host db0' '/live/old x' | zkctl batch >/dev/null",
    );
    terminal
}

#[test]
fn reads_add_the_metadata_or_separate_by_zero_bytes() {
    terminal().shows(
        r#"
        $ zkctl ls -s /db | sed -n '1,3p;$p'
        host
        port
        cZxid = 0x[..]
        numChildren = 2
        $ zkctl get -s /db/host | sed -n '1,2p;$p'
        db1
        cZxid = 0x[..]
        numChildren = 0
        $ zkctl ls -0 /db | tr '\0' ,
        host,port,
        $ zkctl find --regex 'b/.*t$' -0 | tr '\0' ,
        /db/host,/db/port,
        "#,
    );
}

#[test]
fn reads_print_json() {
    terminal().shows(
        r#"
        $ zkctl stat --json /db
        {"path":"/db","stat":{"czxid":[..],"version":0,"cversion":2,"aversion":0,"ephemeral_owner":"0x0","data_length":0,"num_children":2}}
        $ zkctl find --json /live -n old
        {"path":"/live/old","stat":{"czxid":"0x[..]","data_length":1,"num_children":0}}
        $ zkctl du -c -n 2 -L 1 --json /db
        {"bytes":7,"nodes":3,"path":"/db"}
        {"bytes":[..],"nodes":1,"path":"/db/[..]"}
        zkctl: not shown: 1 smaller (see -n)
        $ zkctl env /db -p my_ -k --json
        {"name":"my_host","value":"db1"}
        {"name":"my_port","value":"5432"}
        "#,
    );
}

#[test]
fn writes_take_base64_a_version_and_other_modes() {
    terminal().shows(
        r#"
        $ zkctl create -p /a/b/c --json
        {"path":"/a/b/c"}
        $ zkctl create --base64 /binary /wA= && zkctl get -b /binary
        /binary
        /wA=
        $ zkctl create -c /container
        /container
        $ zkctl rm -v 3 /live/old
        zkctl: /live/old: somebody else has changed the node: its version differs
        [6]
        $ zkctl rm -v 0 /live/old && zkctl ls /live
        host
        "#,
    );
}

#[test]
fn copies_print_their_plans_and_take_what_get_prints() {
    terminal().shows(
        r#"
        $ zkctl cp -rfn /db /live 2>/dev/null
        ~ /live/host (data)
        + /live/port
        $ zkctl mirror -n --json /db /live 2>/dev/null
        {"path":"/live/host","change":"changed","fields":["data"]}
        {"path":"/live/old","change":"removed"}
        {"path":"/live/port","change":"added"}
        $ zkctl acl set /db/host world:anyone:ra && zkctl mirror -y --no-acl /db/host /live/old 2>/dev/null
        $ zkctl get -n /live/old && zkctl acl get /live/old
        db1
        world:anyone:cdrwa
        $ zkctl --json get /db/port | zkctl import - /port 2>/dev/null && zkctl get /port
        5432
        "#,
    );
}

#[test]
fn watch_prints_the_initial_nodes_with_data_or_as_json() {
    terminal().shows(
        r#"
        $ exec < <(exec zkctl watch -i -d /db); for _ in 1 2 3; do read -r line; echo "$line"; done; zkctl set /db/host db2; head -n 1; kill $!
        exists /db =
        exists /db/host = db1
        exists /db/port = 5432
        changed /db/host = db2
        $ exec < <(exec zkctl watch -i --json /live/old); head -n 1; zkctl rm /live/old; head -n 1; kill $!
        {"event":"exists","path":"/live/old","data":"x","stat":{[..]}}
        {"event":"deleted","path":"/live/old","data":"x","stat":{[..]}}
        "#,
    );
}
