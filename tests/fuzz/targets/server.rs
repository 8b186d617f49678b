//! Fuzzes the server of the feature `testing` with the bytes of its clients.

#![no_main]

mod allowance;

libfuzzer_sys::fuzz_target!(|data: &[u8]| allowance::run(
    zookeeper_blocking::fuzzing::server,
    data
));
