//! Model checking of the hand-off between threads, with loom.
//!
//! The files of `src/io/handoff` are compiled here a second time, unchanged, against loom's
//! primitives ([`io::handoff::primitives`]). Each model has a few threads that use these files as
//! the client does. Loom runs the model with every interleaving, and with every value that a read
//! may see. A model fails by a panic or by a deadlock. A lost wake-up shows as a deadlock, because
//! only [`io::handoff::primitives::clock`] lets time pass.
//!
//! The check is exhaustive up to a number of preemptions, given beside each model. More preemptions
//! find more bugs, and take longer.

mod group_wait;
mod in_flight_limit;
mod slots;
mod wake_flag;

mod io {
    pub(crate) mod handoff;
}

mod session {
    //! Stand-ins for the session's types, with only what the hand-off uses.

    #[derive(Debug)]
    pub(crate) enum Outcome {
        Reply(u32),
        Failed(Failure),
    }

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Failure {
        Timeout { sent: bool },
        Closed { sent: bool },
    }

    pub(crate) mod event {
        pub(crate) type WatchedEvent = ();
    }

    pub(crate) mod state {
        pub(crate) type SessionState = ();
    }

    pub(crate) mod watches {
        pub(crate) type WatchId = ();
    }
}

use std::time::Instant;

/// The invariant that the model checks, its maximum number of preemptions, and its function.
type Model = (&'static str, usize, fn());

fn main() {
    let mut arguments = std::env::args().skip(1);
    let filter = arguments.next().unwrap_or_default();
    // A second argument bounds the preemptions, for a quick look.
    let max_preemptions = arguments
        .next()
        .map_or(usize::MAX, |max_preemptions| max_preemptions.parse().expect("a number"));
    let models =
        [slots::MODELS, group_wait::MODELS, in_flight_limit::MODELS, wake_flag::MODELS].concat();
    for (name, preemptions, model) in models {
        if !name.contains(&filter) {
            continue;
        }
        let preemptions = preemptions.min(max_preemptions);
        println!("{name} ...");
        let start = Instant::now();
        let mut checker = loom::model::Builder::new();
        checker.preemption_bound = Some(preemptions);
        checker.max_branches = 10_000;
        checker.check(move || {
            io::handoff::primitives::clock::reset();
            model();
        });
        println!("    holds, up to {preemptions} preemptions; {:.1?}", start.elapsed());
    }
}
