//! Bad bytes and each limit.

use super::*;

#[test]
fn bad_bytes_close_their_connection_and_nothing_else() {
    let mut w = World::of(1);
    let bystander = w.connect(1);
    let cut_short = Op(OpCode::Create.raw(), create("/a", 0).1[..12].to_vec());
    for bytes in
        [framed(b""), cut_short.frame(1), vec![0xff; 4], vec![0, 0x10, 0, 0], b"srvr".into()]
    {
        let a = w.connect(1);
        let zxid = w.zk.zxid();
        w.zk.receive(a.id, &bytes, w.now);
        assert_eq!(w.summaries(&a), ["closed"]);
        assert_eq!(w.zk.zxid(), zxid);
    }
    assert!(w.try_connect(1, &framed(b"no handshake")).is_none());
    w.ok(&bystander, &get("/"));
}

#[test]
fn the_largest_frame_passes_in_any_pieces() {
    let mut w = World::new(Settings { max_frame_bytes: 1024, ..Settings::default() });
    let a = w.connect(1);
    let largest = set("/", &"x".repeat(1003)).frame(1);
    assert_eq!(largest.len(), 4 + 1024);
    for size in [1, 7, 1030] {
        for piece in largest.repeat(3).chunks(size) {
            w.zk.receive(a.id, piece, w.now);
        }
        assert_eq!(w.summaries(&a), ["Ok"; 3]);
    }
    assert_eq!(w.ask(&a, &set("/", &"x".repeat(1004))), ["closed"]);
    assert_eq!(w.log, ["a frame of 1025 bytes; the limit is 1024"]);
}

#[test]
fn connections_and_watches_are_limited() {
    let mut w = World::new(Settings { max_connections: 2, max_watches: 2, ..Settings::default() });
    let a = w.connect(1);
    let silent = w.dial(1, b"");
    assert!(w.try_connect(1, &hello(None, 0, false)).is_none());
    w.pass_pinging(10, &[&a]);
    assert_eq!(w.heard(silent), [Heard::Closed]);
    w.connect(1);
    let answers = ["/a", "/b", "/a", "/c"].map(|path| w.ask(&a, &read(OpCode::Exists, path, true)));
    assert_eq!(answers.concat(), ["NoNode", "NoNode", "NoNode", "closed"]);
}

#[test]
fn waiting_requests_first_stop_the_input_and_then_close_the_connection() {
    let mut w = World::of(3);
    let a = w.connect(1);
    w.zk.isolate(1, w.now).unwrap();
    let large = set("/", &"x".repeat(1_000_000));
    let mut sent = 0;
    while w.ask(&a, &large).is_empty() {
        sent += 1;
        assert_eq!(w.zk.wants_input(a.id), sent < 5);
        assert!(sent < 70);
    }
    assert_eq!(w.log, ["too many requests wait"]);
}

#[test]
fn a_multi_neither_nests_nor_multiplies_without_end() {
    let mut w = World::new(Settings { max_frame_bytes: 8192, ..Settings::default() });
    let a = w.connect(1);
    let nested = multi(OpCode::Multi, &[multi(OpCode::Multi, &[create("/a", 0)])]);
    assert_eq!(w.ask(&a, &nested), ["MarshallingError"]);
    w.ok(&a, &set("/", &"x".repeat(8000)));
    w.ok(&a, &multi(OpCode::MultiRead, &vec![get("/"); 250]));
    assert_eq!(w.ask(&a, &multi(OpCode::MultiRead, &vec![get("/"); 300])), ["MarshallingError"]);
}

#[test]
fn settings_outside_their_limits_are_refused() {
    let all = Settings::default;
    for settings in [
        Settings { members: 0, ..all() },
        Settings { tick: Duration::from_micros(999), ..all() },
        Settings { tick: Duration::MAX, ..all() },
        Settings { min_session_timeout: Some(Duration::from_secs(41)), ..all() },
        Settings { sweep_interval: Some(Duration::ZERO), ..all() },
        Settings { max_frame_bytes: usize::MAX, ..all() },
    ] {
        assert!(matches!(
            Ensemble::new(settings, Instant::now(), 0),
            Err(ServerError::InvalidSetting(_))
        ));
    }
}

#[test]
fn a_deep_tree_needs_no_deep_stack() {
    let run = || {
        let mut w = World::of(1);
        let a = w.connect(1);
        for depth in 1..=1000 {
            w.ok(&a, &create(&"/a".repeat(depth), 0));
        }
        let snapshot = w.zk.snapshot();
        w.zk.restore(Some(&snapshot), [], w.now).unwrap();
        w.zk.tree().len()
    };
    let thread = std::thread::Builder::new().stack_size(128 << 10).spawn(run).unwrap();
    assert_eq!(thread.join().unwrap(), 1004);
}
