//! Paths that servers accept or refuse, and the numbers in names.

use proptest::prelude::*;

use super::*;

/// Whether a 3.8.0 server accepts `create` without and with the sequential flag, if the parent
/// exists.
const ASKED: &[(&str, bool, bool)] = &[
    ("/", true, true),
    ("", false, false),
    ("a", false, false),
    ("//", false, false),
    ("//t", false, false),
    ("/t/", false, true),
    ("/t//", false, false),
    ("/t//a", false, false),
    ("/.", false, true),
    ("/..", false, true),
    ("/...", true, true),
    ("/t/.", false, true),
    ("/t/..", false, true),
    ("/t/...", true, true),
    ("/t/./b", false, false),
    ("/t/../b", false, false),
    ("/t/.a", true, true),
    ("/t/a.", true, true),
    ("/t/..b", true, true),
    ("/t/a..", true, true),
    ("/t/a..b", true, true),
    ("/t/\0", false, false),
    ("/t/a\0b", false, false),
    ("/t/\u{1}", false, false),
    ("/t/\t", false, false),
    ("/t/\n", false, false),
    ("/t/\u{1f}", false, false),
    ("/t/ ", true, true),
    ("/t/~", true, true),
    ("/t/\u{7f}", false, false),
    ("/t/\u{80}", false, false),
    ("/t/\u{9f}", false, false),
    ("/t/\u{a0}", true, true),
    ("/t/\u{d7ff}", true, true),
    ("/t/\u{e000}", false, false),
    ("/t/\u{f8ff}", false, false),
    ("/t/\u{f900}", true, true),
    ("/t/\u{ffef}", true, true),
    ("/t/\u{fff0}", false, false),
    ("/t/\u{fffd}", false, false),
    ("/t/\u{ffff}", false, false),
    ("/t/\u{10000}", false, false),
    ("/t/\u{1f600}", false, false),
    ("/t/\u{10ffff}", false, false),
    ("/t/é", true, true),
    ("/t/日本", true, true),
    ("/t/:*?\"<>|", true, true),
    ("/t/a b", true, true),
    ("/t/\u{200b}", true, true),
    ("/t/.\u{301}", true, true),
    ("/zookeeper/x", true, true),
];

// Further behaviour of a 3.8.0 server, which this module does not imitate:
// * Only writes of data and ACLs, `check` and `create` go through the rule. `exists`,
//   `get_data`, `get_children` take any text for a name that may be absent (NoNode), except
//   that `exists` refuses U+0000; `""` reads the root.
// * `create` looks for the parent first: `/t//a` and `/t/./b` are NoNode, not BadArguments.
//   `set_data` returns BadArguments for exactly what the rule forbids, so use it to test the rule.
// * `delete` looks for U+0000 and a missing `/` only, and refuses `/`, `/zookeeper` and
//   `/zookeeper/config`, all of which are valid paths.
#[test]
fn plain_paths_are_legal_by_the_whole_rule() {
    let letters = ['/', '.', 'a', ' ', '~', '\x7f', '\x1f', 'é', '\0'];
    let mut paths = vec![String::new()];
    let mut plain = 0;
    for _ in 0..5 {
        let longer = |path: &String| letters.map(|letter| format!("{path}{letter}"));
        paths = paths.iter().flat_map(longer).collect();
        for path in paths.iter().filter(|path| is_plain(path.as_bytes())) {
            plain += 1;
            assert_eq!(validate_fully(path), Ok(()), "{path:?}");
        }
    }
    assert!(is_plain(b"/") && is_plain(b"/a/b.c") && plain > 100, "{plain}");
}

#[test]
fn accepts_what_the_server_accepts() {
    for (path, plain, sequential) in ASKED {
        assert_eq!(validate(path).is_ok(), *plain, "{path:?}");
        assert_eq!(validate_sequential(path).is_ok(), *sequential, "{path:?}, sequential");
    }
}

#[test]
fn reason_names_the_first_thing_to_fix() {
    for (path, reason) in [
        ("", "empty"),
        ("a", "start with /"),
        ("/a/", "end with /"),
        ("/a//b", "name in the path is empty"),
        ("/a/../b", ". or .."),
        ("/a\0", "null"),
        ("/a\u{7f}", "forbids"),
    ] {
        let said = validate(path).unwrap_err();
        assert!(said.contains(reason), "{path:?}: {said}");
    }
    assert_eq!(validate_sequential(""), Err("the path is empty"));
}

