//! A profile's credentials and its ban on writes belong to its servers.

use super::{CONFIG, identities, run, secured, write};
use crate::lines::ClosedPort;
use crate::support::proxy::Proxy;
use crate::terminal::Terminal;

fn servers(terminal: &Terminal) -> String {
    run(terminal, "echo -n $ZKCTL_CONNECT")
}

/// Another port, and so another server for zkctl, that leads to the terminal's server.
fn foreign(terminal: &Terminal) -> Proxy {
    Proxy::start(servers(terminal).parse().expect("an address"))
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn credentials_go_only_to_the_servers_of_the_profile_under_any_name() {
    let terminal = secured();
    let proxy = foreign(&terminal);
    let with_foreign = |line: &str| format!("FOREIGN={}; {line}", proxy.address());
    let properties = "zookeeper.client.secure=false\nzookeeper.sasl.client=true\n";
    write(&terminal, "properties", properties);
    let at = servers(&terminal);
    let settings = "auth_file = 'auth'\njaas = 'jaas'\nclient_configuration = 'properties'";
    write(&terminal, CONFIG, format!("default = 'p'\n[profile.p]\nconnect = '{at}'\n{settings}"));
    let both = "digest:me sasl:bob";
    for (line, expected) in [
        ("zkctl whoami", both),
        ("zkctl -z zk://$ZKCTL_CONNECT/ whoami", both),
        ("zkctl -z $OTHER whoami", both),
        ("zkctl --profile p -z $OTHER whoami", both),
        ("ZKCTL_CONNECT=$OTHER zkctl whoami", both),
        ("zkctl -z $OTHER,$ZKCTL_CONNECT whoami", both),
        ("zkctl -z $FOREIGN whoami", ""),
        ("zkctl -z $FOREIGN,$ZKCTL_CONNECT whoami", ""),
        ("zkctl -z $OTHER,$FOREIGN whoami", ""),
        ("ZKCTL_CONNECT=$FOREIGN zkctl whoami", ""),
        ("zkctl -z $FOREIGN --auth-file auth whoami", "digest:me"),
        (r#"printf "connect $FOREIGN\nwhoami\n" | zkctl shell"#, ""),
        (r#"printf "connect $OTHER\nwhoami\n" | zkctl -z $FOREIGN shell"#, both),
    ] {
        assert_eq!(identities(&terminal, &with_foreign(line)), expected, "{line}");
    }
    let note = format!(
        "the profile does not name {}, so its credentials are not used there",
        proxy.address()
    );
    let said = identities(&terminal, &with_foreign("zkctl --profile p -z $FOREIGN whoami"));
    assert_eq!(said, format!("zkctl: {note}"));

    let copy = "zkctl create /private x auth::cdrwa && zkctl cp zk://$OTHER/private /copy";
    assert!(run(&terminal, &format!("{copy}; echo $?")).ends_with("\n0\n"));
    for line in ["zkctl cp zk://$FOREIGN/private /stolen", "zkctl -z $FOREIGN get /private"] {
        let said = run(&terminal, &with_foreign(&format!("{line}; echo $?")));
        let end = format!("{}, so its credentials are not used there\n", proxy.address());
        assert!(said.contains(&end) && said.ends_with("\n7\n"), "{line}: {said}");
    }
    let said = run(&terminal, &with_foreign("zkctl -z $FOREIGN get /missing"));
    assert_eq!(said, "zkctl: /missing: no such node\n");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn profile_without_servers_serves_those_with_which_the_command_starts() {
    let terminal = secured();
    write(&terminal, CONFIG, "default = 'p'\n[profile.p]\nauth_file = 'auth'");
    assert_eq!(identities(&terminal, "zkctl -z $OTHER whoami"), "digest:me");
    let proxy = foreign(&terminal);
    let line = format!(r"printf 'connect {}\nwhoami\n' | zkctl shell", proxy.address());
    assert_eq!(identities(&terminal, &line), "");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn other_servers_get_tls_but_no_certificate() {
    let terminal = secured();
    let properties = "zookeeper.client.secure=true\n\
        zookeeper.ssl.trustStore.location=ca\nzookeeper.ssl.keyStore.location=both\n";
    write(&terminal, "properties", properties);
    let at = servers(&terminal);
    for settings in ["ca = 'ca'\ncert = 'cert'\nkey = 'key'", "client_configuration = 'properties'"]
    {
        let profile =
            |at: &str| format!("default = 'p'\n[profile.p]\nconnect = '{at}'\n{settings}");
        write(&terminal, CONFIG, profile(&at));
        for line in ["zkctl whoami", "zkctl -z $OTHER whoami"] {
            assert_eq!(identities(&terminal, line), "x509:CN=client", "{settings}: {line}");
        }
        let elsewhere = ClosedPort::new();
        write(&terminal, CONFIG, profile(&elsewhere.address().to_string()));
        // The server takes plain connections, and this certificate. How it refuses others varies.
        let said = run(&terminal, "zkctl --timeout 1s whoami; echo $?");
        assert!(said.ends_with("its credentials are not used there\n8\n"), "{settings}: {said}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn password_of_a_profile_with_tls_is_never_sent_without_it() {
    let terminal = secured();
    let at = servers(&terminal);
    write(&terminal, CONFIG, format!("[profile.p]\nconnect = 'zks://{at}'\nauth_file = 'auth'"));
    for name in ["$ZKCTL_CONNECT", "$OTHER"] {
        let said =
            run(&terminal, &format!("SSL_CERT_FILE=cert zkctl --profile p -z {name} whoami"));
        assert!(said.contains("the server's certificate"), "{name}: {said}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn writes_are_forbidden_by_a_flag_a_variable_or_any_profile_for_the_servers() {
    let terminal = Terminal::new();
    let at = servers(&terminal);
    let (port, chroot) =
        at.rsplit_once(':').and_then(|(_, end)| end.split_once('/')).expect("both");
    let refuses = |line: &str| {
        let said = run(&terminal, line);
        assert!(said.contains("writes are forbidden"), "{line}: {said}");
    };
    write(&terminal, CONFIG, format!("[profile.p]\nconnect = '{at}'"));
    assert_eq!(run(&terminal, "ZKCTL_NO_WRITES=0 zkctl create /a 1"), "/a\n");
    refuses("zkctl --no-writes set /a 2");
    refuses("ZKCTL_NO_WRITES=1 zkctl rm /a");
    refuses("zkctl --no-writes cp /a p:/b");
    refuses("zkctl --no-writes quota set /a -n 1");
    refuses("zkctl --no-writes 4lw srst");

    let profiles = format!(
        "[profile.p]\nconnect = '{at}'\nno_writes = true\n[profile.other]\nconnect = '{at}'\n\
         [profile.admin]\nconnect = '{at}'\nno_writes = false"
    );
    write(&terminal, CONFIG, profiles);
    refuses("zkctl --profile p set /a 2");
    refuses("zkctl --profile other set /a 2");
    refuses("zkctl set /a 2");
    refuses(&format!("zkctl -z LOCALHOST:{port} set /{chroot}/a 2"));
    refuses("zkctl --profile admin cp /a p:/b");
    refuses(&format!("zkctl --profile admin cp /a zk://localhost:{port}/{chroot}/b"));
    refuses(&format!(
        "printf 'connect localhost:{port}\\nrm /{chroot}/a\\n' | zkctl --profile admin shell"
    ));
    assert_eq!(run(&terminal, "zkctl ls /; zkctl 4lw ruok; zkctl get /a"), "a\nimok\n1");
    assert_eq!(run(&terminal, "zkctl --profile admin create /c"), "/c\n");

    let elsewhere = servers(&secured());
    assert_eq!(
        run(
            &terminal,
            &format!("zkctl --profile p cp /a zk://{elsewhere}/{chroot} >out 2>&1; echo $?")
        ),
        "0\n"
    );
    refuses(&format!("zkctl --profile p -z {elsewhere} rm /{chroot}"));
}

#[test]
fn unknown_profile_is_a_usage_error() {
    Terminal::new().shows(
        "
        $ zkctl --profile nobody ls
        zkctl: [..]nobody[..]
        [2]
        ",
    );
}
