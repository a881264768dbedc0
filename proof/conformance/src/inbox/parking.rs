//! Deliveries that wait in the database instead of in front of their queue.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{ParkDelivery, ParkReason, ParkedDelivery, Parking};

use super::InboxFixture;
use super::story::{Award, CONSUMER, Fate, Fates, USER, award, message, process, processed, with_account};

const LEASE: Duration = Duration::from_mins(1);
const LATER: Duration = Duration::from_hours(1);

fn parked(message: &Message) -> ParkDelivery<'_> {
    ParkDelivery {
        consumer: CONSUMER,
        business_key: Some("order:42:paid"),
        message,
        reason: ParkReason::Retry,
        detail: "not today",
        attempts: 2,
        step: None,
        delay: Duration::ZERO,
    }
}

async fn due<F: InboxFixture>(fixture: &F, consumer: &str) -> Vec<ParkedDelivery> {
    fixture.store().due(consumer, 10, LEASE).await.expect("due deliveries can be read")
}

async fn unpark<F: InboxFixture>(fixture: &F, delivery: &ParkedDelivery) -> bool {
    fixture.store().unpark(delivery.id, &delivery.lease_token).await.expect("it can be removed")
}

/// What comes back is the whole message, to one holder of a lease at a time; it is gone once that holder is done.
pub async fn a_parked_delivery_comes_back_whole_to_one_holder<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let message = Message {
        headers: vec![("h\u{e9}ader".into(), "\u{1f600}\r\n\"".into()), ("b".into(), String::new())],
        body: Bytes::from([0, 255, b'\n'].repeat(50_000)),
        redelivered: true,
        delivery_count: 7,
        ..message("")
    };
    fixture.store().park(&parked(&message)).await.expect("it can be parked");

    let first = due(&fixture, CONSUMER).await;
    let second = due(&fixture, CONSUMER).await;

    let [delivery] = &first[..] else { panic!("{first:?}") };
    assert!(second.is_empty(), "somebody else has it: {second:?}");
    let found = &delivery.message;
    assert_eq!((&found.id, &found.message_type), (&message.id, &message.message_type));
    assert_eq!((&found.body, &found.source), (&message.body, &message.source));
    assert_eq!(found.delivery_count, 3, "two attempts, and this one");
    assert_eq!(found.undecodable, None);
    let mut headers = found.headers.clone();
    headers.sort();
    assert_eq!(headers, [message.headers[1].clone(), message.headers[0].clone()]);
    assert_eq!(delivery.reason, ParkReason::Retry);
    assert_eq!(fixture.store().unpark(delivery.id, "another token").await, Ok(false));
    assert!(unpark(&fixture, delivery).await);
    assert!(!unpark(&fixture, delivery).await, "it is gone");
}

/// Each waits for its own time, and for its own consumer.
pub async fn a_parked_delivery_waits_for_its_time_and_its_consumer<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let (now, later) = (message("now"), message("later"));
    store.park(&parked(&now)).await.expect("it can be parked");
    store.park(&ParkDelivery { delay: LATER, ..parked(&later) }).await.expect("it can be parked");
    store.park(&ParkDelivery { consumer: "sms", ..parked(&later) }).await.expect("it can be parked");

    let bodies =
        |due: Vec<ParkedDelivery>| due.into_iter().map(|delivery| delivery.message.body).collect::<Vec<_>>();
    assert_eq!(bodies(due(&fixture, CONSUMER).await), ["now"]);
    assert_eq!(bodies(due(&fixture, "sms").await), ["later"]);
    assert_eq!(store.due(CONSUMER, 0, LEASE).await.expect("nothing is asked for").len(), 0);
}

/// The same message waits once, for its newest reason, and the lease of whoever held it ends.
pub async fn parking_again_replaces_and_ends_the_lease<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, message) = (fixture.store(), message("again"));
    store.park(&parked(&message)).await.expect("it can be parked");
    let first = due(&fixture, CONSUMER).await.remove(0);

    let again = ParkDelivery { attempts: 5, reason: ParkReason::Requeued, ..parked(&message) };
    store.park(&again).await.expect("it can be parked again");

    assert!(!unpark(&fixture, &first).await, "the lease has ended");
    let found = due(&fixture, CONSUMER).await;
    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert_eq!((delivery.reason, delivery.message.delivery_count), (ParkReason::Requeued, 6));
}

