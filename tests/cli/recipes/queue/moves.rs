//! `queue move`.

use crate::copies::proxy_for;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn move_keeps_the_order_the_priority_and_the_acl_and_resets_the_deliveries() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put /q b c; zkctl queue put /q -p 5 a; zkctl acl set /q/entries/entry-005-0000000002 world:anyone:rwa
        $ zkctl queue move /q /other --max 1 --json; zkctl acl get /other/entries/entry-005-0000000000
        {"path":"/q/entries/entry-005-0000000002"}
        world:anyone:rwa
        $ zkctl queue move /q /other; zkctl queue move /q /other && zkctl queue list --count /q
        /q/entries/entry-100-0000000000
        /q/entries/entry-100-0000000001
        0
        $ zkctl queue list /other --format '{deliveries}' | xargs; for _ in 1 2 3; do zkctl queue take -n /other; done
        0 0 0
        abc
        $ style='--style curator-id --lock-path /held'; zkctl queue put $style --id 7 /c x; zkctl queue move $style /c /d; zkctl ls /d
        /c/queue-|7|0000000000
        queue-|7|0000000000
        "#,
    );
}

#[test]
fn move_skips_a_held_item_and_goes_on_without_a_reader() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put /q held free; zkctl queue take /q -c 'zkctl queue move /q /other; echo $?'
        /q/entries/entry-100-0000000001
        zkctl: /q: 1 item not moved, since held or not due yet
        1
        $ zkctl queue put /q $(seq 20); exec 3> >(true); wait $!; zkctl queue move /q /other >&3 && zkctl queue list --count /other
        21
        "#,
    );
}

#[test]
fn move_refuses_the_parent_of_the_items_as_its_target() {
    Terminal::new().shows(
        "
        $ zkctl queue put /dead a b; zkctl queue move /dead /jobs/entries
        zkctl: /jobs/entries: a queue keeps its items there; write /jobs
        [2]
        $ zkctl queue move /dead /jobs --max 1 >/dev/null && zkctl queue list --count /jobs
        1
        $ zkctl queue put /log/entries x; zkctl queue move /dead /log/entries >/dev/null
        $ zkctl queue list --count /log/entries
        2
        ",
    );
}

#[test]
fn refused_move_leaves_the_item_in_its_queue() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q item; zkctl queue put --style curator /curator item; zkctl create /closed '' world:anyone:r
        /closed
        $ for words in '/q /q' '/q /other/' '/q /curator' '/curator /other' '--style curator /curator /other' '/q /closed'; do zkctl queue move $words 2>/dev/null; echo $?; done | xargs
        2 2 2 2 2 7
        $ zkctl queue list /curator
        zkctl: /curator: it has items in another layout, which needs --style curator, curator-delay or curator-id
        [2]
        $ zkctl queue take -n /q
        item
        ",
    );
}

#[test]
fn lost_connection_in_a_move_leaves_each_item_in_one_queue() {
    for way in [Way::ToServer, Way::ToClient] {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl queue put /q a b; zkctl queue put /other first");
        let (proxy, connect) = proxy_for(&terminal);
        proxy.once(way, Pick::Op(op::MULTI), 1, Act::LoseAndCut);
        terminal.shows(&format!(
            "
            $ zkctl -z {connect} queue move /q /other >/dev/null && zkctl queue list --count /q
            0
            $ while zkctl queue take -n --newline /other; do :; done | xargs
            first a b
            "
        ));
        proxy.wait_caught(1);
    }
}

#[test]
fn move_takes_chosen_items_and_names_a_missing_item() {
    Terminal::new().shows(
        "
        $ zkctl queue put /dead poison a b; zkctl queue move /dead /jobs --item entry-100-0000000001 /jobs/entries/entry-100-0000000002
        zkctl: /jobs/entries/entry-100-0000000002: this is no item of /dead
        [3]
        $ zkctl queue move /dead /jobs --item $UNSET 2>/dev/null
        [2]
        $ zkctl queue move /dead /jobs --item /dead/entries/entry-100-0000000002 entry-100-0000000001
        /dead/entries/entry-100-0000000001
        /dead/entries/entry-100-0000000002
        $ zkctl queue take -n /dead
        poison
        $ zkctl queue move /dead /jobs; zkctl queue move /daed /jobs
        ",
    );
}

#[test]
fn move_takes_the_items_of_its_start_although_urgent_ones_arrive() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl queue put /dead $(seq 600)");
    let (proxy, connect) = proxy_for(&terminal);
    let mut put = terminal.command("zkctl queue put -p 5 /dead new");
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        assert!(put.status().expect("a shell").success());
    });
    terminal.shows(&format!(
        "
        $ zkctl -z {connect} queue move /dead /jobs >$TMP/moved && wc -l <$TMP/moved; zkctl queue take -n /dead
        600
        new
        "
    ));
}

#[test]
fn move_takes_each_item_of_a_curator_node_and_rejects_another_kind() {
    Terminal::new().shows(
        r#"
        $ printf '\0\1\0\1\1\0\0\0\1a\1\0\0\0\1b\1\0\0\0\1c\2' | zkctl create -p -s /c/queue- -
        /c/queue-0000000000
        $ style='--style curator --lock-path /held'; for max in '--max 1' ''; do zkctl queue move $style /c /d $max | wc -l; done; while zkctl queue take -n $style /d; do :; done
        1
        2
        abc
        $ zkctl queue put --style curator /c x; zkctl queue put --style curator-id --id 7 /ids x
        $ for queues in '/ids /d' '/c /ids'; do zkctl queue move --style curator --lock-path /held $queues; done
        zkctl: /ids/queue-|7|0000000000: this item belongs to another --style
        zkctl: /ids/queue-|7|0000000000: this item belongs to another --style
        [2]
        "#,
    );
}
