//! Restarts, outages and rejected dead letters must neither lose a delivery nor stop the consumer.

use consign_core::delivery::{Delivery, Message};
use consign_core::outcome::Outcome;
use consign_core::ports::StoreError;

use super::memory::{Award, Fault, Memory, Step, run};
use super::worker::{Consumer, STAYING, delivered, unavailable_store};
use super::{contended, delivery, operation, refused};
use crate::harness::{timed_out, unroutable};

fn redelivered(delivery_count: u32) -> Message {
    Message { delivery_count, redelivered: true, ..Message::default() }
}

fn too_large(step: Step) -> Fault {
    Fault::Fails(step, StoreError::Data("too large".into()))
}

#[test]
fn a_redelivery_without_a_failure_is_not_an_attempt() {
    let consumer = Consumer::new(Memory::default());

    let report = consumer.deliver_message(redelivered(100), operation("k", 1), refused(), false);

    assert_eq!((report.totals.parked, report.totals.dead), (1, 0));
    assert_eq!(consumer.memory.parked(), ["Retry None after 1 attempts for 2s: 0 rows matched, not 1"]);
}

/// Returning the delivery would raise its delivery count, although the database is only contended.
#[test]
fn a_delivery_stays_in_memory_until_parking_succeeds() {
    let consumer = Consumer::new(Memory::failing([Fault::Fails(Step::Park, contended())]));

    let report = consumer.deliver_message(delivered(2), operation("k", 1), refused(), false);

    assert_eq!((report.totals.retried, report.totals.parked), (0, 1));
    assert!(consumer.log().contains(&"not parked: the store is contended: deadlock".into()));
    assert!(consumer.log().contains(&"unacknowledged: 1 after 1 tries".into()));
    assert_eq!(consumer.memory.parked(), ["Retry None after 2 attempts for 4s: 0 rows matched, not 1"]);
}

#[test]
fn a_delivery_too_large_to_be_parked_is_counted_in_memory_and_ends() {
    let consumer = Consumer::new(Memory::failing([(); 3].map(|()| too_large(Step::Park))));

    let reports =
        [(); 3].map(|()| consumer.deliver_message(redelivered(9), operation("k", 1), refused(), false));

    assert_eq!(reports.map(|report| (report.totals.retried, report.totals.dead)), [(1, 0), (1, 0), (0, 1)]);
}

#[test]
fn a_long_unacknowledged_delivery_is_parked_without_counting_an_attempt() {
    let consumer = Consumer::new(Memory::failing(std::iter::repeat_with(unavailable_store).take(12)));

    let report = consumer.deliver_message(redelivered(9), operation("k", 1), Award(Ok(())), false);

    assert_eq!((report.totals.parked, report.totals.retried), (1, 0));
    assert_eq!(consumer.pauses().len(), 11);
    let parked = "Retry None after 0 attempts for 60s: the store is unavailable: down";
    assert_eq!(consumer.memory.parked(), [parked]);
    assert!(!consumer.log().contains(&"rest".into()));
}

#[test]
fn a_delivery_that_gets_no_connection_is_never_parked() {
    for step in [Step::Begin, Step::ReadMarker] {
        let refused = |step| Fault::Fails(step, StoreError::Unavailable("too many connections".into()));
        let faults = std::iter::once(Step::Begin).chain(std::iter::repeat_n(step, 40)).map(refused);
        let consumer = Consumer::new(Memory::failing(faults));

        let report = consumer.deliver(operation("k", 1), Award(Ok(())));

        assert_eq!((report.totals.applied, report.totals.parked), (1, 0));
        assert!(consumer.log().contains(&"rest".into()));
    }
}

