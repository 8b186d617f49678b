//! Scenarios.

use zookeeper_sim::Scenario;

pub const ALL: &[Scenario<'static>] = &[];
