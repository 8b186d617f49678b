//! Chooses the next request when creating a path whose parents may be missing.
//!
//! The walk begins with the path itself, because its parent usually exists. It goes towards the
//! root until a node exists, and then back down.

use crate::client::op::CreateMode;
use crate::error::{Error, Result};
use crate::path;
use crate::proto::code::Code;

/// The modes of the new nodes. `None` stands for the handle's mode for parents.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PathModes {
    /// The mode of the last node of the path.
    pub(crate) leaf: Option<CreateMode>,
    /// The mode of the nodes above the leaf.
    pub(crate) parents: Option<CreateMode>,
}

/// The nodes of a path that are still to be created.
#[derive(Debug)]
pub(crate) struct ParentWalk {
    /// The node that is created next.
    next: Option<MissingNode>,
    /// The nodes that follow it, the deepest first. Their paths are starts of `path` or of `chroot`,
    /// so they are kept as lengths.
    later: Vec<(usize, bool, bool)>,
    path: String,
    /// The handle's chroot, or "/" if it has none.
    chroot: String,
    modes: PathModes,
    /// The handle's mode for parents, or `Persistent` if the servers have no containers.
    default_mode: CreateMode,
    /// The `NoAuth` error of the last create. It is kept until an `exists` shows whether the node
    /// was there already.
    no_auth_error: Option<Error>,
}

/// A node that may be missing.
#[derive(Debug)]
pub(crate) struct MissingNode {
    pub(crate) path: String,
    /// Whether the node is a part of the chroot. Then `path` is the server's path.
    pub(crate) is_absolute: bool,
    /// Whether the node is the last one of the path.
    pub(crate) is_leaf: bool,
}

/// What a missing node is to the call that creates it. That decides the node's ACL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeRole {
    /// The call names the node, and chooses its mode.
    Named,
    /// The node is an implicit parent inside the chroot.
    Parent,
    /// The node is the chroot or a node above it, and the call does not name it.
    Chroot,
}

