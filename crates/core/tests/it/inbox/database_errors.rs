//! Errors that look like an outage or a schema error: the other deliveries show whether one message causes them.

use consign_core::consumer::ConsumerTotals;
use consign_core::delivery::Message;
use consign_core::inbox::HandlerError;
use consign_core::ports::StoreError;

use super::memory::{Award, Fault, Memory, Step};
use super::operation;
use super::worker::{Consumer, STAYING, delivered, unavailable_store};
use crate::harness::seconds;

const ERRORS: [fn(String) -> StoreError; 3] =
    [StoreError::Unavailable, StoreError::Schema, StoreError::Contended];

fn failing(error: fn(String) -> StoreError) -> Award {
    Award(Err(HandlerError::Store(error("no".into()))))
}

/// Processes one batch, in which only the key `bad` fails.
fn batch(consumer: &Consumer, keys: &[&str], error: fn(String) -> StoreError) -> ConsumerTotals {
    let handler = |key| if key == "bad" { failing(error) } else { Award(Ok(())) };
    consumer.deliver_all(keys.iter().map(|&key| (operation(key, 1), handler(key))))
}

/// Fails the key `bad` on its last attempt, and returns the parked and dead counts.
fn last_attempt(consumer: &Consumer, error: fn(String) -> StoreError) -> (u64, u64) {
    let totals = consumer.deliver_message(delivered(3), operation("bad", 1), failing(error), false).totals;
    (totals.parked, totals.dead)
}

#[test]
fn a_delivery_that_fails_before_and_after_a_success_becomes_a_dead_letter() {
    for error in ERRORS {
        let consumer = Consumer::new(Memory::answering());

        let first = batch(&consumer, &["a", "bad", "b"], error);

        assert_eq!((first.applied, first.parked), (2, 1));
        assert_eq!(last_attempt(&consumer, error), (0, 1));
        let reason = "points-award bad: the database rejects this message and accepts others: no";
        assert_eq!(consumer.memory.dead(), [reason]);
    }
}

#[test]
fn a_success_just_before_the_first_failure_does_not_disprove_an_outage() {
    for error in ERRORS {
        let consumer = Consumer::new(Memory::answering());
        batch(&consumer, &["a", "bad"], error);

        assert_eq!([(); 3].map(|()| last_attempt(&consumer, error)), [(1, 0); 3]);

        batch(&consumer, &["b"], error);
        assert_eq!(last_attempt(&consumer, error), (0, 1));
    }
}

#[test]
fn an_outage_dead_letters_no_delivery_of_an_ordered_group() {
    let mut consumer = Consumer::new(Memory::answering());
    consumer.worker.surroundings.pauses_max = 5;
    let message = Message { source: STAYING.into(), ..delivered(3) };

    let report = consumer.deliver_message(message, operation("bad", 1), failing(ERRORS[0]), false);

    assert_eq!((report.totals.dead, consumer.pauses().len()), (0, 6));
}

fn consumer_with_a_clock(faults: impl IntoIterator<Item = Fault>) -> Consumer {
    let mut consumer = Consumer::new(Memory::failing(faults));
    consumer.worker.surroundings.pauses_take_time = true;
    consumer
}

#[test]
fn a_stuck_delivery_is_parked_with_its_error_after_twenty_seconds() {
    let consumer = consumer_with_a_clock([]);

    let totals = consumer.deliver(operation("k", 1), failing(StoreError::Contended)).totals;

    assert_eq!((totals.parked, totals.dead), (1, 0));
    assert_eq!(consumer.pauses(), [2, 4, 8, 6].map(seconds));
    assert_eq!(consumer.memory.parked(), ["Retry None after 0 attempts for 32s: the store is contended: no"]);
}

#[test]
fn a_delivery_that_waited_for_the_end_of_an_outage_is_applied_without_being_parked() {
    let down = Fault::Fails(Step::ReadMarker, StoreError::Unavailable("down".into()));
    // Each retry reads the markers first, and so does the probe before the fifth try.
    let consumer =
        consumer_with_a_clock(std::iter::once(unavailable_store()).chain(std::iter::repeat_n(down, 5)));

    let totals = consumer.deliver(operation("k", 1), Award(Ok(()))).totals;

    assert_eq!((totals.applied, totals.parked, consumer.pauses().len()), (1, 0, 5));
}
