//! The selected node: its data in one of several formats, and its metadata.

use zookeeper_blocking::{Acl, Stat};

use super::pager::Pager;
use crate::escape::escaped;
use crate::output::{hex_dump_within, pretty, time};

pub(super) struct Node {
    pub(super) path: String,
    data: Vec<u8>,
    /// Nothing until a server has answered.
    pub(super) stat: Option<Stat>,
    acl: Vec<Acl>,
    /// Why the node cannot be read.
    pub(super) refusal: Option<String>,
    pub(super) form: Form,
    pub(super) pager: Pager,
}

/// How a node is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Form {
    /// JSON and XML with line breaks, and binary data in hexadecimal.
    #[default]
    Pretty,
    Text,
    Hex,
    /// The path and the ACL, which may be too long for their own places on the screen.
    PathAndAcl,
}

impl Node {
    /// A node of which nothing is known yet.
    pub(super) fn new(path: &str, form: Form) -> Self {
        Self {
            path: path.to_owned(),
            data: Vec::new(),
            stat: None,
            acl: Vec::new(),
            refusal: None,
            form,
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
        if self.form == Form::PathAndAcl {
            self.pager.invalidate();
        }
    }

    pub(super) fn next_form(&mut self) {
        self.set_form(match self.form {
            Form::Pretty => Form::Text,
            Form::Text => Form::Hex,
            Form::Hex | Form::PathAndAcl => Form::Pretty,
        });
    }

    pub(super) fn toggle_path_and_acl(&mut self) {
        self.set_form(if self.form == Form::PathAndAcl { Form::Pretty } else { Form::PathAndAcl });
    }

    fn set_form(&mut self, form: Form) {
        self.form = form;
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
        let text = match (self.form, std::str::from_utf8(&self.data)) {
            (Form::Hex, _) | (Form::Pretty, Err(_)) => return hex_dump_within(&self.data, width),
            (Form::Pretty, Ok(text)) => escaped(pretty(text).as_deref().unwrap_or(text).as_bytes()),
            (Form::Text, _) => escaped(&self.data),
            (Form::PathAndAcl, _) => {
                let acl: Vec<String> = self.acl.iter().map(ToString::to_string).collect();
                escaped(format!("{}\n\n{}", self.path, acl.join("\n")).as_bytes())
            }
        };
        text.replace('\t', "    ")
    }

    /// Returns the metadata as names and values. `address` is that of the owner's client.
    pub(super) fn facts(&self, address: Option<&str>) -> Vec<(&'static str, String)> {
        let Some(stat) = &self.stat else { return Vec::new() };
        let mut facts = vec![
            ("version", format!("{}, {} bytes", stat.version, stat.data_length)),
            ("children", format!("{}, version {}", stat.num_children, stat.cversion)),
            ("created", format!("{} by {:#x}", time(stat.ctime_ms), stat.czxid)),
            ("changed", format!("{} by {:#x}", time(stat.mtime_ms), stat.mzxid)),
        ];
        let acl: Vec<String> = self.acl.iter().map(ToString::to_string).collect();
        facts.push(("acl", acl.join(", ")));
        if stat.is_ephemeral() {
            let address = address.unwrap_or("(looking for its address)");
            facts.push(("owner", format!("{:#x} at {address}", stat.ephemeral_owner)));
        }
        facts
    }
}

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Stat;

    use super::{Form, Node};

    #[test]
    fn forms_follow_each_other() {
        let mut node = Node::new("/a", Form::Pretty);
        node.set_data(b"[1]".to_vec(), Stat::default());
        assert_eq!(node.rows(80, 9), ["[", "  1", "]"]);
        node.next_form();
        assert_eq!(node.rows(80, 9), ["[1]"]);
        node.next_form();
        assert_eq!(
            node.rows(80, 9),
            ["00000000  5b 31 5d                                          |[1]|"]
        );
        assert_eq!(node.rows(46, 9), ["00000000  5b 31 5d                 |[1]|"]);
        node.next_form();
        assert_eq!(node.form, Form::Pretty);
        node.set_data(b"\xff\x1b".to_vec(), Stat::default());
        assert!(node.rows(80, 9)[0].starts_with("00000000  ff 1b"), "binary data");
        node.next_form();
        assert_eq!(node.rows(80, 9), [r"\xff\x1b"], "nothing that a terminal obeys");
    }
}
