//! The lines of `batch`, `txn` and `shell`.

use std::fs;

use crate::terminal::Terminal;

#[test]
fn data_is_what_was_meant_or_the_line_is_refused() {
    for how in ["batch", "txn", "shell"] {
        let terminal = Terminal::new();
        let script = r#"
            create /json {"a":{"b":"c\n"}}
            create /spaced {"a": ["b c"]} # a comment
            create /apostrophe it's
            create /quoted '#1 '"C:\data"\ x
            create /none # a comment
        "#;
        fs::write(terminal.directory.join("script"), script).expect("our own directory");
        terminal.shows(&format!(
            r#"
            $ zkctl {how} <$TMP/script >/dev/null && for node in json spaced apostrophe quoted none; do zkctl get -n /$node; done; echo end
            {{"a":{{"b":"c\n"}}}}
            {{"a": ["b c"]}}
            it's
            #1 C:\data x

            end
            $ for data in '#ff0000' 'C:\data' '{{"a":b}}'; do echo "create /a $data" | zkctl {how}; done; zkctl exists /a
            zkctl: line 1: the data would be a comment; [..]
            zkctl: line 1: a backslash before a letter or digit would be lost; [..]
            zkctl: line 1: the data would lose its quotes; [..]
            [1]
            "#
        ));
    }
}

#[test]
fn escapes_in_dollar_quotes_are_refused_where_they_would_be_stored() {
    for how in ["batch", "txn", "shell"] {
        Terminal::new().shows(&format!(
            r#"
            $ zkctl set / old; for verb in 'create /a' 'set /'; do printf "$verb %q\n" $'a\tb' | zkctl {how}; echo $?; done
            zkctl: line 1: the escapes of $'...' are not supported; use single quotes, or @FILE for the data
            2
            zkctl: line 1: the escapes of $'...' [..]
            2
            $ for data in "'a'$'\\n''b'" "$'it\\'s'" "$(LC_ALL=C; printf %q é)"; do echo "create /a $data" | zkctl {how}; done
            zkctl: line 1: the escapes of $'...' [..]
            zkctl: line 1: the escapes of $'...' [..]
            zkctl: line 1: the escapes of $'...' [..]
            [2]
            $ zkctl ls /; zkctl get /
            old
            "#
        ));
    }
    Terminal::new().shows(
        r#"
        $ for how in batch shell; do for put in 'queue put /q' 'queue --json put -p 5 /q first --'; do printf "$put %q\n" $'a\tb' | zkctl $how; done; done 2>&1 | uniq -c
              4 zkctl: line 1: the escapes of $'...' [..]
        $ zkctl ls /
        "#,
    );
}

#[test]
fn dollar_is_data_where_no_escape_would_be_lost() {
    let terminal = Terminal::new();
    let script = r#"
        create /a '$'5
        create /b '^a\d$'
        create /c \$'\t'
        create /d "$'\t'"
        create /e US$'5'
        create /f {"a":"$'\t'"}
    "#;
    fs::write(terminal.directory.join("script"), script).expect("our own directory");
    terminal.shows(
        r#"
        $ zkctl batch $TMP/script >/dev/null && for node in a b c d e f; do zkctl get -n /$node; done
        $5
        ^a\d$
        $\t
        $'\t'
        US$5
        {"a":"$'\t'"}
        "#,
    );
}

#[test]
fn dollar_quotes_in_the_words_of_a_job_are_not_checked() {
    Terminal::new().shows(
        r#"
        $ zkctl queue put put it
        $ for job in 'queue take -n put' 'lock /l'; do echo "$job -- printf %s. t$'|^\s*x'"; done | zkctl batch
        t$|^\s*x.t$|^\s*x.
        "#,
    );
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn script_goes_on_after_a_refused_line_but_not_inside_a_quote() {
    Terminal::new().shows(
        r#"
        $ printf 'create /a #1\ncreate /a 1\nstat\nset /a "2\nrm /a\n"\n' | zkctl shell
        zkctl: line 1: the data would be a comment; [..]
        /a
        zkctl: line 3: the following required arguments were not provided: <PATH>
        zkctl: line 4: a quote has no end; the script ends here
        [2]
        $ printf '\033[32mls /\n' | zkctl batch
        zkctl: line 1: unrecognized subcommand '\u{1b}[32mls'
        [2]
        $ printf 'get /a\nget /a\n' | zkctl shell
        1
        1
        $ printf 'addauth digest me:secret\nwhoami\nget /a\nget /a\nquit\nrm /a\n' | zkctl batch && zkctl exists /a
        digest:me
        ip:127.0.0.1
        11
        "#,
    );
}

#[test]
fn script_is_read_as_editors_save_it() {
    let terminal = Terminal::new();
    let text = |end: &str| format!("# é{end}{end}set / é{end}");
    let utf16 = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    for (name, bytes) in [
        ("crlf", text("\r\n").into_bytes()),
        ("cr", text("\r").into_bytes()),
        ("bom", format!("\u{feff}{}", text("\n")).into_bytes()),
        ("utf16", utf16(format!("\u{feff}{}", text("\r\n")))),
    ] {
        fs::write(terminal.directory.join(name), bytes).expect("our own directory");
        terminal.shows(&format!(
            "
            $ for how in batch txn shell zkcli; do zkctl set / - </dev/null; zkctl $how <$TMP/{name} >/dev/null; zkctl get / | od -An -tx1; done
             c3 a9
             c3 a9
             c3 a9
             c3 a9
            "
        ));
    }
}

#[test]
fn line_cannot_read_the_stdin_of_its_script() {
    Terminal::new().shows(
        r"
        $ for how in batch txn shell; do echo 'set / -' | timeout 20 zkctl $how; done
        zkctl: line 1: the data cannot come from stdin, which is being read already; --literal takes it as it is typed
        zkctl: line 1: the data cannot come from stdin, [..]
        zkctl: line 1: the data cannot come from stdin, [..]
        [2]
        $ for line in txn batch shell 'queue put /q @/dev/stdin'; do echo $line | timeout 20 zkctl batch -k; done
        zkctl: line 1: stdin cannot be read here, [..]
        zkctl: line 1: stdin cannot be read here, [..]
        zkctl: line 1: stdin cannot be read here, [..]
        zkctl: line 1: the data cannot come from stdin, [..]
        [2]
        $ printf 'set / -\nget /\n' >$TMP/script; echo data | zkctl batch $TMP/script
        data
        ",
    );
}

#[test]
fn command_of_a_line_does_not_read_the_rest_of_the_script() {
    Terminal::new().shows(
        r"
        $ for line in 'lock /l -- cat' 'env / -- cat'; do { echo $line; yes '#' | head -100000; echo version; } | zkctl batch | head -3; done
        zkctl [..]
        zkctl [..]
        ",
    );
}

#[test]
fn script_without_an_end_is_refused() {
    Terminal::new().shows(
        r#"
        $ yes 'check / 0' | timeout 20 zkctl txn
        zkctl: a transaction has at most 100000 lines
        [2]
        $ head -c 9000000 /dev/zero >$TMP/data; yes "set / @$TMP/data" | head -100 | zkctl txn
        zkctl: a transaction has at most 64 MiB
        [2]
        $ for how in batch zkcli; do yes ls | head -100001 | tr '\n' ' ' | zkctl $how; done
        zkctl: line 1: the line has more than 100000 words
        zkctl: line 1: the line has more than 100000 words
        [2]
        $ echo "batch $TMP/self" >$TMP/self; zkctl batch $TMP/self
        zkctl: line 1: line 1: [..]: scripts are nested more than 32 deep
        [2]
        "#,
    );
}
