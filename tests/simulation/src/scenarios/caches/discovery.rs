//! Providers register instances under a few ids. Consumers list and pick them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;

use zookeeper_blocking::recipes::Discovery;
use zookeeper_blocking::recipes::discovery::{Picker, Registration, ServiceCache, ServiceInstance};
use zookeeper_sim::Sim;

use super::past::{Aspect, Past, View};
use super::{RECOVERY, Reader, chaos};
use crate::world::{Shared, World, millis, secs};

const PATHS: [&str; 3] = ["/s/mail/1", "/s/mail/2", "/s/mail/3"];

fn id_of(path: &str) -> &str {
    path.trim_start_matches("/s/mail/")
}

pub fn scenario(sim: Sim) {
    let world = World::new(sim);
    let (past, providers) = (Past::new(world), sim.random(1..=3));
    let registered = Shared::<BTreeMap<usize, Option<ServiceInstance>>>::default();
    let (is_quiet, complaint) = (Shared::new(false), Shared::new("no cache".to_owned()));
    let processes = world.processes(providers + 1, move |number| {
        if number == 0 {
            return consume(&Reader::new(past), is_quiet, complaint);
        }
        let discovery = Discovery::new(&world.client(), "/s").unwrap();
        let registration = provide(world, &discovery);
        registered.lock().insert(number, registration.as_ref().map(|it| it.instance().clone()));
        // Its session stays open.
        std::mem::forget((discovery, registration));
    });
    chaos(world, "/s");
    sim.eventually("exactly the registered instances are listed", RECOVERY, || {
        let now = past.look(|moments| moments.last().unwrap().clone());
        let registered = registered.lock();
        if registered.len() < providers as usize {
            return Err("a provider has not finished".to_owned());
        }
        PATHS.iter().try_for_each(|path| {
            // Of several with the same id, one is listed.
            let wanted = registered.values().flatten().filter(|it| it.id == id_of(path));
            let wanted: Vec<_> = wanted.map(|it| it.address.clone()).collect();
            let listed = now.state(path, Aspect::Address);
            let is_right = listed.as_ref().map_or(wanted.is_empty(), |it| wanted.contains(it));
            let is_right = is_right || world.has_late_write(path);
            is_right.then_some(()).ok_or_else(|| format!("{path} is {listed:?}, not {wanted:?}"))
        })
    });
    *is_quiet.lock() = true;
    sim.eventually("a service cache shows the tree", RECOVERY, || {
        processes[0].has_ended().then_some(()).ok_or_else(|| complaint.lock().clone())
    });
}

/// Returns the registration that it has when the world is healed.
fn provide(world: World, discovery: &Discovery) -> Option<Registration> {
    let instance = |id: &str| {
        let address = format!("host-{}", world.random(0..=u64::MAX));
        ServiceInstance::new("mail").id(id).address(address).enabled(world.chance(0.8))
    };
    let (mut held, mut is_unsure) = (None::<Registration>, false);
    while !world.is_healed() {
        match (held.take(), world.random(0..=3)) {
            (None, choice) => {
                let instance = instance(id_of(world.choose(&PATHS)));
                let timeout = world.duration(millis(1)..=secs(40));
                held = match choice {
                    0 => discovery.try_register(&instance).ok().flatten(),
                    1 => discovery.start_registration(&instance).ok(),
                    _ => discovery.register_timeout(&instance, timeout).ok(),
                };
                is_unsure = false;
            }
            (Some(registration), 0) => _ = registration.unregister(),
            (Some(registration), 1) => drop(registration),
            (Some(mut registration), _) => {
                is_unsure = registration.update(&instance(&registration.instance().id)).is_err();
                held = Some(registration);
            }
        }
        world.nap(secs(30));
    }
    // `KeptNode::set_data`: after an error, the write may go on in the background.
    held.filter(|_| !is_unsure)
}

fn consume(reader: &Reader, is_quiet: Shared<bool>, complaint: Shared<String>) {
    let world = reader.world;
    let discovery = Discovery::new(&reader.client, "/s").unwrap();
    let cache = loop {
        let open = if world.chance(0.3) { Discovery::start_cache } else { Discovery::open_cache };
        match open(&discovery, "mail") {
            Ok(cache) => break cache,
            Err(_) => world.nap(secs(10)),
        }
    };
    let mut cached = reader.view("ServiceCache", "mail", Aspect::Address, PATHS);
    let mut listed = reader.view("Discovery", "mail", Aspect::Address, PATHS);
    let (events, sticky) = (cache.cache().subscribe(), Picker::sticky(&cache));
    let mut stuck = None;
    loop {
        let instances = cache.instances();
        show(&mut cached, instances.iter().map(|it| &**it));
        let picks = picks(&cache, &instances);
        let before = std::mem::replace(&mut stuck, sticky.pick());
        // Without an event, the instances were the same all the time.
        if events.try_iter().count() == 0 {
            world.assert("a picker picks each usable instance, and no other", picks);
            let kept =
                instances.iter().find(|it| before.as_ref().is_some_and(|old| old.id == it.id));
            let is_sticky = kept.is_none_or(|it| !it.enabled || Some(it) == stuck.as_ref());
            ensure!(world, "a sticky picker stays", is_sticky, "{stuck:?} after {before:?}");
        }
        if let Some(Ok(instances)) = world.chance(0.3).then(|| discovery.instances("mail")) {
            show(&mut listed, instances.iter());
        }
        if *is_quiet.lock() {
            match cached.has_reached(reader.past.now()) {
                Ok(()) => return,
                Err(why) => *complaint.lock() = why,
            }
        }
        if events.recv_timeout(secs(5)).is_err() {
            thread::sleep(millis(10));
        }
    }
}

fn show<'a>(view: &mut View, instances: impl Iterator<Item = &'a ServiceInstance> + Clone) {
    for path in PATHS {
        let address =
            instances.clone().find(|it| it.id == id_of(path)).map(|it| it.address.clone());
        if address != view.state(path) {
            view.show(path, address);
        }
    }
}

/// Reports the first instance as down, and picks in turn.
fn picks(cache: &ServiceCache, instances: &[Arc<ServiceInstance>]) -> Result<(), String> {
    let picker = Picker::round_robin(cache).down_after(1, secs(3_600));
    let start = std::time::Instant::now();
    instances.iter().take(1).for_each(|down| picker.note_error(down));
    let usable = instances.iter().skip(1).filter(|it| it.enabled);
    let usable: BTreeSet<_> = usable.map(|it| it.address.clone()).collect();
    let picked = (0..usable.len().max(1)).filter_map(|_| Some(picker.pick()?.address.clone()));
    let picked: BTreeSet<_> = picked.collect();
    // `Picker::pick`: after a pause of the process, it may try the instance that is down.
    let may_retry = usable.is_empty() && start.elapsed() >= secs(1);
    (picked == usable || may_retry)
        .then_some(())
        .ok_or_else(|| format!("{picked:?}, not {usable:?}"))
}
