//! Records that are well formed, cut short or hostile.

use proptest::prelude::*;

use super::*;
use crate::proto::tests::unhex;

fn written(write: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut Writer::new(&mut out));
    out
}

fn string(bytes: &[u8]) -> String {
    Reader::new(&written(|w| w.buffer(Some(bytes)))).string().unwrap()
}

#[test]
fn integers_are_big_endian() {
    assert_eq!(written(|w| w.i32(-2)), unhex("fffffffe"));
    assert_eq!(written(|w| w.i64(0x0102)), unhex("0000000000000102"));
}

#[test]
fn null_and_empty_differ_on_the_wire() {
    assert_eq!(written(|w| w.buffer(None)), unhex("ffffffff"));
    assert_eq!(written(|w| w.buffer(Some(b""))), unhex("00000000"));
    assert_eq!(written(|w| w.opt_string(None)), unhex("ffffffff"));
    assert_eq!(written(|w| w.opt_string(Some("a"))), unhex("0000000161"));
}

#[test]
fn null_reads_as_none_or_empty() {
    let bytes = unhex("ffffffff");
    assert_eq!(Reader::new(&bytes).buffer(), Ok(None));
    assert_eq!(Reader::new(&bytes).string(), Ok(String::new()));
    assert_eq!(Reader::new(&bytes).vector(4, Reader::i32), Ok(vec![]));
}

#[test]
fn any_byte_but_zero_is_true() {
    assert_eq!(Reader::new(&[0]).bool(), Ok(false));
    assert_eq!(Reader::new(&[1]).bool(), Ok(true));
    assert_eq!(Reader::new(&[0xff]).bool(), Ok(true));
}

#[test]
fn length_below_null_is_an_error() {
    for bytes in [unhex("fffffffe"), unhex("80000000")] {
        assert!(Reader::new(&bytes).buffer().is_err());
        assert!(Reader::new(&bytes).string().is_err());
        assert!(Reader::new(&bytes).vector(1, Reader::bool).is_err());
    }
}

#[test]
fn length_past_the_end_is_an_error() {
    let bytes = unhex("0000000401020");
    assert!(Reader::new(&bytes).buffer().is_err());
    assert!(Reader::new(&bytes).string().is_err());
}

#[test]
fn vector_of_two_billion_in_eight_bytes_is_refused_before_its_elements_are_read() {
    let bytes = unhex("7fffffff00000000");
    let mut r = Reader::new(&bytes);
    let read = r.vector(4, |_| -> Result<(), DecodeError> { panic!("read an element") });
    let error = DecodeError { what: "vector count larger than its bytes", at: 0 };
    assert_eq!(read, Err(error));
}

#[test]
fn vector_of_one_more_than_fits_is_refused_before_its_elements_are_read() {
    let bytes = unhex("000000030000000000000000");
    let read =
        Reader::new(&bytes).vector(4, |_| -> Result<(), DecodeError> { panic!("read an element") });
    assert!(read.is_err());
}

#[test]
fn error_points_past_all_that_was_read() {
    let mut r = Reader::new(&[0; 9]);
    assert_eq!(r.take_array::<4>(), Some(&[0; 4]));
    assert_eq!(r.i32(), Ok(0));
    assert_eq!(r.i64(), Err(DecodeError { what: "incomplete long", at: 8 }));
}

#[test]
fn vector_that_just_fits_is_read() {
    let bytes = unhex("000000020000000700000008");
    assert_eq!(Reader::new(&bytes).vector(4, Reader::i32), Ok(vec![7, 8]));
    let bytes = unhex("000000030000000700000008");
    assert!(Reader::new(&bytes).vector(4, Reader::i32).is_err());
}

#[test]
fn error_says_what_and_where() {
    let bytes = unhex("0000000100000005616263");
    let mut r = Reader::new(&bytes);
    assert_eq!(r.i32(), Ok(1));
    let error = r.string().unwrap_err();
    assert_eq!(error.to_string(), "incomplete string at byte 8");
}

#[test]
fn surrogate_pair_of_a_java_server_is_one_character() {
    assert_eq!(string(&unhex("7573eda0bdedb8806572")), "us😀er");
    assert_eq!(string(&unhex("eda080edb080")), "\u{10000}");
    assert_eq!(string(&unhex("edafbfedbfbf")), "\u{10ffff}");
}

#[test]
fn text_that_is_not_utf8_is_replaced_and_not_refused() {
    assert_eq!(string(b"a\xffb"), "a\u{fffd}b");
    // Half a pair, two first halves, an incomplete pair.
    for half in ["eda0bd41", "eda0bdeda0bd", "eda0bdedb8"] {
        assert!(string(&unhex(half)).contains('\u{fffd}'));
    }
}

#[test]
fn patch_beyond_the_end_changes_nothing() {
    let mut out = vec![1, 2, 3];
    patch_i32(&mut out, 0, 9);
    patch_i32(&mut out, 7, 9);
    assert_eq!(out, [1, 2, 3]);
}

#[test]
fn length_stops_at_the_largest_int() {
    assert_eq!(length(3), 3);
    assert_eq!(length(usize::MAX), i32::MAX);
}

/// Encodes a string like the Java server: each half of a surrogate pair separately.
fn as_java_writes(text: &str) -> Vec<u8> {
    let mut out = Vec::new();
    for unit in text.encode_utf16() {
        match unit {
            0..0x80 => out.push(unit as u8),
            0x80..0x800 => out.extend([0xc0 | (unit >> 6) as u8, 0x80 | (unit & 0x3f) as u8]),
            _ => out.extend([
                0xe0 | (unit >> 12) as u8,
                0x80 | ((unit >> 6) & 0x3f) as u8,
                0x80 | (unit & 0x3f) as u8,
            ]),
        }
    }
    out
}

proptest! {
    #[test]
    fn values_come_back(
        a: i32,
        b: i64,
        c: bool,
        d: Option<Vec<u8>>,
        e in ".*",
        f: Vec<i64>,
    ) {
        let bytes = written(|w| {
            w.i32(a);
            w.i64(b);
            w.bool(c);
            w.buffer(d.as_deref());
            w.string(&e);
            w.count(f.len());
            f.iter().for_each(|f| w.i64(*f));
        });
        let mut r = Reader::new(&bytes);
        prop_assert_eq!(r.i32()?, a);
        prop_assert_eq!(r.i64()?, b);
        prop_assert_eq!(r.bool()?, c);
        prop_assert_eq!(r.buffer()?, d.as_deref());
        prop_assert_eq!(r.string()?, e);
        prop_assert_eq!(r.vector(8, Reader::i64)?, f);
        prop_assert_eq!(r.remaining(), 0);
        prop_assert!(r.rest().is_empty());
    }

    #[test]
    fn text_of_a_java_server_comes_back(text in ".*") {
        prop_assert_eq!(string(&as_java_writes(&text)), text);
    }

    #[test]
    fn any_bytes_read_as_some_text(bytes: Vec<u8>) {
        string(&bytes);
    }

    #[test]
    fn any_surrogates_read_as_some_text(
        bytes in prop::collection::vec(
            prop::sample::select(b"\xed\xa0\xaf\xb0\xbf\x80A".to_vec()),
            0..24,
        ),
    ) {
        string(&bytes);
    }
}
