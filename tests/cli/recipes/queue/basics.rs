//! `queue`: items come out in order and as they were put, and none is lost.

use std::time::Duration;

use crate::support::process::signal;
use crate::support::server::Ward;
use crate::support::wait::eventually;
use crate::terminal::Terminal;

#[test]
fn items_come_out_in_order_and_as_they_were_put() {
    Terminal::new().shows(
        r#"
        $ zkctl queue take --nonblock /q
        [1]
        $ zkctl queue put /q first second; zkctl queue put /q --priority 5 urgent
        $ zkctl queue take --newline /q; zkctl queue take --newline /q; zkctl queue take --json /q
        urgent
        first
        {"path":"/q/entries/entry-100-0000000001","data":"second"}
        $ zkctl queue take --within 5s -E 75 /q
        [75]
        $ head -c 300000 /dev/urandom > $TMP/item; zkctl queue put /q @$TMP/item - < $TMP/item
        $ zkctl queue take /q | cmp - $TMP/item; zkctl queue take /q -- cmp - $TMP/item
        $ (sleep .3; zkctl queue put /q late) & zkctl queue take --newline /q; wait
        late
        $ zkctl queue put /q
        error: the following required arguments were not provided:
          <ITEM>...

        Usage: zkctl queue put <PATH> <ITEM>...

        For more information, try '--help'.
        [2]
        "#,
    );
}

#[test]
fn newline_ends_the_input_of_a_command_once() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put /q plain $'line\n' $'crlf\r\n' $'a\nb' ''
        $ for _ in 1 2 3 4 5; do zkctl queue take -n --newline /q -c 'while read -r job; do echo -n "<$job>"; done; echo'; done | tr '\r' R
        <plain>
        <line>
        <crlfR>
        <a><b>
        <>
        $ printf '\0\xff' | zkctl queue put /q -; zkctl queue take --newline /q -- od -An -tx1
         00 ff 0a
        $ zkctl queue put /q a; zkctl queue take --newline /q -- false; zkctl queue take /q -- od -An -tx1
         61
        $ zkctl queue put /q $'a\n'; zkctl queue take --newline /q | od -An -tx1
         61 0a 0a
        "#,
    );
}

#[test]
fn item_stays_until_it_was_worked_on() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q item
        $ zkctl queue take /q > /dev/full
        zkctl: stdout: No space left on device (os error 28)
        [125]
        $ zkctl queue take /q -- no-such-command
        zkctl: no-such-command: No such file or directory (os error 2)
        [127]
        $ zkctl queue take /q -c 'cat; echo; kill -TERM $PPID; sleep 99'
        item
        [143]
        $ zkctl queue put /q behind; zkctl queue take /q -c 'cat; echo; exit 3'
        item
        [3]
        $ zkctl queue take --newline /q; zkctl queue take --newline /q; zkctl queue take -n /q
        behind
        item
        [1]
        ",
    );
}

#[test]
fn item_whose_consumer_was_killed_goes_to_another() {
    let terminal = Terminal::new();
    terminal.shows("$ zkctl queue put /q item");
    let work = "exec zkctl queue take /q -c 'touch $TMP/begun; sleep 99'";
    let consumer = Ward::start(&mut terminal.command(work));
    let begun = terminal.directory.join("begun");
    eventually("the work has begun", Duration::ZERO, || begun.exists());
    signal(consumer.id(), "KILL");
    terminal.shows("$ zkctl queue take --newline /q\nitem");
}

#[test]
fn item_that_was_lost_meanwhile_is_reported() {
    Terminal::new().shows(
        "
        $ zkctl queue put /q item; zkctl queue take /q -c 'zkctl rm $ZKCTL_LOCK_NODE; sleep 99'
        zkctl: /q: lost, and the command was stopped: somebody has deleted its node
        [124]
        $ zkctl queue put /q item; zkctl queue take /q -c 'zkctl rm -r /q/taken --yes'
        zkctl: /q[..]: lost, [..]
        [124]
        $ zkctl queue take --newline /q
        item
        ",
    );
}

#[test]
fn queues_of_other_libraries_have_what_these_know() {
    Terminal::new().shows(
        "
        $ zkctl queue put --style curator-delay /d never --delay 1h; zkctl queue take --style curator-delay -n /d
        [1]
        $ zkctl queue put --style curator-delay /d later --delay 500ms; zkctl queue take --style curator-delay --newline /d
        later
        $ zkctl queue put /d later --delay 500ms
        zkctl: --delay needs --style curator-delay
        [2]
        $ zkctl queue put --style curator-id /i item --id 7; zkctl ls /i
        queue-|7|0000000000
        $ zkctl queue take --style curator-id /i -- cat
        zkctl: this queue would lose an item whose command fails; see --lock-path
        [2]
        $ zkctl queue take --style curator-id --lock-path /locks /i -c 'cat; echo; zkctl ls /locks'
        item
        queue-|7|0000000000
        $ zkctl queue put --style curator-simple /s item; zkctl queue put --style kazoo-plain /s item; zkctl ls /s
        entry-100-0000000001
        qn-0000000000
        $ zkctl queue take --style curator-simple --newline /s
        item
        ",
    );
}
