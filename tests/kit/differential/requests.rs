//! Draws requests. They use few names, so that they meet each other's nodes and watches.

use fastrand::Rng;

use super::message::Field::{self, Bool, Data, Int, List, Long, Text, Zxid};
use super::message::Request;
use crate::support::wire::op;

/// Apache's `jute.maxbuffer`.
const MAX_FRAME: usize = 0xfffff;

const MAX_TTL: i64 = (1 << 40) - 1;

const ODD_PATHS: &[&str] = &[
    "",
    "/",
    "//",
    "t",
    "t/a",
    "/t",
    "/t/",
    "/t//a",
    "/t/a/",
    "//t",
    "/t/.",
    "/t/..",
    "/t/./a",
    "/t/a/..",
    "/t/...",
    "/t/.a",
    "/t/a\0",
    "/t/\0/a",
    "/t/\u{1}",
    "/t/\u{7f}",
    "/t/\u{9f}",
    "/t/\u{a0}",
    "/t/é",
    "/t/\u{d7ff}",
    "/t/\u{e000}",
    "/t/\u{f8ff}",
    "/t/\u{f900}",
    "/t/\u{ffef}",
    "/t/\u{fff0}",
    "/t/a b",
    " ",
    "/u",
    "/u/a",
    "/none/a",
];

/// They are only read and deleted, because a history could not undo a write.
const RESERVED: &[&str] = &["/zookeeper", "/zookeeper/config", "/zookeeper/quota"];

const IDS: &[(&str, &str)] = &[
    ("world", "anyone"),
    ("world", "anyone"),
    ("auth", ""),
    ("auth", "ignored"),
    // The password is "test".
    ("digest", "super:D/InIHSb7yEEbrWz8b9l71RjZJU="),
    ("digest", "alice:other"),
    ("ip", "127.0.0.1"),
    ("ip", "127.0.0.0/8"),
    ("ip", "127.0.0.2/31"),
    ("ip", "0.0.0.0/0"),
];

const ODD_IDS: &[(&str, &str)] = &[
    ("world", "nobody"),
    ("world", ""),
    ("", ""),
    ("unknown", "x"),
    ("super", ""),
    ("digest", "alice"),
    ("digest", "alice:"),
    ("digest", ":hash"),
    ("digest", "a:b:c"),
    ("digest", "a:b:"),
    ("ip", "127.0.0"),
    ("ip", "127.0.0.256"),
    ("ip", "127.0.0.01"),
    ("ip", "127.0.0.1/33"),
    ("ip", "127.0.0.1/"),
    ("ip", "::1"),
    ("ip", "host"),
];

pub(super) struct Requests {
    rng: Rng,
    /// The last zxid that was heard.
    pub(super) zxid: i64,
    /// The paths that were created, oldest first.
    pub(super) created: Vec<String>,
}

