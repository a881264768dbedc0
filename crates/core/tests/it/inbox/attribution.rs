//! A systemic failure opens the circuit breaker, and only an isolated failure leads to a dead letter.

use consign_core::delivery::Message;
use consign_core::inbox::HandlerError;
use consign_core::ports::StoreError;

use super::memory::{Award, Memory};
use super::worker::{Consumer, STAYING, delivered};
use super::{operation, refused};
use crate::harness::seconds;

const MANY: u32 = 30;

fn missing_column() -> Award {
    Award(Err(HandlerError::Store(StoreError::Schema("unknown column".into()))))
}

fn timed_out() -> Award {
    Award(Err(std::io::Error::other("timed out").into()))
}

fn fail_many(consumer: &Consumer, award: fn() -> Award) -> (u64, u64) {
    let reports = (0..MANY)
        .map(|key| consumer.deliver_message(delivered(9), operation(&key.to_string(), 1), award(), false));
    reports.fold((0, 0), |sum, report| (sum.0 + report.totals.dead, sum.1 + report.totals.parked))
}

#[test]
fn a_systemic_failure_of_any_kind_dead_letters_nothing() {
    for (award, slows) in [(refused as fn() -> Award, false), (missing_column, true), (timed_out, true)] {
        let consumer = Consumer::new(Memory::default());

        let results = [(); 3].map(|()| fail_many(&consumer, award));

        assert_eq!(results, [(0, u64::from(MANY)); 3]);
        assert_eq!(consumer.worker.next_probe_at().is_some(), slows);
        assert!(
            consumer.log().iter().any(|line| line.starts_with("pausing for 0ns: ")),
            "{:?}",
            consumer.log()
        );
    }
}

#[test]
fn an_open_circuit_probes_one_delivery_at_a_time_until_one_succeeds() {
    let consumer = Consumer::new(Memory::default());
    fail_many(&consumer, timed_out);
    let later = |key: u32| (operation(&format!("later {key}"), 1), Award(Ok(())));
    let batch = || consumer.deliver_all((0..8).map(later));

    let at_once = batch();
    consumer.pass(seconds(1));
    let probe = batch();
    let after = batch();

    assert_eq!((at_once.applied, at_once.parked), (0, 8));
    assert_eq!((probe.applied, probe.parked), (1, 7));
    assert_eq!((after.applied, after.duplicates), (7, 1));
    assert_eq!(consumer.worker.next_probe_at(), None);
    assert!(consumer.log().contains(&"going on after 1s".into()), "{:?}", consumer.log());
    let untried = "Held None after 0 attempts for 1s: timed out";
    assert!(consumer.memory.parked().contains(&untried.into()), "{:?}", consumer.memory.parked());
}

/// Delivers new messages whose data the handler rejects.
fn reject(consumer: &Consumer, keys: std::ops::Range<u32>) {
    let totals = consumer.deliver_all(keys.clone().map(|key| (operation(&key.to_string(), 1), refused())));
    assert_eq!((totals.parked, totals.dead), (keys.len() as u64, 0));
}

#[test]
fn data_errors_slow_the_fetching_only_at_the_bound_and_every_fetched_delivery_is_tried() {
    let mut consumer = Consumer::new(Memory::default());
    consumer.worker = consumer.worker.with_parked_max(100);

    reject(&consumer, 0..99);
    assert_eq!(consumer.worker.next_probe_at(), None);
    reject(&consumer, 99..120);
    assert!(consumer.worker.next_probe_at().is_some());

    assert_eq!(consumer.deliver(operation("good", 1), Award(Ok(()))).totals.applied, 1);
    reject(&consumer, 120..150);
    assert_eq!(consumer.worker.next_probe_at(), None);
}

#[test]
fn another_error_during_a_run_of_data_errors_slows_the_fetching() {
    let consumer = Consumer::new(Memory::default());
    reject(&consumer, 0..MANY);

    consumer.deliver(operation("k", 1), missing_column());

    assert!(consumer.worker.next_probe_at().is_some());
}

#[test]
fn the_delay_of_a_data_error_grows_with_the_number_of_parked_messages() {
    let consumer = Consumer::new(Memory::default());

    reject(&consumer, 0..310);

    let parked = consumer.memory.parked();
    assert!(parked[10].contains("for 3s") && parked[309].contains("for 30s"), "{parked:?}");
}

#[test]
fn a_single_failing_delivery_waits_until_another_was_applied() {
    let consumer = Consumer::new(Memory::default());
    let refuse = || {
        let totals = consumer.deliver_message(delivered(9), operation("k", 1), refused(), false).totals;
        (totals.dead, totals.parked)
    };

    let quiet = [refuse(), refuse(), refuse()];
    consumer.deliver(operation("neighbour", 1), Award(Ok(())));

    assert_eq!((quiet, refuse()), ([(0, 1); 3], (1, 0)));
}

#[test]
fn a_duplicate_closes_the_circuit_but_dead_letters_nothing() {
    let consumer = Consumer::new(Memory::default());
    consumer.deliver(operation("old", 1), Award(Ok(())));
    fail_many(&consumer, refused);
    consumer.pass(seconds(1));

    let duplicate = consumer.deliver(operation("old", 1), Award(Ok(())));

    assert_eq!((duplicate.totals.duplicates, consumer.worker.next_probe_at()), (1, None));
    assert_eq!(fail_many(&consumer, refused).0, 0);
}

/// The broker would count each return, and eventually drop the message.
#[test]
fn an_unparkable_delivery_stays_in_memory_during_a_systemic_failure() {
    let mut consumer = Consumer::new(Memory::default());
    fail_many(&consumer, refused);
    consumer.worker.surroundings.pauses_max = 3;
    consumer.pass(seconds(1));
    let message = Message { source: STAYING.into(), ..Message::default() };

    let report = consumer.deliver_message(message, operation("k", 1), refused(), false);

    assert_eq!((report.totals.retried, report.totals.dead), (1, 0));
    assert!(consumer.log().contains(&"unacknowledged: 1 after 3 tries".into()), "{:?}", consumer.log());
}

/// Later messages of its group wait behind it, so none can show that the message is at fault.
#[test]
fn a_delivery_that_stays_with_its_broker_is_not_dead_lettered_without_evidence() {
    let mut consumer = Consumer::new(Memory::default());
    consumer.worker.surroundings.pauses_max = 1;
    let message = Message { source: STAYING.into(), ..delivered(9) };

    let totals = consumer.deliver_message(message, operation("k", 1), refused(), false).totals;

    assert_eq!((totals.dead, totals.parked, totals.retried), (0, 0, 1));
    assert_eq!(consumer.memory.parked(), ["Retry None after 9 attempts for 90s: 0 rows matched, not 1"; 2]);
}

/// One event's statement may need a missing column, while the others in its batch do not.
#[test]
fn a_schema_that_one_delivery_needs_stops_no_other_of_its_batch() {
    let consumer = Consumer::new(Memory::default());
    let handler = |key| if key == 3 { missing_column() } else { Award(Ok(())) };

    let totals = consumer.deliver_all((0..8_u32).map(|key| (operation(&key.to_string(), 1), handler(key))));

    assert_eq!((totals.applied, totals.parked), (7, 1));
}
