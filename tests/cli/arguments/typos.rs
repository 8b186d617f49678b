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
        "barrier create /app/new/",
        "barrier remove /app/a/key/",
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

/// The line is refused, and offers exactly these `replacements` for the word `wrong`. With each of
/// them, the line succeeds.
#[track_caller]
fn check_advice(line: &str, wrong: &str, replacements: &[&str]) {
    let run = |terminal: &Terminal, line: &str| {
        let line = format!(
            "cd $TMP; mkdir -p work/backup; cd work
            zkctl set -c /app/a/key v; zkctl export /app >file
            zkctl {line} 2>&1 | sed \"s|$TMP|\\$TMP|g\"
            exit ${{PIPESTATUS[0]}}"
        );
        let output = terminal.command(&line).output().expect("a shell");
        (output.status.code(), String::from_utf8(output.stdout).expect("text"))
    };
    let (code, refusal) = run(&Terminal::new(), line);
    assert_eq!(code, Some(2), "{line}: {refusal}");
    let (_, advice) = refusal.split_once("write ").expect("advice");
    let offers: Vec<&str> = advice.split(", or ").collect();
    assert_eq!(offers.len(), replacements.len(), "{line}: {refusal}");
    for (offer, replacement) in offers.into_iter().zip(replacements) {
        assert!(offer.contains(&format!("{replacement} ")), "{line}: {refusal}");
        let replacement = replacement.replace("its absolute path", "/backup");
        let advised = line.replace(wrong, &replacement);
        let (code, shown) = run(&Terminal::new(), &advised);
        assert_eq!(code, Some(0), "{advised}: {shown}");
    }
}

#[test]
fn advice_for_a_path_is_accepted() {
    check_advice("rm -r /app//a", "/app//a", &["/app/a"]);
    check_advice("find /app/", "/app/", &["/app"]);
    check_advice("barrier remove /app/a/key/", "/app/a/key/", &["/app/a/key"]);
    check_advice("create -s /app//a/ x", "/app//a/", &["/app/a/"]);
    check_advice("create -s // x", "//", &["/"]);
    check_advice("create @out/", "@out/", &["/@out"]);
    check_advice("set -c @out/ x", "@out/", &["/@out"]);
    check_advice("import file @out", "@out", &["/@out"]);
    check_advice("import file @out/", "@out/", &["/@out"]);
    check_advice("import file /new/", "/new/", &["/new"]);
    check_advice("set -c zk:/app x", "zk:/app", &["/app", "./zk:/app"]);
}

#[test]
fn advice_for_the_target_of_a_copy_is_accepted() {
    for (target, replacements) in [
        ("backup/", ["backup", "@backup/"].as_slice()),
        ("./backup/", &["its absolute path", "@./backup/"]),
        ("../backup/", &["its absolute path", "@../backup/"]),
        ("./backup", &["@./backup/", "/backup"]),
        ("$TMP/work/backup/", &["$TMP/work/backup", "@$TMP/work/backup/"]),
        ("/new/", &["/new", "/new/NAME"]),
        ("/new//", &["/new"]),
        ("zk:/new/", &["zk:/new", "zk:/new/NAME"]),
        ("@backup//", &["@backup/"]),
        ("@new", &["@new/"]),
    ] {
        check_advice(&format!("cp -r /app {target}"), target, replacements);
    }
    check_advice("mv /app new/", "new/", &["new", "new/NAME"]);
}

#[test]
fn advice_of_mv_names_no_directory() {
    Terminal::new().shows(
        "
        $ zkctl create /a >/dev/null; zkctl mv /a @b
        zkctl: @b: mv writes no file; see `zkctl export`
        [2]
        $ zkctl mv /a ./b
        zkctl: ./b: mv takes no directory; write /b for the node
        [2]
        $ zkctl mv -q /a /b && zkctl exists /b >/dev/null
        ",
    );
}

#[test]
fn advice_for_data_is_accepted() {
    Terminal::new().shows(
        "
        $ for data in -t30s world:anyone:r --acl=world:anyone:r --no-write; do zkctl create -s /n $data 2>&1 | grep -c 'put -- before it'; zkctl get $(zkctl create -s /n -- $data); echo; done | xargs
        1 -t30s 1 world:anyone:r 1 --acl=world:anyone:r 1 --no-write
        $ zkctl create /a -t30s 2>&1 | grep -o 'write -t 30s'; zkctl create /a -t 30s
        write -t 30s
        /a
        $ zkctl find --older 1h 2>&1 | grep -o 'write / or .'; zkctl find / --older 1h && zkctl find . --older 1h
        write / or .
        ",
    );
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
            $ for line in 'conect other' 'cd /missing' 'get "/a' 'rm /missing'; do echo "$line" | zkctl {kind} 2>&1 | grep -c '; the script ends here$'; done | xargs
            1 1 1 0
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
        $ zkctl find /locks/$UNSET --name idle
        [..]/locks/: a name in the path is empty[..]
        [2]
        $ zkctl find /locks --name idle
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
        $ printf '%s\n' digest:bob:Xq7wZ 'setAcl digest:bob:Xq7wZ:r /a' host:2181 | zkctl zkcli
        zkctl: line 1: zkCli.sh has no command 'digest:...'; `zkctl batch` runs those of zkctl
        zkctl: line 2: digest:...: the path must begin with /, as in zkCli.sh
        zkctl: line 3: zkCli.sh has no command 'host:2181'; `zkctl batch` runs those of zkctl
        [2]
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
        zkctl: /dev/stdin: there may be at most 100 credentials
        [2]
        "#,
    );
}
