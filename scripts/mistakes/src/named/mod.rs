//! The named mistakes: whether their texts still fit, and whether the tests that they name notice them.

mod file;

use std::path::Path;
use std::time::Instant;

use crate::suites::Trial;
use crate::switchboard::{Program, Switchboard};
use crate::{Options, suites};
use file::{Made, Named};

pub(crate) fn run(root: &Path, options: &Options) -> bool {
    let named = match file::read(&root.join("scripts/mistakes/named"), &options.words) {
        Ok(named) => named,
        Err(wrong) => {
            println!("{wrong}");
            return false;
        }
    };
    let mut wrong = 0;
    let (mut chosen, mut alone) = (Vec::new(), Vec::new());
    for one in &named {
        match one.make(root) {
            Ok(Made::Chosen(change)) => chosen.push((one, change)),
            Ok(Made::Alone(text)) => alone.push((one, text)),
            Err(reason) => {
                println!("{reason}");
                wrong += 1;
            }
        }
    }
    println!("{} named mistakes, {wrong} of them do not fit the sources", named.len());
    if options.check {
        return wrong == 0;
    }
    let (ones, changes): (Vec<_>, Vec<_>) = chosen.into_iter().unzip();
    if !ones.is_empty() {
        let mut board = Switchboard::new(root, "named", changes);
        let programs = board.build(&suites_of(&ones));
        let ask = |index: usize, one: &&Named| ask(one, index + 1, &board, &programs);
        wrong += suites::each(suites::TRIALS_AT_ONCE, &ones, ask)
            .iter()
            .filter(|noticed| !**noticed)
            .count();
    }
    for (one, text) in alone {
        let mut board = Switchboard::new(root, "named", Vec::new()).with_text(&one.file, text);
        let programs = board.build(&suites_of(&[one]));
        wrong += usize::from(!ask(one, 1, &board, &programs));
    }
    println!("{wrong} not noticed");
    wrong == 0
}

fn suites_of<'a>(ones: &[&'a Named]) -> Vec<&'a str> {
    let mut suites: Vec<&str> =
        ones.iter().map(|one| one.suite.as_str()).filter(|suite| *suite != "none").collect();
    suites.sort_unstable();
    suites.dedup();
    suites
}

/// Says what became of a mistake. Whether a test that it names fails with it, and not without it.
fn ask(one: &Named, number: usize, board: &Switchboard, programs: &[Program]) -> bool {
    let start = Instant::now();
    let say = |word: &str, more: &str| {
        println!(
            "{word:>12}  {}: {} ({more}, {:.0} s)",
            one.name,
            one.what,
            start.elapsed().as_secs_f32()
        );
    };
    if let Some(error) = board.refused.get(&number) {
        say("no Rust", error);
        return false;
    }
    if one.suite == "none" {
        say("known", &one.test);
        return true;
    }
    let Some(program) = programs.iter().find(|program| program.suite == one.suite) else {
        say("no suite", &one.suite);
        return false;
    };
    let trial = suites::try_named(program, board.folder(), number, &one.test);
    match &trial {
        Trial::Noticed(by) => say("noticed", by),
        Trial::NotNoticed => say("NOT NOTICED", &one.test),
        Trial::FailsAnyway(by) => say("FAILS ANYWAY", by),
        Trial::NoSuchTest => say("no test", &one.test),
    }
    matches!(trial, Trial::Noticed(_))
}
