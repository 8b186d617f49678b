//! Copies keep the counters of sequential nodes, and say what they cannot keep.

use super::proxy_for;
use crate::support::forge::{AUTO, Forge};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::server::{Options, Server};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn copied_queue_goes_on() {
    Terminal::new().shows(
        "
        $ (for n in 1 2 3 4 5; do echo queue put /q job$n; done; yes queue take /q | head -3) | zkctl batch > /dev/null
        $ zkctl cp -r /q /copy && zkctl export /q | zkctl import - /imported
        zkctl: /copy: 5 created, 0 changed, 0 deleted, 2 sequence counters advanced
        zkctl: /imported: 5 created, 0 changed, 0 deleted, 2 sequence counters advanced
        $ zkctl queue put /copy job6 && zkctl queue put /copy job7 && zkctl queue take /copy
        job4
        $ zkctl create -s /imported/entries/n-
        /imported/entries/n-0000000005
        ",
    );
}

#[test]
fn merge_keeps_a_newer_item_that_has_the_name_of_a_copied_one() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q old1 && zkctl queue put /q old2 && zkctl export /q > $TMP/backup
        $ zkctl rm -r /q && zkctl queue put /q new && zkctl import -qf $TMP/backup
        zkctl: /q/entries/entry-100-0000000000: not copied, since the queue has another item of this name
        [4]
        $ zkctl import -q $TMP/backup /saved && zkctl mv -qf /saved /q
        zkctl: /q/entries/entry-100-0000000000: not copied, since the queue has another item of this name
        zkctl: /saved: not deleted, since the copy is incomplete; mv -f continues
        [4]
        $ zkctl queue take /saved -- zkctl queue put /q - && for n in 1 2 3; do zkctl queue take /q; echo; done
        new
        old2
        old1
        ",
    );
}

#[test]
fn merge_overwrites_other_sequential_nodes_and_a_mirror_replaces_items() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q old && zkctl create -s /q/n- old && zkctl export /q > $TMP/backup
        /q/n-0000000002
        $ zkctl set /q/n-0000000002 new && zkctl import -qf $TMP/backup && zkctl get /q/n-0000000002
        old
        $ zkctl rm -r /q && zkctl queue put /q new && zkctl mirror -q @$TMP/backup /q && zkctl queue take /q
        old
        ",
    );
}

#[test]
fn directory_drops_the_counter_of_a_node_that_was_created_again() {
    Terminal::new().shows(
        "
        $ printf '%s\\n' 'create -p /a/q' 'create /a/q/job' 'rm /a/q/job' | zkctl batch > /dev/null
        $ zkctl mirror /a @$TMP/a/ 2> /dev/null; cat $TMP/a/q/zknode.counter
        1
        $ zkctl rm /a/q; zkctl create /a/q; zkctl mirror -y /a @$TMP/a/ 2> /dev/null; test -f $TMP/a/q
        /a/q
        ",
    );
}

#[test]
fn steps_are_bounded_and_never_taken_twice() {
    let terminal = Terminal::new();
    let (proxy, connect) = proxy_for(&terminal);
    terminal.shows(
        r#"
        $ printf '{"path":"/a","counter":10500,"format":1}\n{"path":"/a/b","counter":7,"count":2}\n' > $TMP/a
        $ zkctl import --counter-steps 10500 $TMP/a
        zkctl: /a: the next sequential child gets the number 1, not 10500 as in the source: --counter-steps 10499 advances it
        zkctl: /a: 2 created, 0 changed, 0 deleted, 1 sequence counter advanced
        "#,
    );
    proxy.once(Way::ToClient, Pick::Op(op::MULTI), 3, Act::LoseAndCut);
    terminal.shows(&format!(
        "
        $ zkctl -z {connect} import $TMP/a && zkctl create -s /a/n- && zkctl create -s /a/b/n- && zkctl ls /a
        zkctl: /a: 0 created, 0 changed, 0 deleted, 1 sequence counter advanced
        /a/n-0000010500
        /a/b/n-0000000007
        b
        n-0000010500
        "
    ));
}

#[test]
fn counter_that_may_not_be_advanced_is_named() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a '' world:anyone:r && echo '{"path":"/a","acl":"world:anyone:r","counter":5,"format":1,"count":1}' | zkctl import -
        /a
        zkctl: /a: the next sequential child gets the number 0, not 5 as in the source: not authorized
        zkctl: /a: 0 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn very_large_counter_and_quotas_are_named() {
    let log = Forge::new().create("/q", b"", AUTO).create("/q/last", b"", 2_147_483_000).finish();
    let server = Server::with(&Options::new().log(log));
    Terminal::on(server.connect_string()).shows(
        r#"
        $ zkctl quota set /q/last -n 10 && zkctl -z $ZKCTL_CONNECT/q export /
        {"path":"/","data":"","counter":2147483000,"format":1,"has_acls":true}
        {"path":"/last","data":"","count":2}
        zkctl: /last: its quota is left out (see `zkctl quota`)
        $ zkctl cp -r /q /copy && zkctl create -s /q/n-
        zkctl: /copy: the next sequential child gets the number 1, not 2147483000 as in the source: --counter-steps 2147482999 advances it
        zkctl: /q/last: its quota is left out (see `zkctl quota`)
        zkctl: /copy: 2 created, 0 changed, 0 deleted
        /q/n-2147483000
        "#,
    );
}

#[test]
fn settings_in_git_can_do_without_counters() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir git; touch git/{a,.DS_Store}; zkctl mirror @git /c
        zkctl: /c/.DS_Store: a file of macOS; leave it out with --exclude .DS_Store, [..]
        zkctl: /c: 3 created, 0 changed, 0 deleted
        $ cd $TMP; rm git/.DS_Store; zkctl rm /c/.DS_Store; zkctl mirror /c @git
        zkctl: git: only 1 sequence counter changed
        zkctl: git: 0 created, 0 changed, 0 deleted
        $ cd $TMP; zkctl mirror /c @git --exclude zknode.counter; zkctl rm $(zkctl create /c/a/x); zkctl mirror /c @git; ls -F git
        zkctl: git: 0 created, 0 changed, 0 deleted
        zkctl: git: 0 created, 0 changed, 0 deleted
        a
        zknode.exclude
        "#,
    );
}

#[test]
fn advice_has_the_sum_of_the_steps() {
    Terminal::new().shows(
        r#"
        $ printf '{"path":"/a","counter":8,"format":1}\n{"path":"/a/b","counter":7,"count":2}\n' > $TMP/a
        $ for options in '13 -n' '14 -n' 5 14; do zkctl import $TMP/a --counter-steps $options; done 2>&1 | grep -E 'all$|advanced'
        zkctl: /a: a sequence counter may stay behind; --counter-steps 14 advances all
        zkctl: a second run with --counter-steps 14 advances all
        zkctl: /a: 0 created, 0 changed, 0 deleted, 2 sequence counters advanced
        "#,
    );
}
