//! How the worker and the offset tracker treat the records of a log. The simulator covers commits and rebalances.

use consign_core::consumer::AnyReceipt;
use consign_core::delivery::{Message, PARTITION_HEADER, Position};
use consign_core::inbox::Unit;
use consign_core::offsets::{Intake, Offsets};
use consign_core::time::Monotonic;

use super::memory::{Award, Memory};
use super::worker::{Consumer, delivered};
use super::{delivery, operation};
use crate::harness::{confirmed, seconds};

#[test]
fn a_stale_delivery_is_dropped_before_its_transaction() {
    let consumer = Consumer::new(Memory::default());
    let units = [("revoked", true), ("kept", false)].map(|(key, stale)| {
        let mut delivery = delivery(&consumer.memory);
        delivery.receipt.stale = stale;
        Unit {
            delivery: AnyReceipt::from_broker(delivery),
            operation: operation(key, 1),
            handler: Award(Ok(())),
        }
    });

    let totals = consumer.process_batch(units.into(), false).totals;

    assert_eq!((totals.applied, totals.receipts_lost), (1, 1));
}

#[test]
fn a_dead_letter_keeps_the_key_and_headers_and_names_the_position() {
    let consumer = Consumer::with_dead_letters(Memory::default(), confirmed);
    let headers = vec![(PARTITION_HEADER.into(), "9".into()), ("trace".into(), "t1".into())];
    let mut message = Message { headers, source: "orders".into(), ..delivered(3) };
    message.set_record(Some("user-7".into()), Position::new(2, 40));

    consumer.fail_as_poison(message);

    let event = consumer.kept.lock().unwrap().remove(0).event;
    let headers: Vec<_> = event.headers.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(event.aggregate.id.as_deref(), Some("user-7"));
    assert_eq!(headers[..3], ["trace=t1", "consign-dead-partition=2", "consign-dead-offset=40"]);
    assert_eq!(headers[4], "consign-dead-source=orders");
}

#[test]
fn pauses_retries_and_revocations_wait_for_their_conditions() {
    let at = |second| Monotonic::new(seconds(second));
    let mut offsets = Offsets::new(1, 100);
    offsets.assign(0, None);
    offsets.receive(Position::new(0, 7), 1, ());
    assert_eq!([offsets.intake(at(0)), offsets.intake(at(1))], [Intake::Wait, Intake::Pause]);

    let (ticket, (), again) = offsets.take(at(1)).unwrap();
    offsets.retry(ticket, at(3)).unwrap();
    assert!(!again && offsets.take(at(2)).is_none() && !offsets.is_finished(0));
    let (ticket, (), again) = offsets.take(at(3)).unwrap();
    assert!(again && !offsets.is_revoking());
    assert_eq!((offsets.commits(), offsets.commits()), (vec![Position::new(0, 7)], vec![]));

    offsets.revoke(0);
    assert!(offsets.is_revoking() && offsets.is_stale(&ticket));
    offsets.finish(ticket).unwrap();
    assert!(!offsets.is_revoking() && offsets.is_finished(0));
    assert_eq!((offsets.intake(at(3)), offsets.release(0)), (Intake::Read, Some(Position::new(0, 8))));
}
