//! The bodies of replies, which follow a reply header without an error.
//!
//! Each function decodes one kind of body and is named after its content. Several operations share
//! a function. Bytes after the record are ignored, because newer servers may add fields.
//!
//! Source: the `…Response` records in `zookeeper.jute`.

use super::acl::Acl;
use super::jute::{DecodeError, Reader};
use super::stat::Stat;

/// An identity of a session, as the server has authenticated it.
///
/// Source: ZooKeeper `ClientInfo` in `zookeeper.jute`; since 3.7.0.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AuthInfo {
    /// The authentication scheme: `ip`, `digest`, `sasl`, `x509`, …
    pub scheme: String,
    /// The identity, without any secret: an address, a user name or a principal.
    pub user: String,
}

impl AuthInfo {
    /// The smallest size of an encoded identity: two empty strings.
    const MIN_LEN: usize = 8;

    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { scheme: r.string()?, user: r.string()? })
    }
}

/// Decodes the reply to create or sync.
pub(crate) fn decode_path(body: &[u8]) -> Result<String, DecodeError> {
    Reader::new(body).string()
}

/// Decodes the reply to create2, create_container or create_ttl.
pub(crate) fn decode_path_and_stat(body: &[u8]) -> Result<(String, Stat), DecodeError> {
    let mut r = Reader::new(body);
    Ok((r.string()?, Stat::decode(&mut r)?))
}

/// Decodes the reply to exists, set_data or set_acl.
pub(crate) fn decode_stat(body: &[u8]) -> Result<Stat, DecodeError> {
    Stat::decode(&mut Reader::new(body))
}

/// Decodes the reply to get_data or reconfig. The data of a node that was created with null data is
/// `None`.
pub(crate) fn decode_data(body: &[u8]) -> Result<(Option<&[u8]>, Stat), DecodeError> {
    let mut r = Reader::new(body);
    Ok((r.buffer()?, Stat::decode(&mut r)?))
}

/// Decodes the reply to get_acl.
pub(crate) fn decode_acl(body: &[u8]) -> Result<(Vec<Acl>, Stat), DecodeError> {
    let mut r = Reader::new(body);
    Ok((Acl::decode_all(&mut r)?, Stat::decode(&mut r)?))
}

/// Decodes the reply to get_ephemerals or get_children, as a list of strings.
pub(crate) fn decode_children(body: &[u8]) -> Result<Vec<String>, DecodeError> {
    decode_strings(&mut Reader::new(body))
}

/// Decodes the reply to get_all_children_number.
pub(crate) fn decode_count(body: &[u8]) -> Result<i32, DecodeError> {
    Reader::new(body).i32()
}

/// Decodes the reply to who_am_i.
pub(crate) fn decode_auth_infos(body: &[u8]) -> Result<Vec<AuthInfo>, DecodeError> {
    Reader::new(body).vector(AuthInfo::MIN_LEN, AuthInfo::decode)
}

/// Decodes the reply to add_watch, which has an error code in its body. An empty body means 0.
pub(crate) fn decode_error_code(body: &[u8]) -> Result<i32, DecodeError> {
    if body.is_empty() {
        return Ok(0);
    }
    Reader::new(body).i32()
}

/// Decodes a vector of strings.
pub(super) fn decode_strings(r: &mut Reader<'_>) -> Result<Vec<String>, DecodeError> {
    r.vector(STRING_MIN_LEN, Reader::string)
}

/// The smallest size of an encoded string: its length field.
const STRING_MIN_LEN: usize = 4;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::acl::tests::any_acl;
    use super::super::jute::Writer;
    use super::super::stat::tests::any_stat;
    use super::*;
    use crate::proto::tests::unhex;

    fn body(write: impl FnOnce(&mut Writer<'_>), tail: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        write(&mut Writer::new(&mut out));
        out.extend_from_slice(tail);
        out
    }

    fn write_strings(w: &mut Writer<'_>, list: &[String]) {
        w.count(list.len());
        list.iter().for_each(|text| w.string(text));
    }

    #[test]
    fn empty_body_is_no_error() {
        assert_eq!(decode_error_code(&[]), Ok(0));
        assert_eq!(decode_error_code(&unhex("ffffff9b")), Ok(-101));
        assert!(decode_error_code(&[0]).is_err());
    }

    #[test]
    fn null_lists_are_empty() {
        assert_eq!(decode_children(&unhex("ffffffff")), Ok(vec![]));
        assert_eq!(decode_auth_infos(&unhex("ffffffff")), Ok(vec![]));
    }

    #[test]
    fn list_that_claims_two_billion_names_is_an_error() {
        assert!(decode_children(&unhex("7fffffff00000000")).is_err());
        assert!(decode_auth_infos(&unhex("7fffffff00000000")).is_err());
        assert!(decode_acl(&unhex("7fffffff00000000")).is_err());
    }

    proptest! {
        #[test]
        fn replies_come_back_whatever_follows(
            name in ".*",
            bytes: Option<Vec<u8>>,
            names in prop::collection::vec(".{0,8}", 0..8),
            list in prop::collection::vec(any_acl(), 0..4),
            record in any_stat(),
            number: i32,
            tail: Vec<u8>,
        ) {
            let encoded = body(|w| w.string(&name), &tail);
            prop_assert_eq!(&decode_path(&encoded)?, &name);

            let encoded = body(|w| { w.string(&name); record.encode(w) }, &tail);
            prop_assert_eq!(decode_path_and_stat(&encoded)?, (name, record));

            let encoded = body(|w| record.encode(w), &tail);
            prop_assert_eq!(decode_stat(&encoded)?, record);

            let encoded = body(|w| { w.buffer(bytes.as_deref()); record.encode(w) }, &tail);
            prop_assert_eq!(decode_data(&encoded)?, (bytes.as_deref(), record));

            let encoded = body(|w| { Acl::encode_all(&list, w); record.encode(w) }, &tail);
            prop_assert_eq!(decode_acl(&encoded)?, (list, record));

            let encoded = body(|w| write_strings(w, &names), &tail);
            prop_assert_eq!(&decode_children(&encoded)?, &names);

            let encoded = body(|w| w.i32(number), &tail);
            prop_assert_eq!(decode_count(&encoded)?, number);
            prop_assert_eq!(decode_error_code(&encoded)?, number);
        }

        #[test]
        fn client_infos_come_back(
            infos in prop::collection::vec((".{0,8}", ".{0,8}"), 0..8),
        ) {
            let encoded = body(|w| {
                w.count(infos.len());
                for (scheme, user) in &infos {
                    w.string(scheme);
                    w.string(user);
                }
            }, &[]);
            let read =
                decode_auth_infos(&encoded)?.into_iter().map(|info| (info.scheme, info.user));
            prop_assert_eq!(read.collect::<Vec<_>>(), infos);
        }

        #[test]
        fn any_bytes_are_a_reply_or_an_error(bytes: Vec<u8>) {
            let _ = decode_path(&bytes);
            let _ = decode_path_and_stat(&bytes);
            let _ = decode_stat(&bytes);
            let _ = decode_data(&bytes);
            let _ = decode_acl(&bytes);
            let _ = decode_children(&bytes);
            let _ = decode_count(&bytes);
            let _ = decode_auth_infos(&bytes);
            let _ = decode_error_code(&bytes);
        }
    }
}
