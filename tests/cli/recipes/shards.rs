//! `shards`, the view of a fleet in `ui`, and the hints of other commands at a fleet's path.

use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zookeeper_blocking::recipes::membership::ShardMember;
use zookeeper_blocking::recipes::{Partitioner, Shards, lock::Hold};
use zookeeper_blocking::{Client, Result};

use crate::screen::Screen;
use crate::support::server::{Chroot, fresh_chroot};
use crate::support::wait::eventually;
use crate::terminal::Terminal;

const LONG: Duration = Duration::from_secs(120);

fn start() -> (Chroot, Client, Terminal) {
    let chroot = fresh_chroot();
    let zk = Client::builder(&chroot.connect_string()).connect_timeout(LONG).connect();
    let terminal = Terminal::on(chroot.connect_string());
    (chroot, zk.expect("serves").with_timeout(LONG), terminal)
}

/// Joins, and waits for `count` items. The work cannot return while `last_step` is locked.
fn join(
    zk: &Client,
    name: &str,
    items: &[u32],
    count: usize,
    last_step: &Arc<Mutex<()>>,
) -> ShardMember {
    let last_step = last_step.clone();
    let (started, starts) = channel();
    let shards = Shards::new(zk, "/f", name).expect("legal").items(items).settle(Duration::ZERO);
    let member = shards.join(move |_, hold: &Hold| -> Result<()> {
        let _ = started.send(());
        hold.wait_stop(Duration::MAX);
        drop(last_step.lock());
        Ok(())
    });
    let member = member.expect("joined");
    (0..count).for_each(|_| starts.recv_timeout(LONG).expect("the work starts"));
    member
}

#[test]
fn each_member_is_printed_with_its_items() {
    let (_chroot, zk, terminal) = start();
    let last_step = Arc::<Mutex<()>>::default();
    let blocked = last_step.lock();
    let ann = join(&zk, "ann", &[2, 9, 10], 3, &last_step);
    ann.close_timeout(Duration::ZERO).expect_err("the work is blocked");
    let bob = join(&zk, "bob", &[7, 10], 1, &last_step);
    let eve = join(&zk, "eve", &[], 0, &last_step);
    eventually("ann has left, and bob waits", LONG, || {
        let shares = Shards::new(&zk, "/f", "any").and_then(|it| it.shares()).expect("read");
        !shares[0].is_listed && shares[1].awaited_items.len() == 1
    });
    terminal.shows(
        r#"
        $ zkctl shards /f
        MEMBER  STATE    OWNED  AWAITED  ITEMS
        ann     leaving      3        0  2 9 10
        bob     active       1        1  7
        eve     active       0        0  -
        $ zkctl shards --json /f
        {"name":"ann","token":"[..]","state":"leaving","items":["2","9","10"],"awaited_items":[]}
        {"name":"bob","token":"[..]","state":"active","items":["7"],"awaited_items":["10"]}
        {"name":"eve","token":"[..]","state":"active","items":[],"awaited_items":[]}
        $ for line in owner 'lock --list' 'elect --list' 'party list'; do zkctl $line /f 2>&1; echo $?; done | sort -u
        2
        zkctl: /f: it is in use by a fleet of shards, which `zkctl shards /f` shows
        "#,
    );
    drop(blocked);
    bob.close().expect("left");
    eve.close().expect("left");
    eventually("ann has ended", LONG, || {
        zk.get_children("/f/claims").is_ok_and(|it| it.is_empty())
    });
    terminal.shows(
        "
        $ zkctl shards --json /f; zkctl lock --list /f; zkctl party list /f
        $ zkctl shards /f/claims 2>&1
        zkctl: /f/claims: it is no fleet, which has the children members and claims
        [2]
        $ zkctl shards /typo 2>/dev/null
        [3]
        ",
    );
}

#[test]
fn path_of_a_partitioner_gets_a_hint_instead_of_nobody() -> Result<()> {
    let (_chroot, zk, terminal) = start();
    let member = Partitioner::new(&zk, "/p", "ann", [0])?.settle(Duration::ZERO).join()?;
    let share = member.acquire()?;
    terminal.shows(
        "
        $ for line in shards owner 'lock --list' 'party list' 'party list --style kazoo-shallow'; do zkctl $line /p 2>&1; echo $?; done | sort -u
        2
        zkctl: /p: it is in use by a partitioner. For its members, run `zkctl party list --style kazoo-shallow /p/party`; for an item's owner, `zkctl lock --list /p/locks/ITEM`
        $ zkctl party list --style kazoo-shallow /p/party; zkctl lock --list /p/locks/0
        ann
        ann	0x[..]
        ",
    );
    share.release()?;
    member.leave()?;
    terminal.shows(
        "
        $ zkctl lock --list /p; zkctl party list /p; zkctl owner /p 2>/dev/null
        [1]
        ",
    );
    Ok(())
}

#[test]
#[ignore = "needs tmux; use scripts/test"]
fn ui_follows_the_members_of_the_selected_fleet() {
    let (_chroot, zk, terminal) = start();
    let last_step = Arc::default();
    let ann = join(&zk, "ann", &[2, 9, 10], 3, &last_step);
    let screen = Screen::open(&terminal, 24, "zkctl ui /f");
    screen.shows_part("/f (shards)");
    screen.shows_part("│ann (active) owns 3: 2 9 10 ");
    let _bob = join(&zk, "bob", &[7], 1, &last_step);
    screen.shows_part("│bob (active) owns 1: 7 ");
    ann.close().expect("left");
    let _eve = join(&zk, "eve", &[2], 1, &last_step);
    screen.shows_part("│eve (active) owns 1: 2 ");
}
