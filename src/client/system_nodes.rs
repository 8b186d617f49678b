//! The writes that break a server.
//!
//! A server interprets the nodes of quotas, and the address of a server that joins, only after it
//! has logged the write. If that fails, it stops, and it fails again at each start.
//!
//! Source: ZooKeeper 3.8 and 3.9: `DataTree` (`createNode`, `deleteNode`, `updateQuotaStat`,
//! `traverseNode`), `PathTrie`, `StatsTrack`, and `PrepRequestProcessor` for `reconfig`.

/// The kinds of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write {
    Create,
    /// Its name ends with a number, and so has no meaning.
    CreateSequential,
    SetAcl,
    SetData,
    Delete,
    /// A `reconfig`. Its data is the list of the servers that join, and its path does not matter.
    Join,
}

/// The server compares the text, so this includes `/zookeeper2`.
#[inline]
pub(crate) fn may_be_one(path: &str) -> bool {
    path.starts_with("/zookeeper")
}

/// Returns why the write must not be sent. `path` includes the chroot, and `None` is null data.
#[cold]
pub(crate) fn check(write: Write, path: &str, data: Option<&[u8]>) -> Result<(), &'static str> {
    if write == Write::Join {
        return check_joining(data.unwrap_or_default());
    }
    if !may_be_one(path) {
        return Ok(());
    }
    let below = path.rsplit_once('/').filter(|(parent, _)| !parent.is_empty());
    let Some((parent, name)) = below else { return Ok(()) };
    let subject = parent.strip_prefix(QUOTAS);
    let is_quota = subject.is_some_and(|subject| subject.starts_with('/'));
    match (write, name) {
        (Write::Create, LIMITS) if subject == Some("") => Err(ON_ROOT),
        // Only servers that are damaged already have this node, and they need to lose it.
        (Write::Delete, LIMITS) if subject == Some("") => Ok(()),
        // The create too, since servers delete some kinds of nodes by themselves.
        (Write::Create | Write::Delete, LIMITS) if names_no_node(parent) => Err(UNDELETABLE),
        // At its start, a server cuts the path at the first such text.
        (Write::Create, LIMITS) if subject.is_some_and(|s| s.starts_with("/zookeeper_limits")) => {
            Err(LIKE_LIMITS)
        }
        // When the usage is created, the server replaces its data.
        (Write::Create | Write::SetData, LIMITS) | (Write::SetData, USAGE) if is_quota => {
            data.filter(|data| are_numbers(data)).map(drop).ok_or(UNREADABLE)
        }
        _ => Ok(()),
    }
}

const QUOTAS: &str = "/zookeeper/quota";
const LIMITS: &str = "zookeeper_limits";
const USAGE: &str = "zookeeper_stats";

const ON_ROOT: &str = "the root cannot have a quota: the servers would not start again";
const UNDELETABLE: &str =
    "servers take this node for a quota without a path, and stop for good when it is deleted";
const LIKE_LIMITS: &str = "a path that begins with /zookeeper_limits cannot have a quota: the \
                           servers would not start again";
const UNREADABLE: &str = "servers fail on a quota that they cannot read; write it like \
                          count=10,bytes=-1, without spaces or a line end";
const ADDRESS: &str = "a server's address has a backslash or a line end, with which the servers \
                       could not read their configuration again";

/// Whether no name is left once a server has cut off as many characters as `/zookeeper/quota` has.
/// It skips names that are only spaces.
fn names_no_node(parent: &str) -> bool {
    parent
        .encode_utf16()
        .skip(QUOTAS.len())
        .all(|unit| matches!(u8::try_from(unit), Ok(b'/' | b' ')))
}

/// Whether `StatsTrack` reads the text, such as `count=5,bytes=-1=;countHardLimit=10`.
fn are_numbers(data: &[u8]) -> bool {
    const SEPARATORS: [char; 2] = [',', ';'];
    let is_number = |pair: &str| {
        let value = pair.trim_end_matches('=').split('=').nth(1);
        value.is_some_and(|value| value.is_empty() || value.parse::<i64>().is_ok())
    };
    let text = String::from_utf8_lossy(data);
    // Java's `split` drops empty parts only at the end.
    let text = text.trim_end_matches(SEPARATORS);
    !text.starts_with(SEPARATORS)
        && text.split(SEPARATORS).filter(|pair| !pair.is_empty()).all(is_number)
}

