//! Contenders of this release, the last one, Kazoo and Curator take turns at one path, while their
//! connections are cut. There is no overlap, and each gets its turns.
//!
//! The last release takes part if `ZK_TEST_CONTENDER` names its program, as in `tests/releases/run`.

use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, NameStyle};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, lock, ms};
use crate::interop::curator::Curator;
use crate::interop::driven::Driven;
use crate::interop::kazoo::Kazoo;
use crate::support::proxy::Proxy;
use crate::support::wait::{OverWhenDropped, eventually};

/// Each contender gets at least this many turns.
const TURNS: usize = 30;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Recipe {
    Election,
    Lock,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Library {
    Curator,
    Current(NameStyle),
    Kazoo,
    LastRelease(NameStyle),
}

/// Acquires, runs the work, and releases.
type Turn = Box<dyn Fn(&dyn Fn())>;

fn contender(library: Library, recipe: Recipe, env: &TestEnv, line: &Proxy) -> Turn {
    let servers = format!("{}{}", line.connect_string(), env.chroot.path());
    match (library, recipe) {
        (Library::Current(style), _) => {
            let client = env.through(line).connect().expect("serves");
            let election = Election::new(&client, "/lock").expect("legal").name_style(style);
            let lock = lock(&client).name_style(style);
            Box::new(move |work| {
                let _guard = match recipe {
                    Recipe::Election => {
                        (election.campaign_timeout(Duration::MAX).map(Some).expect("elected"), None)
                    }
                    Recipe::Lock => {
                        (None, Some(lock.acquire_timeout(Duration::MAX).expect("held")))
                    }
                };
                work();
            })
        }
        (Library::LastRelease(style), _) => {
            let mut command = Command::new(std::env::var("ZK_TEST_CONTENDER").expect("it is set"));
            command.args([servers, format!("{recipe:?}"), format!("{style:?}")]);
            let program = Driven::start(command, patience());
            Box::new(move |work| {
                program.ask(&["acquire"]);
                work();
                program.ask(&["release"]);
            })
        }
        // Kazoo's election is its lock.
        (Library::Kazoo, _) => {
            let python = Kazoo::start(&servers);
            python.make("lock", "lock", &["/lock", "python"]);
            Box::new(move |work| {
                assert_eq!(python.ask(&["acquire", "lock"]), "True");
                work();
                assert_eq!(python.ask(&["release", "lock"]), "True");
            })
        }
        (Library::Curator, Recipe::Lock) => {
            let java = Curator::start(&servers);
            java.make("lock", "mutex", &["/lock", "java"]);
            Box::new(move |work| {
                assert_eq!(java.ask("lock", &["acquire"]), "done");
                work();
                assert_eq!(java.ask("lock", &["release"]), "done");
            })
        }
        (Library::Curator, Recipe::Election) => {
            // A latch gives up its node at each reconnect, so its connection is not cut.
            let java = Curator::start(&env.chroot.connect_string());
            Box::new(move |work| {
                java.make("latch", "latch", &["/lock", "java"]);
                eventually("it leads", patience(), || java.ask("latch", &["leads"]) == "true");
                work();
                assert_eq!(java.ask("latch", &["close"]), "done");
            })
        }
    }
}

fn take_turns(recipe: Recipe, libraries: &[Library]) {
    let has_last_release = std::env::var_os("ZK_TEST_CONTENDER").is_some();
    let takes_part = |it: &&Library| has_last_release || !matches!(it, Library::LastRelease(_));
    let env = TestEnv::new();
    // Curator would create a container.
    env.client().ensure_path("/lock").expect("created");
    let contenders =
        libraries.iter().filter(takes_part).map(|it| (*it, env.proxy(), AtomicUsize::new(0)));
    let contenders = Vec::from_iter(contenders);
    let (is_held, is_over) = (AtomicBool::new(false), AtomicBool::new(false));
    let started = &AtomicUsize::new(0);
    thread::scope(|threads| {
        for (index, (library, line, turns)) in contenders.iter().enumerate() {
            let (env, contenders, is_held, is_over) = (&env, &contenders, &is_held, &is_over);
            threads.spawn(move || {
                let _over = OverWhenDropped(is_over);
                let take_turn = contender(*library, recipe, env, line);
                // A program whose connection is cut during its start would end.
                started.fetch_add(1, SeqCst);
                eventually("all have started", 2 * patience(), || {
                    started.load(SeqCst) == contenders.len() || is_over.load(SeqCst)
                });
                while !is_over.load(SeqCst) {
                    take_turn(&|| {
                        assert!(!is_held.swap(true, SeqCst), "{library:?} holds beside another");
                        // The next contender is waiting, queueing again, or releasing.
                        if [10, 20].contains(&turns.fetch_add(1, SeqCst)) {
                            contenders[(index + 1) % contenders.len()].1.cut();
                        }
                        thread::sleep(ms(3));
                        is_held.store(false, SeqCst);
                    });
                    if contenders.iter().all(|(.., turns)| turns.load(SeqCst) >= TURNS) {
                        break;
                    }
                }
            });
        }
    });
    for (library, _, turns) in &contenders {
        assert!(turns.load(SeqCst) >= TURNS);
        println!("{recipe:?}: {library:?} had {turns:?} turns");
    }
}

const NEW: Library = Library::Current(NameStyle::Kazoo);
const OLD: Library = Library::LastRelease(NameStyle::Kazoo);
const NEW_AS_CURATOR: Library = Library::Current(NameStyle::Curator);
const OLD_AS_CURATOR: Library = Library::LastRelease(NameStyle::Curator);

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn releases_share_a_path_with_kazoo() {
    for recipe in [Recipe::Lock, Recipe::Election] {
        take_turns(recipe, &[NEW, OLD, NEW, Library::Kazoo]);
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn releases_share_a_path_with_curator() {
    for recipe in [Recipe::Lock, Recipe::Election] {
        take_turns(recipe, &[NEW, OLD_AS_CURATOR, NEW, NEW_AS_CURATOR, Library::Curator]);
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn releases_share_a_path_in_both_styles() {
    for recipe in [Recipe::Lock, Recipe::Election] {
        take_turns(recipe, &[NEW, OLD, NEW_AS_CURATOR, OLD_AS_CURATOR]);
    }
}
