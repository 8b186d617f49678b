//! Settings and certificates in a pipe, which can be read only once.

use super::{CONFIG, identities, run, secured, write};
use crate::lines::ClosedPort;
use crate::terminal::Terminal;

/// The tests' server also takes plain connections, whose `whoami` has no `x509`.
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn each_connection_uses_the_properties_of_a_pipe() {
    let terminal = secured();
    let properties = "zookeeper.client.secure=true\n\
        zookeeper.ssl.trustStore.location=ca\nzookeeper.ssl.keyStore.location=both\n";
    write(&terminal, "properties", properties);
    write(&terminal, "script", "whoami\nclose\nconnect\nwhoami\n");
    write(&terminal, CONFIG, "[profile.p]\nclient_configuration = '/dev/stdin'");
    for line in [
        "zkctl --client-configuration <(cat properties) batch script",
        "cat properties | zkctl --client-configuration /dev/stdin batch script",
        "cat properties | zkctl --client-configuration /proc/self/fd/0 batch script",
        "cat properties | zkctl --profile p batch script",
        "mkfifo fifo; cat properties >fifo & timeout 120 zkctl --client-configuration fifo batch script",
    ] {
        assert_eq!(identities(&terminal, line), "x509:CN=client x509:CN=client", "{line}");
    }
}

/// The server has no TLS, so only a connection without TLS can create the node.
#[test]
fn no_later_connection_goes_without_tls() {
    let terminal = Terminal::new();
    write(&terminal, "script", "ls /\ncreate /plain\n");
    write(&terminal, "secure", "zookeeper.client.secure=true\n");
    write(&terminal, "broken", "zookeeper.client.secure=true\n\0\n");
    // The profile's credentials are for other servers, but its TLS is for all.
    let elsewhere = ClosedPort::new();
    let profile = format!(
        "default = 'p'\n[profile.p]\nconnect = '{}'\nclient_configuration = '/dev/stdin'",
        elsewhere.address()
    );
    write(&terminal, "with_profile/zkctl/config.toml", profile);
    for (file, code) in [("secure", 8), ("broken", 2)] {
        for zkctl in
            ["zkctl --client-configuration /dev/stdin", "XDG_CONFIG_HOME=$TMP/with_profile zkctl"]
        {
            let line = format!("cat {file} | {zkctl} --timeout 1s batch -k script 2>/dev/null");
            let said = run(&terminal, &format!("{line}; echo $?; zkctl ls /"));
            assert_eq!(said, format!("{code}\n"), "{line}");
        }
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn each_connection_uses_the_certificates_and_the_login_of_pipes() {
    let terminal = secured();
    write(&terminal, "script", "whoami\nclose\nconnect\nwhoami\n");
    for (options, identity) in [
        ("--ca <(cat ca) --cert <(cat cert) --key <(cat key)", "x509:CN=client"),
        ("--ca ca --cert <(cat both)", "x509:CN=client"),
        ("--jaas <(cat jaas)", "sasl:bob"),
    ] {
        let line = format!("zkctl {options} batch script");
        assert_eq!(identities(&terminal, &line), format!("{identity} {identity}"), "{line}");
    }
}
