//! A sick latch. The healthy leaders resign from time to time, so it keeps getting turns.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Election;
use zookeeper_blocking::recipes::election::{CloseMode, Leadership};

use super::{Budget, Fleet, HANDOFF, Sickness};
use crate::scenarios::members::stay;
use crate::world::{Shared, secs};

const ITEM: &str = "the leader's work";

pub fn run(fleet: Fleet) {
    let world = fleet.world;
    let sick_leads = Shared::new(false);
    let is_last_term = Shared::new(false);
    let sick = fleet.start(move |client, name| {
        let election = Election::new(client, "/app").unwrap().identifier(name);
        let listener = move |leadership: Option<&Leadership>| {
            if fleet.is_sick() {
                *sick_leads.lock() = leadership.is_some();
                world.sometimes("a sick latch leads", true);
            }
            let Some(leadership) = leadership else { return };
            if let Err(reason) = fleet.work(ITEM, leadership) {
                leadership.step_down(reason);
            }
        };
        if fleet.is_sick() {
            *sick_leads.lock() = false;
        }
        loop {
            let latch = election.latch(listener).unwrap();
            let _ = latch.wait_elected(Duration::MAX);
            thread::sleep(world.duration(secs(2)..=fleet.expiry()));
            if fleet.is_sick() || *is_last_term.lock() {
                stay();
            }
            fleet.note_change();
            let _ = latch.close(CloseMode::NotifyLeader);
        }
    });
    // A latch that fails resigns immediately. In a crash loop, the last node before a healthy
    // latch's belongs to a process that crashes within `up`.
    let crash_time = fleet.crash_loop().map_or(Duration::ZERO, |it| it.up + fleet.expiry());
    let budget = Budget { requests_per_minute: 20, requests_per_change: 20 };
    fleet.observe(sick, budget, |_| {
        // `Latch`: a listener that just returns keeps the leadership.
        let is_kept = fleet.sickness == Sickness::Returns && *sick_leads.lock();
        fleet.check_wait(ITEM, !fleet.is_at_work(ITEM) && !is_kept, crash_time + HANDOFF);
    });
    *is_last_term.lock() = true;
    fleet.check_recovery(1, fleet.expiry() + HANDOFF);
}
