//! What a program can tell apart from the results of its calls: stacks, cancellation, exported
//! names, the log, memory, and times during an outage.

use std::process::Command;

use crate::programs::{self, Ended, program, run_with};
use crate::support::server::shared;

/// Defines a test for each case of a program, which `$run` runs.
macro_rules! cases {
    ($run:ident: $($program:literal: $($case:ident)*;)*) => { $($(
        #[test]
        fn $case() {
            $run($program, stringify!($case));
        }
    )*)* };
}
pub(crate) use cases;

fn with_ours(name: &'static str, case: &str) {
    programs::case(name, case, &shared().connect_string(), "");
}

/// Also shows that programs can rely on the claim with Apache's library.
pub(crate) fn with_both(name: &'static str, case: &str) {
    with_both_and(name, case, "");
}

pub(crate) fn with_both_and(name: &'static str, case: &str, argument: &str) {
    programs::case(name, case, &shared().connect_string(), argument);
    let mut command = Command::new(program(name));
    command
        .args([case, &shared().connect_string(), argument])
        .env("ASAN_OPTIONS", "detect_leaks=0");
    let Ended { status, output } = run_with(&programs::apache(), &mut command);
    assert!(status.is_some_and(|status| status.success()), "Apache's: {status:?}\n{output}");
}

cases! {
    with_both:
    "growth":
        same_watcher_takes_no_memory
        same_watcher_of_asynchronous_reads_takes_no_memory
        fired_watchers_leave_no_memory
        failed_reads_leave_no_memory
        removed_watchers_leave_no_memory
        server_lists_leave_no_memory;
    "threads": callbacks_have_the_stack_of_a_new_thread;
    "outages": credentials_of_an_outage_do_not_wait_for_the_event_thread;
    "names": program_that_refers_to_the_calls_without_threads_starts;
}

cases! {
    with_ours:
    // Apache's library keeps each login.
    "growth": same_login_takes_no_memory locks_leave_no_memory;
    "threads":
        thread_is_cancelled_between_its_calls
        cancellation_waits_for_the_end_of_init_and_close;
    "outages":
        each_outage_is_logged_as_an_error
        healthy_session_logs_no_warning
        calls_in_an_outage_end_at_once_without_a_storm
        close_ends_without_a_connection
        close_waits_for_a_silent_server_and_ends;
    "names":
        calls_without_threads_are_unimplemented
        version_has_three_numbers;
}

#[test]
fn each_request_is_a_cancellation_point() {
    // Each has a form that does not wait, with an `a` after `zoo_`.
    let waiting = "create create2 create_ttl create2_ttl delete set set_acl multi reconfig exists \
                   get get_acl get_children get_children2 getconfig wexists wget wget_children \
                   wget_children2 wgetconfig remove_watches remove_all_watches";
    let both = waiting.split(' ').map(|name| format!("zoo_{name} zoo_a{name} "));
    let names = both.collect::<String>() + "zoo_set2 zoo_async zoo_add_auth zkb_lock";
    let case = "each_request_is_a_cancellation_point";
    programs::case("threads", case, &shared().connect_string(), &names);
}
