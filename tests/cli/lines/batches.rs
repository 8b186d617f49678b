//! `batch`, `txn`, `env` and `edit`.

use crate::screen::Screen;
use crate::terminal::Terminal;

#[test]
fn lines_are_commands_in_one_session() {
    Terminal::new().shows(
        r#"
        $ printf 'create /a "one two" # a comment\n\ncreate -e /a/here\ngetEphemerals\nget -n /a\n' | zkctl batch
        /a
        /a/here
        /a/here
        one two
        $ zkctl ls /a
        $ printf 'get /b\nls /\n' | zkctl batch
        zkctl: line 1: /b: no such node
        [3]
        $ printf 'get /b\nls /\nls --json /\nlx\n' > $TMP/lines; zkctl batch -k $TMP/lines
        zkctl: line 1: /b: no such node
        a
        {"path":"/a"}
        zkctl: line 4: unrecognized subcommand 'lx'; the script ends here
        [2]
        $ echo 'get "/a' | zkctl batch
        zkctl: line 1: a quote has no end
        [2]
        $ zkctl batch /nothing
        zkctl: /nothing: No such file or directory (os error 2)
        [125]
        "#,
    );
}

#[test]
fn transaction_does_all_or_nothing() {
    Terminal::new().shows(
        r#"
        $ printf 'create /a 1\ncreate -s /a/n- "2 3"\nset /a 4\ncheck /a 1\n' | zkctl txn
        create /a
        create /a/n-0000000000
        set /a
        check /a
        $ printf 'set -v 1 /a 5\nrm /a/n-0000000000\ncreate /b/c\n' | zkctl txn
        zkctl: line 3: /b/c: the parent does not exist
        [3]
        $ echo 'set /b 5' | zkctl txn
        zkctl: line 1: /b: no such node
        [3]
        $ echo 'rm /a' | zkctl txn
        zkctl: line 1: /a: the node has children
        [5]
        $ zkctl get /a && zkctl ls /a
        4n-0000000000
        $ printf 'set -v 0 /a 5\n' | zkctl txn
        zkctl: line 1: /a: somebody else has changed the node: its version differs
        [6]
        $ printf 'set /a 5\nrm /a/n-0000000000\n' | zkctl txn --json
        {"operation":"set","path":"/a","version":2}
        {"operation":"rm","path":"/a/n-0000000000"}
        $ echo 'create -p /x/y' | zkctl txn
        zkctl: line 1: -p is not possible in a transaction
        [2]
        $ echo 'move /x /y' | zkctl txn
        zkctl: line 1: unrecognized subcommand 'move'
        [2]
        "#,
    );
}

#[test]
fn subtree_becomes_environment_variables() {
    Terminal::new().shows(
        r#"
        $ zkctl create -p /app/db/host zk1 && zkctl create /app/motd "it's me" && zkctl create /app/9 9
        /app/db/host
        /app/motd
        /app/9
        $ zkctl env /app
        _9=9
        DB_HOST=zk1
        MOTD="it's me"
        $ zkctl env /app/db -p my_ -k
        my_host=zk1
        $ zkctl env -i /app/db -- /usr/bin/env
        HOST=zk1
        $ zkctl env /app -- sh -c 'echo "$MOTD"; exit 9'
        it's me
        [9]
        $ zkctl env /app -- no-such-program
        zkctl: no-such-program: No such file or directory (os error 2)
        [127]
        $ zkctl env /app -- /
        zkctl: /: Permission denied (os error 13)
        [126]
        $ printf 'env /app/db -- sh -c "echo $HOST; kill -9 \\$\\$"\nls /app' | zkctl batch -k
        zk1
        9
        db
        motd
        [137]
        $ zkctl env /nothing -- true
        zkctl: /nothing: no such node
        [3]
        "#,
    );
}

#[test]
fn edited_data_is_written_unless_somebody_else_was_faster() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a.json one
        /a.json
        $ EDITOR='sed -i s/one/two/' zkctl edit /a.json && zkctl get -n /a.json
        two
        $ EDITOR='true' zkctl edit /a.json
        zkctl: /a.json: nothing was changed
        $ VISUAL='echo three >' EDITOR=false zkctl edit /a.json && zkctl get /a.json | od -An -c
           t   h   r   e   e
        $ EDITOR='false' zkctl edit /a.json
        zkctl: false: exit status: 1; nothing was written
        [125]
        $ EDITOR='zkctl set /a.json four; echo five >' zkctl edit /a.json
        zkctl: your text is in [..].json
        zkctl: /a.json: somebody else has changed the node: its version differs
        [6]
        $ cat $TMP/zkctl-*.json; zkctl get -n /a.json
        five
        four
        "#,
    );
}

