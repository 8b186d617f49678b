//! Tests of `zkctl`, the command-line tool. They run the program against real servers, and compare
//! its output and its exit codes. `terminal.rs` describes the format.

// The command lines use /proc and the GNU tools.
#![cfg(target_os = "linux")]

mod access;
mod acl_typos;
mod admin_server;
mod advice;
mod ambiguity;
mod barriers_and_counters;
mod bench;
mod closed_pipes;
mod copies;
mod ctrl_c;
mod directories;
mod elections;
mod established;
mod guide;
mod help;
mod interactive;
mod interrupted;
mod job_scripts;
mod keeper;
mod kill_after;
mod kill_all;
mod large_nodes;
mod left_work;
mod lines;
mod lock_faults;
mod locks;
mod members;
mod moves;
mod multi_read_limits;
mod no_writes;
mod nodes;
mod operations;
mod options;
mod outages;
mod private_nodes;
mod prompts;
mod queues;
mod refusals;
mod repeated_signals;
mod restart_signals;
mod saved;
mod screen;
mod script_expiry;
mod script_signals;
mod scripts;
mod serve;
mod several_addresses;
mod shell;
mod shell_history;
mod shell_pastes;
mod slips;
mod stopped;
mod subtrees;
mod terminal;
mod text;
mod timeout_steps;
mod tls_ports;
mod transfer;
mod ui;
mod ui_hang_up;
mod ui_paste;
mod ui_questions;
mod unattended;
mod units;
mod waiting;
mod watching;
mod zkcli;

use test_support as support;
