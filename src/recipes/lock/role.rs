//! The roles of contenders: the marks in their nodes' names, and whom each role waits for.

use crate::recipes::common::name_style::NameStyle;
use crate::recipes::lock::who_holds::{EXCLUSIVE, EXCLUSIVE_AND_SHARED, NamePattern};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContenderRole {
    /// A candidate in an election.
    Candidate,
    Lock,
    Reader,
    Writer,
}

impl ContenderRole {
    /// Returns the part of the node's name between the unique prefix and the number.
    pub(crate) fn name_mark(self, style: NameStyle) -> &'static str {
        let pattern = match (style, self) {
            (NameStyle::Kazoo, Self::Reader) => NamePattern::KAZOO_READ,
            (NameStyle::Kazoo, _) => NamePattern::KAZOO_LOCK,
            (NameStyle::Curator, Self::Candidate) => NamePattern::CURATOR_LATCH,
            (NameStyle::Curator, Self::Lock) => NamePattern::CURATOR_LOCK,
            (NameStyle::Curator, Self::Reader) => NamePattern::CURATOR_READ,
            (NameStyle::Curator, Self::Writer) => NamePattern::CURATOR_WRITE,
        };
        // Curator's unique prefix ends with the dash.
        pattern.text.trim_start_matches('-')
    }

    /// Returns the recipe's name, as monitors report it.
    pub(crate) fn recipe_name(self) -> &'static str {
        match self {
            Self::Candidate => "election",
            Self::Lock => "lock",
            Self::Reader => "read_lock",
            Self::Writer => "write_lock",
        }
    }

    /// Returns the name patterns of this role's rivals. A contender waits for each rival that came
    /// earlier.
    pub(crate) fn rivals(self) -> &'static [NamePattern<'static>] {
        match self {
            Self::Reader => EXCLUSIVE,
            Self::Candidate | Self::Lock | Self::Writer => EXCLUSIVE_AND_SHARED,
        }
    }

    /// Returns the name patterns of the nodes that the recipe's `contenders` method lists.
    pub(crate) fn listed_patterns(self) -> &'static [NamePattern<'static>] {
        match self {
            Self::Candidate => EXCLUSIVE,
            Self::Lock | Self::Reader | Self::Writer => EXCLUSIVE_AND_SHARED,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recipes::lock::who_holds::{ContenderKind, ContenderName};

    #[test]
    fn own_names_are_read_as_what_they_are() {
        for (role, kind) in [
            (ContenderRole::Candidate, ContenderKind::Exclusive),
            (ContenderRole::Lock, ContenderKind::Exclusive),
            (ContenderRole::Reader, ContenderKind::Shared),
            (ContenderRole::Writer, ContenderKind::Exclusive),
        ] {
            for style in [NameStyle::Kazoo, NameStyle::Curator] {
                let name = format!("{}0000000007", style.unique_name(role.name_mark(style)));
                let read = ContenderName::parse(&name, role.listed_patterns());
                assert_eq!(read.map(|read| (read.kind, read.sequence)), Some((kind, 7)), "{name}");
            }
        }
    }
}
