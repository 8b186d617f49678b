//! Services that Curator 5.4 registers and this crate finds, and the reverse.

use std::thread;

use zookeeper_blocking::recipes::{
    Discovery, discovery::Picker, discovery::ServiceInstance, discovery::ServiceKind,
};
use zookeeper_blocking::{Client, Version};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::children;
use crate::interop::curator::Curator;
use crate::interop::victim::{Victim, play};
use crate::support::process::test_name;
use crate::support::wait::eventually;

fn curator(env: &TestEnv) -> Curator {
    let java = Curator::start(&env.chroot.connect_string());
    java.make("d", "discovery", &["/a/services"]);
    java
}

fn discovery(client: &Client) -> Discovery {
    Discovery::new(client, "/a/services").expect("legal")
}

/// Formats instances as Curator's driver does, without the payload.
fn list<'i>(instances: impl IntoIterator<Item = &'i ServiceInstance>) -> String {
    let text = |it: &ServiceInstance| {
        let port = it.port.map_or_else(|| "null".to_owned(), |port| port.to_string());
        format!("{}={}:{port}", it.id, it.address)
    };
    instances.into_iter().map(text).collect::<Vec<_>>().join(",")
}

#[track_caller]
fn await_answer(java: &Curator, words: &[&str], wanted: &str) {
    eventually(&format!("{words:?}: {wanted}"), patience(), || java.ask("d", words) == wanted);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn curators_instances_are_found_cached_and_written_again_byte_by_byte() {
    let env = TestEnv::new();
    let java = curator(&env);
    let client = env.client();
    let ours = discovery(&client);
    let cache = ours.open_cache("mail").expect("there is none yet");
    let cached = || list(cache.instances().iter().map(AsRef::as_ref));
    for words in [
        &["register", "mail", "plain", "h1", "25", "DYNAMIC"][..],
        // A name and a payload that JSON has to escape, or not.
        &["register", "mail", "more", "h\u{fc}2", "26", "DYNAMIC", "\"\\\u{2603} \u{7f}/"],
        &["register", "mail", "fixed", "h3", "27", "STATIC", ""],
        &["register", "mail", "stays", "h4", "28", "PERMANENT"],
        &["register", "web", "numbered", "h5", "80", "DYNAMIC_SEQUENTIAL"],
    ] {
        assert_eq!(java.ask("d", words), "done");
    }
    let all = "fixed=h3:27,more=h\u{fc}2:26,plain=h1:25,stays=h4:28";
    let found = ours.instances("mail").expect("answered");
    assert_eq!(list(&found), all);
    eventually("cached", patience(), || cached() == all);
    assert_eq!(ours.services().expect("answered"), ["mail", "web"]);
    let kinds: Vec<_> = found.iter().map(|instance| instance.kind).collect();
    let dynamic = ServiceKind::Dynamic;
    assert_eq!(kinds, [ServiceKind::Static, dynamic, dynamic, ServiceKind::Permanent]);
    assert!(found.iter().all(|it| it.enabled && it.registered_ms > 1_600_000_000_000));
    assert_eq!(found[2].payload, None);
    let payload = found[1].payload.as_deref().expect("with one");
    assert!(payload.starts_with(r#"{"@class":"Driver$Detail","#), "{payload}");
    assert!(found[2].uri_spec.as_deref().is_some_and(|json| json.contains("{\"parts\":[")));
    let numbered = ours.instances("web").expect("answered");
    assert_eq!(
        (list(&numbered).as_str(), numbered[0].kind),
        ("numbered=h5:80", ServiceKind::DynamicSequential)
    );
    assert_ne!(children(&env, "/a/services/web"), ["numbered"], "a number behind");
    // This crate writes back what it read exactly as Curator wrote it.
    let other = Discovery::new(&client, "/other").expect("legal");
    let read = |path: &str| {
        let data = client.get_data(path).expect("there").0;
        String::from_utf8(data).expect("text")
    };
    for instance in &found {
        let registration = other.register(instance).expect("registered");
        let wanted = read(&format!("/a/services/mail/{}", instance.id));
        let written = read(registration.path());
        if wanted.is_ascii() {
            assert_eq!(written, wanted);
        } else {
            assert_eq!(
                other.instance("mail", &instance.id).expect("answered").as_ref(),
                Some(instance)
            );
        }
    }
    // What changes, and what goes.
    java.ask("d", &["update", "mail", "plain", "h9", "29", "DYNAMIC"]);
    java.ask("d", &["unregister", "fixed"]);
    java.ask("d", &["unregister", "stays"]);
    let all = "more=h\u{fc}2:26,plain=h9:29";
    eventually("cached", patience(), || cached() == all);
    assert_eq!(list(&ours.instances("mail").expect("answered")), all);
    java.ask("d", &["unregister", "plain"]);
    java.ask("d", &["unregister", "more"]);
    eventually("none is left", patience(), || cache.instances().is_empty());
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn our_instances_are_found_cached_and_picked_by_curator() {
    let env = TestEnv::new();
    let java = curator(&env);
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let ours = discovery(&client);
    assert_eq!(java.ask("d", &["cached", "mail"]), "");
    assert_eq!(java.ask("d", &["pick", "mail"]), "none");
    let plain = ServiceInstance::new("mail").id("plain").address("h1").port(25);
    let more = ServiceInstance::new("mail").id("more").address("h\u{fc} \"2\"").port(26);
    let detail = r#"{"@class":"Driver$Detail","zone":"z\u00fc","weight":3}"#;
    let spec = concat!(
        r#"{"parts":[{"value":"scheme","variable":true},{"value":"://","variable":false},"#,
        r#"{"value":"address","variable":true},{"value":":","variable":false},"#,
        r#"{"value":"port","variable":true}]}"#
    );
    let more = more.ssl_port(465).payload(detail).registered(std::time::SystemTime::now());
    let fixed = ServiceInstance::new("mail").id("fixed").kind(ServiceKind::Static).uri_spec(spec);
    let fixed = fixed.address("h3").port(27).payload(r#""text""#);
    let mut plain = ours.register(&plain).expect("registered");
    let more = ours.register(&more).expect("registered");
    let fixed = ours.register(&fixed).expect("registered");
    let all = "fixed=h3:27 text,more=h\u{fc} \"2\":26/465 z\u{fc},plain=h1:25";
    assert_eq!(java.ask("d", &["find", "mail"]), all);
    await_answer(&java, &["cached", "mail"], all);
    assert_eq!(java.ask("d", &["names"]), "mail");
    assert_eq!(java.ask("d", &["uri", "mail", "fixed"]), "http://h3:27");
    // Curator's provider cycles through this crate's instances, except the disabled one.
    plain.update(&plain.instance().clone().enabled(false)).expect("written");
    await_answer(&java, &["cached", "mail"], &format!("{all} off"));
    eventually("picked in turn", patience(), || {
        let mut picked: Vec<_> = (0..4).map(|_| java.ask("d", &["pick", "mail"])).collect();
        picked.sort_unstable();
        picked == ["fixed", "fixed", "more", "more"]
    });
    plain.update(&plain.instance().clone().enabled(true).port(99)).expect("written");
    let all = "fixed=h3:27 text,more=h\u{fc} \"2\":26/465 z\u{fc},plain=h1:99";
    await_answer(&java, &["cached", "mail"], all);
    // Registered again in the next session.
    expire(&proxy, env.chroot.server(), &session);
    eventually("registered again", patience(), || {
        [&plain, &more].iter().all(|it| it.presence().made > 1)
    });
    await_answer(&java, &["cached", "mail"], all);
    assert_eq!(java.ask("d", &["find", "mail"]), all);
    // Beside Curator's own, under one name.
    java.ask("d", &["register", "mail", "java", "h7", "70", "DYNAMIC"]);
    let picker = Picker::sticky(ours.open_cache("mail").expect("read"));
    assert_eq!(picker.pick_where(|it| it.port == Some(70)).expect("Curator's").id, "java");
    for registration in [plain, more, fixed] {
        registration.unregister().expect("was there");
    }
    await_answer(&java, &["cached", "mail"], "java=h7:70");
    java.ask("d", &["unregister", "java"]);
    assert_eq!(ours.instances("mail").expect("answered"), []);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn id_that_one_has_is_not_the_others() {
    let env = TestEnv::new();
    let java = curator(&env);
    let client = env.client();
    let ours = discovery(&client);
    java.ask("d", &["register", "mail", "one", "java", "1", "DYNAMIC"]);
    let instance = ServiceInstance::new("mail").id("one").address("rust").port(2);
    assert!(ours.try_register(&instance).expect("answered").is_none());
    let own = ours.clone();
    let waiting = thread::spawn(move || own.register(&instance).expect("registered in time"));
    thread::sleep(ms(100));
    assert!(!waiting.is_finished());
    assert_eq!(java.ask("d", &["find", "mail"]), "one=java:1");
    java.ask("d", &["unregister", "one"]);
    let registration = waiting.join().expect("no panic");
    assert_eq!(java.ask("d", &["find", "mail"]), "one=rust:2");
    // Curator deletes any node of its name when it registers and when it unregisters. This crate
    // creates its node again, before Curator's exists or after that is deleted.
    let known = registration.presence().made;
    java.ask("d", &["register", "mail", "one", "java", "3", "DYNAMIC"]);
    java.ask("d", &["unregister", "one"]);
    eventually("ours is there again", patience(), || {
        registration.presence().made > known && java.ask("d", &["find", "mail"]) == "one=rust:2"
    });
    // A record that is none fails nobody's search for the others on our side. It is made while ours
    // is there, because the server deletes the parent, a container, once that is empty.
    client
        .create("/a/services/mail/junk", "{", zookeeper_blocking::CreateMode::Persistent)
        .expect("new");
    registration.unregister().expect("was there");
    java.ask("d", &["register", "mail", "one", "java", "4", "DYNAMIC"]);
    assert_eq!(list(&ours.instances("mail").expect("answered")), "one=java:4");
    client.delete("/a/services/mail/junk", Version::Any).expect("there");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn killed_instances_of_both_are_gone_for_the_other() {
    if play(|client| {
        let victim = ServiceInstance::new("mail").id("victim").address("rust").port(1);
        discovery(client).register(&victim).expect("registered")
    }) {
        return;
    }
    let env = TestEnv::new();
    let java = curator(&env);
    let mut doomed = Curator::start_alone(&env.chroot.connect_string());
    doomed.make("d", "discovery", &["/a/services"]);
    doomed.ask("d", &["register", "mail", "doomed", "java", "2", "DYNAMIC"]);
    let name = test_name!("killed_instances_of_both_are_gone_for_the_other");
    let mut ours = Victim::start(name, &env.chroot.connect_string());
    let cache = discovery(&env.client()).open_cache("mail").expect("read");
    let cached = || list(cache.instances().iter().map(AsRef::as_ref));
    let both = "doomed=java:2,victim=rust:1";
    eventually("both are there", patience(), || cached() == both);
    await_answer(&java, &["cached", "mail"], both);
    doomed.kill();
    eventually("Curator's is gone", patience(), || cached() == "victim=rust:1");
    ours.kill();
    await_answer(&java, &["cached", "mail"], "");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn odd_records_are_read_as_curator_reads_them() {
    let env = TestEnv::new();
    let java = curator(&env);
    let client = env.client();
    client.ensure_path("/a/services/m/1").expect("created");
    let record = |more: &str| format!(r#"{{"name":"m","id":"1","address":"h"{more}}}"#);
    let numbers = r#"null;"";"null";-1;25.9;2.5e1;"25";" 25 ";"+25""#;
    let deep = "[".repeat(200) + &"]".repeat(200);
    let mut records = Vec::new();
    for (member, values) in [
        ("id", "7;2.5;true"),
        ("name", r#"null;7;"\ud800""#),
        ("address", "null;7"),
        ("port", numbers),
        ("sslPort", "-1;70000"),
        ("registrationTimeUTC", numbers),
        ("serviceType", r#"0;1;2;"1";" STATIC ""#),
        ("enabled", r#"0;1;"";"false";"False";"true""#),
        ("unknown", &deep),
    ] {
        for value in values.split(';') {
            records.push(record(&format!(r#","{member}":{value}"#)).into_bytes());
        }
    }
    let marked = format!("\u{feff}{}", record(""));
    for text in [&marked, &record("")] {
        records.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
        records.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
    }
    records.extend([marked, record("") + "\0", record("") + " x"].map(String::into_bytes));
    for record in records {
        let shown = String::from_utf8_lossy(&record);
        client.set_data("/a/services/m/1", &record, Version::Any).expect("set");
        let it = discovery(&client).instance("m", "1").expect(&shown).expect("there");
        let port = it.port.map_or_else(|| "null".to_owned(), |port| port.to_string());
        let kind = format!("{:?}", it.kind).to_uppercase();
        let fields = format!("{} {port} {} {kind} {}", it.id, it.registered_ms, it.enabled);
        let curators = java.ask("d", &["fields", "m", "1"]).replace("1 -1 ", "1 null ");
        assert_eq!(fields, curators, "{shown}");
    }
}
