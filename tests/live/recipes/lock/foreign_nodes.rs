//! The warning about nodes of other libraries on a lock's path.

use std::sync::mpsc::channel;

use zookeeper_blocking::recipes::{Election, Lock, NameStyle, ReadLock};
use zookeeper_blocking::{Client, CreateMode, op};

use crate::fixtures::locks::TestEnv;
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};

/// Returns a function that takes the warnings since its last call.
fn warnings() -> impl Fn() -> Vec<String> {
    let (sender, lines) = channel();
    log_to(move |line| drop(sender.send(line.to_owned())));
    move || lines.try_iter().filter(|line| line.contains("two holders")).collect()
}

fn create_sequential(client: &Client, path: &str, name: &str) -> String {
    let create = op::Create::new(format!("{path}/{name}")).mode(CreateMode::EphemeralSequential);
    client.create_with_parents(create).expect("created").path
}

fn try_lock(client: &Client, path: &str, style: NameStyle) {
    let lock = Lock::new(client, path).expect("legal").name_style(style);
    drop(lock.try_acquire().expect("answered"));
}

#[test]
fn mismatch_is_logged_once_with_its_cure() {
    alone(test_name!("mismatch_is_logged_once_with_its_cure"), || {
        let warnings = warnings();
        let env = TestEnv::new();
        let client = env.client();
        for (name, style, cure) in [
            ("n-", NameStyle::Kazoo, "stop the programs"),
            ("lock-", NameStyle::Curator, "stop those programs"),
            ("latch-host7-", NameStyle::Curator, "stop the programs"),
            ("_c_2-__READ__", NameStyle::Kazoo, "WriteLock with NameStyle::Curator"),
            ("_c_1-latch-", NameStyle::Curator, "an Election with NameStyle::Curator"),
            ("_c_1-__READ__", NameStyle::Curator, "WriteLock with NameStyle::Curator"),
            ("1__lock__", NameStyle::Curator, "NameStyle::Kazoo"),
        ] {
            let path = format!("/{name}");
            let node = create_sequential(&client, &path, name);
            (0..3).for_each(|_| try_lock(&client, &path, style));
            let lines = warnings();
            assert_eq!(lines.len(), 1, "{name}: {lines:?}");
            assert!(lines[0].contains(&node) && lines[0].contains(cure), "{lines:?}");
        }
    });
}

#[test]
fn matching_contenders_and_other_children_cause_no_warning() {
    alone(test_name!("matching_contenders_and_other_children_cause_no_warning"), || {
        let warnings = warnings();
        let env = TestEnv::new();
        let client = env.client();
        for name in ["entry-100-", "queue-", "qn-"] {
            create_sequential(&client, "/kazoo", name);
        }
        client.ensure_path("/kazoo/config").expect("created");
        client.ensure_path("/kazoo/report-1700000000").expect("created");
        let _leadership = Election::new(&client, "/kazoo").expect("legal").campaign().expect("won");
        create_sequential(&client, "/kazoo", "1__rlock__");
        try_lock(&client, "/kazoo", NameStyle::Kazoo);

        create_sequential(&client, "/mutex", "_c_1-lock-");
        try_lock(&client, "/mutex", NameStyle::Curator);
        try_lock(&client, "/mutex", NameStyle::Kazoo);
        create_sequential(&client, "/table", "_c_1-__WRIT__");
        let reader = ReadLock::new(&client, "/table").expect("legal");
        assert!(reader.name_style(NameStyle::Curator).try_acquire().expect("answered").is_none());
        assert_eq!(warnings(), [""; 0]);
    });
}

#[test]
fn reader_is_warned_of_a_mutex_of_curator_but_not_of_go() {
    alone(test_name!("reader_is_warned_of_a_mutex_of_curator_but_not_of_go"), || {
        let warnings = warnings();
        let env = TestEnv::new();
        let client = env.client();
        for (path, id, count) in [
            ("/go", "5f0c1b2a9d3e4f60718293a4b5c6d7e8", 0),
            ("/curator", "5f0c1b2a-9d3e-4f60-7182-93a4b5c6d7e8", 1),
        ] {
            create_sequential(&client, path, &format!("_c_{id}-lock-"));
            let reader = ReadLock::new(&client, path).expect("legal");
            assert!(reader.try_acquire().expect("answered").is_none());
            assert_eq!(warnings().len(), count, "{path}");
        }
    });
}

#[test]
fn client_warns_of_at_most_32_paths() {
    alone(test_name!("client_warns_of_at_most_32_paths"), || {
        let warnings = warnings();
        let env = TestEnv::new();
        let client = env.client();
        for number in 0..40 {
            let path = format!("/{number}");
            create_sequential(&client, &path, "n-");
            try_lock(&client, &path, NameStyle::Kazoo);
        }
        assert_eq!(warnings().len(), 32);
        // Unknown nodes do not hide a contender of another library.
        create_sequential(&client, "/0", "_c_1-__READ__");
        try_lock(&client, "/0", NameStyle::Kazoo);
        assert_eq!(warnings().len(), 1);
    });
}
