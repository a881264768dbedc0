//! Outages of a handler, an endpoint or a provider, and the recovery from them.

use std::time::Duration;

use consign_core::safeguard::Safeguard::{
    AnswerPauses, EarlyAtStart, EarlyStart, ProviderCircuit, SlowRetries, UnboundHoldsBack,
    UnboundIsSetAside, UnsentPauses, WakeFollowers,
};

use crate::broker::not_connected;
use crate::options::millis;

use super::Variant::{Broker, Competing, Distant, TwoRelays, Worker};
use super::answers::{HOUR, SECOND, accept, bad_until, fail, in_millis, minutes, rate_limit, seconds};
use super::system::{BROKER, Setup, System, UNBOUND};
use super::{Script, at_most};

const DAY: Duration = Duration::from_hours(24);
const STEPS: [&str; 3] = ["Created", "Paid", "Shipped"];

pub(super) const SCRIPTS: &[Script] = &[
    Script {
        name: "20 aggregates begin with an event that has no subscriber",
        setup: Setup { has_broker: true, ..Setup::INIT },
        variants: &[],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(Duration::ZERO, fail()));
            for aggregate in 0..20 {
                system.commit_to(Some(aggregate), UNBOUND, "bad");
                system.commit_to(Some(aggregate), BROKER, "good");
            }
            system.run(minutes(3));
            let early = minutes(1).saturating_sub(system.wait("good", 0));
            vec![early.as_secs(), system.wait("good", 100).as_secs(), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(0, "s before the end of the minute for the first follower", &[UnboundHoldsBack]),
            at_most(65, "s of delay for the last follower", &[UnboundIsSetAside]),
            at_most(0, "dead letters", &[]),
        ],
    },
    Script {
        name: "5,000 events in an outage of ten minutes",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(minutes(10), fail()));
            let healthy = if setup.has_broker { BROKER } else { "B" };
            system.commit("A", "bad", 5_000);
            system.run_traffic(minutes(10), SECOND, &[("A", "bad"), (healthy, "good")]);
            system.run_traffic(seconds(30), SECOND, &[("A", "new"), (healthy, "good")]);
            let recovery = seconds(30) + system.run_until_ended("bad", HOUR);
            let ended_at = system.histories("bad").filter_map(|history| history.ended_at).max();
            let recovery = ended_at.map_or(recovery, |at| at.saturating_sub(minutes(10)));
            let calls = system.failed_calls.len() as u64;
            vec![calls, recovery.as_secs(), in_millis(system.wait("good", 100)), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(7_000, "failed calls", &[SlowRetries]),
            at_most(30, "s of recovery", &[]),
            at_most(1_000, "ms of delay for a healthy type", &[]),
            at_most(0, "dead letters", &[]),
        ],
    },
    Script {
        name: "5,000 events in an outage of a day",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| long_outage(seed, setup, &[]),
        bounds: &[at_most(4_000, "calls in the last hour", &[]), at_most(30, "s of recovery", &[])],
    },
    Script {
        name: "the same with one more event each second",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| long_outage(seed, setup, &[("A", "bad")]),
        bounds: &[at_most(8_000, "calls in the last hour", &[]), at_most(300, "s of recovery", &[])],
    },
    Script {
        name: "100 events in an outage of an hour, and then a new one",
        setup: Setup::INIT,
        variants: &[Worker, Competing, TwoRelays, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(HOUR, fail()));
            system.commit("A", "bad", 100);
            system.run(HOUR);
            system.commit("A", "new", 1);
            vec![system.run_until_ended("bad", HOUR).as_secs()]
        },
        bounds: &[at_most(5, "s of recovery", &[EarlyStart])],
    },
    Script {
        name: "a restart with the repaired handler",
        setup: Setup::INIT,
        variants: &[Worker, Competing, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(HOUR, fail()));
            system.commit("A", "bad", 1);
            system.run(HOUR);
            system.restart();
            vec![system.run_until_ended("bad", HOUR).as_secs()]
        },
        bounds: &[at_most(2, "s of recovery", &[EarlyAtStart])],
    },
    Script {
        name: "500 types in an outage of ten minutes",
        setup: Setup::INIT,
        variants: &[],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(minutes(10), fail()));
            for number in 0..5_000 {
                system.commit(&format!("T{}", number % 500), "bad", 1);
                system.run(millis(120));
            }
            let calls = system.failed_calls.len() as u64;
            vec![calls / 5_000, system.run_until_ended("bad", HOUR).as_secs(), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(10, "calls per event", &[]),
            at_most(120, "s of recovery", &[]),
            at_most(0, "dead letters", &[]),
        ],
    },
    Script {
        name: "an endpoint that is unreachable for ten minutes, with a limit",
        setup: Setup { limit: Some(3), ..Setup::INIT },
        variants: &[Worker, Competing, Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(minutes(10), (millis(1), not_connected())));
            system.commit("A", "bad", 1_000);
            system.run(minutes(10));
            let calls = system.failed_calls.len() as u64;
            vec![calls, system.run_until_ended("bad", HOUR).as_secs(), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(400, "calls", &[UnsentPauses]),
            at_most(45, "s of recovery", &[]),
            at_most(0, "dead letters", &[]),
        ],
    },
    Script {
        name: "a handler that takes ten events a second",
        setup: Setup::INIT,
        variants: &[Worker, Competing, Broker],
        run: |seed, setup| {
            let mut taken = (0, 0);
            let mut system = System::new(seed, setup, move |call| {
                taken = (call.at.as_secs(), if call.at.as_secs() == taken.0 { taken.1 } else { 0 });
                taken.1 += u32::from(call.group == "limited");
                if call.group == "limited" && taken.1 > 10 { rate_limit(SECOND) } else { accept() }
            });
            system.commit("A", "limited", 2_000);
            system.run_traffic(minutes(5), SECOND, &[("B", "good")]);
            let updates = system.updates_per_row("limited");
            vec![
                system.failed_calls.len() as u64,
                updates,
                system.wait("limited", 100).as_secs(),
                in_millis(system.wait("good", 100)),
            ]
        },
        bounds: &[
            at_most(2_000, "refused calls", &[AnswerPauses]),
            at_most(5, "updates per row", &[]),
            at_most(260, "s to drain", &[]),
            at_most(1_000, "ms of delay for another type", &[]),
        ],
    },
    Script {
        name: "100 aggregates of 1,000 events",
        setup: Setup::INIT,
        variants: &[TwoRelays],
        run: |seed, setup| {
            let mut system = long_aggregates(seed, setup, Duration::ZERO);
            vec![system.run_until_ended("good", HOUR).as_secs(), system.updates_per_row("good")]
        },
        bounds: &[at_most(330, "s to drain", &[]), at_most(4, "updates per row", &[])],
    },
    Script {
        name: "the same while their first events fail for an hour",
        setup: Setup::INIT,
        variants: &[TwoRelays],
        run: |seed, setup| {
            let mut system = long_aggregates(seed, setup, HOUR);
            system.run(HOUR);
            vec![system.updates_per_row("good"), system.run_until_ended("good", HOUR / 2).as_secs()]
        },
        bounds: &[at_most(2, "updates per row in that hour", &[]), at_most(330, "s to drain", &[])],
    },
    Script {
        name: "three events of one aggregate, of which the first fails for a while",
        setup: Setup::INIT,
        variants: &[Worker, TwoRelays, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(seconds(10), fail()));
            system.commit_to(Some(1), "A", "bad");
            system.commit_to(Some(1), "B", "good");
            system.commit_to(Some(1), "C", "good");
            system.run_until_ended("bad", HOUR);
            vec![system.run_until_ended("good", minutes(10)).as_secs()]
        },
        bounds: &[at_most(2, "s until the followers are sent", &[WakeFollowers])],
    },
    Script {
        name: "a provider that is down for ten minutes",
        setup: Setup::PROVIDER,
        variants: &[Broker, Distant],
        run: |seed, setup| {
            let mut system = System::new(seed, setup, bad_until(minutes(10), fail()));
            system.commit("A", "bad", 300);
            system.run_traffic(minutes(10), 5 * SECOND, &[("A", "bad")]);
            let calls = system.failed_calls.len() as u64;
            vec![calls, system.run_until_ended("bad", HOUR).as_secs(), system.dead_letters("bad")]
        },
        bounds: &[
            at_most(70, "calls", &[ProviderCircuit]),
            at_most(40, "s of recovery", &[]),
            at_most(0, "dead letters", &[]),
        ],
    },
];

fn long_outage(seed: u64, setup: Setup, traffic: &[(&str, &'static str)]) -> Vec<u64> {
    let mut system = System::new(seed, setup, bad_until(DAY, fail()));
    system.commit("A", "bad", 5_000);
    system.run_traffic(DAY, SECOND, traffic);
    let calls = system.failed_calls.iter().filter(|at| **at + HOUR >= DAY).count() as u64;
    vec![calls, system.run_until_ended("bad", HOUR).as_secs()]
}

/// Returns a system with 100 aggregates of 1,000 events, whose three types alternate. The first events fail until `repair`.
fn long_aggregates(seed: u64, setup: Setup, repair: Duration) -> System {
    let mut system = System::new(seed, setup, bad_until(repair, fail()));
    for number in 0..100_000 {
        system.commit_to(
            Some(number % 100),
            STEPS[number / 100 % 3],
            if number < 100 { "bad" } else { "good" },
        );
    }
    system
}
