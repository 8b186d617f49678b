//! The help, and the completions and manual pages that are made from the same definitions.

use crate::lines::ClosedPort;
use crate::terminal::Terminal;

/// What bash offers for the last word of a line.
const COMPLETE: &str = r#"
source <(zkctl completions bash)
# On a busy machine the second that it waits for a server is short.
export ZKCTL_TIMEOUT=30s
offer() {
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_TYPE=9
    _clap_complete_zkctl zkctl "${!#}" "${COMP_WORDS[$#-2]}"
    printf '%s\n' "${COMPREPLY[@]}"
}
"#;

#[test]
fn first_screen_has_the_groups_and_says_how_to_name_the_servers() {
    Terminal::new().shows(
        r"
        $ zkctl -h
        Apache ZooKeeper from the command line: [..]
        ...
        Subtrees:
        ...
          -z, --connect <SERVERS>[..]
        ...
        $ zkctl -h | grep -c ZKCTL_CONNECT
        1
        $ ZKCTL_TIMEOUT=1m zkctl 2>$TMP/bare; echo $?; zkctl -h | cmp - $TMP/bare
        2
        ",
    );
}

#[test]
fn help_of_a_command_points_to_the_global_options_which_pages_and_completions_have() {
    let terminal = Terminal::new();
    for line in ["set -h", "set --help", "help acl get", "acl", "serve --help", "txn --help"] {
        terminal.shows(&format!(
            "
            $ zkctl {line} 2>&1 | grep -e --session-timeout -e --connect -e 'all commands'
            For the options of all commands, such as -z and --json, see `zkctl --help`.
            "
        ));
    }
    terminal.shows(
        r"
        $ zkctl --help | grep -c -e '--session-timeout <'
        1
        $ zkctl man $TMP && grep -q 'session\\-timeout' $TMP/zkctl-acl-get.1
        $ zkctl completions --static bash | grep -e --literal | grep opts= | grep -c -v -e --session-timeout
        0
        [1]
        ",
    );
}

#[test]
fn topics_and_commands_are_completed_after_help() {
    let terminal = Terminal::new();
    std::fs::write(terminal.directory.join("bashrc"), COMPLETE).expect("our own directory");
    terminal.shows(
        "
        $ . $TMP/bashrc; offer zkctl help exp
        export-format
        export
        $ zkctl completions --static bash | grep -o export-format
        export-format
        ",
    );
}

#[test]
fn live_nodes_are_completed() {
    let terminal = Terminal::new();
    std::fs::write(terminal.directory.join("bashrc"), COMPLETE).expect("our own directory");
    terminal.shows(
        r#"
        $ zkctl create -p /app/db/host && zkctl create /app/dc && zkctl create /other
        /app/db/host
        /app/dc
        /other
        $ . $TMP/bashrc; offer zkctl get /app/d
        /app/db/
        /app/dc
        $ . $TMP/bashrc; offer zkctl acl get /o
        /other
        $ . $TMP/bashrc; offer zkctl sta
        stat
        status
        $ . $TMP/bashrc; offer zkctl ls --rec
        --recursive
        $ . $TMP/bashrc; offer zkctl ls --conn
        --connect
        "#,
    );
    // As bash splits the words, and without the variable.
    let (host, port) = terminal
        .chroot
        .server()
        .connect_string()
        .rsplit_once(':')
        .map(|(a, b)| (a.to_owned(), b.to_owned()))
        .expect("a port");
    let chroot = terminal.chroot.path();
    let closed_port = ClosedPort::new();
    let closed = closed_port.address().port();
    terminal.shows(&format!(
        "
        $ . $TMP/bashrc; unset ZKCTL_CONNECT ZKCTL_TIMEOUT; offer zkctl -z 127.0.0.1 : {closed} get /a; echo nothing

        nothing
        $ . $TMP/bashrc; unset ZKCTL_CONNECT; offer zkctl -z {host} : {port}{chroot} get /a
        /app/
        "
    ));
}

#[test]
fn scripts_for_shells_are_valid() {
    Terminal::new().shows(
        r#"
        $ for shell in bash zsh fish elvish powershell; do zkctl completions $shell | grep -c zkctl; zkctl completions --static $shell | grep -c whoami; done | grep -c '^0$'
        0
        [1]
        $ zkctl completions bash | bash -n && zkctl completions --static bash | bash -n
        "#,
    );
}

#[test]
fn manual_pages_are_written() {
    Terminal::new().shows(
        r#"
        $ zkctl man $TMP/man1 && ls $TMP/man1 | head -4
        zkctl-4lw.1
        zkctl-acl-add.1
        zkctl-acl-get.1
        zkctl-acl-rm.1
        $ find $TMP/man1 -size 0
        $ zkctl man | head -3 | tail -1
        .TH zkctl 1  "zkctl [..].[..].[..]" 
        $ zkctl man /dev/null/man
        zkctl: /dev/null/man: Not a directory (os error 20)
        [125]
        "#,
    );
}

#[test]
fn spellings_of_other_tools_get_a_tip() {
    Terminal::new().shows(
        r#"
        $ for line in 'put /a 1' 'cat /a' 'del /a' health ruok backup 'get /a -o json' 'export /a file' 'lock /l ls -l' 'watch /a true'; do zkctl $line; done 2>&1 | grep tip:
          tip: `zkctl set -c PATH DATA` [..]
          tip: `zkctl get PATH` [..]
          tip: `zkctl rm PATH` [..]
          tip: `zkctl status` [..]
          tip: [..] `zkctl 4lw ruok`
          tip: `zkctl export PATH >FILE` [..]
          tip: --json prints JSON[..]
          tip: export writes to stdout: [..]
          tip: put -- before the command to run
          tip: put -- before the command to run
        $ for option in '' '--server ' --endpoints=; do zkctl $option$ZKCTL_CONNECT ls /; done 2>&1 | grep -e tip: -e no-writes | uniq -c
              3   tip: -z names the servers, [..]
        $ echo put /a 1 | zkctl shell; zkctl import @file
        zkctl: line 1: unrecognized subcommand 'put'; `zkctl set -c PATH DATA` [..]
        zkctl: @file (import takes its file without @): No such file [..]
        [125]
        "#,
    );
}

