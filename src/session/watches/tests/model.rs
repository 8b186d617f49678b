//! Compares the table with a plain list that follows the same steps.

use proptest::prelude::*;

use super::*;

const TYPES: [WatcherType; 5] = [
    WatcherType::Children,
    WatcherType::Data,
    WatcherType::Any,
    WatcherType::Persistent,
    WatcherType::Recursive,
];

/// The events that can happen to a table. Paths and ids are small numbers.
#[derive(Clone, Debug)]
enum Step {
    Arm(usize, usize),
    Refuse(usize, usize),
    Remove(usize),
    Fire(usize, usize),
    Take(usize, WatcherType),
    End,
}

const PATHS: [&str; 6] = ["/", "/a", "/a/b", "/a/b/c", "/ab", "/x"];

fn step() -> impl Strategy<Value = Step> {
    let path = 0..PATHS.len();
    prop_oneof![
        6 => (path.clone(), 0..5usize).prop_map(|(p, k)| Step::Arm(p, k)),
        1 => (path.clone(), 0..5usize).prop_map(|(p, k)| Step::Refuse(p, k)),
        3 => (0..40usize).prop_map(Step::Remove),
        4 => (path.clone(), 0..6usize).prop_map(|(p, e)| Step::Fire(p, e)),
        1 => (path, prop::sample::select(&TYPES[..])).prop_map(|(p, t)| Step::Take(p, t)),
        1 => Just(Step::End),
    ]
}

/// A list of all watches, which is always searched completely.
#[derive(Default)]
struct Model(Vec<(u64, &'static str, WatchKind)>);

impl Model {
    fn fire(&mut self, event: EventKind, path: &str) -> Vec<u64> {
        let hears = |at: &str, kind: WatchKind| {
            let below =
                at == "/" || path.strip_prefix(at).is_some_and(|rest| rest.starts_with('/'));
            at == path && kind.receives(event, true)
                || at != path && below && kind == Recursive && kind.receives(event, false)
        };
        let heard = self.0.iter().filter(|(_, at, kind)| hears(at, *kind));
        let mut heard: Vec<u64> = heard.map(|(id, ..)| *id).collect();
        self.0.retain(|(id, _, kind)| !(kind.is_one_shot() && heard.contains(id)));
        heard.sort_unstable();
        heard
    }

    fn on(&self, path: &str) -> Vec<WatchKind> {
        let on = self.0.iter().filter(|(_, at, _)| *at == path);
        on.map(|(.., kind)| *kind).collect()
    }

    /// A removal must not affect a remaining watch on the server, and must be sent if none remains.
    fn check(&self, path: &str, repair: ServerRepair) -> Result<(), TestCaseError> {
        let left = self.on(path);
        match repair {
            ServerRepair::Remove(WatcherType::Any) => prop_assert!(left.is_empty(), "{left:?}"),
            ServerRepair::Remove(WatcherType::Data) => {
                prop_assert!(left.iter().all(|k| *k == Child), "{left:?}")
            }
            ServerRepair::Remove(WatcherType::Children) => {
                prop_assert!(left.iter().all(|k| matches!(k, Data | Exist)), "{left:?}")
            }
            ServerRepair::Remove(other) => prop_assert!(false, "{other:?} is unknown before 3.9"),
            ServerRepair::Nothing | ServerRepair::Reconnect => prop_assert!(!left.is_empty()),
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]
    #[test]
    #[ignore = "takes long; use scripts/test"]
    fn table_reports_the_events_that_a_plain_list_reports(
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let mut table = Watches::new();
        let mut model = Model::default();
        for (id, step) in (0u64..).zip(steps) {
            match step {
                Step::Arm(path, kind) => {
                    arm(&mut table, PATHS[path], KINDS[kind], id);
                    model.0.push((id, PATHS[path], KINDS[kind]));
                }
                Step::Refuse(path, kind) => {
                    table.begin_add(&Arc::from(PATHS[path]), KINDS[kind]);
                    table.on_add_failed(PATHS[path], KINDS[kind]);
                }
                Step::Remove(at) if at < model.0.len() => {
                    let (id, path, _) = model.0.remove(at);
                    let repair = remove(&mut table, path, id).expect("it is there");
                    model.check(path, repair)?;
                }
                Step::Remove(_) => prop_assert_eq!(remove(&mut table, "/a", 9_999), None),
                Step::Fire(path, event) => {
                    let (heard, repair) = fire(&mut table, EVENTS[event], PATHS[path]);
                    prop_assert_eq!(heard, model.fire(EVENTS[event], PATHS[path]));
                    if repair != ServerRepair::Nothing {
                        model.check(PATHS[path], repair)?;
                    }
                }
                Step::Take(path, kind) => {
                    let gone = take(&mut table, PATHS[path], |k| k.is_of_type(kind));
                    let before = model.0.len();
                    model.0.retain(|(_, at, k)| *at != PATHS[path] || !k.is_of_type(kind));
                    prop_assert_eq!(gone.len(), before - model.0.len());
                }
                Step::End => {
                    let mut ended = Vec::new();
                    table.end(|_, id, ()| ended.push(id.0));
                    ended.sort_unstable();
                    let all: Vec<u64> = std::mem::take(&mut model.0).iter().map(|w| w.0).collect();
                    prop_assert_eq!(ended, all);
                }
            }
            prop_assert_eq!(table.len(), model.0.len());
            // After a reconnect, the server gets each kind of each path once.
            let mut told: Vec<(usize, String)> = batches(&mut table, 64)
                .into_iter()
                .flat_map(|(_, lists)| lists.into_iter().enumerate())
                .flat_map(|(list, paths)| paths.into_iter().map(move |path| (list, path)))
                .collect();
            told.sort_unstable();
            let wanted = model.0.iter().map(|(_, at, kind)| (kind.list_index(), (*at).to_owned()));
            let mut wanted: Vec<_> = wanted.collect();
            wanted.sort_unstable();
            wanted.dedup();
            prop_assert_eq!(told, wanted);
        }
    }
}
