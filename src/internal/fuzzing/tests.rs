//! Runs the fuzz targets as ordinary tests: first the corpus, then a fixed number of random
//! variations of it, with fixed seeds.

use std::fs;
use std::path::Path;

#[cfg(feature = "sasl")]
use super::challenge;
use super::{frames, replies, session};

/// The number of inputs per target, in addition to its corpus.
const INPUTS: u64 = 5_000;

#[test]
#[ignore = "takes long; use scripts/test"]
fn frames_survive_the_corpus_and_what_is_made_of_it() {
    run("frames", frames);
}

#[test]
fn replies_survive_the_corpus_and_what_is_made_of_it() {
    run("replies", replies);
}

#[cfg(feature = "sasl")]
#[test]
fn challenges_survive_the_corpus_and_what_is_made_of_it() {
    run("challenge", challenge);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn sessions_survive_the_corpus_and_what_is_made_of_it() {
    run("session", session);
}

#[cfg(feature = "testing")]
#[test]
#[ignore = "takes long; use scripts/test"]
fn the_server_survives_the_corpus_and_what_is_made_of_it() {
    run("server", super::server);
}

fn run(target: &str, check: fn(&[u8], &dyn Fn(usize))) {
    let seeds = corpus(target);
    for input in &seeds {
        try_one(target, check, input);
    }
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..INPUTS {
        try_one(target, check, &mutant(&mut rng, &seeds));
    }
}

/// Prints a failing input in a form that can be added to the corpus.
fn try_one(target: &str, check: fn(&[u8], &dyn Fn(usize)), input: &[u8]) {
    let run = std::panic::catch_unwind(|| check(input, &|_| {}));
    assert!(run.is_ok(), "{target} fails on {input:02x?}");
}

/// Returns the inputs that cargo-fuzz considered worth keeping. A published package does not
/// contain them.
fn corpus(target: &str) -> Vec<Vec<u8>> {
    let fuzz = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz");
    if !fuzz.exists() {
        return vec![Vec::new()];
    }
    let mut files: Vec<_> = fs::read_dir(fuzz.join("corpus").join(target))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    // The order of a directory may change, but the seeds must not.
    files.sort();
    assert!(!files.is_empty(), "the corpus of {target} is gone");
    files.iter().map(|file| fs::read(file).unwrap()).collect()
}

/// Returns a variation of one input, or a combination of two.
fn mutant(rng: &mut fastrand::Rng, seeds: &[Vec<u8>]) -> Vec<u8> {
    let pick = |rng: &mut fastrand::Rng| &seeds[rng.usize(..seeds.len())];
    let mut input = pick(rng).clone();
    if rng.bool() {
        let other = pick(rng);
        input.truncate(rng.usize(..=input.len()));
        input.extend_from_slice(&other[rng.usize(..=other.len())..]);
    }
    for _ in 0..rng.usize(0..8) {
        let at = rng.usize(..=input.len());
        match rng.u8(..4) {
            0 => input.insert(at, rng.u8(..)),
            1 if at < input.len() => drop(input.remove(at)),
            2 if at < input.len() => input[at] ^= 1 << rng.u8(..8),
            _ if at < input.len() => input[at] = rng.choice([0, 1, 0x7f, 0x80, 0xff]).unwrap(),
            _ => {}
        }
    }
    input.truncate(8 * 1024);
    input
}
