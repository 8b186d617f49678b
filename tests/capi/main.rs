//! The C library of `src/capi`, tested by C programs that were built with Apache's header and
//! library.
//!
//! `scripts/capi torture` runs these tests with this library and then with Apache's, and shows the
//! results side by side. `ZK_CAPI_LIBRARY` is the directory of the library under test.

#![cfg(target_os = "linux")]

mod differential;
mod examples;
mod hosts;
mod install;
mod locks;
mod merging;
mod programs;
mod runtime;
mod sasl;
mod server_limits;
mod styles;
mod tls;
mod torture;
mod wire;

use test_support as support;
