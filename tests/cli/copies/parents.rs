//! The ACLs that zkctl gives the missing parents of a new node, and a copy with `--no-acl`.

use crate::terminal::{Terminal, indented_once};

/// Runs `session` beside the private nodes /safe and /safe/key. `bob` runs zkctl as their owner, and
/// `ann` as another user. `users NODE...` prints the first user in the ACL of each node.
#[track_caller]
fn beside_safe(session: &str) {
    let start = "cd $TMP; bob='env ZKCTL_AUTH=digest:bob:word zkctl'; ann=${bob/bob/ann}; \
        users() { for node; do $bob acl get $node | head -1 | cut -d: -f2; done | xargs; };";
    let nodes =
        "$ for node in /safe /safe/key; do $bob create $node secret auth::cdrwa; done >/dev/null";
    let session = format!("{nodes}\n{}", indented_once(session));
    Terminal::new().shows(&session.replace("$ ", &format!("$ {start} ")));
}

#[test]
fn missing_parents_of_a_protected_node_inherit_the_acl_above_them() {
    beside_safe(
        "
        $ $bob cp -q /safe/key /safe/cp/a/key; $bob mirror -q /safe/key /safe/mirror/key; $bob export /safe/key | $bob import -q - /safe/import/key
        $ $bob create -p /safe/create/key x auth::cdrwa; $bob create -ps /safe/numbers/ x auth::cdrwa
        /safe/create/key
        /safe/numbers/0000000000
        $ $bob mv -q /safe/key /safe/mv/a/key; users /safe/{cp,cp/a,mirror,import,create,numbers,mv,mv/a}
        bob bob bob bob bob bob bob bob
        $ zkctl rm /safe/mv/a/key 2>/dev/null
        [7]
        ",
    );
}

#[test]
fn owner_can_delete_a_node_whose_new_parents_inherit_no_administrator() {
    beside_safe(
        "
        $ zkctl create /t '' world:anyone:cr; $bob create -p /t/create/a/key x auth::cdrwa; $bob create -p /t/no-admin/a/key x auth::cdrw
        /t
        /t/create/a/key
        /t/no-admin/a/key
        $ $bob cp -q /safe/key /t/cp/a/key; $bob mirror -q /safe/key /t/mirror/a/key; $bob export /safe/key | $bob import -q - /t/import/a/key; $bob mv -q /safe/key /t/mv/a/key
        $ for key in /t/{create,no-admin,cp,mirror,import,mv}/a/key; do $ann rm $key 2>/dev/null; echo $?; $bob rm $key ${key%/key}; echo $?; done | xargs
        7 0 7 0 7 0 7 0 7 0 7 0
        $ $ann create /t/create/other; $bob acl set /t/create auth::cdrwa
        /t/create/other
        ",
    );
}

#[test]
fn new_parents_that_inherit_an_administrator_get_no_other() {
    beside_safe(
        "
        $ zkctl create /t '' world:anyone:cr,ip:10.0.0.1:a; $bob create -p /t/a/key x auth::cdrwa; zkctl acl get /t/a
        /t
        /t/a/key
        world:anyone:cr
        ip:10.0.0.1:a
        ",
    );
}

#[test]
fn missing_chroot_of_a_protected_node_inherits_too() {
    beside_safe(
        "
        $ $bob -z $ZKCTL_CONNECT/safe/a/root create -p /b/key x auth::cdrwa; $bob -z $ZKCTL_CONNECT/safe/c/root create -p / x auth::cdrwa
        /b/key
        /
        $ $bob export /safe/key | $bob -z $ZKCTL_CONNECT/safe/d import -q - /key; users /safe/{a,a/root,a/root/b,c,d}
        bob bob bob bob bob
        ",
    );
}

#[test]
fn missing_parents_stay_open_for_an_open_node_and_below_one() {
    beside_safe(
        "
        $ $bob create -p /safe/a/open; $bob cp -q /safe/a/open /safe/b/open; $bob mv -q /safe/a/open /safe/c/open
        /safe/a/open
        $ $bob create -p /d/key x auth::cdrwa; $bob cp -q /d/key /e/key; $bob mv -q /d/key /f/key
        /d/key
        $ users /safe/{a,b,c} /{d,e,f}
        anyone anyone anyone anyone anyone anyone
        ",
    );
}

#[test]
fn acl_that_is_hidden_fails_the_command_only_if_parents_are_missing() {
    beside_safe(
        "
        $ $bob create /tenants '' world:anyone:cr,auth::cdrwa; $ann create /key secret auth::cdrwa
        /tenants
        /key
        $ $ann mv /key /tenants/ann/key
        zkctl: /tenants: a new child would inherit this ACL, whose password hashes only those see who may change it; create /tenants/ann first, or see --auth-file
        [7]
        $ $ann cp /key /tenants/ann/key 2>/dev/null; echo $?; $ann create -p /tenants/ann/key x auth::cdrwa 2>/dev/null; echo $?; zkctl ls /tenants
        7
        7
        $ $ann create -p /tenants/ann '' auth::cdrwa; $ann cp -q /key /tenants/copy; $ann mv -q /key /tenants/ann/key; $ann get /tenants/ann/key
        /tenants/ann
        secret
        ",
    );
}

#[test]
fn copy_without_acls_inherits_if_its_source_is_read_with_credentials() {
    beside_safe(
        r"
        $ $bob cp -q --no-acl /safe/key /safe/copy; $bob mirror -q --no-acl /safe/key /safe/new/mirror
        $ printf 'addauth digest bob:word\ncp -q --no-acl /safe/key /safe/line\n' | zkctl batch; users /safe/{copy,new,new/mirror,line}
        bob bob bob bob
        $ mkdir in; touch in/file; $bob cp -qr --no-acl @in /safe/files; $bob cp -q --no-acl /safe/key /public; users /safe/files /public
        anyone anyone
        $ $bob create /tenants '' world:anyone:cr,auth::cdrwa; $ann cp -q --no-acl /public /tenants/ann
        /tenants
        zkctl: /tenants: a new child would inherit this ACL, [..]; create the child first, [..]
        [7]
        $ $ann create /tenants/ann '' auth::cdrwa; $ann cp -qf --no-acl /public /tenants/ann; $ann get /tenants/ann
        /tenants/ann
        secret
        ",
    );
}
