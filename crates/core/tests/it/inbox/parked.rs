//! Parked deliveries and their leases, and deliveries that must never be parked.

use std::sync::Arc;

use consign_core::consumer::{AnyReceipt, ConsumerTotals, Wait};
use consign_core::delivery::{Delivery, Message};
use consign_core::inbox::Unit;
use consign_core::ports::{ParkReason, ParkedDelivery, StoreError};

use super::memory::{Award, Fault, Handle, Memory, Step};
use super::worker::{Consumer, START, STAYING};
use super::{operation, refused};
use crate::harness::seconds;

fn parked(memory: &Memory) -> (Delivery<AnyReceipt<Handle, Memory>>, Wait) {
    let parked = ParkedDelivery {
        id: 1,
        lease_token: "token".into(),
        reason: ParkReason::Gap,
        overdue: true,
        age: seconds(0),
        message: Message { id: Some("e1".into()), ..Message::default() },
    };
    AnyReceipt::from_parked(Arc::new(memory.clone()), parked, START.plus(seconds(10)))
}

/// Processes a parked delivery `late` seconds into its ten-second lease.
fn process_parked(memory: &Memory, late: u64, handler: Award) -> ConsumerTotals {
    let consumer = Consumer::new(memory.clone());
    consumer.pass(seconds(late));
    let unit = Unit { delivery: parked(memory).0, operation: operation("k", 1), handler };
    let totals = consumer.process_batch(vec![unit], false).totals;
    assert!(!consumer.halted(), "{:?}", consumer.log());
    totals
}

#[test]
fn a_parked_delivery_keeps_its_message_and_what_is_known_of_its_wait() {
    let (delivery, wait) = parked(&Memory::default());

    assert_eq!(delivery.message.id.as_deref(), Some("e1"));
    assert_eq!(wait, Wait { reason: ParkReason::Gap, overdue: true });
}

#[test]
fn a_parked_delivery_that_cannot_be_removed_comes_again() {
    let memory = Memory::failing([Fault::Fails(Step::Unpark, StoreError::Unavailable("down".into()))]);

    let totals = process_parked(&memory, 9, Award(Ok(())));

    assert_eq!((totals.applied, totals.receipts_lost), (1, 1));
}

#[test]
fn parking_a_delivery_again_loses_no_receipt() {
    let memory = Memory::failing([Fault::Fails(Step::Unpark, StoreError::Mismatch("no lease".into()))]);

    let totals = process_parked(&memory, 1, refused());

    assert_eq!((totals.parked, totals.receipts_lost), (1, 0));
}

#[test]
fn a_failed_ordered_delivery_returns_to_the_broker_and_is_never_parked() {
    let consumer = Consumer::new(Memory::default());
    let message = Message { source: STAYING.into(), ..Message::default() };

    let totals = consumer.deliver_message(message, operation("k", 1), refused(), false).totals;

    assert_eq!((totals.retried, totals.parked), (1, 0));
    assert_eq!(consumer.memory.steps().last(), Some(&Step::Retry));
    assert!(!consumer.memory.steps().contains(&Step::Park));
    assert!(!consumer.halted(), "{:?}", consumer.log());
}

/// A parked delivery has left the broker, so it is parked again even if the broker orders its deliveries.
#[test]
fn a_parked_delivery_is_removed_within_its_lease_when_it_is_applied_or_parked_again() {
    for (late, handler, expected) in [(9, Award(Ok(())), (1, 0, 0)), (1, refused(), (0, 0, 1))] {
        let memory = Memory::default();

        let totals = process_parked(&memory, late, handler);

        assert_eq!((totals.applied, totals.retried, totals.parked), expected);
        assert_eq!(memory.steps().last(), Some(&Step::Unpark), "{expected:?}");
    }
}

/// The store leases such a delivery again, so processing the expired lease too would loop forever.
#[test]
fn a_parked_delivery_that_waited_longer_than_its_lease_is_left_to_its_next_one() {
    let memory = Memory::default();

    let totals = process_parked(&memory, 10, Award(Ok(())));

    assert_eq!(totals, ConsumerTotals { batches: 1, ..ConsumerTotals::default() });
    assert!(memory.steps().is_empty(), "{:?}", memory.steps());
}

#[test]
fn only_failing_retries_are_paced() {
    let consumer = Consumer::new(Memory::default());
    let retry = |keys: std::ops::Range<u32>, handler: fn() -> Award| {
        for key in keys {
            let delivery = parked(&consumer.memory).0;
            let unit = Unit { delivery, operation: operation(&key.to_string(), 1), handler: handler() };
            consumer.process_batch(vec![unit], false);
        }
        consumer.worker.next_retry_at()
    };
    consumer.deliver_all((0..400).map(|key| (operation(&key.to_string(), 1), refused())));

    assert_eq!(retry(0..400, || Award(Ok(()))), None);
    assert_eq!(retry(400..500, refused), None, "a short burst is allowed");
    assert_eq!(retry(500..800, refused), Some(START.plus(seconds(1))));
    consumer.pass(seconds(4));
    assert_eq!(consumer.worker.next_retry_at(), None);
}
