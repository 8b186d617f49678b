//! A name with several addresses, for the commands that ask each server of the connect string.

// The tests replace a function of the C library, which a static program does not allow.
#![cfg(target_env = "gnu")]

use crate::support::process::preloaded;
use crate::support::server::Server;
use crate::terminal::Terminal;

/// Resolves three names. The server listens only at 127.0.0.1.
const RESOLVER: &str = r#"
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <netdb.h>
    #include <string.h>
    #include <sys/prctl.h>
    #include <unistd.h>
    static const char *const hosts[][2] = {
        {"three.test", "127.0.0.1"}, {"three.test", "127.0.0.2"}, {"three.test", "127.0.0.3"},
        {"dual.test", "127.0.0.1"}, {"dual.test", "127.0.0.1"}, {"dual.test", "::1"},
        {"slow.test", "127.0.0.1"}, {"slow.test", "127.0.0.2"},
    };
    int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                    struct addrinfo **result) {
        typeof(&getaddrinfo) next = dlsym(RTLD_NEXT, "getaddrinfo");
        char thread[16] = "";
        prctl(PR_GET_NAME, thread);
        while (node && !strcmp(node, "slow.test") && !strcmp(thread, "lookup")) pause();
        struct addrinfo **end = result;
        for (unsigned n = 0; node && n < sizeof hosts / sizeof *hosts; n++)
            if (!strcmp(node, hosts[n][0]) && !next(hosts[n][1], service, hints, end))
                while (*end) end = &(*end)->ai_next;
        return end == result ? next(node, service, hints, result) : 0;
    }
"#;

/// In the commands, `z NAME` is zkctl with that name for a new server.
#[track_caller]
fn shows(expected: &str) {
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    let (variable, library) = preloaded(RESOLVER);
    let script = format!(
        "#!/bin/bash\n{variable}={library:?} ZKCTL_TIMEOUT=1m exec zkctl -z $1:{} \"${{@:2}}\"",
        server.port()
    );
    std::fs::write(terminal.directory.join("z"), script).expect("our own directory");
    let expected = expected.replace("$ z ", "$ bash $TMP/z ");
    terminal.shows(&expected.replace("PORT", &server.port().to_string()));
}

const WARNING: &str = "zkctl: three.test:PORT: only one of its 3 addresses is asked; if they are \
    different servers, name each with -z";

#[test]
#[ignore = "needs a C compiler; use scripts/test"]
fn warning_is_on_stderr_and_changes_neither_stdout_nor_the_exit_code() {
    shows(&format!(
        "
        $ z three.test status --format '{{server}} {{mode}}' 2>$TMP/err
        three.test:PORT standalone
        $ cat $TMP/err
        {WARNING}, or use --all
        $ z three.test 4lw ruok 2>$TMP/err
        imok
        $ cat $TMP/err
        {WARNING}
        $ z three.test bench --each -d 20ms -n 2 --format '{{operation}}' 2>$TMP/err
        get
        set
        get
        set
        $ cat $TMP/err
        {WARNING}
        "
    ));
}

#[test]
#[ignore = "needs a C compiler; use scripts/test"]
fn all_is_not_advised_where_it_was_given_and_has_found_no_servers() {
    shows(&format!(
        "
        $ z three.test status --all --format '{{mode}}'
        standalone
        {WARNING}
        "
    ));
}

#[test]
#[ignore = "needs a C compiler; use scripts/test"]
fn one_address_of_each_family_and_other_commands_get_no_warning() {
    shows(
        "
        $ z dual.test status --format '{mode}'
        standalone
        $ z dual.test 4lw ruok
        imok
        $ z three.test create /a
        /a
        $ z three.test bench -d 20ms -n 2 >/dev/null
        ",
    );
}

#[test]
#[ignore = "needs a C compiler; use scripts/test"]
fn lookup_that_never_ends_does_not_delay_the_command_until_its_timeout() {
    shows(
        "
        $ timeout 1m bash $TMP/z slow.test --timeout 1h status 2>&1 | grep -c -e ^SERVER -e addresses; echo $PIPESTATUS
        1
        0
        ",
    );
}
