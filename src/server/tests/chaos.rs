//! Random requests and commands, and what must hold whatever they are.

use fastrand::Rng;

use super::*;

/// What a client has seen on one connection.
#[derive(Default)]
struct Seen {
    sent: i32,
    answered: i32,
    zxid: i64,
    has_session: bool,
}

fn request(rng: &mut Rng) -> Op {
    let path = ["/a", "/b", "/a/c", "/a/d", "/"][rng.usize(..5)];
    match rng.u8(..20) {
        0..4 => create(path, rng.i32(0..5)),
        4..6 => delete(path),
        6..8 => set(path, &rng.u8(..).to_string()),
        8..11 => read(OpCode::Exists, path, true),
        11..13 => read(OpCode::GetChildren2, path, true),
        13 => with_number(OpCode::AddWatch, path, rng.i32(0..2)),
        14 => with_number(OpCode::RemoveWatches, path, rng.i32(1..6)),
        15 => multi(OpCode::Multi, &[delete(path), create(path, 0), set(path, "")]),
        16 => create_ttl(path, 1000),
        17 if rng.bool() => bare(OpCode::CloseSession),
        _ => sync(),
    }
}

fn command(w: &mut World, rng: &mut Rng) {
    let member = rng.usize(1..=w.zk.settings().members);
    let now = w.now;
    // A command fails if the member's state does not allow it.
    let _ = match rng.u8(..17) {
        0 => w.zk.lag(member, Lag::Held, now),
        1 => w.zk.lag(member, Lag::UntilNeeded, now),
        2 => w.zk.advance(member, 2, now),
        3 => w.zk.catch_up(member, now),
        4 => w.zk.stop(member, now),
        5..9 => w.zk.start(member, now),
        9 => w.zk.isolate(member, now),
        10..14 => w.zk.rejoin(member, now),
        14 => w.zk.elect(member, now),
        15 => w.zk.sweep(now).map(drop),
        _ => w.zk.sessions().first().map_or(Ok(()), |session| w.zk.expire(session.id, now)),
    };
}

/// Checks that replies come in order, and that no connection goes back in time.
fn listen(w: &mut World, open: &mut BTreeMap<ConnectionId, Seen>, trace: &mut Vec<Heard>) {
    open.retain(|id, seen| {
        let heard = w.heard(*id);
        for frame in heard.iter().filter(|heard| **heard != Heard::Closed) {
            if std::mem::replace(&mut seen.has_session, true) {
                let header = frame.reply().0;
                assert!(header.zxid >= seen.zxid);
                seen.zxid = header.zxid;
                seen.answered += i32::from(header.xid != -1);
                assert!([-1, seen.answered].contains(&header.xid));
            }
        }
        trace.extend(heard.iter().cloned());
        heard.last() != Some(&Heard::Closed)
    });
}

fn run(seed: u64) -> Vec<Heard> {
    let rng = &mut Rng::with_seed(seed);
    let members = [1, 2, 3, 3, 5][rng.usize(..5)];
    let read_only = rng.bool();
    let settings =
        Settings { members, read_only, seed, report_commits: true, ..Settings::default() };
    let mut w = World::new(settings.clone());
    let mut open = BTreeMap::<ConnectionId, Seen>::new();
    let mut trace = Vec::new();
    for _ in 0..600 {
        let chosen = rng.usize(..6);
        match (rng.u8(..12), open.iter_mut().nth(chosen)) {
            (0, _) => command(&mut w, rng),
            (1, _) => w.pass(rng.u64(..2000)),
            (2, Some((&id, _))) if rng.bool() => {
                w.zk.disconnected(id, w.now);
                open.remove(&id);
            }
            (_, None) => {
                let id = w.dial(rng.usize(1..=members), &hello(None, 0, true));
                open.insert(id, Seen::default());
            }
            (_, Some((id, seen))) => {
                seen.sent += 1;
                w.zk.receive(*id, &request(rng).frame(seen.sent), w.now);
            }
        }
        listen(&mut w, &mut open, &mut trace);
    }
    for member in 1..=members {
        w.zk.start(member, w.now).unwrap();
        w.zk.rejoin(member, w.now).unwrap();
        w.zk.catch_up(member, w.now).unwrap();
    }
    listen(&mut w, &mut open, &mut trace);
    assert!(open.values().all(|seen| seen.has_session && seen.answered == seen.sent));
    assert!((1..=members).all(|member| w.zk.member(member).unwrap().zxid == w.zk.zxid()));

    let mut again = World::new(settings);
    again.zk.restore(None, w.journal.iter().map(Vec::as_slice), again.now).unwrap();
    assert_eq!(again.zk.tree(), w.zk.tree());

    w.pass(8000);
    assert_eq!((w.zk.sessions(), w.zk.watches()), (vec![], vec![]));
    assert!(w.zk.tree().values().all(|node| !node.stat.is_ephemeral()));
    trace
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn after_any_faults_all_is_answered_and_a_seed_repeats_itself() {
    for seed in 0..40 {
        assert!(run(seed) == run(seed), "seed {seed}");
    }
}
