//! Hex dumps of binary data.

use std::fmt::Write;

/// Lines as `hexdump -C` prints them, without a newline at the end.
pub(crate) fn hex_dump(data: &[u8]) -> String {
    hex_dump_within(data, usize::MAX)
}

/// Like [`hex_dump`], but with fewer than 16 bytes on a line if they do not fit in `columns`.
pub(crate) fn hex_dump_within(data: &[u8], columns: usize) -> String {
    let (count, width) = match columns {
        78.. => (16, 49),
        45.. => (8, 24),
        _ => (4, 12),
    };
    let mut dump = String::new();
    for (row, bytes) in data.chunks(count).enumerate() {
        let mut hex = String::new();
        for (column, byte) in bytes.iter().enumerate() {
            let gap = if column == 8 { "  " } else { " " };
            // Writing to a String cannot fail.
            let _ = write!(hex, "{gap}{byte:02x}");
        }
        let text: String = bytes.iter().map(|&byte| printable(byte)).collect();
        let end = if row == 0 { "" } else { "\n" };
        let _ = write!(dump, "{end}{:08x} {hex:<width$}  |{text}|", row * count);
    }
    dump
}

fn printable(byte: u8) -> char {
    if byte == b' ' || byte.is_ascii_graphic() { char::from(byte) } else { '.' }
}

#[cfg(test)]
mod tests {
    use super::hex_dump;

    #[test]
    fn bytes_stand_beside_their_text() {
        let expected = "\
00000000  00 01 02 03 04 05 06 07  08 09 0a 0b 0c 0d 0e 0f  |................|
00000010  5a 6b 20 ff                                       |Zk .|";
        let mut data: Vec<u8> = (0..16).collect();
        data.extend(b"Zk \xff");
        assert_eq!(hex_dump(&data), expected);
    }
}
