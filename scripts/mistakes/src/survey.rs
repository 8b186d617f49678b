//! Finds the small changes that no fast test notices.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::suites::{Known, Verdict};
use crate::switchboard::{Program, Switchboard};
use crate::{Options, change, generate, recorded, suites};

/// The lower layers, which the fast tests have to cover.
const LAYERS: &str = "src/proto src/path.rs src/error.rs src/session src/io \
    src/client/retry.rs src/client/chroot.rs src/client/batch.rs";
const SURVIVORS: &str = "scripts/mistakes/survivors.txt";
/// Tests that take longer do not count as fast.
const FAST: Duration = Duration::from_secs(8);

/// The result of a generated change.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Fate {
    Noticed,
    Survived,
    /// No fast test reaches it.
    Unreached,
}

pub(crate) fn run(root: &Path, options: &Options) -> bool {
    let start = Instant::now();
    let wanted = if options.words.is_empty() {
        LAYERS.split_whitespace().map(str::to_owned).collect()
    } else {
        options.words.clone()
    };
    let changes = changes(root, &wanted, options);
    if options.list {
        changes
            .iter()
            .for_each(|change| println!("{}:{}\t{}", change.file, change.line, change.name));
        return true;
    }
    let total = changes.len();
    let mut board = Switchboard::new(root, "generated", changes);
    let programs = board.build(&["lib", "offline"]);
    println!(
        "{total} changes, {} of them do not compile ({:.0} s)",
        board.refused.len(),
        start.elapsed().as_secs_f32()
    );
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    let known = suites::look(&programs, board.folder(), 3 * cores);
    println!("{} tests looked at ({:.0} s)", known.len(), start.elapsed().as_secs_f32());

    let numbers: Vec<usize> =
        (1..=total).filter(|number| !board.refused.contains_key(number)).collect();
    let mut jury = Jury {
        board: &board,
        programs: &programs,
        known: &known,
        models: None,
        noticed: Mutex::default(),
    };
    if board.changes.iter().any(|change| board.is_modelled(&change.file)) {
        let (models, start) = (board.build_models(), Instant::now());
        let verdict = suites::run_models(&models, board.folder(), 0, Duration::from_secs(600));
        assert_eq!(verdict, Verdict::Passed, "the models hold without a mistake");
        println!("the models take {:.0} s", start.elapsed().as_secs_f32());
        jury.models = Some((models, start.elapsed()));
    }

    let path = root.join(SURVIVORS);
    let mut recorded = recorded::read(&path);
    let fates = suites::each(options.at_once.unwrap_or(6 * cores), &numbers, |index, &number| {
        if index % 100 == 0 {
            println!("{index} tried ({:.0} s)", start.elapsed().as_secs_f32());
        }
        let change = &board.changes[number - 1];
        let is_explained = recorded.get(&change.name).is_some_and(|reason| !reason.is_empty());
        // A survivor costs the most, because all tests run.
        let fate =
            if is_explained && !options.explained { Fate::Survived } else { jury.fate(number) };
        if fate != Fate::Noticed && !recorded.contains_key(&change.name) {
            let more = if fate == Fate::Unreached { " (no fast test comes there)" } else { "" };
            println!("survived: line {}, {}{more}", change.line, change.name);
        }
        fate
    });

    let mut layers: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
    let mut new = 0;
    for (&number, &fate) in numbers.iter().zip(&fates) {
        let change = &board.changes[number - 1];
        let layer = change.file.split('/').nth(1).unwrap_or_default();
        layers.entry(layer).or_default()[fate as usize] += 1;
        if fate == Fate::Noticed {
            if options.record {
                recorded.remove(&change.name);
            }
        } else if !recorded.contains_key(&change.name) {
            new += 1;
            if options.record {
                recorded.insert(change.name.clone(), String::new());
            }
        }
    }
    if options.record {
        if options.share.is_none() && !options.unexplained {
            // Recorded changes that no longer exist in the tested files.
            let files: BTreeSet<&str> = board.changes.iter().map(|it| it.file.as_str()).collect();
            let names: BTreeSet<&str> = board.changes.iter().map(|it| it.name.as_str()).collect();
            let is_looked_at = |name: &str| files.contains(name.split(' ').next().unwrap_or(name));
            recorded.retain(|name, _| names.contains(name.as_str()) || !is_looked_at(name));
        }
        recorded::write(&path, &recorded);
    }
    println!(
        "\n{:12} {:>8} {:>8} {:>9} {:>10}",
        "layer", "tried", "noticed", "survived", "unreached"
    );
    for (layer, [noticed, survived, unreached]) in layers {
        let tried = noticed + survived + unreached;
        println!(
            "{layer:12} {tried:8} {noticed:8} {survived:9} {unreached:10}   {:.1} %",
            100.0 * noticed as f32 / tried as f32
        );
    }
    println!("{new} survivors that are not recorded; {:.0} s", start.elapsed().as_secs_f32());
    new == 0 || options.record
}

