//! Events that fail, alone or among healthy ones.

use std::time::Duration;

use consign_core::safeguard::Safeguard::{
    BackoffDoubles, CountNeedsSuccess, CountedWaits, HealthPerType, NewestProbe, RefusalsPass,
    RepeatedFailures, TwoWitnesses, UserLimit,
};

use crate::options::millis;

use super::Variant::{Broker, Competing, Distant, TwoRelays, Worker};
use super::answers::{HOUR, SECOND, always_bad, bad_until, flaky, in_millis, minutes, refuse, seconds};
use super::system::{Setup, System};
use super::{Script, at_most};

pub(super) const SCRIPTS: &[Script] = &[
    Script {
        name: "one failing event",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, always_bad());
            system.commit("A", "bad", 1);
            system.run(HOUR / 2);
            system.restart();
            system.run(HOUR / 2);
            vec![system.runs("bad"), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(20, "runs in an hour", &[BackoffDoubles]),
            at_most(0, "dead letters", &[CountNeedsSuccess]),
        ],
    },
    Script {
        name: "one failing event beside good traffic",
        setup: Setup::INIT,
        variants: &[Worker, Competing, Broker, Distant],
        run: poison_beside_traffic,
        bounds: &[at_most(20, "runs", &[CountedWaits]), at_most(45, "minutes until it is dead", &[])],
    },
    Script {
        name: "the same with two relays, which each count its failures",
        setup: Setup { relays: 2, ..Setup::INIT },
        variants: &[],
        run: poison_beside_traffic,
        bounds: &[at_most(25, "runs", &[]), at_most(180, "minutes until it is dead", &[])],
    },
    Script {
        name: "a limit of six",
        setup: Setup { limit: Some(6), ..Setup::INIT },
        variants: &[Worker, Competing, TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, always_bad());
            system.commit("A", "bad", 1);
            system.run(minutes(10));
            vec![system.runs("bad").abs_diff(6) + 1 - system.dead_letters("bad")]
        },
        bounds: &[at_most(0, "runs beside the six before its dead letter", &[UserLimit])],
    },
    Script {
        name: "a good event among 300 failing ones",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, always_bad());
            system.commit("A", "bad", 150);
            system.commit("A", "good", 1);
            system.commit("A", "bad", 150);
            system.run(minutes(1));
            vec![in_millis(system.wait("good", 100))]
        },
        bounds: &[at_most(5_000, "ms of delay", &[HealthPerType])],
    },
    Script {
        name: "2,000 failing events beside good ones",
        setup: Setup::INIT,
        variants: &[Worker, Competing, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, always_bad());
            system.commit("A", "bad", 2_000);
            system.run_traffic(minutes(6), seconds(10), &[("A", "good")]);
            vec![system.updates_per_row("bad")]
        },
        bounds: &[at_most(10, "updates per row", &[])],
    },
    Script {
        name: "30% random failures at 50 events a second",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, flaky(0.3));
            system.run_traffic(minutes(10), millis(20), &[("A", "good")]);
            system.run_until_ended("good", HOUR);
            vec![in_millis(system.wait("good", 95)), system.dead_letters("good")]
        },
        bounds: &[at_most(3_000, "ms at the 95th percentile", &[]), at_most(0, "dead letters", &[])],
    },
    Script {
        name: "70% random failures",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| vec![dead_by_chance(seed, setup, 0.7)],
        bounds: &[at_most(0, "dead letters", &[RepeatedFailures])],
    },
    Script {
        name: "80% random failures",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| vec![dead_by_chance(seed, setup, 0.8)],
        bounds: &[at_most(0, "dead letters", &[TwoWitnesses])],
    },
    Script {
        name: "90% random failures",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| vec![dead_by_chance(seed, setup, 0.9)],
        bounds: &[at_most(0, "dead letters", &[])],
    },
    Script {
        name: "a provider's new events behind 300 failing ones",
        setup: Setup::PROVIDER,
        variants: &[TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, always_bad());
            system.commit("A", "bad", 300);
            system.run_traffic(minutes(20), 5 * SECOND, &[("A", "good")]);
            vec![system.wait("good", 100).as_secs()]
        },
        bounds: &[at_most(120, "s of delay", &[NewestProbe])],
    },
    Script {
        name: "a provider's good events among 300 that it refuses",
        setup: Setup::PROVIDER,
        variants: &[TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(Duration::MAX, refuse()));
            for _ in 0..10 {
                system.commit("A", "bad", 30);
                system.commit("A", "good", 1);
                system.run(millis(10));
            }
            vec![system.run_until_ended("good", HOUR).as_secs()]
        },
        bounds: &[at_most(60, "s of delay", &[RefusalsPass])],
    },
];

fn poison_beside_traffic(seed: u64, setup: Setup) -> Vec<u64> {
    let mut system = System::new(seed, setup, always_bad());
    system.commit("A", "bad", 1);
    while system.dead_letters("bad") == 0 && system.now() < 4 * HOUR {
        system.run_traffic(minutes(1), SECOND, &[("A", "good")]);
    }
    vec![system.runs("bad"), system.now().as_secs() / 60]
}

fn dead_by_chance(seed: u64, setup: Setup, share: f64) -> u64 {
    let mut system = System::new(seed, setup, flaky(share));
    system.run_traffic(4 * HOUR, SECOND, &[("A", "good")]);
    system.dead_letters("good")
}
