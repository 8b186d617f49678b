//! The hand-off between threads, tried in every order of its steps.
//!
//! The files of `src/io` that callers and the IO thread meet in are compiled here a second time,
//! as they are, against the checker's primitives ([`io::handoff::primitives`]). Each model is a few threads that
//! use them as the client does; the checker runs it again and again, with every order of the steps
//! and every value that a read may see. A model fails by a panic, or by a deadlock: that is how a
//! lost wake-up shows, since here no time passes but by [`io::handoff::primitives::clock`].
//!
//! The checker is exhaustive up to a number of preemptions, given beside each model: more find
//! more, and take longer.

mod group_wait;
mod in_flight_limit;
mod slots;
mod wake_flag;

mod io {
    pub(crate) mod handoff;
}

mod session {
    //! Outcomes, in so far as the hand-off looks into them.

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

/// A name that says what holds, the preemptions to try, and the threads.
type Model = (&'static str, usize, fn());

fn main() {
    let mut arguments = std::env::args().skip(1);
    let wanted = arguments.next().unwrap_or_default();
    // A second argument bounds the preemptions, for a quick look.
    let most = arguments.next().map_or(usize::MAX, |most| most.parse().expect("a number"));
    let models =
        [slots::MODELS, group_wait::MODELS, in_flight_limit::MODELS, wake_flag::MODELS].concat();
    for (name, preemptions, model) in models {
        if !name.contains(&wanted) {
            continue;
        }
        let preemptions = preemptions.min(most);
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
