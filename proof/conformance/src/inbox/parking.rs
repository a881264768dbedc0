//! Tests for parking: a failed delivery waits in the database for a retry and does not block its queue.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{ParkDelivery, ParkReason, ParkedDelivery, Parking};

use super::InboxFixture;
use super::points::{
    Award, CONSUMER, ReceiptCall, ReceiptLog, USER, award, message, process, processed, with_account,
};

const LEASE: Duration = Duration::from_mins(1);
const LATER: Duration = Duration::from_hours(1);

fn parked(message: &Message) -> ParkDelivery<'_> {
    ParkDelivery {
        consumer: CONSUMER,
        business_key: Some("order:42:paid"),
        message,
        reason: ParkReason::Retry,
        detail: "handler failed",
        attempts: 2,
        step: None,
        delay: Duration::ZERO,
    }
}

async fn due<F: InboxFixture>(fixture: &F, consumer: &str) -> Vec<ParkedDelivery> {
    fixture.store().due(consumer, 10, LEASE).await.expect("due deliveries can be read")
}

async fn unpark<F: InboxFixture>(fixture: &F, delivery: &ParkedDelivery) -> bool {
    fixture.store().unpark(delivery.id, &delivery.lease_token).await.expect("the unpark succeeds")
}

/// Only the holder of the lease can remove a parked message.
pub async fn a_parked_delivery_is_returned_unchanged_to_one_lease_holder<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let message = Message {
        headers: vec![("h\u{e9}ader".into(), "\u{1f600}\r\n\"".into()), ("b".into(), String::new())],
        body: Bytes::from([0, 255, b'\n'].repeat(50_000)),
        redelivered: true,
        delivery_count: 7,
        ..message("")
    };
    fixture.store().park(&parked(&message)).await.expect("the park succeeds");

    let first = due(&fixture, CONSUMER).await;
    let second = due(&fixture, CONSUMER).await;

    let [delivery] = &first[..] else { panic!("{first:?}") };
    assert!(second.is_empty(), "a leased delivery must not be returned again: {second:?}");
    let found = &delivery.message;
    assert_eq!((&found.id, &found.message_type), (&message.id, &message.message_type));
    assert_eq!((&found.body, &found.source), (&message.body, &message.source));
    assert_eq!(found.delivery_count, 3, "two earlier attempts plus this one");
    assert_eq!(found.undecodable, None);
    let mut headers = found.headers.clone();
    headers.sort();
    assert_eq!(headers, [message.headers[1].clone(), message.headers[0].clone()]);
    assert_eq!(delivery.reason, ParkReason::Retry);
    assert_eq!(fixture.store().unpark(delivery.id, "another token").await, Ok(false));
    assert!(unpark(&fixture, delivery).await);
    assert!(!unpark(&fixture, delivery).await, "the delivery is already removed");
}

pub async fn a_parked_delivery_waits_for_its_time_and_its_consumer<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let (now, later) = (message("now"), message("later"));
    store.park(&parked(&now)).await.expect("the park succeeds");
    store.park(&ParkDelivery { delay: LATER, ..parked(&later) }).await.expect("the park succeeds");
    store.park(&ParkDelivery { consumer: "sms", ..parked(&later) }).await.expect("the park succeeds");

    let bodies =
        |due: Vec<ParkedDelivery>| due.into_iter().map(|delivery| delivery.message.body).collect::<Vec<_>>();
    assert_eq!(bodies(due(&fixture, CONSUMER).await), ["now"]);
    assert_eq!(bodies(due(&fixture, "sms").await), ["later"]);
    assert_eq!(store.due(CONSUMER, 0, LEASE).await.expect("a limit of 0 is valid").len(), 0);
}

/// Parking a message again updates its existing row and releases its lease.
pub async fn parking_again_replaces_and_ends_the_lease<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, message) = (fixture.store(), message("again"));
    store.park(&parked(&message)).await.expect("the park succeeds");
    let first = due(&fixture, CONSUMER).await.remove(0);

    let again = ParkDelivery { attempts: 5, reason: ParkReason::Requeued, ..parked(&message) };
    store.park(&again).await.expect("the park succeeds");

    assert!(!unpark(&fixture, &first).await, "the lease has ended");
    let found = due(&fixture, CONSUMER).await;
    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert_eq!((delivery.reason, delivery.message.delivery_count), (ParkReason::Requeued, 6));
}

/// A consumer adopts only messages of its own types, and skips leased ones and those it already has.
pub async fn unhandled_messages_are_adopted_by_the_consumer_of_their_type<F: InboxFixture>(kind: F::Kind) {
    const UNHANDLED: &str = "bus/billing";
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let typed = |body, event_type: &str| Message { message_type: Some(event_type.into()), ..message(body) };
    let unhandled =
        |message| ParkDelivery { consumer: UNHANDLED, attempts: 0, delay: LATER, ..parked(message) };
    let (refund, copy, held) = (typed("refund", "Refund"), typed("copy", "Refund"), typed("held", "Refund"));
    store.park(&ParkDelivery { delay: Duration::ZERO, ..unhandled(&held) }).await.expect("the park succeeds");
    assert_eq!(due(&fixture, UNHANDLED).await.len(), 1, "the message is now leased");
    for message in [&refund, &copy, &typed("other case", "refund"), &message("no type")] {
        store.park(&unhandled(message)).await.expect("the park succeeds");
    }
    let types = ["Charge".to_owned(), "Refund".to_owned()];

    store.adopt(UNHANDLED, CONSUMER, &[]).await.expect("an empty type list is valid");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0);
    store.park(&parked(&copy)).await.expect("the park succeeds");
    store.adopt(UNHANDLED, CONSUMER, &types).await.expect("the adoption succeeds");

    let found = due(&fixture, CONSUMER).await;
    let bodies: BTreeSet<_> = found.iter().map(|delivery| &delivery.message.body[..]).collect();
    assert_eq!(
        bodies,
        BTreeSet::from([&b"copy"[..], b"refund"]),
        "expected the already parked copy and the adopted message"
    );
    for delivery in &found {
        assert!(unpark(&fixture, delivery).await);
    }
    store.adopt(UNHANDLED, CONSUMER, &types).await.expect("the adoption succeeds");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 1, "the skipped duplicate can now be adopted");
}

