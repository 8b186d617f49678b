//! An unset variable, a typo or a paste costs no data, and shows no password.

use crate::terminal::Terminal;

/// Each line fails with 2 and changes nothing, as arguments and as a line of a script.
#[track_caller]
fn check_refused(lines: &[&str]) {
    let terminal = Terminal::new();
    terminal.shows(
        "$ zkctl set -c /app/a/key v; zkctl export /app >$TMP/app; zkctl export / >$TMP/all",
    );
    for line in lines {
        terminal.shows(&format!(
            "
            $ cd $TMP; zkctl {line} </dev/null 2>/dev/null; echo $?; echo \"{line}\" | zkctl batch 2>/dev/null; echo $?; zkctl export / | cmp all
            2
            2
            "
        ));
    }
}

#[test]
fn command_that_writes_refuses_an_empty_name() {
    check_refused(&[
        "rm -ry /app/",
        "rm /app/a/key /app/",
        "rm -ry /app//a",
        "set /app/ x",
        "create /app/new/",
        "create -s /app//item-",
        "edit /app/",
        "acl set -R /app/ world:anyone:r",
        "acl add /app/ world:anyone:r",
        "setAcl /app/ world:anyone:r",
        "quota set /app/ -n 5",
        "counter /app/ --set 5",
        "queue put /app/ item",
        "queue take -n /app/",
        "cp -rf /app/a /app/new/",
        "mirror -y /app/ /other",
        "mirror -y /app @backups//",
        "mv /app/ /other",
        "import -f app /app/",
        "import app @restored",
        "mirror -y /app zk://$ZKCTL_CONNECT/",
        "rm -ry /",
    ]);
}

#[test]
fn other_commands_and_the_root_take_a_final_slash() {
    Terminal::new().shows(
        r"
        $ zkctl create /app >/dev/null; zkctl create -s /app/; zkctl ls /app/; zkctl lock /l/ -- true; zkctl counter /n/
        /app/0000000000
        0000000000
        0
        $ echo 'rm /app/0000000000/' | zkctl txn
        zkctl: line 1: /app/0000000000/: a name in the path is empty, as from a variable without a value; write /app/0000000000 if you mean that node
        [2]
        $ zkctl rm -ry --no-preserve-root /; zkctl exists /app
        [1]
        ",
    );
}

#[test]
fn words_with_two_readings_are_refused() {
    check_refused(&[
        "create /new -t30s",
        "set /app -sv3",
        "create /new world:anyone:r",
        "create /new --acl=world:anyone:r",
        "create /new --acl world:anyone:r",
        "delete /app/a/key /app/a",
        "create -t 60,000ms /new",
        "create -t 0.5 /new",
        "find /app --size=-1",
        "find /app --children=-1",
    ]);
    Terminal::new().shows(
        "
        $ for data in -5 -Xmx1g -verbose -timeout=5 ip:10.0.0.1:8080 '<5'; do zkctl create -s /n- $data; done | wc -l
        6
        $ zkctl create /a -- -t30s; zkctl create /b world:anyone:r world:anyone:r; zkctl find /b --newer '1h, 30m'
        /a
        /b
        /b
        $ zkctl -server $ZKCTL_CONNECT delete /a /b; zkctl exists /b
        zkctl: ignoring the words behind the path, as zkCli.sh does
        ",
    );
}

#[test]
fn script_ends_where_its_further_lines_would_act_in_the_wrong_place() {
    let terminal = Terminal::new();
    for kind in ["batch -k", "shell"] {
        terminal.shows(&format!(
            r#"
            $ for line in 'conect other' connect 'cd /missing' cd 'cd /victim/' txn; do zkctl set -c /victim x; printf '%s\nrm /victim\n' "$line" | zkctl {kind} 2>/dev/null || zkctl ls /; done | uniq -c | xargs
            6 victim
            $ for line in 'rm /missing' 'set /a b c' 'rmr /old'; do zkctl set -c /victim x; printf '%s\nrm /victim\n' "$line" | zkctl {kind} 2>/dev/null; zkctl ls /; done
            "#
        ));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn old_parent_of_a_new_node_is_not_older() {
    // A writer keeps two nodes new, however long the search takes.
    Terminal::new().shows(
        r#"
        $ for node in busy/x deep/x/y old/x; do zkctl set -c /t/$node v; done; sleep 10
        $ yes $'set /t/deep/x/y v\nset -c /t/busy/new v' | zkctl batch & until zkctl exists /t/busy/new; do :; done; zkctl find /t --older 9s | xargs; zkctl find /t -L 1 --older 9s; kill $!
        /t/busy/x /t/old /t/old/x
        /t/old
        "#,
    );
}

#[test]
fn search_for_old_nodes_spares_a_held_lock_and_refuses_an_empty_name() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /locks/idle x; zkctl lock /locks/held -- sh -c 'sleep 0.1; zkctl find /locks --older 1ms; zkctl find /locks -e --older 1ms | grep -c /held/'
        /locks/idle
        1
        $ zkctl find /locks/$UNSET --older 1ms
        [..]/locks/: a name in the path is empty, as from a variable without a value; write /locks if you mean that node
        [2]
        $ zkctl find $UNSET --older 1ms
        [..]--older needs a path; write / or . if you mean all nodes
        [2]
        $ zkctl find /locks/ --name idle
        /locks/idle
        "#,
    );
}

#[test]
fn no_error_quotes_a_password() {
    Terminal::new().shows(
        r#"
        $ for line in 'addauth digest bob Xq7wZ' digest:bob:Xq7wZ 'create /a x digest:bob:Xq7wZ' 'create /a x digest:Xq7wZ:r' 'set /a x digest:bob:Xq7wZ'; do echo $line | zkctl batch; zkctl $line; done 2>&1 | grep -c Xq7wZ
        0
        [1]
        $ zkctl --auth-file digest:bob:Xq7wZ ls /
        zkctl: digest:...: No such file or directory (os error 2)
        [125]
        $ ZKCTL_AUTH=digest:bob: zkctl create /a x auth::cdrwa 2>/dev/null
        [2]
        "#,
    );
}

#[test]
fn login_that_the_user_has_named_wins() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir zkctl; echo digest:admin:a >zkctl/login; echo digest:stranger:a >login; printf 'default = "p"\n[profile.p]\nauth_file = "login"\n' >zkctl/config.toml
        $ cd $TMP; export XDG_CONFIG_HOME=$TMP; (ZKCTL_AUTH= zkctl whoami; export ZKCTL_AUTH=digest:bob:b; zkctl whoami; zkctl --profile p whoami) | grep digest | xargs
        digest:admin digest:bob digest:admin
        "#,
    );
}

#[test]
fn absurd_inputs_are_refused_with_a_short_message() {
    Terminal::new().shows(
        r#"
        $ (printf 'create -p '; printf '/a%.0s' {1..10001}) | zkctl batch
        zkctl: line 1: a path may have at most 10000 names
        [2]
        $ seq -f digest:user%g:word 101 | zkctl --auth-file /dev/stdin ls /
        zkctl: /dev/stdin: there may be at most 100 logins
        [2]
        "#,
    );
}
