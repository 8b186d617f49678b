//! Queues that an operator has protected.

use zookeeper_blocking::digest_id;

use crate::terminal::Terminal;

/// Returns a terminal in which `/jobs` admits the user `ops`, and gives `app` these permissions.
fn with_protected_queue(permissions: &str) -> Terminal {
    let terminal = Terminal::new();
    let [ops, app] = ["ops", "app"].map(|user| digest_id(user, "secret"));
    terminal.shows(&format!(
        "
        $ cd $TMP; for user in ops app; do echo digest:$user:secret >$user; done
        $ echo digest:{ops}:cdrwa,digest:{app}:{permissions} >$TMP/acl; zkctl queue put /jobs first; zkctl queue take /jobs
        first
        $ zkctl --auth-file $TMP/ops acl set -R /jobs $(cat $TMP/acl) >/dev/null 2>&1
        "
    ));
    terminal
}

#[test]
fn stranger_can_neither_read_change_take_nor_delete_a_job_even_after_a_move() {
    with_protected_queue("cr").shows(
        "
        $ zkctl --auth-file $TMP/ops queue put /jobs secret
        $ item=/jobs/entries/entry-100-0000000001; for words in \"get $item\" \"set $item x\" 'queue take -n /jobs'; do zkctl $words 2>/dev/null; echo $?; done | xargs
        7 7 7
        $ zkctl --auth-file $TMP/ops queue move /jobs /dead; zkctl rm /dead/entries/entry-100-0000000000 2>/dev/null
        /jobs/entries/entry-100-0000000001
        [7]
        $ zkctl --auth-file $TMP/ops queue take -n /dead
        secret
        ",
    );
}

#[test]
fn put_that_cannot_see_the_acl_says_what_to_pass() {
    with_protected_queue("cr").shows(
        "
        $ zkctl --auth-file $TMP/app queue put /jobs secret
        zkctl: /jobs/entries: the queue is protected, but you cannot see its ACL; [..] --acl
        [7]
        $ zkctl --auth-file $TMP/app queue put --acl $(cat $TMP/acl) /jobs secret; zkctl get /jobs/entries/entry-100-0000000001 2>/dev/null
        [7]
        $ zkctl --auth-file $TMP/ops queue take -n /jobs
        secret
        ",
    );
}

#[test]
fn take_says_why_a_failed_item_stays_first() {
    with_protected_queue("cdrw").shows(
        "
        $ zkctl --auth-file $TMP/ops queue put /jobs bad good; zkctl --auth-file $TMP/app queue take /jobs -- false
        zkctl: the item is not requeued: [..]ADMIN[..]
        [1]
        $ zkctl --auth-file $TMP/ops queue take /jobs -- false; zkctl --auth-file $TMP/app queue take -n /jobs
        good
        ",
    );
}

#[test]
fn worker_without_admin_requeues_and_moves_items_if_it_names_the_acl() {
    with_protected_queue("cdrw").shows(
        "
        $ zkctl --auth-file $TMP/ops queue put /jobs bad good; zkctl --auth-file $TMP/app queue take --acl $(cat $TMP/acl) /jobs -- false
        [1]
        $ zkctl --auth-file $TMP/app queue move --acl $(cat $TMP/acl) --max 1 /jobs /dead
        /jobs/entries/entry-100-0000000002
        $ zkctl queue take -n /dead 2>/dev/null || zkctl --auth-file $TMP/ops queue take -n /dead
        good
        ",
    );
}

#[test]
fn queues_own_acl_serves_a_worker_without_write() {
    with_protected_queue("cdr").shows(
        "
        $ zkctl --auth-file $TMP/ops queue put /jobs inherited; zkctl --auth-file $TMP/app queue put --acl $(cat $TMP/acl) /jobs named good
        $ for n in 1 2; do zkctl --auth-file $TMP/app queue take --acl $(cat $TMP/acl) /jobs -- false; done
        [1]
        $ zkctl --auth-file $TMP/app queue take -n /jobs
        good
        ",
    );
}

#[test]
fn move_with_a_named_acl_protects_an_open_item_and_leaves_its_source_open() {
    with_protected_queue("cdrw").shows(
        "
        $ zkctl queue put /inbox 1 2; zkctl rm /inbox/taken; zkctl --auth-file $TMP/app queue move --acl $(cat $TMP/acl) --max 1 /inbox /jobs
        /inbox/entries/entry-100-0000000000
        $ zkctl set /jobs/entries/entry-100-0000000001 other 2>/dev/null
        [7]
        $ zkctl queue take -n /inbox
        2
        ",
    );
}
