//! Data from arguments, files and stdin.

use crate::terminal::Terminal;

#[test]
fn literal_data_is_neither_a_file_nor_stdin() {
    Terminal::new().shows(
        r"
        $ zkctl create --literal /a @admin && zkctl get /a
        /a
        @admin
        $ echo other | zkctl set --literal /a - && zkctl get /a
        -
        $ zkctl set --literal /a -- -s && zkctl get /a
        -s
        $ printf 'set --literal /a @-\ncreate --literal /b -\n' | zkctl txn && zkctl get /a && zkctl get /b
        set /a
        create /b
        @--
        $ zkctl queue put --literal /q @1 - && zkctl queue take /q && zkctl queue take /q
        @1-
        ",
    );
}

#[test]
fn file_is_stored_byte_by_byte() {
    Terminal::new().shows(
        r"
        $ printf '\xef\xbb\xbf\r\n\xff' >$TMP/data; HOME=$TMP zkctl set / @~/data && zkctl get / | od -An -tx1
         ef bb bf 0d 0a ff
        $ gzip $TMP/data; zkctl set / - <$TMP/data.gz && zkctl get / | cmp - $TMP/data.gz
        ",
    );
}

#[test]
fn data_without_an_end_is_refused() {
    Terminal::new().shows(
        "
        $ ulimit -v 1500000; zkctl set / - </dev/zero; zkctl create /a @/dev/zero; zkctl queue put /q - </dev/zero
        zkctl: stdin: the data is larger than 64 MiB
        zkctl: /dev/zero: the data is larger than 64 MiB
        zkctl: stdin: the data is larger than 64 MiB
        [2]
        ",
    );
}

#[test]
fn misspelt_option_is_not_data() {
    let terminal = Terminal::new();
    for (line, option) in [
        ("set / --no-write", "no-writes"),
        ("set / -no-writes", "no-writes"),
        ("set / --No_Writes", "no-writes"),
        ("set / --verison=3", "version"),
        ("create /a --ephemral", "ephemeral"),
        ("create /a/b --parent", "parents"),
    ] {
        terminal.shows(&format!(
            "
            $ zkctl {line}
            error: the data looks like a misspelt --{option}; to store it, put -- before it
            [2]
            "
        ));
    }
    terminal.shows("$ zkctl ls /; zkctl get / | wc -c\n0");
}

#[test]
fn misspelt_option_is_not_data_in_a_script() {
    Terminal::new().shows(
        "
        $ for how in batch txn shell; do echo 'create /a --ephemral' | zkctl $how; done
        zkctl: line 1: the data looks like a misspelt --ephemeral; to store it, put -- before it
        zkctl: line 1: the data looks like a misspelt --ephemeral; to store it, put -- before it
        zkctl: line 1: the data looks like a misspelt --ephemeral; to store it, put -- before it
        [2]
        $ echo 'create /a -- --ephemral' | zkctl batch && zkctl get -n /a
        /a
        --ephemral
        ",
    );
}

#[test]
fn other_data_may_begin_with_a_hyphen() {
    let terminal = Terminal::new();
    for data in
        ["-Xmx4g", "-1", "--verbose", "-version", "--start", "--ephemral", "--creat x", "---"]
    {
        terminal.shows(&format!("$ zkctl set / '{data}' && zkctl get -n /\n{data}"));
    }
    terminal.shows(
        "
        $ zkctl set / -- --no-write && zkctl get -n / && zkctl set --literal / --creat && zkctl get -n /
        --no-write
        --creat
        ",
    );
}
