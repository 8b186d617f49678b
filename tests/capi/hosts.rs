//! Calls in the destructors of pthread keys, and in the constructors and destructors of plugins.
//!
//! They work only because `scripts/capi` changes how Rust's `std` ends its state for a thread. That
//! relies on internals of `std`, so these tests are the only alarm if a new Rust changes them.

use crate::programs::program;
use crate::runtime::{cases, with_both, with_both_and};

fn in_plugin(name: &'static str, case: &str) {
    let plugin = program(name);
    for loader in ["loader", "linked_loader"] {
        with_both_and(loader, case, plugin.to_str().expect("text"));
    }
}

cases! {
    with_both:
    "keys":
        key_that_is_older_than_the_first_call
        key_that_is_newer_than_the_first_call
        key_of_a_thread_without_an_earlier_call
        key_whose_destructor_opens_a_handle
        key_that_its_destructor_sets_again
        key_of_the_main_thread
        key_of_c11
        thread_local_object_that_is_older_than_the_first_call
        close_in_a_key_waits_for_the_last_callback;
}

cases! {
    in_plugin:
    "plugin":
        plugin_connects_in_its_constructor
        plugin_opens_and_closes_in_its_constructor
        plugin_calls_in_its_destructor
        plugin_closes_in_its_destructor
        plugin_closes_a_new_handle_in_its_destructor
        plugin_opens_and_closes_in_its_destructor;
}
