//! `queue list` and `queue move`.

use crate::copies::proxy_for;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

#[test]
fn list_shows_the_items_in_their_order_with_deliveries_and_holders() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put /q second; zkctl queue put /q -p 5 first; zkctl queue take /q -- ./missing 2>/dev/null; zkctl queue list /q/ | sed -E 's/ +/ /g'
        PATH DELIVERIES SIZE AGE SESSION
        /q/entries/entry-005-0000000001 1 5 [..] -
        /q/entries/entry-100-0000000000 0 6 [..] -
        $ zkctl queue take /q -c 'zkctl queue list --json /q | sed s/$ZKCTL_SESSION_ID/OWN/; zkctl queue list --count /q'
        {"path":"/q/entries/entry-005-0000000001","deliveries":2,"data_length":5,"ctime":"[..]Z","ctime_ms":[..],"session_id":"OWN"}
        {"path":"/q/entries/entry-100-0000000000","deliveries":0,"data_length":6,"ctime":"[..]Z","ctime_ms":[..],"session_id":null}
        2
        $ zkctl --no-writes queue list --count --json /q; zkctl --no-writes queue list --json /missing
        {"count":1}
        "#,
    );
}

#[test]
fn list_claims_no_deliveries_where_nothing_counts_them() {
    Terminal::new().shows(
        r#"
        $ for size in 65536 65537; do head -c $size /dev/zero | zkctl queue put /q$size -; zkctl queue take /q$size -- ./missing 2>/dev/null; zkctl queue list --json /q$size; done | cut -d, -f2
        "deliveries":1
        "deliveries":null
        $ for id in b a; do zkctl queue put --style curator-id --id $id /ids x; done; zkctl queue list --style curator-id --json /ids | cut -d, -f1,2
        {"path":"/ids/queue-|b|0000000000","deliveries":null
        {"path":"/ids/queue-|a|0000000001","deliveries":null
        "#,
    );
}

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
    for nth in 1..=4 {
        let terminal = Terminal::new();
        terminal.shows("$ zkctl queue put /q a b; zkctl queue put /other first");
        let (proxy, connect) = proxy_for(&terminal);
        proxy.once(Way::ToClient, Pick::Op(op::MULTI), nth, Act::LoseAndCut);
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