#[test]
fn root_has_no_parent_and_no_name() {
    assert_eq!(parent("/"), None);
    assert_eq!(name("/"), "");
    assert_eq!(parent("/a"), Some("/"));
    assert_eq!(parent("a"), None);
}

#[test]
fn join_never_doubles_the_slash() {
    assert_eq!(join("/", "a"), "/a");
    assert_eq!(join("/a/", "b"), "/a/b");
    // The chroot of a client without one is the empty string.
    assert_eq!(join("", "a"), "/a");
    assert_eq!(join("/", ""), "/");
}

#[test]
fn sequence_reads_what_the_server_prints_around_the_wrap() {
    // Printed by Java's %010d.
    for (text, sequence) in [
        ("0000000000", 0),
        ("0000000017", 17),
        ("2147483647", i32::MAX),
        ("-2147483648", i32::MIN),
        ("-2147483647", -i32::MAX),
        ("-1000000000", -1_000_000_000),
        ("-999999999", -999_999_999),
        ("-000000001", -1),
    ] {
        assert_eq!(parse_sequence(text), Some(sequence), "{text}");
        assert_eq!(sequence_splits(&format!("x{text}")).last(), Some(("x", sequence)), "{text}");
    }
}

#[test]
fn sequence_refuses_what_the_server_never_prints() {
    for text in [
        "",
        "1",
        "000000001",
        "00000000001",
        "2147483648",
        "9999999999",
        "-2147483649",
        "-0000000001",
        "-0999999999",
        "-000000000",
        "-00000001",
        "+000000001",
        "+0000000001",
        "--00000001",
        "00000 0001",
        "٠٠٠٠٠",
        "000000000\u{661}",
    ] {
        assert_eq!(parse_sequence(text), None, "{text:?}");
    }
    // Cuts in the middle of a character, and before the first.
    for name in ["é000000000", "日本日本", "-", "é"] {
        assert_eq!(sequence(name), None, "{name:?}");
    }
}

#[test]
fn minus_sign_of_a_prefix_is_no_sign_of_the_number() {
    // From 1000000000 on, `qn-` and ten digits also read as eleven characters of a number.
    assert_eq!(sequence("qn-1000000000"), Some(1_000_000_000));
    assert_eq!(sequence_prefix("qn-1000000000"), Some("qn-"));
    assert_eq!(sequence("qn--1000000000"), Some(-1_000_000_000));
    assert_eq!(sequence_prefix("qn--1000000000"), Some("qn-"));
    // Nothing but a sign can stand before nine digits, or before 2147483648.
    assert_eq!(sequence("qn-000000001"), Some(-1));
    assert_eq!(sequence_prefix("qn-000000001"), Some("qn"));
    assert_eq!(sequence("qn-2147483648"), Some(i32::MIN));
}

proptest! {
    #[test]
    fn parts_join_to_the_whole(path in "(/[a-z.]{1,4}){1,4}") {
        prop_assert_eq!(join(parent(&path).unwrap(), name(&path)), path);
    }

    #[test]
    fn every_sequence_is_read_back(prefix in "[/a-z_-]{0,8}", sequence: i32) {
        let text = format!("{sequence:010}");
        prop_assert_eq!(parse_sequence(&text), Some(sequence));
        let created = format!("{prefix}{text}");
        prop_assert!(sequence_splits(&created).any(|cut| cut == (prefix.as_str(), sequence)));
        if !prefix.ends_with('-') {
            let read = (sequence_prefix(&created), super::sequence(&created));
            // The one case that cannot be told from the name alone.
            if sequence > -1_000_000_000 || sequence == i32::MIN {
                prop_assert_eq!(read, (Some(prefix.as_str()), Some(sequence)));
            }
        }
    }

    #[test]
    fn only_what_prints_back_is_a_sequence(text in "-?[0-9]{0,12}") {
        if let Some(sequence) = parse_sequence(&text) {
            prop_assert_eq!(format!("{sequence:010}"), text);
        }
    }

    #[test]
    fn no_text_panics(text in any::<String>()) {
        let _ = (validate(&text), validate_sequential(&text), sequence(&text));
        let _ = (parent(&text), name(&text), join(&text, &text), sequence_prefix(&text));
    }

    #[test]
    fn join_of_valid_parts_is_valid(parent in "(/[a-z]{1,4}){0,3}", child in "[a-z]{1,4}") {
        prop_assert_eq!(validate(&join(&parent, &child)), Ok(()));
    }
}