/// What no consumer of a process takes waits for one that does: only its types, nobody else's leases, no copies.
pub async fn strays_go_to_the_consumer_that_takes_their_type<F: InboxFixture>(kind: F::Kind) {
    const STRAYS: &str = "bus/billing";
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let typed = |body, event_type: &str| Message { message_type: Some(event_type.into()), ..message(body) };
    let stray = |message| ParkDelivery { consumer: STRAYS, attempts: 0, delay: LATER, ..parked(message) };
    let (refund, copy, held) = (typed("refund", "Refund"), typed("copy", "Refund"), typed("held", "Refund"));
    store.park(&ParkDelivery { delay: Duration::ZERO, ..stray(&held) }).await.expect("it can be parked");
    assert_eq!(due(&fixture, STRAYS).await.len(), 1, "somebody leases it");
    for message in [&refund, &copy, &typed("other case", "refund"), &message("no type")] {
        store.park(&stray(message)).await.expect("it can be parked");
    }
    let types = ["Charge".to_owned(), "Refund".to_owned()];

    store.adopt(STRAYS, CONSUMER, &[]).await.expect("no type asks for nothing");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0);
    store.park(&parked(&copy)).await.expect("it can be parked");
    store.adopt(STRAYS, CONSUMER, &types).await.expect("strays can be adopted");

    let found = due(&fixture, CONSUMER).await;
    let bodies: BTreeSet<_> = found.iter().map(|delivery| &delivery.message.body[..]).collect();
    assert_eq!(
        bodies,
        BTreeSet::from([&b"copy"[..], b"refund"]),
        "the copy that waited already, and the stray"
    );
    for delivery in &found {
        assert!(unpark(&fixture, delivery).await);
    }
    store.adopt(STRAYS, CONSUMER, &types).await.expect("strays can be adopted");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 1, "the stray whose copy is gone");
}

fn step(version: i64) -> Operation {
    let guard = Guard { aggregate: "order:42".into(), step: Step::Sequential { version, first: 1 } };
    Operation { guard: Some(guard), ..award(&format!("42/{version}"), version) }
}

/// A step that came early is acknowledged once it is parked, and comes out as soon as the step before it was applied.
pub async fn an_early_step_waits_for_the_step_before_it<F: InboxFixture>(kind: F::Kind) {
    let fixture = with_account::<F>(kind).await;
    let (store, fates) = (fixture.store(), Fates::default());
    let early = process(&store, &fates, &step(2), &Award(20)).await.expect_err("too early");
    assert!(matches!(early.error, ProcessError::Gap { expected: 1, .. }), "{:?}", early.error);
    let template = message("");
    let gap = ParkDelivery {
        reason: ParkReason::Gap,
        step: Some(("order:42", 2)),
        delay: LATER,
        ..parked(&template)
    };
    assert!(matches!(early.park(&store, gap).await, Ok(Ok(()))));
    assert_eq!(fates.all(), [Fate::Acknowledged]);
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0, "the step before it is missing");

    assert_eq!(processed(&store, &step(1), &Award(1)).await, Processed::Applied);

    let found = due(&fixture, CONSUMER).await;
    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert_eq!((delivery.reason, delivery.overdue), (ParkReason::Gap, false));
    assert_eq!(processed(&store, &step(2), &Award(20)).await, Processed::Applied);
    assert!(unpark(&fixture, delivery).await);
    assert_eq!(fixture.points(USER).await, 21);
}

/// The wait for a gap has an end, and whoever gets the delivery then can tell.
pub async fn a_step_that_waited_too_long_is_overdue<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let message = message("");
    let gap = ParkDelivery { reason: ParkReason::Gap, step: Some(("order:42", 2)), ..parked(&message) };
    fixture.store().park(&gap).await.expect("it can be parked");

    let found = due(&fixture, CONSUMER).await;

    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert!(delivery.overdue);
}

/// A step is not missing while it waits for its next try: those behind it wait on.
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
    store.park(&held).await.expect("it can be parked");
    store.park(&gap).await.expect("it can be parked");

    let waiting = due(&fixture, CONSUMER).await;
    store.park(&gap).await.expect("it can be parked again");
    store.park(&ParkDelivery { delay: Duration::ZERO, ..held }).await.expect("it can be parked again");
    let both = due(&fixture, CONSUMER).await;
    let first = both.iter().find(|delivery| delivery.reason == ParkReason::Held).expect("it is due");
    assert!(unpark(&fixture, first).await);
    store.park(&gap).await.expect("it can be parked again");
    let missing = due(&fixture, CONSUMER).await;

    let overdue = |due: &[ParkedDelivery]| -> Vec<_> {
        due.iter()
            .filter(|delivery| delivery.reason == ParkReason::Gap)
            .map(|delivery| delivery.overdue)
            .collect()
    };
    assert_eq!([waiting, both, missing].map(|due| overdue(&due)), [[false], [false], [true]]);
}

/// What nobody processed is there for others before its lease ends, and what is held before its time.
pub async fn what_is_given_back_or_released_is_due_at_once<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let (store, kept, held) = (fixture.store(), message("kept"), message("held"));
    store.park(&parked(&kept)).await.expect("it can be parked");
    store.park(&ParkDelivery { delay: LATER, ..parked(&message("later")) }).await.expect("it can be parked");
    let leased = due(&fixture, CONSUMER).await.remove(0);
    store.give_back(leased.id, "another token").await.expect("it can be asked");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0, "the lease is another's");

    store.give_back(leased.id, &leased.lease_token).await.expect("it can be given back");
    let again = due(&fixture, CONSUMER).await;
    let waits = ParkDelivery { reason: ParkReason::Held, delay: LATER, ..parked(&held) };
    store.park(&waits).await.expect("it can be parked");
    assert_eq!(store.release(CONSUMER).await, Ok(false));
    let released = due(&fixture, CONSUMER).await;

    let bodies = |due: &[ParkedDelivery]| -> Vec<_> {
        due.iter().map(|delivery| delivery.message.body.clone()).collect()
    };
    assert_eq!((bodies(&again), bodies(&released)), (vec!["kept".into()], vec!["held".into()]));
}
