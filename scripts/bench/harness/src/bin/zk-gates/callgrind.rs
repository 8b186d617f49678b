//! The instructions of a step, counted by valgrind's callgrind.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use crate::work::output;
use crate::{Result, steps};

/// Runs a step in a child process. Returns the instructions of each function of this program,
/// without the instructions of the functions that it calls.
///
/// Shared libraries are left out. libc chooses its `memcpy` by the CPU, and the counts of its
/// `memcpy` and `malloc` also depend on the addresses in the heap.
pub fn count(step: &str) -> Result<BTreeMap<String, u64>> {
    let profile = env::temp_dir().join(format!("zk-gates-{}.callgrind", std::process::id()));
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--compress-strings=no", "--quiet"]);
    valgrind.arg(format!("--toggle-collect={}", steps::COUNTED));
    valgrind.arg(format!("--callgrind-out-file={}", profile.display()));
    let program = env::current_exe()?;
    let ran = output(valgrind.arg(&program).args(["step", step]));
    let text = fs::read_to_string(&profile);
    let _ = fs::remove_file(&profile);
    ran?;
    let functions = parse(&text?, &program)?;
    if functions.values().all(|instructions| *instructions == 0) {
        return Err(format!("callgrind counted nothing in {}", steps::COUNTED).into());
    }
    Ok(functions)
}

/// Sums the lines of cost of each function in `program`. The line after a `calls=` is the cost of
/// the callee.
fn parse(text: &str, program: &Path) -> Result<BTreeMap<String, u64>> {
    let mut functions = BTreeMap::new();
    let mut current: Option<&str> = None;
    let mut is_in_program = false;
    let mut skip = false;
    for line in text.lines() {
        if let Some(object) = line.strip_prefix("ob=") {
            is_in_program = Path::new(object) == program;
        } else if let Some(name) = line.strip_prefix("fn=") {
            current = is_in_program.then_some(name);
        } else if line.starts_with("calls=") {
            skip = true;
        } else if line.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '*')) {
            if std::mem::take(&mut skip) {
                continue;
            }
            let cost = line.split_whitespace().nth(1).unwrap_or("0");
            if let Some(name) = current {
                *functions.entry(name.to_owned()).or_default() += cost.parse::<u64>()?;
            }
        }
    }
    Ok(functions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cost_of_a_called_function_is_not_its_callers() {
        let text = "events: Ir\n\nob=/gates\nfl=a.rs\nfn=outer\n3 10\n+1 5\ncfn=inner\ncalls=2 7\n\
                    4 100\n* 1\n\nfn=inner\n7 100\ntotals: 116\n";
        let functions = parse(text, Path::new("/gates")).unwrap();
        assert_eq!(functions["outer"], 16);
        assert_eq!(functions["inner"], 100);
    }

    #[test]
    fn shared_libraries_are_left_out() {
        let text = "ob=/gates\nfn=copy\n3 10\ncob=/libc.so.6\ncfn=memcpy\ncalls=1 0\n4 50\n5 1\n\n\
                    ob=/libc.so.6\nfn=memcpy\n0 50\n";
        let functions = parse(text, Path::new("/gates")).unwrap();
        assert_eq!(functions, BTreeMap::from([("copy".to_owned(), 11)]));
    }
}
