//! Scripts for the rules that find healthy events among many failing ones.

use consign_core::safeguard::Safeguard as Rule;

use super::Script;
use super::answers::{fail, failing_bad_events, hang, minutes, seconds};
use super::system::{Answer, Receiver, Setup, System};

const FOUND: &str = "seconds until the healthy events are sent";
const WAITED: &str = "seconds that a new event waited";

pub(super) const SCRIPTS: &[Script] = &[
    Script { rule: Rule::SlotForNewEvents, run: new_events_beside_hanging_ones, limit: 2, unit: WAITED },
    Script { rule: Rule::HangingRelease, run: new_events_behind_hanging_ones, limit: 2, unit: WAITED },
    Script { rule: Rule::RequestedProbe, run: operator_retries, limit: 2, unit: FOUND },
    Script { rule: Rule::QuickProbes, run: good_events_between_refused_ones, limit: 450, unit: FOUND },
    Script { rule: Rule::ArbitraryProbe, run: good_events_between_failing_ones, limit: 300, unit: FOUND },
    Script { rule: Rule::YoungestReturns, run: good_events_behind_many_claims, limit: 60, unit: FOUND },
    Script { rule: Rule::ReversalGrowth, run: backlog_behind_hanging_events, limit: 120, unit: FOUND },
];

/// Returns a provider with a batch of bad and good events, in which bad ones come first.
fn with_batch(seed: u64, failure: Answer, counts: &[usize]) -> System {
    let mut setup = Setup::new(Receiver::Provider);
    // Small claims give the effects of a large backlog with few rows.
    setup.settings.batch_rows = 50;
    setup.settings.held_rows = 200;
    let mut system = System::new(seed, setup, failing_bad_events(failure));
    for (event_type, count) in ["bad", "good"].into_iter().cycle().zip(counts) {
        system.commit(event_type, *count);
    }
    system
}

fn new_events_beside_hanging_ones(seed: u64) -> u64 {
    let mut system = with_batch(seed, hang(), &[60]);
    system.run(seconds(40));

    system.run_traffic(minutes(1), "good", seconds(1));
    system.longest_wait("good")
}

fn new_events_behind_hanging_ones(seed: u64) -> u64 {
    let mut system = with_batch(seed, hang(), &[600]);
    system.run(seconds(40));

    system.run_traffic(minutes(1), "good", seconds(1));
    system.longest_wait("good")
}

/// An operator retries the only good event of a batch.
fn operator_retries(seed: u64) -> u64 {
    let mut system = with_batch(seed, fail(500), &[150, 1, 150]);
    system.run(minutes(1));

    system.retry(150);
    system.seconds_until_sent("good", minutes(10))
}

fn good_events_between_refused_ones(seed: u64) -> u64 {
    with_batch(seed, fail(403), &[100, 10, 100]).seconds_until_sent("good", minutes(20))
}

fn good_events_between_failing_ones(seed: u64) -> u64 {
    with_batch(seed, fail(500), &[100, 100, 100]).seconds_until_sent("good", minutes(20))
}

fn good_events_behind_many_claims(seed: u64) -> u64 {
    with_batch(seed, fail(500), &[1_000, 1]).seconds_until_sent("good", minutes(20))
}

fn backlog_behind_hanging_events(seed: u64) -> u64 {
    let mut system = System::new(seed, Setup::new(Receiver::Provider), failing_bad_events(hang()));
    system.commit("bad", 200);
    system.commit("good", 200);
    system.seconds_until_sent("good", minutes(20))
}
