//! Programs that misuse the library, and correct programs that meet faults. The cases are in
//! `programs`.

use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::programs;
use crate::support::server::{Options, Server, shared, temporary_directory};

/// Defines a test for each case of a program.
macro_rules! cases {
    ($($program:literal: $($case:ident)*;)*) => { $($(
        #[test]
        fn $case() {
            programs::case($program, stringify!($case), &shared().connect_string(), "");
        }
    )*)* };
}

cases! {
    "life":
        closing_twice_is_an_error
        closed_handle_is_an_error
        handle_is_closed_under_its_callers
        one_of_many_closers_wins
        watcher_closes_its_handle
        completion_closes_its_handle
        context_is_there_until_the_last_completion
        every_call_in_flight_is_completed_before_close_returns
        program_ends_with_an_open_handle
        session_is_continued_with_the_id_of_a_closed_handle
        wrong_hosts_are_refused_with_a_reason
        init_reports_a_lack_of_descriptors
        closed_handles_leave_nothing;
    "calls":
        completion_may_be_missing
        credentials_are_completed_outside_every_lock
        nothing_reaches_outside_a_chroot
        transaction_with_a_bad_path_is_refused
        transaction_that_is_not_sent_has_its_error_in_each_result
        transaction_fills_what_its_operations_name
        empty_transaction_is_done
        results_may_be_unwanted
        missing_arguments_are_errors
        path_that_is_no_text_is_an_error
        results_are_cut_to_their_buffers
        null_data_has_the_length_minus_one
        lists_are_freed_once_though_freed_twice
        constant_acl_survives_being_freed
        completions_come_in_the_order_of_their_calls;
    "watches":
        watcher_is_told_once_however_often_it_was_set
        watcher_that_is_set_again_is_told_again
        flag_sets_the_session_watcher
        previous_watcher_can_be_called_even_if_there_was_none
        watcher_can_be_taken_back
        watcher_is_taken_back_locally_with_a_completion
        removal_spares_the_watcher_of_a_later_call
        removed_watcher_is_not_told_of_an_event_that_was_due
        removal_fails_if_the_watcher_has_fired_beside_other_reads
        removal_fails_while_the_watcher_runs_beside_other_reads
        removal_fails_after_the_event_beside_a_read_that_sets_nothing
        completions_without_a_request_keep_their_place
        close_does_not_report_the_deletion_of_its_nodes
        session_watcher_is_told_last;
    "processes":
        forked_child_is_refused_and_its_parent_goes_on
        forked_child_can_open_its_own_handle
        program_that_is_started_inherits_no_descriptor
        library_can_be_unloaded_and_loaded_again
        full_disk_stops_the_log_and_nothing_else
        handle_logs_to_its_own_function
        signals_do_not_disturb_calls;
}

#[test]
fn credentials_may_come_late_where_they_are_enforced() {
    let enforces = Options::new().config("enforce.auth.enabled=true\nenforce.auth.schemes=digest");
    let server = Server::with(&enforces);
    let case = "credentials_may_come_late_where_they_are_enforced";
    programs::case("life", case, &server.connect_string(), "");
}

/// Runs a case that asks for a restart of its server, by creating the file that is its argument.
fn with_restart(case: &str) {
    let server = Server::start();
    let directory = temporary_directory();
    let wanted = directory.join("restart");
    let is_over = std::sync::atomic::AtomicBool::new(false);
    let order = std::sync::atomic::Ordering::SeqCst;
    let restart = |wanted: &Path| {
        while !wanted.exists() && !is_over.load(order) {
            thread::sleep(Duration::from_millis(5));
        }
        if wanted.exists() {
            server.kill();
            server.restart();
            std::fs::write(wanted.with_extension("done"), "").expect("our own directory");
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| restart(&wanted));
        let argument = wanted.display().to_string();
        let run = || programs::case("watches", case, &server.connect_string(), &argument);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
        is_over.store(true, order);
        if let Err(failure) = result {
            std::panic::resume_unwind(failure);
        }
    });
    std::fs::remove_dir_all(directory).expect("our own directory");
}

#[test]
fn every_watcher_is_told_of_the_session_once() {
    with_restart("every_watcher_is_told_of_the_session_once");
}

#[test]
fn thousands_of_watches_survive_a_restart() {
    with_restart("thousands_of_watches_survive_a_restart");
}

#[test]
fn session_watcher_is_told_before_the_calls_that_were_lost() {
    with_restart("session_watcher_is_told_before_the_calls_that_were_lost");
}
