//! The selected node: its data in one of several formats, and its metadata.

use zookeeper_blocking::{Acl, Stat};

use super::pager::Pager;
use crate::nodes::fleet::MemberRecord;
use crate::output::{hex_dump_within, pretty, time};
use crate::text::escape::{escaped, is_control};

pub(super) struct NodePane {
    pub(super) path: String,
    data: Vec<u8>,
    /// `None` until a server has answered.
    pub(super) stat: Option<Stat>,
    acl: Vec<Acl>,
    /// The members, if the node is the path of a fleet of `Shards`.
    pub(super) fleet: Vec<MemberRecord>,
    /// Why the node cannot be read.
    pub(super) refusal: Option<String>,
    pub(super) view: View,
    pub(super) pager: Pager,
}

/// How a node is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum View {
    /// JSON and XML with line breaks, binary data in hexadecimal, and a fleet's members.
    #[default]
    Pretty,
    Text,
    Hex,
    /// The path and the ACL, which may be too long for their usual fields on the screen.
    PathAndAcl,
}

impl NodePane {
    /// A node of which nothing is known yet.
    pub(super) fn new(path: &str, view: View) -> Self {
        Self {
            path: path.to_owned(),
            data: Vec::new(),
            stat: None,
            acl: Vec::new(),
            fleet: Vec::new(),
            refusal: None,
            view,
            pager: Pager::default(),
        }
    }

    pub(super) fn set_data(&mut self, data: Vec<u8>, stat: Stat) {
        self.data = data;
        self.stat = Some(stat);
        self.refusal = None;
        self.pager.invalidate();
    }

    pub(super) fn set_acl(&mut self, acl: Vec<Acl>) {
        self.acl = acl;
        if self.view == View::PathAndAcl {
            self.pager.invalidate();
        }
    }

    pub(super) fn set_fleet(&mut self, members: Vec<MemberRecord>) {
        self.fleet = members;
        self.pager.invalidate();
    }

    pub(super) fn next_view(&mut self) {
        self.set_view(match self.view {
            View::Pretty => View::Text,
            View::Text => View::Hex,
            View::Hex | View::PathAndAcl => View::Pretty,
        });
    }

    pub(super) fn toggle_path_and_acl(&mut self) {
        self.set_view(if self.view == View::PathAndAcl { View::Pretty } else { View::PathAndAcl });
    }

    fn set_view(&mut self, view: View) {
        self.view = view;
        self.pager = Pager::default();
    }

    /// The rows that are visible in a pane of this size.
    pub(super) fn rows(&mut self, width: usize, height: usize) -> Vec<&str> {
        if !self.pager.has_text_for(width) {
            self.pager.set_text(self.text(width), width);
        }
        self.pager.window(height)
    }

    fn text(&self, width: usize) -> String {
        let text = match (self.view, std::str::from_utf8(&self.data)) {
            (View::Pretty, _) if !self.fleet.is_empty() => escaped(
                String::from_iter(self.fleet.iter().map(MemberRecord::paragraph)).as_bytes(),
            ),
            (View::Hex, _) | (View::Pretty, Err(_)) => return hex_dump_within(&self.data, width),
            (View::Pretty, Ok(text)) => escaped(pretty(text).as_deref().unwrap_or(text).as_bytes()),
            (View::Text, _) => escaped(&self.data),
            (View::PathAndAcl, _) => {
                let acl: Vec<String> = self.acl.iter().map(ToString::to_string).collect();
                escaped(format!("{}\n\n{}", self.path, acl.join("\n")).as_bytes())
            }
        };
        text.replace('\t', "    ")
    }

    /// Returns the metadata as names and values. A value has several parts if it may take several
    /// rows. `address` is the address of the owner's client.
    pub(super) fn metadata(&self, address: Option<&str>) -> Vec<(&'static str, Vec<String>)> {
        let Some(stat) = &self.stat else { return Vec::new() };
        let mut metadata = vec![
            ("version", vec![format!("{}, {} bytes", stat.version, stat.data_length)]),
            ("children", vec![format!("{}, version {}", stat.num_children, stat.cversion)]),
            ("created", vec![time(stat.ctime_ms), format!("by {:#x}", stat.czxid)]),
            ("changed", vec![time(stat.mtime_ms), format!("by {:#x}", stat.mzxid)]),
        ];
        let acl: Vec<String> = self.acl.iter().map(ToString::to_string).collect();
        // ratatui would leave control characters out.
        metadata.push(("acl", vec![acl.join(", ").replace(is_control, "\u{fffd}")]));
        if stat.is_ephemeral() {
            let address = address.unwrap_or("(looking for its address)");
            let session = format!("{:#x}", stat.ephemeral_owner);
            metadata.push(("owner", vec![session, format!("at {address}")]));
        }
        metadata
    }
}

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Stat;

    use super::{NodePane, View};

    #[test]
    fn forms_follow_each_other() {
        let mut node = NodePane::new("/a", View::Pretty);
        node.set_data(b"[1]".to_vec(), Stat::default());
        assert_eq!(node.rows(80, 9), ["[", "  1", "]"]);
        node.next_view();
        assert_eq!(node.rows(80, 9), ["[1]"]);
        node.next_view();
        assert_eq!(
            node.rows(80, 9),
            ["00000000  5b 31 5d                                          |[1]|"]
        );
        assert_eq!(node.rows(46, 9), ["00000000  5b 31 5d                 |[1]|"]);
        node.next_view();
        assert_eq!(node.view, View::Pretty);
        node.set_data(b"\xff\x1b".to_vec(), Stat::default());
        assert!(node.rows(80, 9)[0].starts_with("00000000  ff 1b"), "binary data");
        node.next_view();
        assert_eq!(node.rows(80, 9), [r"\xff\x1b"], "nothing that a terminal obeys");
    }
}
