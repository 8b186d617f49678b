//! Progress under load and during stalls. Each test runs one cell of `examples/sweep`.

use crate::sweep::backlogs::{self, Change};
use crate::sweep::figures::{Figures, figures, ms};
use crate::sweep::{jobs, layouts, reads, stalls};

/// Checks that no call fails, no guard is lost, and the other figures are good.
#[track_caller]
fn check(name: &str, is_good: fn(Figures) -> bool) {
    check_figures(name, |it| it.failed_calls + it.lost_guards == 0 && is_good(it));
}

#[track_caller]
fn check_figures(name: &str, is_good: impl Fn(Figures) -> bool + Sync) {
    let cells =
        [stalls::cells(), layouts::cells(), reads::cells(), jobs::cells(), backlogs::cells()];
    let cell = cells.into_iter().flatten().find(|cell| cell.name == name).expect("a cell");
    zookeeper_sim::check(1, |sim| {
        let figures = (cell.measure)(sim);
        assert!(is_good(figures), "{figures}");
    });
}

#[test]
fn holder_waits_for_a_slow_handshake_after_an_election() {
    check("stall Election IdleHolder timeout=10 stall=3 rtt=1", |_| true);
}

#[test]
fn slow_disk_fails_no_call_of_a_holder() {
    check("read Threads 500x5000 fsync=3 holder=true", |_| true);
}

#[test]
fn glob_on_a_narrow_link_costs_no_lock() {
    check("read Glob 1500x16000 narrow holder=true", |_| true);
}

#[test]
fn backlog_drains_beside_a_far_consumer() {
    check("burst locking=false rtt=100", |it| it.backlog < 30);
}

#[test]
fn semaphore_sheds_tries_that_would_time_out() {
    check("try semaphore timeout=2", |it| it.done > 250);
}

#[test]
fn good_job_does_not_wait_behind_all_hopeless_jobs() {
    check("failing items=20", |it| it.longest_wait.as_secs() < 150);
}

#[test]
fn equal_producers_take_turns_without_the_admin_permission() {
    check("full producers=4 places=10 job=5000 work=0 admin=false", |_| true);
}

#[test]
fn pause_of_a_lone_producer_fails_no_put() {
    check("full just within the timeout admin=true", |_| true);
}

#[test]
fn first_write_succeeds_long_after_the_leading_server_has_paused() {
    check("stall CrashAndLeader Idle timeout=10 stall=1 rtt=1", |_| true);
}

#[test]
fn waiting_put_is_served_beside_try_put() {
    check("full beside try_put job=3010 timeout=30 admin=false", |_| true);
    check("full beside try_put job=3010 timeout=30 admin=true", |_| true);
}

#[test]
fn lone_producer_keeps_a_queue_with_one_place_busy() {
    check("full producers=1 places=1 job=500 work=0 admin=true", |it| it.done >= 112);
}

#[test]
fn job_that_has_failed_for_long_takes_turns_with_newer_failures() {
    check("failing for an hour", |it| it.longest_wait.as_secs() < 240);
}

#[test]
fn fleet_spreads_after_the_leading_server_has_frozen() {
    check("layout Servers(5) FrozenLeader holders=false timeout=10", |it| it.busiest_percent <= 50);
}

/// A holder still loses if the load balancer chooses the frozen server several times in a row.
#[test]
fn most_holders_behind_a_load_balancer_survive_a_frozen_follower() {
    for timeout in [10, 20] {
        let name = format!("layout Balancer(2) FrozenFollower holders=true timeout={timeout}");
        check_figures(&name, |it| it.lost_guards <= 4);
    }
}

/// The order of the puts is not strict, so a few of about 125 may time out.
#[test]
fn producers_that_work_between_their_puts_take_turns() {
    for case in
        ["producers=4 places=10 job=5000 work=2000", "producers=8 places=10 job=2000 work=4000"]
    {
        check_figures(&format!("full {case} admin=true"), |it| it.failed_calls <= 8);
    }
}

#[test]
fn producers_in_another_zone_get_their_turns_among_many() {
    check("full in two zones producers=30 job=500", |_| true);
}

/// The page allows 3 in 100, because the average wait is 20 s. Each start time leads to other
/// random choices.
#[test]
fn producers_in_another_zone_get_their_turns_if_places_are_rare() {
    let cell = jobs::two_zones(4, 5_000);
    for start in 0..8 {
        zookeeper_sim::check(1, |sim| {
            std::thread::sleep(ms(start));
            let figures = (cell.measure)(sim);
            assert!(figures.failed_calls <= 3, "{figures}");
        });
    }
}

#[test]
fn fleet_keeps_its_rate_while_items_are_removed_or_return() {
    for fleet in backlogs::fleets() {
        zookeeper_sim::check(1, |sim| {
            let jobs = |change| {
                fleet.measure(sim, change);
                figures().done
            };
            let usual = jobs(Change::Nothing);
            for change in fleet.changes() {
                let done = jobs(change);
                assert!(done > usual * 4 / 5, "{done} of {usual} jobs: {change:?}, {fleet:?}");
            }
        });
    }
}