/// Returns the changes of all selected files, or a random share of them.
fn changes(root: &Path, wanted: &[String], options: &Options) -> Vec<change::Change> {
    let mut files = Vec::new();
    list(root, Path::new("src"), &mut files);
    files.sort();
    let tests = generate::test_files(root, &files);
    let is_wanted = |file: &String| {
        wanted.iter().any(|word| {
            file == word
                || file
                    .strip_prefix(word.trim_end_matches('/'))
                    .is_some_and(|rest| rest.starts_with('/'))
        })
    };
    let read =
        |file: &String| std::fs::read_to_string(root.join(file)).expect("a file that was listed");
    let files = files
        .iter()
        .filter(|file| is_wanted(file) && !tests.contains(*file) && *file != "src/lib.rs");
    let mut changes: Vec<_> = files.flat_map(|file| generate::changes(file, &read(file))).collect();
    if options.unexplained {
        let recorded = recorded::read(&root.join(SURVIVORS));
        changes.retain(|change| recorded.get(&change.name).is_some_and(String::is_empty));
    }
    if let Some(share) = options.share {
        let today =
            std::time::SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs() / 86_400);
        let seed = options.seed.unwrap_or(today);
        println!("{share} % of the changes, --seed {seed}");
        changes.retain(|change| chance(seed, &change.name) < share);
    }
    changes
}

/// Returns a number from 0 to 99 that depends only on the seed and the name.
fn chance(seed: u64, name: &str) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash =
        name.bytes().fold(seed.to_le_bytes().into_iter().fold(0xcbf2_9ce4_8422_2325, mix), mix);
    (hash >> 32) % 100
}

fn list(root: &Path, folder: &Path, files: &mut Vec<String>) {
    for entry in std::fs::read_dir(root.join(folder)).expect("a folder of the project") {
        let path = folder.join(entry.expect("a folder of the project").file_name());
        if root.join(&path).is_dir() {
            list(root, &path, files);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            files.push(path.display().to_string());
        }
    }
}

/// Runs the tests that reach a change.
struct Jury<'a> {
    board: &'a Switchboard,
    programs: &'a [Program],
    known: &'a [Known],
    /// The models, with their duration.
    models: Option<(Program, Duration)>,
    /// The changes so far, with the tests that noticed them. The tests of the nearest ones run first.
    noticed: Mutex<Vec<(usize, &'a Known)>>,
}

impl Jury<'_> {
    /// The models run first: they find most mistakes at once, where tests would hang.
    fn fate(&self, number: usize) -> Fate {
        if self.models_notice(number) { Fate::Noticed } else { self.fate_by_tests(number) }
    }

    fn models_notice(&self, number: usize) -> bool {
        let file = &self.board.changes[number - 1].file;
        let Some((models, usual)) = self.models.as_ref().filter(|_| self.board.is_modelled(file))
        else {
            return false;
        };
        // With a mistake there may be many more orders to try, so taking long is not a failure.
        let limit = Duration::from_secs(10) + 4 * *usual;
        let verdict = suites::run_models(models, self.board.folder(), number, limit);
        matches!(verdict, Verdict::Failed(_))
    }

    fn fate_by_tests(&self, number: usize) -> Fate {
        let place = self.board.place(number);
        let reach = |test: &&Known| test.took < FAST && test.reaches.contains(&place);
        let mut tests: Vec<&Known> = self.known.iter().filter(reach).collect();
        if tests.is_empty() {
            return Fate::Unreached;
        }
        let change = &self.board.changes[number - 1];
        let mut nearest = HashMap::new();
        for &(other, test) in self.noticed.lock().expect("nobody panics").iter() {
            let other = &self.board.changes[other - 1];
            if other.file == change.file {
                let distance = nearest.entry(&test.name).or_insert(usize::MAX);
                *distance = other.line.abs_diff(change.line).min(*distance);
            }
        }
        tests.sort_by_key(|test| (*nearest.get(&test.name).unwrap_or(&usize::MAX), test.took));
        let Some(by) = tests.into_iter().find(|test| self.notices(test, number)) else {
            return Fate::Survived;
        };
        self.noticed.lock().expect("nobody panics").push((number, by));
        Fate::Noticed
    }

    /// A busy machine makes tests fail too. So the test has to fail three times with the mistake,
    /// and to pass without it in between.
    fn notices(&self, test: &Known, number: usize) -> bool {
        let program = self.programs.iter().find(|program| program.suite == test.suite);
        let program = program.expect("both were built");
        let passes = |number, patience: u32| {
            let limit = patience * (Duration::from_secs(1) + 2 * test.took);
            suites::run(program, self.board.folder(), number, &[&test.name], 1, limit)
                == Verdict::Passed
        };
        (1..=2).all(|patience| !passes(number, patience) && passes(0, 1)) && !passes(number, 2)
    }
}
