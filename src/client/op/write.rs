//! Changing and deleting nodes.

use std::borrow::Cow;

use super::sealed::{Answer, Encode, ReplyError};
use super::{Data, Encoded, Operation};
use crate::client::request_options::RequestOptions;
use crate::client::system_nodes::WriteKind;
use crate::error::{Error, Phrase, Result};
use crate::proto::acl::Acl;
use crate::proto::buffer::Buffer;
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::reply;
use crate::proto::request::{DeleteRequest, SetAclRequest, SetDataRequest};
use crate::proto::stat::Stat;

/// The version that a node must have for a write to succeed.
///
/// Pass the version from your last read, such as `stat.version`, and the write fails with
/// `BadVersion` if the node's version has changed since. This works because an `i32` converts to
/// [`Version::Exactly`]. To write unconditionally, pass `Version::Any`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Version {
    /// Any version: the write is unconditional.
    Any,
    /// This version, as returned in a [`Stat`].
    ///
    /// `Exactly(-1)` is rejected with an error, because -1 means *any version* in the protocol, so
    /// the server would overwrite the node unconditionally.
    ///
    /// A node's version wraps around to -1 after about 2^32 writes. From then on, counters,
    /// `update`, bounded puts and double barriers on that node fail each time. To get past that
    /// version, set the node's data once with [`Version::Any`].
    Exactly(i32),
}

impl From<i32> for Version {
    fn from(version: i32) -> Self {
        Self::Exactly(version)
    }
}

impl Version {
    pub(crate) fn to_wire(self, op: &'static str, path: &str) -> Result<i32> {
        match self {
            Self::Any => Ok(-1),
            Self::Exactly(-1) => Err(Error::invalid(
                op,
                path,
                format!(
                    "version -1 would mean any version: if you intend that, {}",
                    Phrase::UseAnyVersion
                ),
            )),
            Self::Exactly(version) => Ok(version),
        }
    }
}

/// Replaces a node's data and returns its new [`Stat`].
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called, submitted or committed"]
pub struct SetData<'a> {
    path: Cow<'a, str>,
    data: Option<Data<'a>>,
    version: Version,
}

impl<'a> SetData<'a> {
    /// Sets the data of `path` to `data`, regardless of its version.
    pub fn new(path: impl Into<Cow<'a, str>>, data: impl Into<Data<'a>>) -> Self {
        Self { path: path.into(), data: Some(data.into()), version: Version::Any }
    }

    /// Sets null data, which the server distinguishes from empty data.
    pub fn null(path: impl Into<Cow<'a, str>>) -> Self {
        Self { path: path.into(), data: None, version: Version::Any }
    }

    /// Sets the data version that the node must have. Defaults to [`Version::Any`].
    pub fn version(mut self, version: impl Into<Version>) -> Self {
        self.version = version.into();
        self
    }

    pub(crate) fn write(&self, server_path: &str, w: &mut Writer<'_>) -> Result<()> {
        let version = self.version.to_wire("set_data", &self.path)?;
        SetDataRequest { path: server_path, data: self.data.as_deref(), version }.encode(w);
        Ok(())
    }

    #[inline(always)]
    pub(crate) fn server_path(&self, options: &RequestOptions) -> Result<Cow<'_, str>> {
        options.to_server_path_for_write(
            "set_data",
            &self.path,
            WriteKind::SetData,
            self.data.as_deref(),
        )
    }
}

impl Encode for SetData<'_> {
    type DecodeState = ();

    const NAME: &'static str = "set_data";

    fn path(&self) -> &str {
        &self.path
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        let path = self.server_path(options)?;
        let len = 12 + path.len() + self.data.as_ref().map_or(0, |data| data.len());
        let mut written = Ok(());
        let encoded = Encoded::new(out, OpCode::SetData, len, |out| {
            written = self.write(&path, &mut Writer::new(out));
        });
        written.map(|()| (encoded, ()))
    }
}

impl Operation for SetData<'_> {
    type Reply = Stat;

    fn decode(answer: Answer<'_>, (): ()) -> Result<Stat, ReplyError> {
        Ok(answer.ok()?.body.read(reply::decode_stat)?)
    }
}

