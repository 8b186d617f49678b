//! Finds the small changes that no fast test notices.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::recorded::Reason;
use crate::suites::{Known, Trial, Verdict};
use crate::switchboard::{Program, Switchboard};
use crate::{Options, change, generate, recorded, suites};

/// The lower layers, which the fast tests have to cover.
const LAYERS: &str = "src/proto src/path.rs src/error.rs src/session src/io \
    src/client/retry.rs src/client/chroot.rs src/client/batch.rs";
const SURVIVORS: &str = "scripts/mistakes/survivors.txt";
/// Tests that take longer do not count as fast. With all changes built in, and beside others, a test takes three
/// times as long as usual.
const FAST: Duration = Duration::from_secs(16);

/// The result of a generated change. In the order of the table's columns.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Fate {
    Noticed,
    /// By the live tests that the list of survivors names.
    NoticedLive,
    /// Not noticed, and harmless according to the list.
    Harmless,
    /// Not noticed, although it matters or nobody has judged it.
    Missed,
}

pub(crate) fn run(root: &Path, options: &Options) -> bool {
    let start = Instant::now();
    let wanted = if options.words.is_empty() {
        LAYERS.split_whitespace().map(str::to_owned).collect()
    } else {
        options.words.clone()
    };
    let mut recorded = recorded::read(&root.join(SURVIVORS));
    let changes = changes(root, &wanted, &recorded, options);
    if options.list {
        changes
            .iter()
            .for_each(|change| println!("{}:{}\t{}", change.file, change.line, change.name));
        return true;
    }
    let total = changes.len();
    let is_live = |it: &change::Change| matches!(Reason::of(&recorded, &it.name), Reason::Live(_));
    let live = changes.iter().any(is_live).then_some("live");
    let mut board = Switchboard::new(root, "generated", changes);
    let suites: Vec<&str> = ["lib", "offline"].into_iter().chain(live).collect();
    let (live, fast): (Vec<_>, Vec<_>) =
        board.build(&suites).into_iter().partition(|program| program.suite == "live");
    println!(
        "{total} changes, {} of them do not compile ({:.0} s)",
        board.refused.len(),
        start.elapsed().as_secs_f32()
    );
    let numbers: Vec<usize> =
        (1..=total).filter(|number| !board.refused.contains_key(number)).collect();
    let change = |number: usize| &board.changes[number - 1];
    let reason = |number: usize| Reason::of(&recorded, &change(number).name);

    // A survivor costs the most, because all tests run.
    let is_tried = |number: &usize| options.explained || reason(*number) == Reason::None;
    let tried: Vec<usize> = numbers.iter().copied().filter(is_tried).collect();
    let noticed = noticed_by_fast_tests(&board, &fast, &tried, &recorded, options);

    // Afterwards, since real servers and busy fast tests disturb each other.
    let fates = suites::each(suites::TRIALS_AT_ONCE, &numbers, |_, &number| match reason(number) {
        _ if noticed.contains(&number) => Fate::Noticed,
        Reason::Live(tests) => match suites::try_named(&live[0], board.folder(), number, tests) {
            Trial::Noticed(_) => Fate::NoticedLive,
            trial => {
                println!("{trial:?} in live {tests}: {}", change(number).name);
                Fate::Missed
            }
        },
        Reason::Harmless => Fate::Harmless,
        Reason::NotTested | Reason::None => Fate::Missed,
    });
    let fates: Vec<_> = numbers.iter().map(|&number| change(number)).zip(fates).collect();
    print_table(&fates);

    let missed = || fates.iter().filter(|it| it.1 == Fate::Missed).map(|it| it.0);
    let new = missed().filter(|change| !recorded.contains_key(&change.name)).count();
    let untrue = missed().filter(|change| is_live(change)).count();
    println!(
        "{new} survivors that are not recorded, {untrue} that their live tests miss; {:.0} s",
        start.elapsed().as_secs_f32()
    );
    if options.record {
        let is_whole = options.share.is_none() && !options.unexplained && !options.live;
        update(&mut recorded, &fates, is_whole);
        recorded::write(&root.join(SURVIVORS), &recorded);
    }
    untrue == 0 && (new == 0 || options.record)
}

