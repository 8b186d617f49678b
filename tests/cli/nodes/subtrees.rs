//! Commands that read or delete a whole subtree.

use zookeeper_blocking::{Client, CreateMode};

use crate::support::proxy::{Pick, Proxy, Way};
use crate::support::wire::op;
use crate::terminal::Terminal;

fn terminal_with_nodes() -> Terminal {
    let terminal = Terminal::new();
    terminal.shows(
        r"
        $ zkctl create -p /app/db/host zk1 && zkctl create /app/db/port 5432
        /app/db/host
        /app/db/port
        $ zkctl create /app/jobs && zkctl create -s /app/jobs/job- x && zkctl create -s /app/jobs/job- 'y z'
        /app/jobs
        /app/jobs/job-0000000000
        /app/jobs/job-0000000001
        $ zkctl create /app/text 'one\ntwo' && printf '\xff\x00\x01' | zkctl create /app/zip -
        /app/text
        /app/zip
        ",
    );
    terminal
}

#[test]
fn subtree_is_drawn() {
    terminal_with_nodes().shows(
        r"
        $ zkctl tree /app
        /app
        ├── db
        │   ├── host
        │   └── port
        ├── jobs
        │   ├── job-0000000000
        │   └── job-0000000001
        ├── text
        └── zip
        $ zkctl tree -d -L 1 /app
        /app
        ├── db (2 children)
        ├── jobs (2 children)
        ├── text = one\\ntwo
        └── zip = (3 bytes)
        $ zkctl tree -d /app/db
        /app/db
        ├── host = zk1
        └── port = 5432
        $ zkctl tree --format '{path} {num_children}' /app/db
        /app/db 2
        /app/db/host 0
        /app/db/port 0
        $ zkctl tree /nothing
        zkctl: /nothing: no such node
        [3]
        ",
    );
}

#[test]
fn nodes_are_found_by_what_they_are() {
    terminal_with_nodes().shows(
        r"
        $ zkctl find -n 'job-*1'
        /app/jobs/job-0000000001
        $ zkctl find /app -name 'job-*1'
        /app/jobs/job-0000000001
        $ zkctl find /app --regex 'b/.*t$'
        /app/db/host
        /app/db/port
        $ zkctl find --size 4
        /app/db/port
        /app/text
        $ zkctl find --children 3
        /app
        $ zkctl find --empty --newer 1h
        $ zkctl find / --older 1h
        $ zkctl find -L 1 --newer 1h
        /
        /app
        $ zkctl find -e
        $ zkctl find -n 'job-*' -0 | xargs -0 zkctl rm && zkctl ls app/jobs
        $ zkctl find -n '[a'
        error: invalid value '[a' for '--name <PATTERN>': a [ has no ]

        For more information, try '--help'.
        [2]
        $ zkctl find /nothing
        zkctl: /nothing: no such node
        [3]
        ",
    );
}

#[test]
fn lines_are_searched_also_in_data_that_is_not_utf8() {
    Terminal::new().shows(
        r"
        $ for end in '\n' '\r\n'; do printf 'name=caf\xe9%bport=1%blast=2' $end $end | zkctl set -c /a -; zkctl grep '^port=1$' /a; zkctl grep -l '^last=2$' /a; done
        /a: binary data matches
        /a
        /a: binary data matches
        /a
        $ zkctl grep -l '1\r\nlast' /a
        /a
        $ zkctl grep '^ort' /a
        [1]
        $ printf '\xe9\n' | zkctl set /a -; zkctl grep '^$' /a
        [1]
        ",
    );
}

