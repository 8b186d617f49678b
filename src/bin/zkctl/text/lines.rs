//! Decodes text as it arrives: UTF-8, or what a byte order mark says, with any kind of line end.

use std::io::{self, BufRead};

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use zeroize::Zeroizing;

/// The maximum length of a line in bytes. A line may hold a node's data, and JSON needs up to six
/// bytes for each byte of data.
pub(crate) const MAX_LINE: usize = 128 << 20;

/// Stands for bytes that are not valid in the file's encoding. No text has this character, and each
/// line of UTF-16 without a mark does.
const INVALID: char = '\0';
const NOT_TEXT: &str =
    "this is neither UTF-8 nor UTF-16 with a byte order mark; save the file as UTF-8";

/// The numbered lines of a text, which may be secret. It returns each line without waiting for further
/// input, so that another program can send lines one by one.
pub(crate) struct TextLines<R> {
    reader: R,
    /// `None` after the end of the input, or an error.
    decoder: Option<Decoder>,
    text: Zeroizing<String>,
    /// Where the next line begins in `text`.
    start: usize,
    /// Whether the last line has ended with CR, so that an LF which follows belongs to it.
    is_after_cr: bool,
    number: usize,
}

impl<R: BufRead> TextLines<R> {
    pub(crate) fn new(reader: R) -> Self {
        let (text, start, is_after_cr, number) = Default::default();
        Self { reader, decoder: Some(UTF_8.new_decoder()), text, start, is_after_cr, number }
    }

    /// Whether the next line is known to have arrived whole, so that `next` will not wait.
    pub(crate) fn is_ready(&mut self) -> bool {
        self.find_end(0).is_some()
    }

    /// Returns the length of the next line, whose first `known` bytes have no line end.
    fn find_end(&mut self, known: usize) -> Option<usize> {
        let first = self.text.as_bytes().get(self.start)?;
        self.start += usize::from(std::mem::take(&mut self.is_after_cr) && *first == b'\n');
        let rest = self.text.as_bytes().get(self.start + known..)?;
        Some(known + rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'))?)
    }

    /// Decodes what has arrived. Returns false after the end of the input.
    fn fill(&mut self) -> io::Result<bool> {
        let Some(decoder) = &mut self.decoder else { return Ok(false) };
        let mut bytes = match self.reader.fill_buf() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            bytes => bytes?,
        };
        let len = bytes.len();
        self.text.drain(..std::mem::take(&mut self.start));
        self.text.reserve(3 * len + 16);
        while let (DecoderResult::Malformed(..), read) =
            decoder.decode_to_string_without_replacement(bytes, &mut self.text, len == 0)
        {
            self.text.push(INVALID);
            bytes = bytes.get(read..).unwrap_or_default();
        }
        self.reader.consume(len);
        self.decoder.take_if(|_| len == 0);
        Ok(true)
    }

    fn next_line(&mut self) -> io::Result<Option<(usize, String)>> {
        self.number += 1;
        let number = self.number;
        let invalid =
            |why: &str| io::Error::new(io::ErrorKind::InvalidData, format!("line {number}: {why}"));
        let mut known = 0;
        let len = loop {
            let end = self.find_end(known);
            known = end.unwrap_or(self.text.len() - self.start);
            if known > MAX_LINE {
                return Err(invalid(&format!("the line is longer than {} MiB", MAX_LINE >> 20)));
            }
            match end.is_some() || !self.fill()? {
                true if end.is_none() && known == 0 => return Ok(None),
                true => break known,
                false => {}
            }
        };
        let (line, rest) = self.text.split_at(self.start).1.split_at(len);
        self.is_after_cr = rest.starts_with('\r');
        self.start += len + rest.len().min(1);
        // Files may have been joined with `cat`.
        match line.trim_start_matches('\u{feff}') {
            line if !line.contains(INVALID) => Ok(Some((number, line.to_owned()))),
            comment if comment.trim_start().starts_with('#') => Ok(Some((number, "#".into()))),
            _ => Err(invalid(NOT_TEXT)),
        }
    }
}

impl<R: BufRead> Iterator for TextLines<R> {
    type Item = io::Result<(usize, String)>;

    fn next(&mut self) -> Option<Self::Item> {
        let line = self.next_line();
        if line.is_err() {
            (self.decoder, self.start) = (None, self.text.len());
        }
        line.transpose()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Read};

    use super::*;

    fn read(bytes: &[u8], capacity: usize) -> Result<Vec<(usize, String)>, String> {
        let lines = TextLines::new(BufReader::with_capacity(capacity, bytes));
        lines.collect::<Result<_, _>>().map_err(|error| error.to_string())
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_lines() {
        let expected = ["a = é😀\u{fffd}", "", "# b", "c"];
        for (end, last) in ["\n", "\r\n", "\r"].into_iter().flat_map(|end| [(end, ""), (end, end)])
        {
            let text = format!("\u{feff}{}{last}", expected.join(end));
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes()[3..].to_vec(), text.clone().into_bytes(), little, big] {
                for capacity in [1, 2, 3, 100] {
                    let numbered = (1..).zip(expected.map(String::from)).collect();
                    assert_eq!(read(&bytes, capacity), Ok(numbered), "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn line_comes_without_the_input_after_it() {
        struct Never;
        impl Read for Never {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                panic!("this would wait")
            }
        }
        for input in ["\n", "a\n", "quit\r", "quit\r\n"] {
            let mut lines = TextLines::new(BufReader::new(input.as_bytes().chain(Never)));
            assert_eq!(lines.next().unwrap().unwrap(), (1, input.trim().into()));
            assert!(!lines.is_ready());
        }
    }

    #[test]
    fn only_a_comment_may_have_another_encoding() {
        assert_eq!(read(b" # caf\xe9\na", 100), Ok(vec![(1, "#".into()), (2, "a".into())]));
        for bytes in
            [&b"a\nb = caf\xe9"[..], b"#\0\n\0a\0", b"\xff\xfea\0\n\0b", b"\xff\xfea\0\n\0\x00\xd8"]
        {
            assert_eq!(read(bytes, 100), Err(format!("line 2: {NOT_TEXT}")), "{bytes:?}");
        }
    }

    #[test]
    #[ignore = "takes long; use scripts/test"]
    fn endless_line_is_refused() {
        let mut lines = TextLines::new(BufReader::new(io::repeat(b'a')));
        let error = lines.next().unwrap().unwrap_err();
        assert_eq!(error.to_string(), "line 1: the line is longer than 128 MiB");
        assert!(lines.next().is_none());
    }
}
