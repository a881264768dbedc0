//! Scripts for the rules that decide whether a failure counts, and how long it delays other calls.

use std::time::Duration;

use consign_core::safeguard::Safeguard as Rule;

use crate::draw::Seeded;
use crate::options::millis;
use crate::store::Status;

use super::Script;
use super::answers::{accept, fail, failing_bad_events, minutes, rate_limit, seconds};
use super::system::{Call, Receiver, Setup, System};

pub(super) const SCRIPTS: &[Script] = &[
    Script { rule: Rule::Flapping, run: random_failures, limit: 0, unit: "healthy dead letters" },
    Script { rule: Rule::FreshSuccess, run: retries_in_an_outage, limit: 30, unit: "calls in the outage" },
    Script { rule: Rule::HarmlessSearch, run: second_outage, limit: 30, unit: "calls in doubt" },
    Script { rule: Rule::AgeBackoff, run: outage_after_strikes, limit: 1_000, unit: "calls in the outage" },
    Script {
        rule: Rule::SingleRetryAfter,
        run: single_retry_afters,
        limit: 2,
        unit: "seconds that others waited",
    },
    Script { rule: Rule::LimitedTypes, run: limited_type, limit: 0, unit: "events beyond their limit" },
];

/// A provider fails a third of its calls at random, and its user allows only one attempt.
fn random_failures(seed: u64) -> u64 {
    let mut setup = Setup::new(Receiver::Provider);
    setup.settings.retry.attempts_max = 1;
    setup.settings.retry.min_age_before_dead = Duration::ZERO;
    let mut draw = Seeded::new(seed);
    let mut system = System::new(seed, setup, move |_| if draw.chance(33) { fail(503) } else { accept() });

    system.run_traffic(minutes(2), "good", millis(100));
    system.count("good", Status::Dead) as u64
}

/// An outage begins while 200 events wait for a retry. Each strike would count as an attempt, and open no circuit.
fn retries_in_an_outage(seed: u64) -> u64 {
    let mut setup = Setup::new(Receiver::Provider);
    setup.settings.retry.base = minutes(1);
    let mut system = System::new(seed, setup, failing_bad_events(fail(500)));
    for _ in 0..200 {
        system.commit("bad", 1);
        system.run_traffic(millis(100), "good", millis(100));
    }

    let calls = system.calls.len();
    system.answer = Box::new(|_| fail(500));
    system.run_traffic(minutes(1), "good", millis(500));
    (system.calls.len() - calls) as u64
}

/// A provider fails again while its backlog is sent. With `duplicates = "harmful"`, each such call is a dead letter.
fn second_outage(seed: u64) -> u64 {
    let mut setup = Setup::new(Receiver::Provider);
    setup.settings.retry.base = minutes(1);
    let mut system = System::new(seed, setup, |_| fail(403));
    system.commit("good", 300);
    system.run(seconds(3));

    let mut accepted = 0;
    system.answer = Box::new(move |_| {
        accepted += 1;
        if accepted == 1 { accept() } else { fail(500) }
    });
    let calls = system.calls.len();
    system.run(seconds(10));
    (system.calls.len() - calls) as u64
}

/// The endpoint goes down after 50 pushes have been shown to cause their own failures.
fn outage_after_strikes(seed: u64) -> u64 {
    let answer = |call: Call| if call.row < 50 { fail(500) } else { accept() };
    let mut system = System::new(seed, Setup::new(Receiver::Handlers), answer);
    system.commit("mail", 50);
    system.run_traffic(seconds(5), "mail", millis(200));

    let calls = system.calls.len();
    system.answer = Box::new(|_| fail(502));
    system.run(minutes(10));
    (system.calls.len() - calls) as u64
}

/// Each minute, a provider answers one more event with a `Retry-After` of two minutes.
fn single_retry_afters(seed: u64) -> u64 {
    let mut system =
        System::new(seed, Setup::new(Receiver::Provider), failing_bad_events(rate_limit(minutes(2))));
    system.commit("bad", 1);
    system.run_traffic(minutes(5), "earlier", seconds(5));

    for _ in 0..10 {
        system.commit("bad", 1);
        system.run_traffic(minutes(1), "good", seconds(5));
    }
    system.longest_wait("good")
}

/// One type always fails beside a healthy one, and the user has set `attempts_max`.
fn limited_type(seed: u64) -> u64 {
    let mut system =
        System::new(seed, Setup::new(Receiver::HandlersWithLimit), failing_bad_events(fail(503)));
    system.commit("bad", 100);

    system.run_traffic(minutes(6), "good", seconds(1));
    100 - system.count("bad", Status::Dead) as u64
}