/// Deletes a node, which must have no children.
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called, submitted or committed"]
pub struct Delete<'a> {
    path: Cow<'a, str>,
    version: Version,
}

impl<'a> Delete<'a> {
    /// Deletes `path`, regardless of its version.
    pub fn new(path: impl Into<Cow<'a, str>>) -> Self {
        Self { path: path.into(), version: Version::Any }
    }

    /// Sets the data version that the node must have. Defaults to [`Version::Any`].
    pub fn version(mut self, version: impl Into<Version>) -> Self {
        self.version = version.into();
        self
    }

    pub(crate) fn write(&self, server_path: &str, w: &mut Writer<'_>) -> Result<()> {
        if self.path == "/" {
            return Err(Error::invalid("delete", &self.path, "the root cannot be deleted"));
        }
        let version = self.version.to_wire("delete", &self.path)?;
        DeleteRequest { path: server_path, version }.encode(w);
        Ok(())
    }

    #[inline(always)]
    pub(crate) fn server_path(&self, options: &RequestOptions) -> Result<Cow<'_, str>> {
        options.to_server_path_for_write("delete", &self.path, WriteKind::Delete, None)
    }
}

impl Encode for Delete<'_> {
    type DecodeState = ();

    const NAME: &'static str = "delete";

    fn path(&self) -> &str {
        &self.path
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        let path = self.server_path(options)?;
        let mut written = Ok(());
        let encoded = Encoded::new(out, OpCode::Delete, 8 + path.len(), |out| {
            written = self.write(&path, &mut Writer::new(out));
        });
        written.map(|()| (encoded, ()))
    }
}

impl Operation for Delete<'_> {
    type Reply = ();

    fn decode(answer: Answer<'_>, (): ()) -> Result<(), ReplyError> {
        answer.ok().map(drop)
    }
}

/// Replaces a node's ACL and returns its new [`Stat`].
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called, submitted or committed"]
pub struct SetAcl<'a> {
    path: Cow<'a, str>,
    acl: Vec<Acl>,
    version: Version,
}

impl<'a> SetAcl<'a> {
    /// Sets the ACL of `path`, regardless of its ACL version.
    pub fn new(path: impl Into<Cow<'a, str>>, acl: impl IntoIterator<Item = Acl>) -> Self {
        Self { path: path.into(), acl: acl.into_iter().collect(), version: Version::Any }
    }

    /// Sets the ACL version (`Stat::aversion`) that the node must have. Defaults to
    /// [`Version::Any`].
    pub fn version(mut self, version: impl Into<Version>) -> Self {
        self.version = version.into();
        self
    }
}

impl Encode for SetAcl<'_> {
    type DecodeState = ();

    const NAME: &'static str = "set_acl";

    fn path(&self) -> &str {
        &self.path
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        let path =
            options.to_server_path_for_write("set_acl", &self.path, WriteKind::SetAcl, None)?;
        if self.acl.is_empty() {
            let why = "the ACL is empty, so nobody could access the node";
            return Err(Error::invalid("set_acl", &self.path, why));
        }
        options.identities.check_acl(&self.acl, "set_acl", &self.path)?;
        let version = self.version.to_wire("set_acl", &self.path)?;
        let len = 12 + path.len() + 64 * self.acl.len();
        let encoded = Encoded::new(out, OpCode::SetAcl, len, |out| {
            SetAclRequest { path: &path, acl: &self.acl, version }.encode(&mut Writer::new(out));
        });
        Ok((encoded, ()))
    }
}

impl Operation for SetAcl<'_> {
    type Reply = Stat;

    fn decode(answer: Answer<'_>, (): ()) -> Result<Stat, ReplyError> {
        Ok(answer.ok()?.body.read(reply::decode_stat)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_minus_one_is_not_sent_as_a_condition() {
        assert!(Version::Exactly(-1).to_wire("set_data", "/a").is_err());
        assert_eq!(Version::Exactly(-2).to_wire("set_data", "/a").unwrap(), -2);
        assert_eq!(Version::Any.to_wire("set_data", "/a").unwrap(), -1);
    }
}
