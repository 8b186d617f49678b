//! `--data`.

use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;
use std::{fs, thread};

use zookeeper_blocking::{Client, CreateMode, Version};

use super::{PATIENCE, Served};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

#[test]
fn acknowledged_writes_and_sessions_survive_kills_during_writes() {
    let terminal = Terminal::new();
    // The session must not expire while a busy machine starts the server.
    let start = || Served::start(&terminal, "--data $TMP/data --tick 10s");
    let mut served = start();
    let mut client = served.client();
    client.create("/own", "", CreateMode::Ephemeral).unwrap();
    let session = client.session_credentials().unwrap();
    // After 32 such writes, a snapshot replaces the file.
    let data = vec![b'x'; 512 << 10];
    let acknowledged = AtomicI32::new(0);
    for writes in [1, 31, 40] {
        let enough = acknowledged.load(Ordering::SeqCst) + writes;
        thread::scope(|scope| {
            scope.spawn(|| {
                while let Ok(stat) = client.set_data("/own", &data, Version::Any) {
                    acknowledged.store(stat.version, Ordering::SeqCst);
                }
            });
            eventually("it writes", PATIENCE, || acknowledged.load(Ordering::SeqCst) >= enough);
            drop(served);
            // No server hears of it.
            let _ = client.close_timeout(Duration::ZERO);
        });
        served = start();
        let builder = Client::builder(&served.connect).attach(session.clone());
        client = builder.session_timeout(PATIENCE).connect().unwrap();
        let (stored, stat) = client.get_data("/own").unwrap();
        let unacknowledged = stat.version - acknowledged.swap(stat.version, Ordering::SeqCst);
        assert!(matches!(unacknowledged, 0 | 1), "{unacknowledged}");
        assert!(stored == data);
        assert_eq!(client.get_ephemerals("/").unwrap(), ["/own"]);
    }
    client.close().unwrap();
    assert_eq!(served.client().exists("/own").unwrap(), None);
}

/// A terminal with stored data of version 1 in `$TMP/data`: a snapshot and transactions.
fn with_version_1() -> Terminal {
    let terminal = Terminal::new();
    fs::create_dir(terminal.directory.join("data")).unwrap();
    let file = terminal.directory.join("data/zkctl.data");
    fs::write(file, include_bytes!("../../releases/data/e2ce83c5/serve/zkctl.data")).unwrap();
    terminal
}

#[test]
fn torn_change_is_dropped_and_other_damage_is_refused() {
    // The last 76 bytes close a session. The change before them writes "third".
    with_version_1().shows(
        r#"
        $ cd $TMP; cp data/zkctl.data good; truncate -s -77 data/zkctl.data; zkctl serve --data data -- zkctl get /new
        zkctl: data/zkctl.data: the last change is incomplete, and is dropped
        zkctl: serving on [..]
        second
        $ cd $TMP; zkctl serve --data data -- zkctl get /new
        zkctl: serving on [..]
        second
        $ cd $TMP; { head -c -1 good; printf X; } | tee bad >data/zkctl.data; zkctl serve --data data -- echo ran; cmp bad data/zkctl.data
        zkctl: data/zkctl.data: the change at byte [..] is damaged: its checksum is wrong. To give up the changes from there on, truncate the file to [..] bytes
        $ cd $TMP; truncate -s $(zkctl serve --data data -- true 2>&1 | grep -oP '\d+(?= bytes)') data/zkctl.data; zkctl serve --data data -- echo ran
        zkctl: serving on [..]
        ran
        $ cd $TMP; head -c 100 good >data/zkctl.data; zkctl serve --data data -- echo ran
        zkctl: data/zkctl.data: its snapshot is damaged or incomplete
        [125]
        $ cd $TMP; { head -c 15 good; printf '\2'; tail -c +17 good; } >data/zkctl.data; zkctl serve --data data -- echo ran
        zkctl: data/zkctl.data: its format has version 2, which needs a newer zkctl; this one reads version 1
        [125]
        $ cd $TMP; : >data/zkctl.data; zkctl serve --data data -- echo ran
        zkctl: data/zkctl.data: this is not a file of `zkctl serve`
        [125]
        "#,
    );
}

#[test]
fn directories_of_others_are_left_alone() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl serve --data data -- zkctl serve --data data/. -- echo ran
        zkctl: serving on [..]
        zkctl: data/.: another `zkctl serve` uses this directory
        [125]
        $ cd $TMP; stat -c %A data/*
        -rw-------
        $ cd $TMP; mkdir -p apache/version-2; touch apache/version-2/snapshot.0; for data in apache apache/version-2; do zkctl serve --data $data -- echo ran; done; find apache -type f
        zkctl: apache: this directory has data of Apache's server, which zkctl cannot read; [..]
        zkctl: apache/version-2: this directory has data of Apache's server, [..]
        apache/version-2/snapshot.0
        $ cd $TMP; zkctl serve --data data/zkctl.data -- echo ran
        zkctl: data/zkctl.data: this is not a directory
        [125]
        "#,
    );
}

#[test]
fn server_that_cannot_store_a_change_ends_and_does_not_acknowledge_it() {
    // The limit on the size of files stands for a full disk.
    Terminal::new().shows(
        r#"
        $ cd $TMP; trap '' XFSZ; ulimit -f 8; zkctl serve --data data -c 'zkctl create /small; zkctl create /large $(printf %9000d 1 | tr " " x) 2>/dev/null; exec sleep 60'
        zkctl: serving on [..]
        /small
        zkctl: serve: the server has ended: [..]cannot write data/zkctl.data: File too large (os error 27)
        [125]
        $ cd $TMP; zkctl serve --data data -- zkctl ls /
        zkctl: data/zkctl.data: the last change is incomplete, and is dropped
        zkctl: serving on [..]
        small
        zookeeper
        "#,
    );
}

#[test]
fn start_without_room_leaves_only_the_stored_file_and_says_what_it_needs() {
    Terminal::new().shows(
        r"
        $ cd $TMP; zkctl serve --data data -c 'printf %9000d 1 | zkctl create /large -'; cp data/zkctl.data good
        zkctl: serving on [..]
        /large
        $ cd $TMP; trap '' XFSZ; ulimit -f 8; zkctl serve --data data -- echo ran; ls data; cmp good data/zkctl.data
        zkctl: serve: [..]cannot write data/zkctl.data: File too large (os error 27); its new copy needs [..] free bytes, and nothing is lost
        zkctl.data
        ",
    );
}
