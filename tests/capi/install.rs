//! `scripts/capi install`, into a temporary directory, and how the script finds Apache's library.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::programs::{apache, library, script};
use crate::support::server::temporary_directory;

/// Prints the file of the library that it runs on.
const PROGRAM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <zookeeper/zookeeper_lock.h>
#include <zookeeper/zookeeper_log.h>

int main(void) {
    Dl_info library;
    return !dladdr(zerror(ZOK), &library) || puts(library.dli_fname) < 0;
}
"#;

/// Returns what a command prints.
#[track_caller]
fn output_of(command: &mut Command) -> String {
    let output = command.output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn program_that_is_built_as_the_script_says_runs_on_the_installed_library() {
    let directory = temporary_directory().canonicalize().expect("it exists");
    fs::write(directory.join("program.c"), PROGRAM).expect("our own directory");
    let mut install = script();
    install.args(["install", "prefix"]).current_dir(&directory);
    let said = output_of(install.env("ZK_CAPI_LIBRARY", library().canonicalize().expect("built")));

    let build = said.lines().find_map(|line| line.strip_prefix("Build a program on it:"));
    let build = build.unwrap_or_else(|| panic!("no command in:\n{said}"));
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{build} && ./a.out")]).current_dir(&directory);
    let loaded = output_of(shell.env_remove("LD_LIBRARY_PATH"));
    assert_eq!(Path::new(loaded.trim_end()), directory.join("prefix/lib/libzookeeper_mt.so.2"));
    fs::remove_dir_all(directory).expect("our own directory");
}

#[test]
fn prefix_that_the_flags_cannot_hold_is_refused() {
    let directory = temporary_directory();
    for prefix in ["a b", "a,b", "a:b", "--help"] {
        let refused = script().args(["install", prefix]).current_dir(&directory).output();
        assert_eq!(refused.expect("bash").status.code(), Some(2), "{prefix}");
    }
    fs::remove_dir(directory).expect("nothing was installed");
}

#[test]
fn this_library_is_not_taken_for_apaches_though_the_loader_finds_it_first() {
    let found = output_of(script().arg("apache").env("LD_LIBRARY_PATH", library()));
    assert_eq!(Path::new(found.trim_end()), apache().join("libzookeeper_mt.so.2"));
    assert_ne!(apache(), library());
}
