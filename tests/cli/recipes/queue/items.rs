//! `queue list`.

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
fn long_list_has_one_heading_and_all_items_in_their_order() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q $(seq 3000); zkctl queue put /q -p 5 $(seq 3000); zkctl queue list /q >$TMP/list; wc -l <$TMP/list
        6001
        $ tail -n +2 $TMP/list | LC_ALL=C sort -c; zkctl queue list /missing
        PATH  DELIVERIES  SIZE  AGE  SESSION
        ",
    );
}

#[test]
fn list_prints_the_content_of_each_item_on_request() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put /q "$(printf 'two\nlines')"; printf '\377' | zkctl queue put /q -; zkctl queue list --data /q | sed -E 's/ +/ /g' | tr '\\' %
        PATH DELIVERIES SIZE AGE SESSION DATA
        /q/entries/entry-100-0000000000 0 9 [..] - two%nlines
        /q/entries/entry-100-0000000001 0 1 [..] - (1 bytes)
        $ zkctl queue list --data --json /q | cut -d, -f7 | tr '\\' %
        "data":"two%nlines"}
        "data_b64":"/w=="}
        $ printf '\0\1\0\1\1\0\0\0\1a\1\0\0\0\1b\2' | zkctl create -p -s /c/queue- - >/dev/null; zkctl queue list --style curator /c --format '{path} {data}'
        /c/queue-0000000000 a
        /c/queue-0000000000 b
        "#,
    );
}
