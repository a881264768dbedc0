//! Fixed HTTP provider scenarios that are larger than the randomly generated ones.

use std::time::Duration;

use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::time::Monotonic;
use consign_sim::log::RunLog;
use consign_sim::options::millis;
use consign_sim::provider::{DEADLINE, EventResult, Payload, Scenario, Symptom};
use consign_sim::store::Status;

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a scenario with one relay, the provider defaults and `max_age_seconds = 10`.
fn scenario(symptom: Symptom, batch: &[(usize, Payload)]) -> Scenario {
    let retry = RetryPolicy { base: seconds(5), max_age: Some(seconds(10)), ..RetryPolicy::default() };
    Scenario {
        seed: 1,
        relays: 1,
        settings: RelaySettings { retry, poll_min: millis(50), ..RelaySettings::default() },
        window: 8,
        batch: batch.iter().flat_map(|(count, payload)| vec![*payload; *count]).collect(),
        healthy_every: None,
        outages: Vec::new(),
        symptom,
    }
}

/// Runs the scenario to completion and asserts that no invariant was violated.
fn run(scenario: &Scenario) -> Vec<EventResult> {
    let mut log = RunLog::new(Monotonic::default(), false);
    let results = scenario.run(&mut log);
    assert_eq!(log.violation, None, "{:?}", scenario.symptom);
    results
}

fn longest(results: &[EventResult], payload: Payload) -> Duration {
    results.iter().filter(|event| event.payload == payload).map(|event| event.took).max().unwrap()
}

#[test]
fn a_batch_of_failing_events_ends_and_does_not_hold_up_later_events() {
    let ordered = Order::PerAggregate { dead: DeadHead::Block };
    let cases = Symptom::ALL.map(|symptom| (symptom, 30, seconds(5), Order::Pipelined)).into_iter().chain([
        (Symptom::Status(403), 6, millis(200), Order::Pipelined),
        (Symptom::Status(403), 300, millis(200), Order::Pipelined),
        (Symptom::Status(500), 300, millis(200), ordered),
    ]);
    for (symptom, failing, every, order) in cases {
        let mut scenario = scenario(symptom, &[(failing, Payload::Failing)]);
        scenario.healthy_every = Some(every);
        scenario.settings.order = order;

        let results = run(&scenario);

        let delay = longest(&results, Payload::Healthy);
        let end = longest(&results, Payload::Failing);
        let (delay_max, end_max) =
            if symptom.is_refusal() { (DEADLINE, seconds(300)) } else { (seconds(120), seconds(900)) };
        assert!(delay <= delay_max, "{symptom:?}, {failing}: delayed by {delay:?}");
        assert!(end <= end_max, "{symptom:?}, {failing}: ended after {end:?}");
        assert!(results[..failing].iter().all(|event| event.status == Status::Dead), "{symptom:?}");
    }
}

#[test]
fn a_probe_finds_the_healthy_event_behind_many_failing_ones() {
    let results = run(&scenario(Symptom::Status(500), &[(300, Payload::Failing), (1, Payload::Healthy)]));

    let delay = longest(&results, Payload::Healthy);
    assert!(delay <= seconds(10), "{delay:?}");
}

#[test]
fn refused_events_do_not_hold_up_the_healthy_ones_among_them() {
    let batch = [(300, Payload::Failing), (100, Payload::Healthy), (100, Payload::Failing)];
    let mut scenario = scenario(Symptom::Status(403), &batch);
    scenario.settings.batch_rows = 50;

    let results = run(&scenario);

    let delay = longest(&results, Payload::Healthy);
    assert!(delay <= seconds(60), "{delay:?}");
}

#[test]
fn attempts_max_ends_a_failing_event_and_its_error_names_the_answer() {
    let mut scenario = scenario(Symptom::Status(500), &[(1, Payload::Failing)]);
    scenario.healthy_every = Some(millis(200));
    scenario.settings.retry =
        RetryPolicy { attempts_max: 5, min_age_before_dead: Duration::ZERO, ..RetryPolicy::default() };

    let event = &run(&scenario)[0];

    let answer = "unknown: the provider answered 500, body: no";
    assert_eq!(event.errors.last(), Some(&format!("given up after {} attempts: {answer}", event.calls)));
    assert!(
        (6..=8).contains(&event.calls),
        "five failures must count, and the first cannot: {}",
        event.calls
    );
}

#[test]
fn a_lone_decline_is_final() {
    for (status, calls) in [(402, 1), (400, 2), (409, 2), (413, 2), (422, 2)] {
        let results = run(&scenario(Symptom::Hang, &[(7, Payload::Declined(status))]));

        assert!(
            results.iter().all(|event| (event.status, event.calls) == (Status::Dead, calls)),
            "{results:?}"
        );
    }
}

#[test]
fn a_long_outage_costs_few_calls_and_each_failed_row_names_its_cause() {
    for symptom in [Symptom::Status(401), Symptom::Status(404), Symptom::Status(503), Symptom::Hang] {
        let mut scenario = scenario(symptom, &[(50, Payload::Healthy)]);
        scenario.healthy_every = Some(seconds(10));
        scenario.outages.push(Duration::ZERO..seconds(600));

        let results = run(&scenario);

        let failed_calls: u32 = results.iter().map(|event| event.calls - 1).sum();
        // After a refusal the outcome is known, so the relay tries each event once.
        assert!(failed_calls <= if symptom.is_refusal() { 200 } else { 70 }, "{symptom:?}: {failed_calls}");
        assert!(
            results.iter().all(|event| (event.status, event.attempts) == (Status::Sent, event.calls)),
            "{symptom:?}"
        );
        let cause = if matches!(symptom, Symptom::Hang) { "no response arrived" } else { "the provider " };
        for EventResult { errors, .. } in results.iter().filter(|event| event.calls > 1) {
            assert!(!errors.is_empty() && errors.iter().all(|error| error.contains(cause)), "{errors:?}");
            assert!(!errors.iter().any(|error| error.contains("unavailable: unknown")), "{errors:?}");
        }
    }
}

#[test]
fn a_provider_that_flaps_makes_no_dead_letter() {
    for (seed, symptom) in (1..).zip(Symptom::ALL) {
        for (up, down, every) in
            [(3_000, 3_000, 200), (300, 700, 200), (1_000, 5_000, 1_000), (2_000, 2_000, 5_000)]
        {
            let mut scenario = Scenario { seed, ..scenario(symptom, &[(10, Payload::Healthy)]) };
            scenario.healthy_every = Some(millis(every));
            scenario.settings.retry =
                RetryPolicy { cap: seconds(2), max_age: Some(seconds(1)), ..RetryPolicy::default() };
            let starts = (0..10).map(|flap| flap * (up + down));
            scenario.outages = starts.map(|start| millis(start)..millis(start + down)).collect();

            let results = run(&scenario);

            assert!(results.iter().all(|event| event.status == Status::Sent), "{symptom:?}");
            assert!(results.iter().any(|event| event.calls > 1), "no call was made during an outage");
        }
    }
}
