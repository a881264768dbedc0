//! Chosen scenarios at an HTTP provider, larger than those that seeds draw.

use std::time::Duration;

use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::time::Monotonic;
use consign_sim::book::Book;
use consign_sim::options::millis;
use consign_sim::provider::{DEADLINE, Fate, Payload, Scenario, Symptom};
use consign_sim::store::Status;

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// One relay with the defaults for a provider, and `max_age_seconds = 10`.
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

/// Runs until every event has ended that can; the simulator's invariants hold throughout.
fn run(scenario: &Scenario) -> Vec<Fate> {
    let mut book = Book::new(Monotonic::default(), false);
    let fates = scenario.run(&mut book);
    assert_eq!(book.violation, None, "{:?}", scenario.symptom);
    fates
}

fn longest(fates: &[Fate], payload: Payload) -> Duration {
    fates.iter().filter(|fate| fate.payload == payload).map(|fate| fate.took).max().unwrap()
}

#[test]
fn a_batch_of_failing_events_ends_and_does_not_hold_up_later_events() {
    let ordered = Order::PerAggregate { dead: DeadHead::Block };
    let cases = Symptom::ALL.map(|symptom| (symptom, 30, seconds(5), Order::Competing)).into_iter().chain([
        (Symptom::Status(403), 6, millis(200), Order::Competing),
        (Symptom::Status(403), 300, millis(200), Order::Competing),
        (Symptom::Status(500), 300, millis(200), ordered),
    ]);
    for (symptom, failing, every, order) in cases {
        let mut scenario = scenario(symptom, &[(failing, Payload::Failing)]);
        (scenario.healthy_every, scenario.settings.order) = (Some(every), order);

        let fates = run(&scenario);

        let (delay, end) = (longest(&fates, Payload::Healthy), longest(&fates, Payload::Failing));
        assert!(delay <= DEADLINE, "{symptom:?}, {failing}: delayed by {delay:?}");
        assert!(end <= seconds(120), "{symptom:?}, {failing}: ended after {end:?}");
        assert!(fates[..failing].iter().all(|fate| fate.status == Status::Dead), "{symptom:?}");
    }
}

#[test]
fn the_probe_finds_healthy_events_behind_many_claims_of_failing_ones() {
    for (status, healthy, behind, within) in [(500, 1, 0, 2), (403, 100, 100, 60)] {
        let batch = [(300, Payload::Failing), (healthy, Payload::Healthy), (behind, Payload::Failing)];
        let mut scenario = scenario(Symptom::Status(status), &batch);
        scenario.settings.batch_rows = 50;
        // An outage of no length lifts the simulator's bound on delays, which is for smaller batches.
        scenario.outages.push(Duration::ZERO..Duration::ZERO);

        let fates = run(&scenario);

        let delay = longest(&fates, Payload::Healthy);
        assert!(delay <= seconds(within), "{status}: {delay:?}");
    }
}

#[test]
fn attempts_max_ends_a_failing_event_and_its_error_names_the_answer() {
    let mut scenario = scenario(Symptom::Status(500), &[(1, Payload::Failing)]);
    scenario.healthy_every = Some(millis(200));
    scenario.settings.retry =
        RetryPolicy { attempts_max: 5, min_age_before_dead: Duration::ZERO, ..RetryPolicy::default() };

    let fate = &run(&scenario)[0];

    let answer = "unknown: the provider answered 500, body: no";
    assert_eq!(fate.errors, [answer.to_owned(), format!("given up after 5 attempts: {answer}")]);
    assert_eq!(fate.attempts, 5);
    assert!(fate.calls > fate.attempts, "the first failure does not count");
}

#[test]
fn a_lone_decline_is_final() {
    for (status, calls) in [(402, 1), (400, 2), (409, 2), (413, 2), (422, 2)] {
        let fates = run(&scenario(Symptom::Hang, &[(7, Payload::Declined(status))]));

        assert!(fates.iter().all(|fate| (fate.status, fate.calls) == (Status::Dead, calls)), "{fates:?}");
    }
}

#[test]
fn a_long_outage_costs_few_calls_and_no_attempts_and_every_row_names_its_cause() {
    for symptom in [Symptom::Status(401), Symptom::Status(404), Symptom::Status(503), Symptom::Hang] {
        let mut scenario = scenario(symptom, &[(50, Payload::Healthy)]);
        scenario.healthy_every = Some(seconds(10));
        scenario.outages.push(Duration::ZERO..seconds(600));

        let fates = run(&scenario);

        let failed_calls: u32 = fates.iter().map(|fate| fate.calls - 1).sum();
        // A refusal is tried once for each event, since it leaves nothing in doubt.
        let refused = matches!(symptom, Symptom::Status(..500));
        assert!(failed_calls <= if refused { 200 } else { 90 }, "{symptom:?}: {failed_calls}");
        assert!(fates.iter().all(|fate| (fate.status, fate.attempts) == (Status::Sent, 1)), "{symptom:?}");
        for Fate { errors, .. } in &fates[..50] {
            assert!(
                !errors.is_empty() && errors.iter().all(|error| error.contains("the provider ")),
                "{errors:?}"
            );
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

            let fates = run(&scenario);

            assert!(fates.iter().all(|fate| fate.status == Status::Sent), "{symptom:?}");
            assert!(fates.iter().any(|fate| fate.calls > 1), "no call met an outage");
        }
    }
}
