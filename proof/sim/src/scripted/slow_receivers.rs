//! Scripts for the rules about receivers that are slow, rate-limited or hanging.

use std::time::Duration;

use consign_core::safeguard::Safeguard as Rule;

use crate::options::millis;
use crate::store::Status;

use super::Script;
use super::answers::{accept, accept_after, failing_bad_events, hang, minutes, rate_limit, seconds};
use super::system::{Call, Receiver, Setup, System};

const WRITES: &str = "writes for each 100 rows";
const WAITED: &str = "seconds that another type waited";
const SENT: &str = "seconds until the rows are SENT";
const BACKLOG: usize = 3_000;

pub(super) const SCRIPTS: &[Script] = &[
    Script { rule: Rule::ClaimAtPace, run: only_destination, limit: 300, unit: WRITES },
    Script { rule: Rule::Surplus, run: beside_another_destination, limit: 500, unit: WRITES },
    Script { rule: Rule::PaceExpires, run: burst_of_hanging_pushes, limit: 2, unit: WAITED },
    Script { rule: Rule::PausedSurplus, run: rate_limited_type, limit: 3_000, unit: WRITES },
    Script { rule: Rule::SurplusRecall, run: provider_becomes_faster, limit: 20, unit: SENT },
    Script { rule: Rule::HangingPace, run: burst_of_hanging_pushes, limit: 2, unit: WAITED },
    Script { rule: Rule::StalledTypes, run: aggregate_with_a_hanging_type, limit: 2, unit: WAITED },
    Script { rule: Rule::LateRecall, run: long_jobs, limit: 2, unit: SENT },
];

fn with_backlog(seed: u64, receiver: Receiver, duration: Duration) -> System {
    let mut system = System::new(seed, Setup::new(receiver), move |_| accept_after(duration));
    system.commit("call", BACKLOG);
    system
}

fn writes_until_sent(mut system: System) -> u64 {
    system.seconds_until_sent("call", minutes(10));
    system.writes * 100 / BACKLOG as u64
}

fn only_destination(seed: u64) -> u64 {
    writes_until_sent(with_backlog(seed, Receiver::Provider, millis(200)))
}

fn beside_another_destination(seed: u64) -> u64 {
    writes_until_sent(with_backlog(seed, Receiver::ProviderBesideOther, millis(200)))
}

fn provider_becomes_faster(seed: u64) -> u64 {
    let mut system = with_backlog(seed, Receiver::ProviderBesideOther, seconds(1));
    system.run(seconds(10));

    system.answer = Box::new(|_| accept());
    system.seconds_until_sent("call", minutes(10))
}

/// A handler accepts ten events in each period of 20 seconds.
fn rate_limited_type(seed: u64) -> u64 {
    let mut system = with_backlog(seed, Receiver::Handlers, Duration::ZERO);
    let mut period_ends = Duration::ZERO;
    let mut calls = 0;
    system.answer = Box::new(move |call: Call| {
        if call.at >= period_ends {
            period_ends = call.at + seconds(20);
            calls = 0;
        }
        calls += 1;
        if calls <= 10 { accept() } else { rate_limit(period_ends.saturating_sub(call.at)) }
    });

    system.run(minutes(5));
    system.writes * 100 / BACKLOG as u64
}

fn burst_of_hanging_pushes(seed: u64) -> u64 {
    let mut system = System::new(seed, Setup::new(Receiver::Handlers), |_| accept());
    system.commit("bad", 1);
    system.run_traffic(seconds(1), "good", seconds(1));
    system.answer = Box::new(failing_bad_events(hang()));
    system.commit("bad", BACKLOG);

    system.run_traffic(seconds(30), "good", seconds(1));
    system.longest_wait("good")
}

/// Pushes that have timed out keep both slots. They are too few to open their type's circuit.
fn aggregate_with_a_hanging_type(seed: u64) -> u64 {
    let setup = Setup { concurrency: 2, ..Setup::new(Receiver::Handlers) };
    let mut system = System::new(seed, setup, failing_bad_events((minutes(5), hang().1)));
    system.aggregates = 1;
    system.commit("bad", 5);
    system.run(seconds(16));

    system.run_traffic(minutes(1), "good", seconds(1));
    system.longest_wait("good")
}

/// Eight jobs outlast their timeout, and further jobs wait for their slots.
fn long_jobs(seed: u64) -> u64 {
    let mut system = System::new(seed, Setup::new(Receiver::Handlers), |_| accept_after(seconds(290)));
    system.commit("job", 30);
    system.run(seconds(290));

    let mut waited = 0;
    while system.count("job", Status::Sent) < 8 && waited < 600 {
        system.run(seconds(1));
        waited += 1;
    }
    waited
}
