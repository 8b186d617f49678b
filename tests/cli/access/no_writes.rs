//! `--no-writes` around editors and other commands. `saved/profiles.rs` has the writes themselves.

use crate::terminal::Terminal;

#[test]
fn editor_does_not_start() {
    Terminal::new().shows(
        "
        $ EDITOR='echo started; echo typed >' zkctl --no-writes edit /
        zkctl: /: writes are forbidden, by --no-writes, $ZKCTL_NO_WRITES or no_writes in a profile
        [2]
        ",
    );
}

#[test]
fn edited_text_stays_if_the_acl_forbids_the_write() {
    Terminal::new().shows(
        "
        $ zkctl create /a old world:anyone:r && EDITOR='echo typed >' zkctl edit /a
        /a
        zkctl: your text is in [..]
        zkctl: [..]not authorized[..]
        [7]
        $ cat $TMP/zkctl-*
        typed
        ",
    );
}

#[test]
fn zkctl_in_a_command_may_not_write_either() {
    Terminal::new().shows(
        "
        $ zkctl --no-writes serve -- zkctl create /a
        zkctl: serving on [..]
        zkctl: [..]writes are forbidden[..]
        [2]
        $ zkctl --no-writes env / -- zkctl create /a
        zkctl: [..]writes are forbidden[..]
        [2]
        $ zkctl --no-writes env -i / -- /usr/bin/env
        ZKCTL_NO_WRITES=1
        $ zkctl --no-writes watch --restart / -- zkctl create /a
        zkctl: [..]writes are forbidden[..]
        [2]
        ",
    );
}