/// Returns those of the changes that a model, a unit test or an offline test notices.
fn noticed_by_fast_tests(
    board: &Switchboard,
    programs: &[Program],
    numbers: &[usize],
    recorded: &BTreeMap<String, String>,
    options: &Options,
) -> BTreeSet<usize> {
    if numbers.is_empty() {
        return BTreeSet::new();
    }
    let start = Instant::now();
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    let known = suites::look(programs, board.folder(), 3 * cores);
    println!("{} tests looked at ({:.0} s)", known.len(), start.elapsed().as_secs_f32());
    let mut jury = Jury { board, programs, known: &known, models: None, noticed: Mutex::default() };
    if board.changes.iter().any(|change| board.is_modelled(&change.file)) {
        let (models, start) = (board.build_models(), Instant::now());
        let verdict = suites::run_models(&models, board.folder(), 0, Duration::from_secs(600));
        assert_eq!(verdict, Verdict::Passed, "the models hold without a mistake");
        println!("the models take {:.0} s", start.elapsed().as_secs_f32());
        jury.models = Some((models, start.elapsed()));
    }
    let noticed = suites::each(options.at_once.unwrap_or(6 * cores), numbers, |index, &number| {
        if index % 100 == 0 {
            println!("{index} tried ({:.0} s)", start.elapsed().as_secs_f32());
        }
        // The models run first: they find most mistakes at once, where tests would hang.
        let is_noticed = jury.models_notice(number) || jury.tests_notice(number);
        let change = &board.changes[number - 1];
        if !is_noticed && !recorded.contains_key(&change.name) {
            let is_reached = !jury.reaching(number).is_empty();
            let more = if is_reached { "" } else { " (no fast test comes there)" };
            println!("survived: line {}, {}{more}", change.line, change.name);
        }
        is_noticed.then_some(number)
    });
    noticed.into_iter().flatten().collect()
}

fn print_table(fates: &[(&change::Change, Fate)]) {
    let mut layers: BTreeMap<&str, [usize; 4]> = BTreeMap::new();
    for (change, fate) in fates {
        let layer = change.file.split('/').nth(1).unwrap_or_default();
        layers.entry(layer).or_default()[*fate as usize] += 1;
    }
    println!(
        "\nlayer       changes  noticed  by live tests  harmless  missed  noticed if it matters"
    );
    for (layer, [fast, live, harmless, missed]) in layers {
        let matter = fast + live + missed;
        let (all, share) = (matter + harmless, (fast + live) as f32 / matter.max(1) as f32);
        println!(
            "{layer:10} {all:8} {fast:8} {live:14} {harmless:9} {missed:7} {:20.1} %",
            100.0 * share
        );
    }
}

/// Adds the new survivors to the list, and removes those that a fast test notices now. `is_whole` says
/// that `fates` has all changes of its files.
fn update(
    recorded: &mut BTreeMap<String, String>,
    fates: &[(&change::Change, Fate)],
    is_whole: bool,
) {
    for (change, fate) in fates {
        if *fate == Fate::Noticed {
            recorded.remove(&change.name);
        } else {
            recorded.entry(change.name.clone()).or_default();
        }
    }
    if is_whole {
        // Recorded changes that no longer exist in the tested files.
        let files: BTreeSet<&str> = fates.iter().map(|it| it.0.file.as_str()).collect();
        let names: BTreeSet<&str> = fates.iter().map(|it| it.0.name.as_str()).collect();
        let is_looked_at = |name: &str| files.contains(name.split(' ').next().unwrap_or(name));
        recorded.retain(|name, _| names.contains(name.as_str()) || !is_looked_at(name));
    }
}

/// Returns the changes of all selected files, or a random share of them.
fn changes(
    root: &Path,
    wanted: &[String],
    recorded: &BTreeMap<String, String>,
    options: &Options,
) -> Vec<change::Change> {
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
        changes.retain(|change| recorded.get(&change.name).is_some_and(String::is_empty));
    }
    if options.live {
        changes.retain(|change| matches!(Reason::of(recorded, &change.name), Reason::Live(_)));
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

impl<'a> Jury<'a> {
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

    /// Returns the fast tests that reach a change.
    fn reaching(&self, number: usize) -> Vec<&'a Known> {
        let place = self.board.place(number);
        self.known.iter().filter(|test| test.took < FAST && test.reaches.contains(&place)).collect()
    }

    fn tests_notice(&self, number: usize) -> bool {
        let mut tests = self.reaching(number);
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
            return false;
        };
        self.noticed.lock().expect("nobody panics").push((number, by));
        true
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
