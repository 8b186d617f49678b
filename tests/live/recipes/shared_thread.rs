//! Members, kept nodes and caches share one thread of their client, and can start on it while no
//! server can be reached.

use zookeeper_blocking::recipes::discovery::{Picker, ServiceInstance};
use zookeeper_blocking::recipes::membership::{KeptNode, MemberEvent, MemberEvents};
use zookeeper_blocking::recipes::{
    Cache, Discovery, Glob, GroupMember, Partitioner, Party, PersistentNode, ShallowParty,
};
use zookeeper_blocking::{Acl, Client, Code, Error, Permissions, Version, op};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, ms};
use crate::fixtures::nodes::await_children;
use crate::support::process::{self, test_name};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;

fn node(client: &Client, path: &str) -> PersistentNode {
    PersistentNode::new(client, path).expect("legal")
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long; use scripts/test"]
fn thousand_recipes_use_one_thread_which_ends_with_them_or_with_the_client() {
    const NAME: &str =
        test_name!("thousand_recipes_use_one_thread_which_ends_with_them_or_with_the_client");
    process::alone(NAME, || {
        let env = TestEnv::new();
        let client = env.client();
        let shared = || process::thread_names().iter().filter(|it| *it == "zk-recipes").count();
        let before = process::threads();
        let party = Party::new(&client, "/party").expect("legal");
        let discovery = Discovery::new(&client, "/services").expect("legal");
        let all = Vec::from_iter((0..200).map(|n| {
            (
                party.start().expect("open"),
                discovery.start_registration(&ServiceInstance::new("mail")).expect("open"),
                node(&client, &format!("/nodes/{n}")).start().expect("open"),
                Cache::start(&client, &format!("/nodes/{n}")).expect("open"),
                Glob::start(&client, &format!("/nodes/{n}/*")).expect("open"),
            )
        }));
        for (member, registration, node, cache, glob) in &all {
            eventually("all are up to date", patience(), || {
                let are_present = member.is_fresh() && registration.is_fresh() && node.is_fresh();
                are_present && cache.len() == 1 && glob.is_fresh()
            });
        }
        assert_eq!(shared(), 1);
        assert!(process::threads() <= before + 1, "{:?}", process::thread_names());
        drop(all);
        eventually("the thread ends with the last recipe", patience(), || shared() == 0);
        await_children(&env, "/party", 0);

        let _held = (party.join().expect("joined"), Cache::open(&client, "/party").expect("read"));
        assert_eq!(shared(), 1);
        client.close().expect("confirmed");
        eventually("the thread ends with the client", patience(), || shared() == 0);
        assert!(matches!(party.start(), Err(Error::Closed { .. })));
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn thousand_members_join_again_without_waiting_for_each_other() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let party = Party::new(&client, "/party").expect("legal");
    let members = Vec::from_iter((0..1_000).map(|_| party.start().expect("open")));
    let await_made = |made| {
        let has_joined = |member: &KeptNode| member.is_present() && member.presence().made == made;
        eventually("all have joined", patience(), || members.iter().all(|it| has_joined(it)));
    };
    await_made(1);
    proxy.refuse();
    proxy.cut();
    proxy.reset_counts();
    proxy.once(Way::ToClient, Pick::AnyOp, 1, Act::Hold);
    expire(&proxy, env.chroot.server(), &session);
    eventually("each create is sent although no reply arrives", patience(), || {
        proxy.counts().to_server.requests() >= 1_000 && !proxy.caught().is_empty()
    });
    proxy.release(Way::ToClient);
    await_made(2);
    figure("requests of 1,000 members that join again", proxy.counts().to_server.requests());
}

#[test]
fn recipes_start_without_a_server_and_begin_when_there_is_one() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    proxy.refuse();
    let client = env.through(&proxy).start().expect("legal");
    let party = Party::new(&client, "/party").expect("legal").identifier("p");
    let shallow = ShallowParty::new(&client, "/shallow", "s").expect("legal");
    let group = GroupMember::new(&client, "/group", "g").expect("legal");
    let members = [party.start(), shallow.start(), group.start()].map(|it| it.expect("open"));
    let lists = [party.start_cache(), shallow.start_cache(), group.start_cache()];
    let lists = lists.map(|it| it.expect("open"));
    let discovery = Discovery::new(&client, "/services").expect("legal");
    let registration = discovery.start_registration(&ServiceInstance::new("mail")).expect("open");
    let picker = Picker::random(discovery.start_cache("mail").expect("open"));
    let glob = Glob::start(&client, "/group/*").expect("open");
    let partitioner = Partitioner::new(&client, "/items", "a", [1, 2]).expect("legal");
    let sharer = partitioner.settle(ms(10)).start().expect("open");
    drop(node(&client, "/dropped").persistent().start().expect("open"));

    assert!(members.iter().all(|it| !it.is_present() && !it.is_fresh() && it.presence().made == 0));
    assert!(lists.iter().all(|it| !it.is_fresh() && it.members().is_empty()));
    assert!(!registration.is_present() && !picker.is_fresh() && picker.pick().is_none());
    assert!(!glob.is_fresh() && glob.try_wait(0).expect("open").is_none());

    proxy.accept();
    for (list, identifier) in lists.iter().zip(["p", "s", "g"]) {
        let listed = || Vec::from_iter(list.members().iter().map(|it| it.identifier_text()));
        eventually("it is listed", patience(), || listed() == [identifier] && list.is_fresh());
    }
    eventually("all are present", patience(), || members.iter().all(|it| it.is_present()));
    eventually("it is picked", patience(), || picker.is_fresh() && picker.pick().is_some());
    assert_eq!(glob.wait_timeout(0, patience()).expect("a node").changes.len(), 1);
    assert_eq!(sharer.acquire_timeout(patience()).expect("alone").len(), 2);
    assert_eq!(client.exists("/dropped").expect("answered"), None);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn started_recipes_keep_trying_after_a_refusal() {
    let env = TestEnv::new();
    let client = env.client();
    client.call(op::Create::new("/a").acl([Acl::world(Permissions::ADMIN)])).expect("new");
    let too_much = node(&client, "/b").data(vec![0; 2 << 20]).start();
    assert!(matches!(too_much, Err(Error::Invalid { .. })), "{too_much:?}");
    let cache = Cache::start(&client, "/a").expect("open");
    let kept = node(&client, "/a/b").data("first").start().expect("open");
    eventually("it is refused", patience(), || kept.failure().is_some());
    assert_code(kept.set_data("second"), Code::NoAuth);
    assert!(!kept.is_fresh() && !cache.is_fresh());
    client.set_acl("/a", [Acl::open()], Version::Any).expect("allowed");
    eventually("both have begun", patience(), || {
        cache.get("/a/b").is_some_and(|node| node.data == b"first") && kept.failure().is_none()
    });
}

#[test]
fn member_cache_reports_who_joins_changes_and_leaves() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.client());
    let next = |events: &MemberEvents| match events.recv_timeout(patience()).expect("an event") {
        MemberEvent::Joined(member) => format!("+{}", member.identifier_text()),
        MemberEvent::Changed(member) => format!("={}", member.identifier_text()),
        MemberEvent::Left(member) => format!("-{}", member.identifier_text()),
        event => panic!("{event:?}"),
    };
    let join = |name| Party::new(&other, "/party").expect("legal").identifier(name).join();
    let first = join("a").expect("joined");
    let party = Party::new(&env.through(&proxy).connect().expect("serves"), "/party");
    let party = party.expect("legal");
    let list = party.open_cache().expect("read");
    let events = list.subscribe();
    assert_eq!(list.members(), party.members().expect("answered"));
    assert_eq!(next(&events), "+a");

    other.ensure_path("/party/foreign/1__party__").expect("created");
    let second = join("b").expect("joined");
    assert_eq!(next(&events), "+b");
    second.set_data("c").expect("written");
    assert_eq!(next(&events), "=c");
    second.leave().expect("left");
    assert_eq!(next(&events), "-c");

    // The cache sees only that the node is another one.
    proxy.hold(Way::ToServer);
    other.delete(first.path(), Version::Any).expect("there");
    eventually("it has joined again", patience(), || first.presence().made == 2);
    proxy.release(Way::ToServer);
    drop(list);
    assert_eq!([next(&events), next(&events)], ["-a", "+a"]);
    assert_eq!(events.try_recv().expect("open"), None);
}