#[test]
fn saved_text_stays_if_the_editor_fails() {
    Terminal::new().shows(
        r#"
        $ zkctl set -c /a old; EDITOR=false zkctl edit /a; ls $TMP
        zkctl: false: exit status: 1; nothing was written
        $ echo 'echo new >$1; exit 3' >$TMP/fails; echo 'echo new >$1; kill $$' >$TMP/dies
        $ cd $TMP; EDITOR='exec sh fails' zkctl edit /a 2>&1 | tee message; echo ${PIPESTATUS[0]}
        zkctl: your text is in [..]; exec sh fails: exit status: 3; nothing was written
        125
        $ cd $TMP; EDITOR='exec sh dies' zkctl edit /a 2>&1 | tee -a message
        zkctl: your text is in [..]; exec sh dies: signal: 15 (SIGTERM); nothing was written
        $ cat $(grep -o '/[^;]*' $TMP/message); zkctl get -n /a
        new
        new
        old
        "#,
    );
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn saved_text_stays_if_the_editor_of_ui_fails() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl set -c /a old; echo 'echo new >$1; exit 3' >$TMP/fails");
    let screen =
        Screen::open(&terminal, 24, "cd $TMP; TMPDIR=/proc/self/cwd EDITOR='sh fails' zkctl ui /a");
    screen.shows_part("││old ");
    screen.press("e");
    screen.shows_part("your text is in /proc/self/cwd/zkctl-");
    terminal.shows("$ cat $TMP/zkctl-*; zkctl get -n /a\nnew\nold");
}

#[test]
fn edit_spares_a_node_that_was_deleted_and_created_again() {
    Terminal::new().shows(
        "
        $ zkctl create /a one
        /a
        $ EDITOR='zkctl rm /a; zkctl create /a theirs; echo mine >' zkctl edit /a
        /a
        zkctl: your text is in [..]
        zkctl: /a: somebody else has deleted the node and created it again
        [6]
        $ cat $TMP/zkctl-*; zkctl get -n /a
        mine
        theirs
        ",
    );
}

#[test]
fn edited_data_with_crlf_keeps_its_ending() {
    Terminal::new().shows(
        r#"
        $ printf 'a\r\nb' | zkctl set -c /a -; EDITOR='printf "\r\n" >>' zkctl edit /a
        zkctl: /a: nothing was changed
        $ EDITOR='printf "c\r\n" >>' zkctl edit /a; zkctl get /a | od -An -c
           a  \r  \n   b   c
        $ printf 'a\r\n' | zkctl set /a -; EDITOR='printf "b\r\n" >>' zkctl edit /a; zkctl get /a | od -An -c
           a  \r  \n   b  \r  \n
        $ printf 'a\r' | zkctl set /a -; EDITOR='echo >>' zkctl edit /a
        zkctl: /a: nothing was changed
        "#,
    );
}

/// `"$(cat FILE)"` drops only the LF of a final CRLF. An editor in DOS mode ends that line again.
#[test]
fn edited_data_that_ends_in_a_lone_cr_gets_no_further_cr() {
    Terminal::new().shows(
        r#"
        $ printf 'a\r\nb\r' | zkctl set -c /a -; EDITOR='printf "\r\n" >>' zkctl edit /a
        zkctl: /a: nothing was changed
        $ EDITOR='printf "c\r\nb\r\r\n" >' zkctl edit /a; zkctl get /a | od -An -c
           c  \r  \n   b  \r
        $ printf 'a\r\nb\r\r' | zkctl set /a -; EDITOR='printf "\r\n" >>' zkctl edit /a
        zkctl: /a: nothing was changed
        $ EDITOR='echo >>' zkctl edit /a
        zkctl: /a: nothing was changed
        "#,
    );
}

#[test]
fn lines_that_name_a_server_leave_no_descriptor() {
    Terminal::new().shows(
        r#"
        $ zkctl create /a x
        /a
        $ ulimit -n 40; yes "cp -f /a zk://$ZKCTL_CONNECT/b" | head -50 | zkctl batch 2>/dev/null && zkctl get /b
        x
        "#,
    );
}

#[test]
fn batch_fails_if_a_conflict_with_the_code_0_skips_lines() {
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -c "printf 'lock -n -E 0 /l -- true\ncreate /later\n' | zkctl batch"
        zkctl: line 1: others were first, so the further lines have not run; -k runs them
        [1]
        $ zkctl lock /l -c "echo 'lock -n -E 0 /l -- true' | zkctl batch"
        "#,
    );
}
