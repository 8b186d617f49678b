//! The crate `zookeeper-client` in the table "Sharing a path" of
//! `guide::coming_from`. The test builds `rust-driver`, which takes about a minute.

use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::sync::Once;

use zookeeper_blocking::recipes::NameStyle;

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::interop::both_orders::{Overlap, Peer, PeerMode, Recipe, overlap};
use crate::interop::driven::Driven;

#[test]
#[ignore = "builds other crates; use scripts/test --test live -- rust_crates"]
fn lock_of_zookeeper_client_is_shared_only_with_curators_names() {
    check(&[
        ("new_curator", "lock-", Recipe::Lock, NameStyle::Curator, Overlap::Never),
        ("new_curator", "lock-", Recipe::Lock, NameStyle::Kazoo, Overlap::IfPeerIsSecond),
        ("new_curator", "latch-", Recipe::Election, NameStyle::Curator, Overlap::Never),
        ("new_curator", "latch-", Recipe::Lock, NameStyle::Curator, Overlap::IfPeerIsSecond),
        ("new_curator", "job-", Recipe::Lock, NameStyle::Curator, Overlap::Always),
        ("new_shared", "n-", Recipe::Lock, NameStyle::Curator, Overlap::Always),
        ("new_shared", "n-", Recipe::Lock, NameStyle::Kazoo, Overlap::Always),
        ("new_shared", "lock-", Recipe::Lock, NameStyle::Curator, Overlap::Always),
        ("new_custom", "x-", Recipe::Lock, NameStyle::Curator, Overlap::Always),
        ("new_custom", "x-", Recipe::Lock, NameStyle::Kazoo, Overlap::Always),
    ]);
}

fn check(rows: &[(&str, &str, Recipe, NameStyle, Overlap)]) {
    let env = TestEnv::new();
    for &(kind, name, recipe, style, expected) in rows {
        let found = overlap(&env, recipe, style, |path| {
            let process = Rc::new(start(&env, &[kind, path, name]));
            let same_process = process.clone();
            Peer {
                mode: PeerMode::Waits,
                holds: Box::new(move || process.ask(&["holds"]) == "true"),
                release: Box::new(move || assert_eq!(same_process.ask(&["release"]), "true")),
            }
        });
        assert_eq!(found, expected, "{kind} {name} beside {recipe:?} in the style {style:?}");
    }
}

fn start(env: &TestEnv, arguments: &[&str]) -> Driven {
    static BUILD: Once = Once::new();
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("rust-driver");
    BUILD.call_once(|| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/bench/peers/rust"));
        cargo
            .args(["build", "--locked", "--quiet", "--bin=rust-driver", "--target-dir"])
            .arg(&target);
        assert!(cargo.status().expect("cargo starts").success(), "the driver does not build");
    });
    let mut command = Command::new(target.join("debug/rust-driver"));
    command.arg(env.chroot.connect_string()).args(arguments);
    Driven::start(command, 3 * patience())
}
