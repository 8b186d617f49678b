//! The commands that zkctl runs for `lock`, `elect`, `queue take` and others, and their signals.

mod ctrl_c;
mod daemons;
mod help_examples;
mod kill_after;
mod kill_all;
mod prompts;
mod remaining_processes;
mod repeated_signals;
mod restart_signals;
mod script_signals;
mod stopped;
mod timeout_steps;
