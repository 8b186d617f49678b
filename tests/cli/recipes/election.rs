//! `elect`: one leader at a time, and who it is.

use crate::terminal::Terminal;

#[test]
fn command_runs_as_the_only_leader() {
    Terminal::new().shows(
        "
        $ zkctl elect --data me /e -- zkctl elect --list /e
        me	0x[..]	[..]__lock__0000000000
        $ zkctl elect /e -- zkctl elect -n /e -- echo two leaders
        [1]
        $ zkctl elect /e -c 'echo $ZKCTL_LOCK_PATH; exit 3'
        /e
        [3]
        $ zkctl elect --style curator /c -- zkctl ls /c
        _c_[..]-latch-0000000000
        $ zkctl elect /e
        error: the following required arguments were not provided:
          <COMMAND|--shell <LINE>|--list|--observe>

        Usage: zkctl elect [OPTIONS] <PATH> -- <COMMAND>...

        For more information, try '--help'.
        [2]
        ",
    );
}

#[test]
fn repeated_leader_stands_again_until_a_signal() {
    Terminal::new().shows(
        "
        $ zkctl elect --repeat /e -- sh -c 'echo $ZKCTL_LOCK_NODE >> $TMP/terms; case $(wc -l < $TMP/terms) in 1) ;; 2) exit 3 ;; 3) zkctl rm $ZKCTL_LOCK_NODE; sleep 99 ;; 4) kill -TERM $PPID; sleep 99 ;; esac'
        zkctl: /e: lost, and the command was stopped: somebody has deleted its node
        [143]
        $ sed 's/.*__lock__//' $TMP/terms
        0000000000
        0000000001
        0000000002
        0000000003
        $ zkctl elect --repeat /e -- no-such-command
        zkctl: no-such-command: No such file or directory (os error 2)
        [127]
        ",
    );
}

#[test]
fn observer_sees_each_leader() {
    Terminal::new().shows(
        "
        $ mkfifo $TMP/leaders; zkctl elect --observe /e --format 'leader ({data})' > $TMP/leaders & exec 3< $TMP/leaders; head -n 1 <&3; zkctl elect --data anna /e -- head -n 1 <&3; head -n 1 <&3; kill $!
        leader ()
        leader (anna)
        leader ()
        ",
    );
}

#[test]
fn observer_refuses_the_options_that_it_would_ignore() {
    Terminal::new().shows(
        "
        $ for option in -n '-w 1s'; do zkctl elect --observe $option /e 2>/dev/null; echo $?; done
        2
        2
        ",
    );
}
