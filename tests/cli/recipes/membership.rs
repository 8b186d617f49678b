//! `party`: a member is listed for as long as it runs.

use crate::terminal::Terminal;

#[test]
fn member_is_listed_while_its_command_runs() {
    Terminal::new().shows(
        "
        $ zkctl party join /p anna -- zkctl party join /p ben -- zkctl party list /p
        anna	0x[..]
        ben	0x[..]
        $ zkctl party list /p
        $ zkctl party join /p anna -c 'exit 3'
        [3]
        $ zkctl party join /p anna < /dev/null > $TMP/node & until [ -s $TMP/node ]; do sleep .1; done; kill $!; wait $!
        [143]
        $ cat $TMP/node; zkctl party list /p
        /p/[..]__party__
        $ sleep .5 | zkctl party join /p anna; zkctl party list /p
        /p/[..]__party__
        ",
    );
}

#[test]
fn member_comes_back_after_somebody_has_deleted_it() {
    Terminal::new().shows(
        "
        $ zkctl party join /p anna -c 'zkctl rm -r /p --yes; zkctl wait /p --children 1; zkctl party list /p --format {name}'
        anna
        ",
    );
}

#[test]
fn members_are_those_of_kazoo_or_curator() {
    Terminal::new().shows(
        "
        $ zkctl party join --style kazoo-shallow /k anna -c 'zkctl ls /k; zkctl party list --style kazoo-shallow /k'
        [..]-anna
        anna
        $ zkctl party join --style curator /c anna -c 'zkctl ls /c; zkctl party list --style curator /c'
        anna
        anna	0x[..]
        ",
    );
}
