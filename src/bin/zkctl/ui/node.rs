//! The selected node: its data in one of several formats, and its metadata.

use zookeeper_blocking::{Acl, Stat};

use crate::output::{hex_dump, pretty, time};

pub(super) struct Node {
    pub(super) path: String,
    pub(super) data: Vec<u8>,
    /// Nothing until a server has answered.
    pub(super) stat: Option<Stat>,
    pub(super) acl: Vec<Acl>,
    /// Why the node cannot be read.
    pub(super) refusal: Option<String>,
    pub(super) form: Form,
    /// The data in this form.
    pub(super) text: String,
    /// How many lines of it are above the screen.
    pub(super) scrolled: u16,
}

/// How data is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Form {
    /// JSON and XML with line breaks, and binary data in hexadecimal.
    #[default]
    Pretty,
    Text,
    Hex,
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
            text: String::new(),
            scrolled: 0,
        }
    }

    pub(super) fn set_data(&mut self, data: Vec<u8>, stat: Stat) {
        (self.data, self.stat, self.refusal) = (data, Some(stat), None);
        self.set_form(self.form);
    }

    pub(super) fn next_form(&mut self) {
        self.scrolled = 0;
        self.set_form(match self.form {
            Form::Pretty => Form::Text,
            Form::Text => Form::Hex,
            Form::Hex => Form::Pretty,
        });
    }

    fn set_form(&mut self, form: Form) {
        self.form = form;
        let text = std::str::from_utf8(&self.data);
        self.text = match (form, text) {
            (Form::Hex, _) | (Form::Pretty, Err(_)) => hex_dump(&self.data),
            (Form::Pretty, Ok(text)) => pretty(text).unwrap_or_else(|| text.to_owned()),
            (Form::Text, _) => String::from_utf8_lossy(&self.data).into_owned(),
        };
        // Control characters would move the cursor.
        let visible = |ch: char| if ch.is_control() && ch != '\n' { '\u{fffd}' } else { ch };
        self.text = self.text.replace('\t', "    ").chars().map(visible).collect();
    }

    pub(super) fn scroll(&mut self, lines: i16) {
        let last = u16::try_from(self.text.lines().count().saturating_sub(1)).unwrap_or(u16::MAX);
        self.scrolled = self.scrolled.saturating_add_signed(lines).min(last);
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
        assert_eq!(node.text, "[\n  1\n]");
        node.next_form();
        assert_eq!(node.text, "[1]");
        node.next_form();
        assert_eq!(node.text, "00000000  5b 31 5d                                          |[1]|");
        node.next_form();
        assert_eq!(node.form, Form::Pretty);
        node.set_data(b"\xff\x1b".to_vec(), Stat::default());
        assert!(node.text.starts_with("00000000  ff 1b"), "binary data");
        node.next_form();
        assert_eq!(node.text, "\u{fffd}\u{fffd}", "nothing that a terminal obeys");
    }
}
