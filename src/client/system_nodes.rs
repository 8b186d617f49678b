//! Refuses the writes that would break a server.
//!
//! A server parses a quota node, or the address of a joining server, only after it has logged the
//! write. If the parsing fails, the server stops, and it fails again at each start.
//!
//! Servers up to 3.6 also fail on some quotas that later servers read, such as `count=5`. These are
//! sent, because they are valid on the later servers; `Error::Invalid` states that limit.
//!
//! Source: ZooKeeper 3.8 and 3.9: `DataTree` (`createNode`, `deleteNode`, `updateQuotaStat`,
//! `traverseNode`), `PathTrie`, `StatsTrack`, and `PrepRequestProcessor` for `reconfig`.

/// The kinds of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteKind {
    Create,
    /// The server appends a number to the name, so the name cannot be a special one.
    CreateSequential,
    SetAcl,
    SetData,
    Delete,
    /// A `reconfig`. Its data is the list of the servers that join, and its path does not matter.
    Join,
}

/// Whether the server may treat `path` specially. The server compares only the prefix, so this
/// includes `/zookeeper2`.
#[inline]
pub(crate) fn may_be_system_node(path: &str) -> bool {
    path.starts_with("/zookeeper")
}

/// Returns why the write must not be sent. `path` includes the chroot, and `None` is null data.
#[cold]
pub(crate) fn check(write: WriteKind, path: &str, data: Option<&[u8]>) -> Result<(), &'static str> {
    if write == WriteKind::Join {
        return check_joining_servers(data.unwrap_or_default());
    }
    if !may_be_system_node(path) {
        return Ok(());
    }
    let below = path.rsplit_once('/').filter(|(parent, _)| !parent.is_empty());
    let Some((parent, name)) = below else { return Ok(()) };
    let subject = parent.strip_prefix(QUOTA_ROOT);
    let is_quota = subject.is_some_and(|subject| subject.starts_with('/'));
    match (write, name) {
        (WriteKind::Create, LIMITS_NODE) if subject == Some("") => Err(ROOT_QUOTA_ERROR),
        // Only a damaged server has this node, and deleting it repairs the server.
        (WriteKind::Delete, LIMITS_NODE) if subject == Some("") => Ok(()),
        // Refuse the create too, because servers delete some kinds of nodes by themselves.
        (WriteKind::Create | WriteKind::Delete, LIMITS_NODE) if has_empty_quota_path(parent) => {
            Err(PATHLESS_QUOTA_ERROR)
        }
        // When a server starts, it cuts a quota's path at the first `/zookeeper_limits`.
        (WriteKind::Create, LIMITS_NODE)
            if subject.is_some_and(|s| s.starts_with("/zookeeper_limits")) =>
        {
            Err(LIMITS_PREFIX_ERROR)
        }
        // A create of the usage node needs no check, because the server replaces its data.
        (WriteKind::Create | WriteKind::SetData, LIMITS_NODE)
        | (WriteKind::SetData, USAGE_NODE)
            if is_quota =>
        {
            data.filter(|data| is_valid_quota(data)).map(drop).ok_or(QUOTA_SYNTAX_ERROR)
        }
        _ => Ok(()),
    }
}

const QUOTA_ROOT: &str = "/zookeeper/quota";
const LIMITS_NODE: &str = "zookeeper_limits";
const USAGE_NODE: &str = "zookeeper_stats";

const ROOT_QUOTA_ERROR: &str = "the root cannot have a quota: the servers would not start again";
const PATHLESS_QUOTA_ERROR: &str =
    "servers take this node for a quota without a path, and stop for good when it is deleted";
const LIMITS_PREFIX_ERROR: &str = "a path that begins with /zookeeper_limits cannot have a quota: the \
                           servers would not start again";
const QUOTA_SYNTAX_ERROR: &str = "servers fail on a quota that they cannot read; write it like \
                          count=10,bytes=-1, without spaces or a line end";
const ADDRESS_ERROR: &str = "a server's address has a backslash or a line end, with which the servers \
                       could not read their configuration again";

/// Whether the quota path that a server derives from `parent` is empty. The server removes as many
/// leading characters as `/zookeeper/quota` has, and skips names that consist of spaces.
fn has_empty_quota_path(parent: &str) -> bool {
    parent
        .encode_utf16()
        .skip(QUOTA_ROOT.len())
        .all(|unit| matches!(u8::try_from(unit), Ok(b'/' | b' ')))
}

/// Whether the server's `StatsTrack` can parse `data`. A valid example is
/// `count=5,bytes=-1=;countHardLimit=10`.
fn is_valid_quota(data: &[u8]) -> bool {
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
fn check_joining_servers(servers: &[u8]) -> Result<(), &'static str> {
    // The leader trims each part.
    let mut parts = servers.split(|byte| b",=".contains(byte)).map(<[u8]>::trim_ascii);
    let needs_escape = parts.any(|part| part.iter().any(|byte| b"\\\n\r".contains(byte)));
    if needs_escape { Err(ADDRESS_ERROR) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::WriteKind::{Create, Delete, Join, SetData};
    use super::*;

    fn limits(write: WriteKind, parent: &str) -> Result<(), &'static str> {
        check(write, &format!("{parent}/{LIMITS_NODE}"), Some(b"count=1,bytes=-1"))
    }

    #[test]
    fn quota_needs_a_path_that_servers_find_again() {
        assert_eq!(limits(Create, QUOTA_ROOT), Err(ROOT_QUOTA_ERROR));
        assert_eq!(limits(Delete, QUOTA_ROOT), Ok(()));
        for parent in ["/zookeeper/quota/zookeeper_limits2", "/zookeeper/quota/zookeeper_limits/a"]
        {
            assert_eq!(limits(Create, parent), Err(LIMITS_PREFIX_ERROR), "{parent}");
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
            assert_eq!(
                [Create, Delete].map(|write| limits(write, parent)),
                [Err(PATHLESS_QUOTA_ERROR); 2]
            );
            assert_eq!(limits(SetData, parent), Ok(()), "{parent}");
        }
    }

    #[test]
    fn other_paths_are_free() {
        for write in [Create, SetData, Delete] {
            for parent in ["", "/a", "/a/zookeeper/quota", "/zookeeper/abcdef", "/zookeeper/quotas"]
            {
                assert_eq!(
                    check(write, &format!("{parent}/{LIMITS_NODE}"), None),
                    Ok(()),
                    "{parent}"
                );
            }
            for subject in ["/a", "/a/b", "/ /a", "/zookeeper", "/a/zookeeper_limits2"] {
                assert_eq!(limits(write, &format!("{QUOTA_ROOT}{subject}")), Ok(()), "{subject}");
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
            [
                (Create, LIMITS_NODE),
                (SetData, LIMITS_NODE),
                (SetData, USAGE_NODE),
                (Create, USAGE_NODE),
            ]
            .map(|(write, name)| {
                check(write, &format!("{QUOTA_ROOT}/a/{name}"), data.map(str::as_bytes)).is_ok()
            })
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
        assert_eq!(join("server.4=a\nb:1:2;3"), Err(ADDRESS_ERROR));
        assert_eq!(join(r"server.4=a\user:1:2;3"), Err(ADDRESS_ERROR));
        assert_eq!(check(Join, "", None), Ok(()));
    }
}