#[test]
fn data_is_searched() {
    terminal_with_nodes().shows(
        r#"
        $ zkctl grep '^(y|\d)'
        /app/db/port: 5432
        /app/jobs/job-0000000001: y z
        $ zkctl grep -l ONE -i
        /app/text
        $ zkctl grep -F '\nt' --json
        {"path":"/app/text","line":1,"text":"one\\ntwo"}
        $ zkctl grep '(?-u)\xff' && zkctl grep -l '(?-u)\xff' /app
        /app/zip: binary data matches
        /app/zip
        $ zkctl grep nothing
        [1]
        $ zkctl grep '('
        zkctl: regex parse error:
            (
            ^
        error: unclosed group
        [2]
        "#,
    );
}

#[test]
fn largest_parts_come_first() {
    terminal_with_nodes().shows(
        r#"
        $ zkctl du /app
               BYTES      NODES  PATH
                  22          9  /app
                   8          1  /app/text
                   7          3  /app/db
                   4          3  /app/jobs
                   3          1  /app/zip
        $ zkctl du /app -c -n 2 -L 2
               BYTES      NODES  PATH
                  22          9  /app
                   7          3  /app/db
        zkctl: not shown: 7 smaller (see -n)
        $ zkctl du /app/db --json
        {"bytes":7,"nodes":3,"path":"/app/db"}
        {"bytes":4,"nodes":1,"path":"/app/db/port"}
        {"bytes":3,"nodes":1,"path":"/app/db/host"}
        "#,
    );
}

#[test]
fn subtree_is_deleted_after_a_question_if_it_is_large() {
    terminal_with_nodes().shows(
        "
        $ zkctl rm -rn /app/jobs
        /app/jobs
        /app/jobs/job-0000000000
        /app/jobs/job-0000000001
        $ zkctl rm -r --max-nodes 2 /app/jobs
        zkctl: this would delete /app/jobs and 2 nodes below it; add --yes to do it
        [2]
        $ zkctl rm -r --max-nodes 2 --yes /app/jobs
        $ zkctl rm -r /app/db /app/jobs
        zkctl: /app/jobs: no such node
        [3]
        $ zkctl rm -rf /app/db /app/text
        $ zkctl ls -R
        /
        /app
        /app/zip
        ",
    );
}

#[test]
fn node_that_must_not_be_read_does_not_hide_the_others() {
    let terminal = terminal_with_nodes();
    // Newer servers refuse the node's `Stat` too.
    let children = if terminal.chroot.server().version() < (3, 9) { " (2 children)" } else { "" };
    terminal.shows(&format!(
        "
        $ zkctl acl set /app/db ip:1.1.1.1:r
        $ zkctl ls -R /app
        /app
        /app/db
        zkctl: get_children /app/db: [..]
        /app/jobs
        /app/jobs/job-0000000000
        /app/jobs/job-0000000001
        /app/text
        /app/zip
        [7]
        $ zkctl tree /app -L 1 2>/dev/null | head -3
        /app
        ├── db{children}
        ├── jobs (2 children)
        $ zkctl du /app -n 2 2>/dev/null
               BYTES      NODES  PATH
                  15          7  /app
                   8          1  /app/text
        [7]
        ",
    ));
}

#[test]
fn either_letter_means_recursive() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a/x 1; zkctl cp -qR /a /b && zkctl rm -yR /a && zkctl acl set -r /b world:anyone:r && zkctl ls -r / && zkctl acl get /b/x
        /
        /b
        /b/x
        world:anyone:r
        "#,
    );
}

#[test]
fn recursive_delete_says_that_other_clients_keep_creating_nodes() {
    let direct = Terminal::new();
    let writer = Client::connect(&direct.chroot.connect_string()).expect("serves");
    writer.ensure_path("/a/first").expect("created");
    let proxy = Proxy::start(direct.chroot.server().address());
    // Each pass of a delete begins with a transaction.
    for nth in 1..=200 {
        let writer = writer.clone();
        proxy.before(Way::ToServer, Pick::Op(op::MULTI), nth, move || {
            writer.create("/a/item-", "", CreateMode::PersistentSequential).expect("created");
        });
    }
    Terminal::on(format!("{}{}", proxy.connect_string(), direct.chroot.path())).shows(
        r"
        $ zkctl rm -ry /a
        zkctl: /a: other clients keep creating nodes below it; stop them, and run the command again
        [5]
        $ printf 'deleteall /a\nsync /\n' | zkctl zkcli
        zkctl: line 1: /a: other clients keep creating nodes below it[..]
        ",
    );
    proxy.disarm();
}
