//! A mistyped ACL gets the same check in each command, and in each layout of a file.

use std::fs;

use crate::terminal::Terminal;

/// A line of a script, the file that it reads below `DIR`, and the text of that file.
const WAYS: [(&str, &str, &str); 19] = [
    ("acl set / 'ACL'", "unused", ""),
    ("acl add / 'ACL'", "unused", ""),
    ("setAcl -R / 'ACL'", "unused", ""),
    ("create /a 1 'ACL'", "unused", ""),
    ("txn DIR/file", "file", "create /a 1 'ACL'\n"),
    ("env / -- sh -c 'zkctl zkcli <DIR/file'", "file", "setAcl / 'ACL'\n"),
    ("import DIR/file", "file", r#"{"path":"/a","acl":"ACL"}"#),
    ("import DIR/file", "file", r#"{ "path": "/a", "acl": "ACL" }"#),
    ("cp @DIR/file /a", "file", r#"{"acl":"ACL","path":"/a","comment":1}"#),
    (
        "mirror @DIR/file /a",
        "file",
        r#"{"path":"/a","acl":"ACL","format":1,"has_acls":true,"count":1}"#,
    ),
    ("mirror @DIR /a", "zknode.acl", "ACL\n"),
    ("cp @DIR /a", "zknode.acl", "ACL"),
    ("cp @DIR /a", "zknode.acl", "\u{feff}ACL\r\n"),
    ("cp @DIR /a", "zknode.acl", "# readers\n  ACL\n"),
    ("cp @DIR /a", "zknode.acl", "world:anyone:r\nACL\n"),
    ("cp -r @DIR /a", "zknode.acl", "world:anyone:cdrwa\n\"part\": ACL\n"),
    ("cp -r @DIR/part /a", "zknode.acl", "ACL\n"),
    ("cp -r @DIR /a", "part/zknode.acl", "ACL\n"),
    ("mirror @DIR /a", "part/zknode.acl", "# readers\nACL\n"),
];

/// The unit tests of the check show that an ACL which passes it has kept its number of entries.
#[test]
#[ignore = "takes long; use scripts/test"]
fn typo_is_refused_before_the_first_write_in_all_ways_or_in_none() {
    let terminal = Terminal::new();
    let acls = typos();
    let mut script = String::new();
    for (number, acl) in acls.iter().enumerate() {
        for (way, (line, file, text)) in WAYS.iter().enumerate() {
            let name = format!("{number}-{way}");
            let directory = terminal.directory.join(&name);
            fs::create_dir_all(directory.join("part")).expect("a directory");
            fs::write(directory.join(file), text.replace("ACL", acl)).expect("a file");
            script += &format!("{}\npwd\n", line.replace("DIR", &name).replace("ACL", acl));
        }
    }
    fs::write(terminal.directory.join("script"), script).expect("a file");
    let output = terminal.command("cd $TMP; zkctl --no-writes batch -k script 2>&1").output();
    let output = String::from_utf8(output.expect("a shell").stdout).expect("text");
    let messages: Vec<&str> = output.split_terminator("\n/\n").collect();
    assert_eq!(messages.len(), acls.len() * WAYS.len(), "{output}");

    let verdict = |message: &str| {
        let verdicts =
            ["writes are forbidden", "several entries", "expected scheme:id:permissions"];
        verdicts.into_iter().find(|it| message.contains(it)).expect(message)
    };
    assert_eq!(verdict(messages[0]), "several entries");
    for (acl, messages) in acls.iter().zip(messages.chunks(WAYS.len())) {
        for (way, message) in WAYS.iter().zip(messages) {
            assert_eq!(verdict(message), verdict(messages[0]), "{acl} in {way:?}: {message}");
        }
    }
}

/// Returns ACLs in which one character near the end of an entry is replaced or missing.
fn typos() -> Vec<String> {
    let mut typos = vec!["sasl:bob:read,sasl:alice:cdrwa".to_owned()];
    for acl in ["sasl:bob:r,sasl:alice:rw", "x509:CN=a,O=b:r,ip:10.0.0.1:rw"] {
        let comma = acl.rfind(',').expect("two entries");
        for at in [comma - 2, comma - 1, comma, acl.len() - 2] {
            for typed in ["", ",", ";", " ", "x"] {
                typos.push(format!("{}{typed}{}", &acl[..at], &acl[at + 1..]));
            }
        }
    }
    typos
}

#[test]
fn backup_with_joined_entries_needs_exact_or_a_mark() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; acl=sasl:bob:read,sasl:alice:r; mkdir -p in/part; echo $acl >in/part/zknode.acl; echo '{"path":"/a","acl":"'$acl'","format":1,"has_acls":true,"count":1}' >file
        $ cd $TMP; zkctl import file; zkctl serve --import file -c true; zkctl mirror @in /a; zkctl ls /
        zkctl: file: line 1: the ACL can be read as [..] add "unchecked_acl":true; --exact takes it as it is
        zkctl: file: line 1: the ACL can be read as [..]
        zkctl: in/part/zknode.acl: the ACL can be read as [..]; --exact takes it as it is
        $ cd $TMP; (zkctl cp -r --exact @in @1/ && zkctl cp --exact @file @2/ && sed 's/}/,"unchecked_acl":true}/' file | zkctl cp - @3/) 2>&1 | grep -c 'taken as one entry'; cat {1/part,2,3}/zknode.acl | uniq
        3
        sasl:bob:read,sasl:alice:r
        $ cd $TMP; zkctl import -q --no-acl file /1 && zkctl cp -qr --no-acl @in /2 && zkctl mirror -q --no-acl @in /3 && for node in /1 /{2,3}/part; do zkctl acl get $node; done | uniq
        world:anyone:cdrwa
        $ cd $TMP; zkctl mirror @in /a --exclude part
        zkctl: /a: 1 created, 0 changed, 0 deleted
        "#,
    );
}

#[test]
fn error_in_an_acl_file_names_its_line() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir in; for line in sasl:bob:rwx '"a" sasl:bob:r' '"a": sasl:bob' digest:ops:pw:r '"a": sasl:bob:read,sasl:alice:r'; do printf '# readers\r\n\r\nworld:anyone:r\r\n%s\r\nsasl:alice:r\r\n' "$line" >in/zknode.acl; zkctl cp @in /a; done; zkctl ls /
        zkctl: in/zknode.acl: expected scheme:id:permissions [..] (line 4)
        zkctl: in/zknode.acl: expected "NAME": ACL (line 4)
        zkctl: in/zknode.acl: expected scheme:id:permissions [..] (line 4)
        zkctl: in/zknode.acl: a digest entry needs the hash of a password; [..] (line 4); --exact takes it as it is
        zkctl: in/zknode.acl: the ACL can be read as [..] (line 4); --exact takes it as it is
        "#,
    );
}
