//! Nodes that the user may not read. Since 3.8.4 and 3.9.2, servers refuse their `Stat` too.

use crate::terminal::Terminal;

#[test]
fn walks_go_on_after_a_private_node() {
    Terminal::new().shows(
        "
        $ (zkctl create -p /t/a one && zkctl create /t/b '' world:anyone:w && zkctl create /t/c two) >/dev/null
        $ zkctl tree /t
        /t
        ├── a
        ├── b
        zkctl: [..]/t/b: not authorized[..]
        └── c
        [7]
        $ zkctl find /t 2>/dev/null
        /t
        /t/a
        /t/b
        /t/c
        [7]
        $ zkctl find /t --size 1 2>/dev/null
        /t/a
        /t/c
        [7]
        $ zkctl ls -R /t 2>/dev/null
        /t
        /t/a
        /t/b
        /t/c
        [7]
        $ zkctl du /t -L 0 2>/dev/null
               BYTES      NODES  PATH
                   6          4  /t
        [7]
        $ zkctl grep two /t 2>/dev/null
        /t/c: two
        [7]
        ",
    );
}

#[test]
fn grep_does_not_answer_no_after_a_private_node() {
    Terminal::new().shows(
        "
        $ zkctl set -c /t/a one; zkctl grep two /t
        [1]
        $ zkctl create /t/b two world:anyone:w; zkctl grep two /t
        /t/b
        zkctl: [..]/t/b: not authorized[..]
        [7]
        ",
    );
}

#[test]
fn owner_does_not_answer_nobody_after_a_private_node() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /l/a 1; zkctl owner /l
        zkctl: /l: nobody: there is no ephemeral node
        [1]
        $ printf '%s\n' 'create -e /l/holder me world:anyone:w' 'owner /l' | zkctl batch
        /l/holder
        zkctl: [..]/l/holder: not authorized[..]
        [7]
        "#,
    );
}

#[test]
fn private_node_exists() {
    Terminal::new().shows(
        "
        $ zkctl create /p '' world:anyone:w
        /p
        $ zkctl exists /p
        $ zkctl wait /p
        $ true | zkctl create -e /held '' world:anyone:w
        /held
        ",
    );
}
