//! Credentials, certificates, Java's files and profiles, in the forms in which they are saved.

use std::fs;

use super::{CONFIG, identities, run, secured, write};
use crate::support::certificates::certificates;
use crate::support::server::{Options, Server};
use crate::terminal::Terminal;

/// Returns the text as various editors save it.
fn forms(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let indented: String = text.lines().map(|line| format!("\t {line} \n\n")).collect();
    vec![
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.into(),
        text.trim_end().replace('\n', "\r").into(),
        indented.into(),
    ]
}

const CLIENT: &str = "x509:CN=client";

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn each_kind_of_file_means_the_same_in_each_form() {
    let terminal = secured();
    let properties = "# TLS\nzookeeper.client.secure=true\n\
        zookeeper.ssl.trustStore.location=ca\nzookeeper.ssl.keyStore.location=both\n";
    write(&terminal, "properties", properties);
    write(&terminal, CONFIG, "# Mine\n[profile.p]\nauth_file = \"auth\"\n");
    for (file, options, expected) in [
        ("auth", "--auth-file auth", "digest:me"),
        ("jaas", "--jaas jaas", "sasl:bob"),
        ("ca", "--ca ca --cert both", CLIENT),
        ("both", "--ca ca --cert both", CLIENT),
        ("properties", "--client-configuration properties", CLIENT),
        (CONFIG, "--profile p", "digest:me"),
    ] {
        let text = fs::read_to_string(terminal.directory.join(file)).expect("a file");
        let mut forms = forms(&text);
        forms.push(
            [if file == "jaas" { &b"//"[..] } else { b"#" }, b" caf\xe9\n", text.as_bytes()]
                .concat(),
        );
        for (number, form) in forms.iter().enumerate() {
            write(&terminal, file, form);
            let found = identities(&terminal, &format!("zkctl {options} whoami"));
            assert_eq!(found, expected, "{file}, form {number}");
        }
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn credentials_are_taken_as_people_write_them() {
    let terminal = secured();
    for (text, expected) in [
        ("digest me:a #b", "digest:me"),
        ("addauth digest me:secret", "digest:me"),
        ("Digest:me:secret\nSASL:bob:bob-secret", "digest:me sasl:bob"),
    ] {
        write(&terminal, "auth", text);
        assert_eq!(identities(&terminal, "zkctl --auth-file=~/auth whoami"), expected, "{text}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn profile_takes_numbers_the_names_of_options_and_paths_of_its_own() {
    let terminal = secured();
    write(&terminal, ".config/zkctl/beside", "digest:beside:secret");
    for (line, expected) in [
        ("auth-file = '~/auth'\ntimeout = 60\nsession-timeout = 9.5", "digest:me"),
        ("auth_file = 'beside'", "digest:beside"),
        ("jaas = 'jaas'", "sasl:bob"),
    ] {
        write(&terminal, CONFIG, format!("[profile.p]\n{line}\n[profile.q]\ntimeout = 'soon'"));
        assert_eq!(identities(&terminal, "zkctl --profile p whoami"), expected, "{line}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn properties_may_have_the_names_of_kafka() {
    let terminal = secured();
    let properties = "zookeeper.ssl.client.enable=true\nzookeeper.ssl.truststore.location=ca\n\
        zookeeper.ssl.keystore.location=both\nzookeeper.ssl.keystore.type=PEM\n";
    write(&terminal, "kafka", properties);
    assert_eq!(identities(&terminal, "zkctl --client-configuration kafka whoami"), CLIENT);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificates_are_taken_as_tools_leave_them() {
    let terminal = secured();
    let other = certificates().other_ca.display();
    let with = |ca: &str| {
        identities(&terminal, &format!("({ca}) >new; zkctl --ca new --cert both whoami"))
    };
    for ca in [
        "openssl x509 -in ca -trustout",
        "openssl x509 -in ca -addtrust serverAuth -addreject emailProtection -setalias ours",
        "tr '\\n' ' ' <ca",
        &format!("head -c -1 {other}; cat ca"),
    ] {
        assert_eq!(with(ca), CLIENT, "{ca}");
    }
    for ca in [
        "openssl x509 -in ca -addreject serverAuth",
        "openssl x509 -in ca -addtrust emailProtection",
        "sed 's/^/# /' ca",
        "sed 's,^,// ,' ca",
    ] {
        assert!(with(ca).contains("new: the file contains no certificate"), "{ca}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn message_has_the_file_the_line_and_the_cause_but_no_secret() {
    let terminal = secured();
    let properties = "--client-configuration f";
    for (content, options, expected) in [
        (r"printf '# a\ntiger'", "--auth-file f", "f: line 2: credentials must be"),
        (r"printf '\nme:tiger'", "--auth-file f", "f: line 2 begins with a scheme"),
        (r"printf 'digest:me:tiger\xe9'", "--auth-file f", "f: line 1: this is neither UTF-8"),
        (
            "echo digest:me:tiger | iconv -t UTF-16LE",
            "--auth-file f",
            "f: line 1: this is neither UTF-8",
        ),
        (r"printf '! \xe9\na=tiger\xe9'", properties, "f: line 2: this is neither UTF-8"),
        (
            r#"printf '/* \xe9 */ Client {\na b password="tiger\xe9";};'"#,
            "--jaas f",
            "f: line 2: this is neither UTF-8",
        ),
        (r#"printf 'Client {\na b password="tiger" c;'"#, "--jaas f", "f: line 2: `=` is missing"),
        ("echo; head -2 ca", "--ca f", "f: line 2: not a valid PEM file"),
        ("sed '2s/./?/' ca", "--ca f", "f: line 1: not a valid PEM file"),
        ("openssl x509 -in ca -outform der", "--ca f", "so it is not in PEM format"),
        ("cat ca; openssl x509 -in ca -outform der", "--ca f", "a part of it is binary"),
        ("cat cert; iconv -t UTF-16 ca", "--ca ca --cert f --key key", "has another encoding"),
        ("iconv -t UTF-16 cert; cat key", "--ca ca --cert cert --key f", "has another encoding"),
        (
            "openssl pkey -in key -aes128 -passout pass:tiger",
            "--ca ca --cert cert --key f",
            "f: line 1: the private key is encrypted",
        ),
        (
            "echo export zookeeper.client.secure=true",
            properties,
            "f: line 1: this would not switch TLS on",
        ),
        (
            "echo zookeeper.client.secure=true tiger",
            properties,
            "f: line 1: zookeeper.client.secure: ",
        ),
        (
            "echo a=b; echo zookeeper.client.secure=true | iconv -t UTF-16",
            properties,
            "f: line 2: this is neither UTF-8",
        ),
        (
            "echo zookeeper.ssl.keyStore.location=ca; echo zookeeper.ssl.keyStore.type=BCFKS",
            properties,
            "f: line 2: zookeeper.ssl.keyStore.type: the type must be",
        ),
    ] {
        let said = run(&terminal, &format!("({content}) >f; zkctl {options} whoami"));
        assert!(said.contains(expected) && !said.contains("tiger"), "{content}: {said}");
    }
    for (line, expected) in [
        ("password = 'tiger'", "unknown field `password`"),
        ("auth_file = tiger", ""),
        ("ca\u{a0}= 'ca'", "a space or a quote that is not ASCII"),
        ("timeout = 'soon'", "expected a time"),
        (&format!("ca = {}", "[".repeat(100_000)), ""),
    ] {
        write(&terminal, CONFIG, format!("[profile.p]\n{line}"));
        let said = run(&terminal, "zkctl --profile p whoami");
        assert!(said.contains("config.toml: line 2: "), "{said:.200}");
        assert!(said.contains(expected) && !said.contains("tiger"), "{said:.200}");
    }
}

#[test]
fn file_without_an_end_is_refused() {
    let terminal = Terminal::new();
    for command in [
        "whoami --auth-file",
        "whoami --jaas",
        "whoami --client-configuration",
        "whoami --ca",
        "whoami --ca /dev/null --ca-password-file",
        "reconfig --file",
    ] {
        let said = run(&terminal, &format!("ulimit -v 1500000; zkctl {command} /dev/zero"));
        assert!(said.contains("/dev/zero: the file is larger than 16 MiB"), "{command}: {said}");
    }
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn certificate_of_version_1_serves_a_client_but_not_a_server() {
    let (terminal, all) = (secured(), certificates());
    let own = all.client_version_1.certificate.display();
    assert!(run(&terminal, &format!("openssl x509 -in {own} -noout -text")).contains("Version: 1"));
    assert_eq!(
        identities(&terminal, &format!("zkctl --ca ca --cert {own} --key key whoami")),
        CLIENT
    );
    let key = all.client_renewed.key.display();
    let said = run(&terminal, &format!("zkctl --ca ca --cert {own} --key {key} whoami"));
    assert!(said.contains("the private key is not that of the certificate"), "{said}");

    let server = Server::with(&Options::new().tls().identity(&all.server_version_1));
    let said = run(&terminal, &format!("zkctl -z {} --ca ca whoami", server.connect_string()));
    assert!(said.contains("X.509 version 1") && said.contains("-extfile"), "{said}");
}
