//! Generates the bytes that a client sends. Most requests are valid, so that the damaged requests
//! reach a server with sessions, nodes and watches.

use super::super::script::FuzzInput;
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::jute::Writer;

#[derive(Clone, Copy)]
enum Field {
    Path,
    Paths,
    Data,
    Acl,
    Flags,
    Version,
    Long,
    Bool,
    Scheme,
    /// The operations of a multi or a multiRead.
    MultiOperations(&'static [RequestLayout]),
}

use Field::*;

/// An opcode, and the fields of its request.
type RequestLayout = (i32, &'static [Field]);

const CREATE_FIELDS: &[Field] = &[Path, Data, Acl, Flags];

const WRITE_LAYOUTS: &[RequestLayout] = &[
    (1, CREATE_FIELDS),
    (15, CREATE_FIELDS),
    (19, CREATE_FIELDS),
    (21, &[Path, Data, Acl, Flags, Long]),
    (2, &[Path, Version]),
    (5, &[Path, Data, Version]),
    (13, &[Path, Version]),
];

const READ_LAYOUTS: &[RequestLayout] = &[(4, &[Path, Bool]), (8, &[Path, Bool])];

const OTHER_LAYOUTS: &[RequestLayout] = &[
    (3, &[Path, Bool]),
    (6, &[Path]),
    (7, &[Path, Acl, Version]),
    (9, &[Path]),
    (11, &[]),
    (12, &[Path, Bool]),
    (14, &[MultiOperations(WRITE_LAYOUTS)]),
    (
        14,
        &[MultiOperations(&[
            (1, CREATE_FIELDS),
            (14, &[MultiOperations(READ_LAYOUTS)]),
            (4, &[Path, Bool]),
        ])],
    ),
    (16, &[Data, Data, Data, Long]),
    (17, &[Path, Flags]),
    (18, &[Path, Flags]),
    (22, &[MultiOperations(READ_LAYOUTS)]),
    (100, &[Flags, Scheme, Data]),
    (101, &[Long, Paths, Paths, Paths]),
    (102, &[Data]),
    (103, &[Path]),
    (104, &[Path]),
    (105, &[Long, Paths, Paths, Paths, Paths, Paths]),
    (106, &[Path, Flags]),
    (107, &[]),
    (-11, &[]),
];

const PATHS: &[&str] =
    &["/a", "/b", "/a/a", "/a/b", "/a", "/b", "/a/a/a", "/a/", "/", "", "a", "/zookeeper", "/é"];

const ACL_IDS: &[(&str, &str)] = &[
    ("world", "anyone"),
    ("world", "anyone"),
    ("world", "anyone"),
    ("digest", "a:b"),
    ("digest", ":"),
    ("auth", ""),
    ("ip", "127.0.0.0/8"),
    ("ip", "::/0"),
];

const FOUR_LETTER_WORDS: &[&[u8; 4]] = &[
    b"conf", b"cons", b"crst", b"dirs", b"dump", b"envi", b"gtmk", b"hash", b"isro", b"mntr",
    b"ruok", b"srst", b"srvr", b"stat", b"stmk", b"wchc", b"wchp", b"wchs",
];

/// Returns a request, or a handshake if there is no session. The result may be damaged, or replaced
/// by other bytes.
pub(super) fn client_bytes(script: &mut FuzzInput<'_>, has_session: bool) -> Vec<u8> {
    let mut out = Vec::new();
    let start = begin_frame(&mut out);
    let w = &mut Writer::new(&mut out);
    if has_session {
        let layouts = script.pick(&[
            WRITE_LAYOUTS,
            WRITE_LAYOUTS,
            READ_LAYOUTS,
            OTHER_LAYOUTS,
            OTHER_LAYOUTS,
        ]);
        let (opcode, fields) = script.pick(layouts);
        w.i32(script.byte().into());
        w.i32(opcode);
        fields.iter().for_each(|it| write_field(*it, script, w));
    } else {
        // The version of the protocol, the last zxid, the timeout, and a request for a new session.
        w.i32(0);
        w.i64(0);
        w.i32(script.pick(&[30_000, 0, i32::MAX]));
        w.i64(0);
        w.buffer(Some(&[0; 16]));
        write_field(Bool, script, w);
    }
    let damage = script.byte();
    let at = 4 + usize::from(script.byte()) % (out.len() - 4);
    let len = usize::from(script.byte() % 32);
    match damage {
        ..200 => {}
        200..210 => out.truncate(at),
        210..225 => overwrite(&mut out, at, script.bytes(len % 4 + 1)),
        225..240 => {
            let number = script.pick(&[-1, -2, 0, 1 << 16, 0xfffff, i32::MAX, i32::MIN]);
            overwrite(&mut out, at, &number.to_be_bytes());
        }
        240..245 => out.extend_from_slice(script.bytes(len)),
        245..250 => return script.pick(FOUR_LETTER_WORDS).to_vec(),
        _ => return script.bytes(len).to_vec(),
    }
    end_frame(&mut out, start);
    out
}

fn overwrite(out: &mut [u8], at: usize, bytes: &[u8]) {
    out.iter_mut().skip(at).zip(bytes).for_each(|(old, new)| *old = *new);
}

fn write_field(kind: Field, script: &mut FuzzInput<'_>, w: &mut Writer<'_>) {
    match kind {
        Path => w.string(script.pick(PATHS)),
        Paths => {
            let count = script.pick(&[0, 1, 2]);
            w.count(count);
            (0..count).for_each(|_| write_field(Path, script, w));
        }
        Data => {
            let len = script.pick(&[Some(0), None, Some(1), Some(5)]);
            w.buffer(len.map(|len| script.bytes(len)));
        }
        Acl => {
            let count = script.pick(&[1, 1, 1, 1, 2, 3, 0]);
            w.count(count);
            for _ in 0..count {
                let (scheme, id) = script.pick(ACL_IDS);
                w.i32(script.pick(&[31, 31, 31, 1, 16, -1]));
                w.string(scheme);
                w.string(id);
            }
        }
        Flags => w.i32(script.pick(&[0, 0, 0, 1, 2, 3, 4, 5, 6, 7])),
        Version => w.i32(script.pick(&[-1, -1, 0, 1])),
        Long => w.i64(script.pick(&[1, 5_000, 0, -1, (1 << 40) - 1, i64::MAX, i64::MIN])),
        Bool => w.bool(script.pick(&[true, false])),
        Scheme => w.string(script.pick(ACL_IDS).0),
        MultiOperations(layouts) => {
            for _ in 0..script.byte() % 4 {
                let (opcode, fields) = script.pick(layouts);
                write_multi_header(opcode, w);
                fields.iter().for_each(|it| write_field(*it, script, w));
            }
            write_multi_header(-1, w);
        }
    }
}

/// Writes the header of one operation in a multi. The opcode -1 marks the end of the multi.
fn write_multi_header(opcode: i32, w: &mut Writer<'_>) {
    w.i32(opcode);
    w.bool(opcode == -1);
    w.i32(-1);
}