#[test]
fn fetching_stops_while_parking_fails_too() {
    let gone = || Fault::Fails(Step::Park, StoreError::Unavailable("down".into()));
    let faults =
        std::iter::repeat_with(unavailable_store).take(12).chain([gone(), unavailable_store(), gone()]);
    let consumer = Consumer::new(Memory::failing(faults));

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!((report.totals.applied, report.totals.parked), (1, 0));
    let log = consumer.log();
    let rests: Vec<_> = log.iter().filter(|line| ["rest", "resume"].contains(&line.as_str())).collect();
    assert_eq!(rests, ["rest", "rest", "resume"]);
}

#[test]
fn a_dead_letter_that_is_never_taken_is_recorded_with_both_reasons() {
    let rejected = || Outcome::Rejected { reason: "too many headers".into() };

    for (answer, why) in [(rejected as fn() -> Outcome, "too many headers"), (unroutable, "NO_ROUTE")] {
        let consumer = Consumer::with_dead_letters(Memory::default(), answer);

        let report = consumer.fail_as_poison(delivered(3));

        assert_eq!((report.totals.dead, report.totals.parked), (1, 0));
        let reason = format!(
            "points-award k: 0 rows matched, not 1; dead-letter destination dead rejected the message: {why}"
        );
        assert_eq!(consumer.memory.dead(), [reason]);
    }
}

/// It cannot be parked, because parking would lose the decoding error.
#[test]
fn an_undecodable_delivery_falls_back_to_the_dead_letter_table() {
    let consumer = Consumer::with_dead_letters(Memory::default(), timed_out);
    let undecodable = Message { undecodable: Some("header 3".into()), ..Message::default() };
    let delivery = Delivery { message: undecodable, ..delivery(&consumer.memory) };

    let report = run(consumer.worker.refuse(delivery, "no such field".into()));

    assert_eq!((report.totals.dead, report.totals.retried), (1, 0));
    assert_eq!((consumer.kept.lock().unwrap().len(), consumer.pauses().len()), (11, 11));
    assert_eq!(consumer.memory.dead(), ["points-award no key: no such field"]);
}

#[test]
fn a_dead_letter_without_a_proof_waits_for_another_try() {
    let consumer = Consumer::with_dead_letters(Memory::default(), timed_out);

    let report = consumer.fail_as_poison(delivered(3));

    assert_eq!((report.totals.dead, report.totals.parked), (0, 1));
    assert_eq!(consumer.memory.parked()[1..], ["Retry None after 3 attempts for 8s: 0 rows matched, not 1"]);
}

#[test]
fn a_dead_delivery_that_cannot_be_recorded_waits_for_another_try() {
    let consumer = Consumer::new(Memory::failing([Fault::Fails(Step::RecordDead, contended())]));

    let report = consumer.fail_as_poison(delivered(3));

    assert_eq!((report.totals.dead, report.totals.parked), (0, 1));
}

/// The message may exceed the server's packet limit, and break the handler's connection on every attempt.
#[test]
fn a_stuck_delivery_that_is_too_large_to_park_is_dead_lettered() {
    let faults = std::iter::repeat_with(unavailable_store).take(12).chain([too_large(Step::Park)]);
    let consumer = Consumer::new(Memory::failing(faults));

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!((report.totals.applied, report.totals.dead), (0, 1));
    assert_eq!(consumer.memory.dead(), ["points-award k: the store is unavailable: down"]);
}

#[test]
fn deliveries_that_stay_with_their_broker_are_not_parked_and_an_outage_is_noticed_all_the_same() {
    for (answer, rests) in [(StoreError::Unavailable("down".into()), true), (contended(), false)] {
        let faults = std::iter::repeat_with(unavailable_store)
            .take(12)
            .chain([Fault::Fails(Step::ReadMarker, answer)]);
        let consumer = Consumer::new(Memory::failing(faults));
        let message = Message { source: STAYING.into(), ..Message::default() };

        let report = consumer.deliver_message(message, operation("k", 1), Award(Ok(())), false);

        assert_eq!((report.totals.applied, report.totals.parked), (1, 0));
        assert_eq!(consumer.log().contains(&"rest".into()), rests);
    }
}