/// The leader copies the hosts unescaped into a text that all servers read as Java properties.
fn check_joining(servers: &[u8]) -> Result<(), &'static str> {
    // It trims each part.
    let mut parts = servers.split(|byte| b",=".contains(byte)).map(<[u8]>::trim_ascii);
    match parts.any(|part| part.iter().any(|byte| b"\\\n\r".contains(byte))) {
        true => Err(ADDRESS),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::Write::{Create, Delete, Join, SetData};
    use super::*;

    fn limits(write: Write, parent: &str) -> Result<(), &'static str> {
        check(write, &format!("{parent}/{LIMITS}"), Some(b"count=1,bytes=-1"))
    }

    #[test]
    fn quota_needs_a_path_that_servers_find_again() {
        assert_eq!(limits(Create, QUOTAS), Err(ON_ROOT));
        assert_eq!(limits(Delete, QUOTAS), Ok(()));
        for parent in ["/zookeeper/quota/zookeeper_limits2", "/zookeeper/quota/zookeeper_limits/a"]
        {
            assert_eq!(limits(Create, parent), Err(LIKE_LIMITS), "{parent}");
            assert_eq!(limits(Delete, parent), Ok(()), "{parent}");
        }
    }

    #[test]
    fn limits_without_a_path_are_neither_created_nor_deleted() {
        for parent in [
            "/zookeeper",
            "/zookeeper2",
            "/zookeeper/abcde",
            "/zookeeper/äöüäö",
            "/zookeeper/quota/ ",
            "/zookeeper/quota/  / ",
        ] {
            assert_eq!([Create, Delete].map(|write| limits(write, parent)), [Err(UNDELETABLE); 2]);
            assert_eq!(limits(SetData, parent), Ok(()), "{parent}");
        }
    }

    #[test]
    fn other_paths_are_free() {
        for write in [Create, SetData, Delete] {
            for parent in ["", "/a", "/a/zookeeper/quota", "/zookeeper/abcdef", "/zookeeper/quotas"]
            {
                assert_eq!(check(write, &format!("{parent}/{LIMITS}"), None), Ok(()), "{parent}");
            }
            for subject in ["/a", "/a/b", "/ /a", "/zookeeper", "/a/zookeeper_limits2"] {
                assert_eq!(limits(write, &format!("{QUOTAS}{subject}")), Ok(()), "{subject}");
            }
            for path in
                ["/", "/zookeeper", "/zookeeper/quota/a", "/zookeeper/quota/zookeeper_stats"]
            {
                assert_eq!(check(write, path, Some(b"any")), Ok(()), "{path}");
            }
        }
    }

    #[test]
    fn numbers_are_those_that_servers_read() {
        let results = |data: Option<&str>| {
            [(Create, LIMITS), (SetData, LIMITS), (SetData, USAGE), (Create, USAGE)].map(
                |(write, name)| {
                    check(write, &format!("{QUOTAS}/a/{name}"), data.map(str::as_bytes)).is_ok()
                },
            )
        };
        for good in [
            "",
            ";",
            "count=5",
            "count=3000000000,bytes=-1",
            "count=-1,bytes=+5=;byteHardLimit=1;countHardLimit=2",
            "count==x,,other=1;",
        ] {
            assert_eq!(results(Some(good)), [true; 4], "{good}");
        }
        for bad in [
            "5",
            "count=",
            "count==",
            ",count=1",
            "count= 1",
            "count=1,bytes=1\n",
            "bytes=1G",
            "bytes=9223372036854775808",
        ] {
            assert_eq!(results(Some(bad)), [false, false, false, true], "{bad}");
        }
        assert_eq!(results(None), [false, false, false, true]);
    }

    #[test]
    fn address_of_a_new_server_must_survive_being_written_down() {
        let join = |servers: &str| check(Join, "", Some(servers.as_bytes()));
        assert_eq!(join("server.4=a:1:2;3\r\n,\nserver.5=\n[::1]:1:2:observer;3"), Ok(()));
        assert_eq!(join("server.4=a\nb:1:2;3"), Err(ADDRESS));
        assert_eq!(join(r"server.4=a\user:1:2;3"), Err(ADDRESS));
        assert_eq!(check(Join, "", None), Ok(()));
    }
}