impl Requests {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, zxid: 0, created: Vec::new() }
    }

    /// A request that the server answers in its turn, though it may refuse it.
    pub(super) fn ordinary(&mut self) -> Request {
        match self.rng.u8(..100) {
            0..35 => self.write(),
            35..38 => Request::new(op::SET_ACL, [self.path(), self.acl(), self.version()]),
            38..48 => self.multi(op::MULTI, Self::transaction_part),
            48..52 => self.multi(op::MULTI_READ, |it| it.read(&[op::GET_DATA, op::GET_CHILDREN])),
            52..76 => self.read(&[op::EXISTS, op::GET_DATA, op::GET_CHILDREN, op::GET_CHILDREN2]),
            76..84 => {
                let ops = [op::GET_ACL, op::GET_ALL_CHILDREN_NUMBER, op::GET_EPHEMERALS, op::SYNC];
                Request::new(self.pick(&ops), [self.any_path()])
            }
            84..88 => Request::new(op::ADD_WATCH, [self.any_path(), Int(self.rng.i32(0..2))]),
            88..96 => {
                let op = self.pick(&[op::CHECK_WATCHES, op::REMOVE_WATCHES]);
                Request::new(op, [self.any_path(), Int(self.rng.i32(1..6))])
            }
            96..98 => self.set_watches(),
            _ => Request::new(self.pick(&[op::WHO_AM_I, op::PING]), []),
        }
    }

    pub(super) fn auth(&mut self) -> Request {
        let (scheme, secret) = match self.rng.u8(..10) {
            0 => self.pick(&[("unknown", "x"), ("world", "anyone"), ("", ""), ("auth", "")]),
            1 => {
                self.pick(&[("ip", "x"), ("digest", "plain"), ("digest", ""), ("digest", "é:a:b")])
            }
            2..5 => ("digest", "super:test"),
            _ => ("digest", self.pick(&["alice:secret", "alice:wrong", "bob:secret"])),
        };
        Request::new(op::AUTH, [Int(0), Field::text(scheme), Field::text(secret)])
    }

    /// A request that no client library would send.
    pub(super) fn invalid(&mut self) -> Request {
        match self.rng.u8(..16) {
            0 => Request::new(self.pick(&[10, 23, 99, 108, -2, i32::MAX]), []),
            1 => Request::new(op::ADD_WATCH, [self.path(), Int(self.pick(&[-1, 2]))]),
            2 => {
                let op = self.pick(&[op::CHECK_WATCHES, op::REMOVE_WATCHES]);
                Request::new(op, [self.path(), Int(self.pick(&[-1, 0, 6]))])
            }
            3 => self.multi(op::MULTI, |it| it.read(&[op::GET_DATA, op::EXISTS])),
            4 => self.multi(op::MULTI_READ, Self::write),
            5 => {
                let mut request = self.ordinary();
                request.fields.push(Int(7));
                request
            }
            6 => {
                // The frame is as large as the limit, or one byte larger.
                let (path, excess) = ("/t/a", self.rng.usize(..2));
                let data = vec![7; MAX_FRAME - 20 - path.len() + excess];
                Request::new(op::SET_DATA, [Field::text(path), Data(Some(data)), Int(1)])
            }
            7 => Request::new(op::RECONFIG, [Data(None), Data(None), Data(None), Long(-1)]),
            8..12 => self.multi(op::MULTI, Self::mismatched_create),
            _ => self.mismatched_create(),
        }
    }

    fn write(&mut self) -> Request {
        match self.rng.u8(..100) {
            0..45 => {
                let flags = self.pick(&[0, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4, 4, 5, 6]);
                let op = match flags {
                    4 => op::CREATE_CONTAINER,
                    5 | 6 => op::CREATE_TTL,
                    _ => self.pick(&[op::CREATE, op::CREATE2]),
                };
                self.create(op, flags)
            }
            45..74 => Request::new(op::DELETE, [self.path(), self.version()]),
            74 => Request::new(op::DELETE, [Field::text(self.pick(RESERVED)), self.version()]),
            75 => {
                let fields = [Field::text("/t/😀"), self.data(), List(vec![everybody()]), Int(0)];
                Request::new(op::CREATE, fields)
            }
            _ => Request::new(op::SET_DATA, [self.path(), self.data(), self.version()]),
        }
    }

    /// Its operation need not fit its flags.
    fn mismatched_create(&mut self) -> Request {
        let op = self.pick(&[op::CREATE, op::CREATE2, op::CREATE_CONTAINER, op::CREATE_TTL]);
        let flags = self.rng.i32(-1..8);
        let mut create = self.create(op, flags);
        // Apache's server would commit this create, and then fail to apply it.
        if !matches!(flags, 5 | 6) && create.fields.last() == Some(&Long(-1)) {
            create.fields[0] = Field::text("/none/a");
        }
        create
    }

    fn create(&mut self, op: i32, flags: i32) -> Request {
        let acl = if self.rng.u8(..4) == 0 { self.acl() } else { List(vec![everybody()]) };
        let mut fields = vec![self.path(), self.data(), acl, Int(flags)];
        if op == op::CREATE_TTL {
            fields.push(Long(self.pick(&[1, 1_000, 60_000, 60_000, MAX_TTL, MAX_TTL + 1, 0, -1])));
        }
        Request::new(op, fields)
    }

    fn transaction_part(&mut self) -> Request {
        if self.rng.u8(..5) > 0 {
            return self.write();
        }
        Request::new(op::CHECK, [self.any_path(), self.version()])
    }

    fn multi(&mut self, op: i32, part: fn(&mut Self) -> Request) -> Request {
        let mut fields = Vec::new();
        let mut earlier: Option<String> = None;
        for _ in 0..self.pick(&[0, 1, 1, 2, 2, 2, 3, 3, 5]) {
            let mut part = part(self);
            // Often a part depends on the one before it.
            if let Some(Text(path)) = part.fields.first_mut() {
                if let Some(earlier) = earlier.filter(|it| it.starts_with("/t") && self.rng.bool())
                {
                    *path = earlier + self.pick(&["", "", "/a"]);
                }
                earlier = Some(path.clone());
            }
            fields.extend([Int(part.op), Bool(false), Int(-1)]);
            fields.append(&mut part.fields);
        }
        fields.extend([Int(-1), Bool(true), Int(-1)]);
        Request::new(op, fields)
    }

    fn read(&mut self, ops: &[i32]) -> Request {
        Request::new(self.pick(ops), [self.any_path(), Bool(self.rng.bool())])
    }

    fn set_watches(&mut self) -> Request {
        let (op, lists) = self.pick(&[(op::SET_WATCHES, 3), (op::SET_WATCHES2, 5)]);
        let mut fields = vec![Zxid((self.zxid - self.pick(&[0, 1, 2, 5, 20, 100])).max(0))];
        for _ in 0..lists {
            fields.push(List((0..self.rng.u8(..3)).map(|_| self.any_path()).collect()));
        }
        Request::new(op, fields)
    }

    fn any_path(&mut self) -> Field {
        match self.rng.u8(..40) {
            0 => Field::text(self.pick(RESERVED)),
            1..3 => Field::text(self.pick(&["/", "/t"])),
            _ => self.path(),
        }
    }

    fn path(&mut self) -> Field {
        let recent = self.created.len().checked_sub(self.rng.usize(1..8));
        match (self.rng.u8(..100), recent) {
            (0..8, _) => Field::text(self.pick(ODD_PATHS)),
            (8..38, Some(at)) => Text(self.created[at].clone()),
            _ => {
                let depth = self.pick(&[1, 1, 2, 2, 2, 3]);
                let names = (0..depth).map(|_| self.pick(&["/a", "/b", "/ab"]));
                Text(["/t"].into_iter().chain(names).collect())
            }
        }
    }

    fn data(&mut self) -> Field {
        let len = self.pick(&[None, Some(0), Some(1), Some(1), Some(8), Some(300)]);
        Data(len.map(|len| vec![self.rng.u8(..); len]))
    }

    fn version(&mut self) -> Field {
        Int(self.pick(&[-1, -1, -1, -1, -1, -1, 0, 0, 1, 2, -2]))
    }

    fn acl(&mut self) -> Field {
        let count = self.pick(&[0, 1, 1, 1, 2, 2, 2, 3, 4]);
        List((0..count).map(|_| self.acl_entry()).collect())
    }

    fn acl_entry(&mut self) -> Field {
        let ids = if self.rng.u8(..8) == 0 { ODD_IDS } else { IDS };
        let (scheme, id) = self.pick(ids);
        let some = self.rng.i32(0..32);
        let permissions = self.pick(&[31, 31, 31, some, some, some, some | 64, -1]);
        Field::Acl(permissions, scheme.to_owned(), id.to_owned())
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }
}

fn everybody() -> Field {
    Field::Acl(31, "world".to_owned(), "anyone".to_owned())
}
