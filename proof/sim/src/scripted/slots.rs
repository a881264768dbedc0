//! Bursts, and handlers that are slow or hang.

use std::time::Duration;

use consign_core::safeguard::Safeguard::{
    ClaimAtPace, FewestFirst, KeptSlot, LastSlot, LateRecall, LeaveOutLanes, LookBehind, NewestAfterTimeout,
    Renewal, RunningHandler,
};

use crate::options::millis;

use super::Variant::{Broker, Competing, Distant, TwoRelays, Worker};
use super::answers::{HOUR, SECOND, accept, accept_after, bad_until, fail, in_millis, minutes, seconds};
use super::system::{BROKER, Setup, System};
use super::{Script, at_most};

/// A worker with a timeout of ten minutes, and the default of four handlers.
const PATIENT: Setup = Setup { timeout: minutes(10), concurrency: 4, ..Setup::WORKER };

pub(super) const SCRIPTS: &[Script] = &[
    Script {
        name: "a type beside 5,000 events of 50 ms",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker],
        run: |seed, setup| beside_burst(seed, setup, 1, millis(50)),
        bounds: &[at_most(1_000, "ms of delay", &[LeaveOutLanes]), at_most(3, "updates per row", &[])],
    },
    Script {
        name: "a type beside 5,000 events of 200 ms, of three types",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker],
        run: |seed, setup| beside_burst(seed, setup, 3, millis(200)),
        bounds: &[at_most(1_000, "ms of delay", &[]), at_most(3, "updates per row", &[])],
    },
    Script {
        name: "a type beside 5,000 events of two seconds",
        setup: Setup::INIT,
        variants: &[Worker, Competing],
        run: |seed, setup| beside_burst(seed, setup, 1, seconds(2)),
        bounds: &[at_most(300, "ms of delay", &[LastSlot]), at_most(3, "updates per row", &[])],
    },
    Script {
        name: "a type beside 5,000 events of 200 ms, of ten types",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| beside_burst(seed, setup, 10, millis(200)),
        bounds: &[at_most(1_000, "ms of delay", &[FewestFirst]), at_most(3, "updates per row", &[])],
    },
    Script {
        // A claim finds only a few types, so the relay reads for long until it has left out all 500. The burst takes 145 s.
        name: "a rare type beside 5,000 events of 200 ms, of 500 types",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| beside_burst(seed, setup, 500, millis(200)),
        bounds: &[at_most(75_000, "ms of delay", &[]), at_most(3, "updates per row", &[])],
    },
    Script {
        name: "a type beside 5,000 events of 50 ms, 40 ms from the database",
        setup: Setup { round_trip: millis(40), ..Setup::INIT },
        variants: &[Competing, Broker],
        run: |seed, setup| beside_burst(seed, setup, 1, millis(50)),
        bounds: &[at_most(2_000, "ms of delay", &[]), at_most(3, "updates per row", &[])],
    },
    Script {
        name: "a type beside a burst that is quicker than the claims",
        setup: Setup { round_trip: millis(40), ..Setup::INIT },
        variants: &[Broker],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, |_| accept_after(millis(1)));
            system.commit("A", "burst", 50_000);
            system.run_traffic(seconds(20), SECOND, &[(healthy_type(setup), "good")]);
            system.run_until_ended("burst", HOUR);
            vec![in_millis(system.wait("good", 100)), system.now().as_secs()]
        },
        bounds: &[at_most(2_000, "ms of delay", &[LookBehind]), at_most(36, "s to drain", &[])],
    },
    Script {
        name: "300 handlers that hang",
        setup: Setup::INIT,
        variants: &[Worker, Competing, Broker],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(Duration::MAX, (seconds(30), fail().1)));
            system.run_traffic(SECOND, SECOND, &[("B", "first")]);
            system.commit("A", "bad", 300);
            system.run_traffic(minutes(7), SECOND, &[("A", "new"), ("B", "good")]);
            vec![
                system.wait("new", 50).as_secs(),
                in_millis(system.wait("good", 100)),
                system.handlers_max as u64,
            ]
        },
        bounds: &[
            at_most(30, "s of median delay for that type", &[NewestAfterTimeout]),
            at_most(1_000, "ms of delay for another type", &[]),
            at_most(8, "handlers at once", &[KeptSlot]),
        ],
    },
    Script {
        name: "a handler that succeeds after its timeout",
        setup: Setup::INIT,
        variants: &[Worker, Competing],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, |_| accept_after(seconds(50)));
            system.commit("A", "slow", 1);
            vec![system.run_until_ended("slow", HOUR).as_secs()]
        },
        bounds: &[at_most(51, "s until it is sent", &[LateRecall])],
    },
    Script {
        name: "a handler that fails long after its timeout",
        setup: Setup::INIT,
        variants: &[Worker, Competing],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, |_| (minutes(2), fail().1));
            system.commit("A", "slow", 1);
            system.run(minutes(10));
            vec![system.handlers_max as u64]
        },
        bounds: &[at_most(1, "runs at once", &[RunningHandler])],
    },
    Script {
        name: "24 jobs of 20 seconds on three workers",
        setup: Setup { relays: 3, ..PATIENT },
        variants: &[Competing, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, |_| accept_after(seconds(20)));
            system.run(SECOND);
            (0..24).for_each(|aggregate| system.commit_to(Some(aggregate), "A", "slow"));
            let took = system.run_until_ended("slow", HOUR);
            let share = |relay| {
                system.histories("slow").filter(|it| it.last_run.is_some_and(|(_, by)| by == relay)).count()
            };
            vec![
                took.as_secs(),
                (0..3).map(share).max().unwrap_or_default() as u64,
                system.updates_per_row("slow"),
            ]
        },
        bounds: &[
            at_most(42, "s to drain", &[]),
            at_most(8, "jobs on one worker", &[]),
            at_most(2, "updates per row", &[ClaimAtPace]),
        ],
    },
    Script {
        name: "a job of five minutes",
        setup: Setup { relays: 2, ..PATIENT },
        variants: &[Competing, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, |_| accept_after(minutes(5)));
            system.commit("A", "slow", 1);
            system.run(minutes(6));
            vec![system.runs("slow")]
        },
        bounds: &[at_most(1, "runs", &[Renewal])],
    },
    Script {
        name: "a killed worker",
        setup: PATIENT,
        variants: &[Distant],
        run: |seed, setup| {
            let killed_at = seconds(61);
            let mut system = System::new(seed, setup, move |call| {
                if call.at < killed_at { accept_after(minutes(5)) } else { accept() }
            });
            system.commit("A", "slow", 40);
            system.run(killed_at);
            system.restart();
            vec![system.run_until_ended("slow", HOUR).as_secs()]
        },
        bounds: &[at_most(30, "s until its events have run again", &[])],
    },
];

const fn healthy_type(setup: Setup) -> &'static str {
    if setup.has_broker { BROKER } else { "B" }
}

fn beside_burst(seed: u64, setup: Setup, types: usize, duration: Duration) -> Vec<u64> {
    let mut system =
        System::new(
            seed,
            setup,
            move |call| if call.group == "burst" { accept_after(duration) } else { accept() },
        );
    system.run_traffic(SECOND, SECOND, &[(healthy_type(setup), "first")]);
    (0..5_000).for_each(|number| system.commit(&format!("A{}", number % types), "burst", 1));
    system.run_traffic(
        duration * 600,
        SECOND.max(duration * u32::try_from(types).unwrap_or(u32::MAX) / 5),
        &[(healthy_type(setup), "good")],
    );
    system.run_until_ended("burst", HOUR);
    vec![in_millis(system.wait("good", 100)), system.updates_per_row("burst")]
}