#[test]
fn help_begins_with_examples_and_the_shell_has_the_groups() {
    Terminal::new().shows(
        r#"
        $ for command in '' cp mirror mv export import diff lock; do zkctl $command --help | head -4 | grep -m1 "^  zkctl $command"; done | wc -l
        8
        $ echo help | zkctl shell | grep -e ^Here -e ^Subtrees
        Here only:
        Subtrees:
        "#,
    );
}

#[test]
fn shell_says_that_it_has_no_pipes() {
    Terminal::new().shows(
        r#"
        $ printf '%s\n' 'export a >file' 'ls | grep c' | zkctl shell 2>&1 | grep -c "no pipes or redirections here; .* shell$"
        2
        "#,
    );
}

#[test]
fn advice_names_options_instead_of_rust_types() {
    Terminal::new().shows(
        "
        $ zkctl set --version=-1 / x
        zkctl: [..]: if you intend that, leave out --version
        [2]
        $ zkctl rm --version=-1 /a
        zkctl: [..]: if you intend that, leave out --version
        [2]
        $ zkctl queue put --style curator-simple -p 5 /q x
        zkctl: --priority needs --style kazoo, kazoo-plain or curator
        [2]
        ",
    );
}

#[test]
fn help_of_lock_begins_with_an_example_and_has_the_details_after_the_options() {
    Terminal::new().shows(
        "
        $ zkctl lock --help | grep -oE '^(Examples:|Options:|Start a service)'
        Examples:
        Options:
        Start a service
        ",
    );
}

#[test]
fn help_of_lock_has_the_token_on_its_first_screen_and_leads_to_the_page_of_limits() {
    Terminal::new().shows(&format!(
        r"
        $ zkctl lock --help | fold -sw 80 | head -24 | grep -o ZKCTL_LOCK_TOKEN
        ZKCTL_LOCK_TOKEN
        $ zkctl lock --help | grep -o 'zkctl help jobs' | uniq
        zkctl help jobs
        $ cd '{}' && head -1 $(zkctl help jobs | grep -o 'src/[a-z_/]*\.md')
        # Jobs under zkctl
        ",
        env!("CARGO_MANIFEST_DIR")
    ));
}

#[test]
fn help_of_cp_has_options_on_its_first_screen_and_leads_to_the_page_of_directories() {
    Terminal::new().shows(&format!(
        r"
        $ COLUMNS=80 zkctl cp --help | fold -sw 80 | head -24 | grep -o -e --recursive
        --recursive
        $ zkctl cp --help | grep -o 'zkctl help copying'
        zkctl help copying
        $ cd '{}' && head -1 $(zkctl help copying | grep -o 'src/[a-z_/]*\.md')
        # Directories under zkctl
        ",
        env!("CARGO_MANIFEST_DIR")
    ));
}

#[test]
fn general_help_is_short_and_the_topics_have_the_rest() {
    Terminal::new().shows(
        r"
        $ for command in '' lock elect; do test $(zkctl $command --help | wc -l) -le 90 || echo $command is long; done
        $ zkctl --help | grep -c -e --cert-alias -e SIGUSR1
        0
        [1]
        $ zkctl help options | grep -o -e '--cert-alias <' -e 'uses the ticket'
        uses the ticket
        --cert-alias <
        $ zkctl help job-options | grep -o -e '--conflict-exit-code <' -e '--on-suspend <'
        --conflict-exit-code <
        --on-suspend <
        $ zkctl help signals | grep -o SIGUSR1
        SIGUSR1
        $ zkctl -z $ZKCTL_CONNECT help profiles | grep -o 'profile.production'
        profile.production
        $ echo help signals | zkctl shell | grep -o SIGUSR1
        SIGUSR1
        $ zkctl man | grep -o -e SIGUSR1 -e in_doubt_paths
        SIGUSR1
        in_doubt_paths
        $ zkctl help nothing 2>&1 | head -1
        error: unrecognized subcommand 'nothing'
        ",
    );
}

#[test]
fn each_topic_that_a_help_names_exists() {
    Terminal::new().shows(
        r#"
        $ zkctl man $TMP/man1 && cat $TMP/man1/* | tr -d '\\' | grep -o 'zkctl help [a-z][a-z-]*' | sort -u >$TMP/lines
        $ while read -r line; do $line >/dev/null </dev/null && echo "$line"; done <$TMP/lines
        zkctl help copying
        zkctl help export-format
        zkctl help jobs
        zkctl help profiles
        zkctl help snapshots
        "#,
    );
}

#[test]
fn help_says_when_a_quota_warns_and_what_removing_a_barrier_deletes() {
    Terminal::new().shows(
        r"
        $ zkctl quota --help | tr -s '\n ' ' ' | grep -o -e 'only if it runs with enforceQuota=true' -e 'switches off the soft limit'
        only if it runs with enforceQuota=true
        switches off the soft limit
        $ zkctl barrier remove --help | tr -s '\n ' ' ' | grep -o 'deletes any node'
        deletes any node
        ",
    );
}