/// The next request of a [`ParentWalk`].
#[derive(Debug)]
pub(crate) enum ParentStep<'a> {
    /// Create the node, and pass the reply to [`ParentWalk::after_create`].
    Create { node: &'a MissingNode, mode: CreateMode, role: NodeRole },
    /// Find out whether the node exists, and pass the result to [`ParentWalk::after_exists`].
    Exists(&'a MissingNode),
    /// The whole path exists.
    Done,
}

impl ParentWalk {
    pub(crate) fn new(
        path: &str,
        chroot: &str,
        modes: PathModes,
        default_mode: CreateMode,
    ) -> Self {
        let leaf = MissingNode { path: path.to_owned(), is_absolute: false, is_leaf: true };
        Self {
            next: Some(leaf),
            later: Vec::new(),
            path: path.to_owned(),
            chroot: chroot.to_owned(),
            modes,
            default_mode,
            no_auth_error: None,
        }
    }

    pub(crate) fn next_step(&self) -> ParentStep<'_> {
        let Some(node) = self.next.as_ref() else { return ParentStep::Done };
        if self.no_auth_error.is_some() {
            return ParentStep::Exists(node);
        }
        let chosen_mode = self.chosen_mode(node);
        let mode = chosen_mode.unwrap_or(self.default_mode);
        let is_in_chroot = !node.is_absolute && node.path != "/";
        let role = match chosen_mode {
            Some(_) if is_in_chroot || node.is_leaf => NodeRole::Named,
            None if is_in_chroot => NodeRole::Parent,
            _ => NodeRole::Chroot,
        };
        ParentStep::Create { node, mode, role }
    }

    /// Handles the reply to a create. Fails if the path cannot be created.
    pub(crate) fn after_create(&mut self, reply: Result<()>) -> Result<()> {
        let Some(node) = self.pop() else { return Ok(()) };
        let Err(error) = reply else { return Ok(()) };
        let is_implicit_container =
            self.chosen_mode(&node).is_none() && self.default_mode == CreateMode::Container;
        match (error.code(), path::parent(&node.path)) {
            (Some(Code::NodeExists), _) => {}
            (Some(Code::NoNode), Some(parent)) => {
                let parent = MissingNode { path: parent.to_owned(), is_leaf: false, ..node };
                self.push(node);
                self.push(parent);
            }
            // The chroot's node is missing, so create it and its ancestors too.
            (Some(Code::NoNode), None) if !node.is_absolute && self.chroot != "/" => {
                let path = self.chroot.clone();
                self.push(MissingNode { path, is_absolute: true, ..node });
            }
            (Some(Code::Unimplemented), _) if is_implicit_container => {
                self.default_mode = CreateMode::Persistent;
                self.push(node);
            }
            // The server checks the parent's ACL before it checks whether the node exists.
            (Some(Code::NoAuth), _) => {
                self.no_auth_error = Some(error);
                self.push(node);
            }
            _ => return Err(error),
        }
        Ok(())
    }

    /// Handles the result of an `exists`. Fails if the node is missing and may not be created.
    pub(crate) fn after_exists(&mut self, exists: bool) -> Result<()> {
        match self.no_auth_error.take() {
            Some(no_auth_error) if !exists => Err(no_auth_error),
            _ => {
                self.pop();
                Ok(())
            }
        }
    }

    fn push(&mut self, node: MissingNode) {
        let later = self.next.replace(node);
        self.later.extend(later.map(|node| (node.path.len(), node.is_absolute, node.is_leaf)));
    }

    fn pop(&mut self) -> Option<MissingNode> {
        let following = self.later.pop().map(|(len, is_absolute, is_leaf)| {
            let whole = if is_absolute { &self.chroot } else { &self.path };
            MissingNode { path: whole.get(..len).unwrap_or(whole).to_owned(), is_absolute, is_leaf }
        });
        std::mem::replace(&mut self.next, following)
    }

    fn chosen_mode(&self, node: &MissingNode) -> Option<CreateMode> {
        if node.is_leaf { self.modes.leaf } else { self.modes.parents }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::At;

    const IMPLICIT: PathModes = PathModes { leaf: None, parents: None };

    /// Answers the requests of `walk` with `replies`, and describes the requests and the result.
    /// The reply `NoNode` to an `exists` says that the node is missing.
    fn run(mut walk: ParentWalk, replies: &[Code]) -> String {
        let mut log = String::new();
        let mut replies = replies.iter().copied();
        let name = |node: &MissingNode| {
            format!("{}{}", if node.is_absolute { "server:" } else { "" }, node.path)
        };
        loop {
            let result = match (walk.next_step(), replies.next()) {
                (ParentStep::Done, None) => return log + "done",
                (ParentStep::Create { node, mode, .. }, Some(code)) => {
                    log += &format!("{mode:?} {}, ", name(node));
                    let refused = Error::Refused { code, at: At::new("create", "") };
                    walk.after_create(if code == Code::Ok { Ok(()) } else { Err(refused) })
                }
                (ParentStep::Exists(node), Some(code)) => {
                    log += &format!("exists {}, ", name(node));
                    walk.after_exists(code == Code::Ok)
                }
                (step, reply) => panic!("{log}{step:?} with the reply {reply:?}"),
            };
            if let Err(error) = result {
                return format!("{log}{:?}", error.code().unwrap());
            }
        }
    }

    #[test]
    fn walk_goes_up_until_a_node_exists_and_then_back_down() {
        use Code::{NoAuth, NoChildrenForEphemerals, NoNode, NodeExists, Ok};
        for (path, chroot, replies, expected) in [
            ("/a/b", "/", &[Ok][..], "/a/b, done"),
            ("/a/b", "/", &[NodeExists], "/a/b, done"),
            ("/a/b", "/", &[NoNode, Ok, Ok], "/a/b, /a, /a/b, done"),
            // Another client deletes the new parent.
            ("/a/b", "/", &[NoNode, Ok, NoNode, Ok, Ok], "/a/b, /a, /a/b, /a, /a/b, done"),
            (
                "/a",
                "/x/y",
                &[NoNode, NoNode, NoNode, Ok, Ok, Ok],
                "/a, /, server:/x/y, server:/x, server:/x/y, /a, done",
            ),
            ("/a/b", "/", &[NoAuth, Ok], "/a/b, exists /a/b, done"),
            ("/a/b", "/", &[NoNode, NoAuth, Ok, Ok], "/a/b, /a, exists /a, /a/b, done"),
            ("/a/b", "/", &[NoAuth, NoNode], "/a/b, exists /a/b, NoAuth"),
            ("/a/b", "/", &[NoChildrenForEphemerals], "/a/b, NoChildrenForEphemerals"),
            // Only a broken server lacks its root.
            ("/a", "/", &[NoNode, NoNode], "/a, /, NoNode"),
            ("/", "/x", &[NoNode, NoNode, NoNode], "/, server:/x, server:/, NoNode"),
        ] {
            let walk = ParentWalk::new(path, chroot, IMPLICIT, CreateMode::Persistent);
            assert_eq!(run(walk, replies).replace("Persistent ", ""), expected);
        }
    }

    #[test]
    fn only_implicit_containers_fall_back_to_persistent_nodes() {
        use Code::{NoNode, Ok, Unimplemented};
        let with_leaf = |mode| PathModes { leaf: Some(mode), parents: None };
        for (modes, replies, expected) in [
            (IMPLICIT, &[Unimplemented, Ok][..], "Container /a/b, Persistent /a/b, done"),
            (IMPLICIT, &[Unimplemented; 2], "Container /a/b, Persistent /a/b, Unimplemented"),
            (with_leaf(CreateMode::Container), &[Unimplemented], "Container /a/b, Unimplemented"),
            (
                with_leaf(CreateMode::Persistent),
                &[NoNode, Ok, Ok],
                "Persistent /a/b, Container /a, Persistent /a/b, done",
            ),
        ] {
            let walk = ParentWalk::new("/a/b", "/", modes, CreateMode::Container);
            assert_eq!(run(walk, replies), expected);
        }
    }
}