fn step(version: i64) -> Operation {
    let guard = Guard { aggregate: "order:42".into(), step: Step::Sequential { version, first: 1 } };
    Operation { guard: Some(guard), ..award(&format!("42/{version}"), version) }
}

/// An early version is parked and acknowledged, and becomes due once the preceding version is applied.
pub async fn an_early_step_waits_for_the_step_before_it<F: InboxFixture>(kind: F::Kind) {
    let fixture = with_account::<F>(kind).await;
    let (store, receipts) = (fixture.store(), ReceiptLog::default());
    let early = process(&store, &receipts, &step(2), &Award(20)).await.expect_err("too early");
    assert!(matches!(early.error, ProcessError::Gap { expected: 1, .. }), "{:?}", early.error);
    let template = message("");
    let gap = ParkDelivery {
        reason: ParkReason::Gap,
        step: Some(("order:42", 2)),
        delay: LATER,
        ..parked(&template)
    };
    assert!(matches!(early.park(&store, gap).await, Ok(Ok(()))));
    assert_eq!(receipts.all(), [ReceiptCall::Acknowledged]);
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0, "the preceding version is still missing");

    assert_eq!(processed(&store, &step(1), &Award(1)).await, Processed::Applied);

    let found = due(&fixture, CONSUMER).await;
    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert_eq!((delivery.reason, delivery.overdue), (ParkReason::Gap, false));
    assert_eq!(processed(&store, &step(2), &Award(20)).await, Processed::Applied);
    assert!(unpark(&fixture, delivery).await);
    assert_eq!(fixture.points(USER).await, 21);
}

/// A version that is still waiting at its due time is returned with `overdue` set.
pub async fn a_step_that_waited_too_long_is_overdue<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let message = message("");
    let gap = ParkDelivery { reason: ParkReason::Gap, step: Some(("order:42", 2)), ..parked(&message) };
    fixture.store().park(&gap).await.expect("the park succeeds");

    let found = due(&fixture, CONSUMER).await;

    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert!(delivery.overdue);
}

/// A version that is parked for a retry is not missing, so later versions keep waiting.
pub async fn a_step_is_not_overdue_while_the_one_before_it_waits_for_its_next_try<F: InboxFixture>(
    kind: F::Kind,
) {
    let fixture = F::fresh(kind).await;
    let (store, first, second) = (fixture.store(), message("first"), message("second"));
    let held = ParkDelivery {
        reason: ParkReason::Held,
        step: Some(("order:42", 1)),
        delay: LATER,
        ..parked(&first)
    };
    let gap = ParkDelivery { reason: ParkReason::Gap, step: Some(("order:42", 2)), ..parked(&second) };
    store.park(&held).await.expect("the park succeeds");
    store.park(&gap).await.expect("the park succeeds");

    let waiting = due(&fixture, CONSUMER).await;
    store.park(&gap).await.expect("the park succeeds");
    store.park(&ParkDelivery { delay: Duration::ZERO, ..held }).await.expect("the park succeeds");
    let both = due(&fixture, CONSUMER).await;
    let first =
        both.iter().find(|delivery| delivery.reason == ParkReason::Held).expect("the held delivery is due");
    assert!(unpark(&fixture, first).await);
    store.park(&gap).await.expect("the park succeeds");
    let missing = due(&fixture, CONSUMER).await;

    let overdue = |due: &[ParkedDelivery]| -> Vec<_> {
        due.iter()
            .filter(|delivery| delivery.reason == ParkReason::Gap)
            .map(|delivery| delivery.overdue)
            .collect()
    };
    assert_eq!([waiting, both, missing].map(|due| overdue(&due)), [[false], [false], [true]]);
}

/// `give_back` ends a lease early, and `release` makes held deliveries due early.
pub async fn returned_and_released_deliveries_are_due_immediately<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, kept, held) = (fixture.store(), message("kept"), message("held"));
    store.park(&parked(&kept)).await.expect("the park succeeds");
    store.park(&ParkDelivery { delay: LATER, ..parked(&message("later")) }).await.expect("the park succeeds");
    let leased = due(&fixture, CONSUMER).await.remove(0);
    store.give_back(leased.id, "another token").await.expect("a wrong token is not an error");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0, "a wrong token must not end the lease");

    store.give_back(leased.id, &leased.lease_token).await.expect("the lease is released");
    let again = due(&fixture, CONSUMER).await;
    let waits = ParkDelivery { reason: ParkReason::Held, delay: LATER, ..parked(&held) };
    store.park(&waits).await.expect("the park succeeds");
    assert_eq!(store.release(CONSUMER).await, Ok(false));
    let released = due(&fixture, CONSUMER).await;

    let bodies = |due: &[ParkedDelivery]| -> Vec<_> {
        due.iter().map(|delivery| delivery.message.body.clone()).collect()
    };
    assert_eq!((bodies(&again), bodies(&released)), (vec!["kept".into()], vec!["held".into()]));
}
