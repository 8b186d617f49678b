//! The option that selects Kazoo's or Curator's node names.

use clap::ValueEnum;
use zookeeper_blocking::recipes::NameStyle;

#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Style {
    /// Kazoo, and programs that use the crate zookeeper-blocking
    #[default]
    Kazoo,
    /// Curator
    Curator,
}

impl From<Style> for NameStyle {
    fn from(style: Style) -> Self {
        match style {
            Style::Kazoo => Self::Kazoo,
            Style::Curator => Self::Curator,
        }
    }
}
