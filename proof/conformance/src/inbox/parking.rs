//! Tests for parking: a failed delivery waits in the database for a retry and does not block its queue.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{
    DeadDelivery, FollowerSearch, InboxStore, NEVER_DUE, ParkDelivery, ParkReason, ParkedDelivery, Parking,
};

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
        aggregate: None,
        delay: Duration::ZERO,
    }
}

async fn park<F: InboxFixture>(fixture: &F, delivery: &ParkDelivery<'_>) {
    fixture.store().park(delivery).await.expect("the park succeeds");
}

fn bodies(due: &[ParkedDelivery]) -> Vec<Bytes> {
    due.iter().map(|delivery| delivery.message.body.clone()).collect()
}

async fn due<F: InboxFixture>(fixture: &F, consumer: &str) -> Vec<ParkedDelivery> {
    fixture.store().due(consumer, 10, LEASE).await.expect("due deliveries can be read")
}

async fn unpark<F: InboxFixture>(fixture: &F, delivery: &ParkedDelivery) -> bool {
    fixture.store().unpark(&[delivery.id], &delivery.lease_token).await.expect("the unpark succeeds") == 1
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
    park(&fixture, &parked(&message)).await;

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
    assert_eq!(fixture.store().unpark(&[delivery.id], "another token").await, Ok(0));
    assert!(unpark(&fixture, delivery).await);
    assert!(!unpark(&fixture, delivery).await, "the delivery is already removed");
}

pub async fn a_parked_delivery_waits_for_its_time_and_its_consumer<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let now = message("now");
    let later = message("later");
    park(&fixture, &parked(&now)).await;
    park(&fixture, &ParkDelivery { delay: LATER, ..parked(&later) }).await;
    park(&fixture, &ParkDelivery { consumer: "sms", ..parked(&later) }).await;

    assert_eq!(bodies(&due(&fixture, CONSUMER).await), ["now"]);
    assert_eq!(bodies(&due(&fixture, "sms").await), ["later"]);
    assert_eq!(store.due(CONSUMER, 0, LEASE).await.expect("a limit of 0 is valid").len(), 0);
}

/// Parking a message again updates its existing row and releases its lease.
pub async fn parking_again_replaces_and_ends_the_lease<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let message = message("again");
    park(&fixture, &parked(&message)).await;
    let first = due(&fixture, CONSUMER).await.remove(0);

    let again = ParkDelivery { attempts: 5, reason: ParkReason::Requeued, ..parked(&message) };
    park(&fixture, &again).await;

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
    let refund = typed("refund", "Refund");
    let copy = typed("copy", "Refund");
    let held = typed("held", "Refund");
    park(&fixture, &ParkDelivery { delay: Duration::ZERO, ..unhandled(&held) }).await;
    assert_eq!(due(&fixture, UNHANDLED).await.len(), 1, "the message is now leased");
    for message in [&refund, &copy, &typed("other case", "refund"), &message("no type")] {
        park(&fixture, &unhandled(message)).await;
    }
    let types = ["Charge".to_owned(), "Refund".to_owned()];

    store.adopt(UNHANDLED, CONSUMER, &[]).await.expect("an empty type list is valid");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0);
    park(&fixture, &parked(&copy)).await;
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

fn parked_step(message: &Message, reason: ParkReason, version: i64) -> ParkDelivery<'_> {
    ParkDelivery { reason, step: Some(("order:42", version)), ..parked(message) }
}

fn step(version: i64) -> Operation {
    let guard = Guard { aggregate: "order:42".into(), step: Step::Sequential { version, first: 1 } };
    Operation { guard: Some(guard), ..award(&format!("42/{version}"), version) }
}

/// An early version is parked and acknowledged, and becomes due once the preceding version is applied.
pub async fn an_early_step_waits_for_the_step_before_it<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let receipts = ReceiptLog::default();
    let early = process(&store, &receipts, &step(2), &Award(20)).await.expect_err("too early");
    assert!(matches!(early.error, ProcessError::Gap { expected: 1, .. }), "{:?}", early.error);
    let template = message("");
    let gap = ParkDelivery { delay: LATER, ..parked_step(&template, ParkReason::Gap, 2) };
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
    park(&fixture, &parked_step(&message, ParkReason::Gap, 2)).await;

    let found = due(&fixture, CONSUMER).await;

    let [delivery] = &found[..] else { panic!("{found:?}") };
    assert!(delivery.overdue);
}

/// A version that is parked for a retry is not missing, so later versions keep waiting.
pub async fn a_step_is_not_overdue_while_the_one_before_it_waits_for_its_next_try<F: InboxFixture>(
    kind: F::Kind,
) {
    let fixture = F::fresh(kind).await;
    let first = message("first");
    let second = message("second");
    let held = ParkDelivery { delay: LATER, ..parked_step(&first, ParkReason::Held, 1) };
    let gap = parked_step(&second, ParkReason::Gap, 2);
    park(&fixture, &held).await;
    park(&fixture, &gap).await;

    let waiting = due(&fixture, CONSUMER).await;
    park(&fixture, &gap).await;
    park(&fixture, &ParkDelivery { delay: Duration::ZERO, ..held }).await;
    let both = due(&fixture, CONSUMER).await;
    let first =
        both.iter().find(|delivery| delivery.reason == ParkReason::Held).expect("the held delivery is due");
    assert!(unpark(&fixture, first).await);
    park(&fixture, &gap).await;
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
    let store = fixture.store();
    let kept = message("kept");
    let held = message("held");
    park(&fixture, &parked(&kept)).await;
    park(&fixture, &ParkDelivery { delay: LATER, ..parked(&message("later")) }).await;
    let leased = due(&fixture, CONSUMER).await.remove(0);
    store.give_back(leased.id, "another token").await.expect("a wrong token is not an error");
    assert_eq!(due(&fixture, CONSUMER).await.len(), 0, "a wrong token must not end the lease");

    store.give_back(leased.id, &leased.lease_token).await.expect("the lease is released");
    let again = due(&fixture, CONSUMER).await;
    let waits = ParkDelivery { reason: ParkReason::Held, delay: LATER, ..parked(&held) };
    park(&fixture, &waits).await;
    assert_eq!(store.release(CONSUMER).await, Ok(false));
    let released = due(&fixture, CONSUMER).await;

    assert_eq!((bodies(&again), bodies(&released)), (vec!["kept".into()], vec!["held".into()]));
}

fn of_aggregate<'a>(message: &'a Message, aggregate: &'a str, reason: ParkReason) -> ParkDelivery<'a> {
    ParkDelivery { reason, aggregate: Some(aggregate), delay: LATER, ..parked(message) }
}

/// Returns the aggregate of each holder, and whether it is leased, in the order of their ids.
async fn holders<F: InboxFixture>(fixture: &F, aggregates: &[&str]) -> Vec<(String, bool)> {
    let mut holders =
        fixture.store().holders(&[CONSUMER.into()], aggregates).await.expect("the holders can be read");
    let held = fixture
        .store()
        .held_aggregates(&[CONSUMER.into()], aggregates)
        .await
        .expect("the holders can be read");
    assert_eq!(BTreeSet::from_iter(&held), holders.iter().map(|holder| &holder.aggregate).collect());
    holders.sort_by_key(|holder| holder.id);
    holders.into_iter().map(|holder| (holder.aggregate, holder.is_leased)).collect()
}

/// Leases the deliveries of the aggregate `a` whose turn has come. With `searches_all`, it does not name the aggregate.
async fn in_turn<F: InboxFixture>(fixture: &F, searches_all: bool, limit: u32) -> Vec<ParkedDelivery> {
    let named = ["a".to_owned()];
    let aggregates = (!searches_all).then_some(&named[..]);
    let search = FollowerSearch { consumer: CONSUMER, consumers: &[CONSUMER.into()], aggregates };
    fixture.store().followers_in_turn(search, limit, LEASE).await.expect("the followers can be read")
}

pub async fn a_dead_letter_holds_back_its_aggregate<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let [first, second] = ["first", "second"].map(message);
    let failed = of_aggregate(&first, "a", ParkReason::Retry);
    let follower = ParkDelivery { delay: NEVER_DUE, ..of_aggregate(&second, "a", ParkReason::Behind) };
    let store = fixture.store();
    store
        .park_all(&[ParkDelivery { delay: Duration::ZERO, ..failed }, follower])
        .await
        .expect("both can be parked");
    let retried = due(&fixture, CONSUMER).await;

    let business_key = failed.business_key;
    let dead = DeadDelivery {
        consumer: CONSUMER,
        business_key,
        message: &first,
        reason: "no",
        aggregate: Some("a"),
    };
    store.record_dead(&dead).await.expect("the dead letter can be stored");

    assert!(!unpark(&fixture, &retried[0]).await, "the lease has ended");
    assert_eq!((due(&fixture, CONSUMER).await.len(), in_turn(&fixture, true, 9).await.len()), (0, 0));
    assert_eq!(holders(&fixture, &["a"]).await, [("a".into(), false)]);
}

pub async fn only_a_parked_delivery_of_the_same_consumer_and_aggregate_holds_the_order<F: InboxFixture>(
    kind: F::Kind,
) {
    let fixture = F::fresh(kind).await;
    let [failed, behind, held, other, guarded] =
        ["failed", "behind", "held", "other", "guarded"].map(message);
    park(&fixture, &of_aggregate(&failed, "a", ParkReason::Retry)).await;
    park(&fixture, &of_aggregate(&behind, "a", ParkReason::Behind)).await;
    park(&fixture, &of_aggregate(&held, "b", ParkReason::Held)).await;
    park(&fixture, &ParkDelivery { consumer: "sms", ..of_aggregate(&other, "c", ParkReason::Retry) }).await;
    park(&fixture, &parked_step(&guarded, ParkReason::Retry, 2)).await;

    assert_eq!(holders(&fixture, &["a", "b"]).await, [("a".into(), false), ("b".into(), false)]);
    assert_eq!(holders(&fixture, &["A", "a ", "c", "order:42"]).await, []);
}

/// The deliveries behind a failed one are leased in order once it is gone, and by one process at a time.
pub async fn waiting_deliveries_are_leased_in_order_after_the_failed_one<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let [first, second, third, fourth] = ["first", "second", "third", "fourth"].map(message);
    let failed = of_aggregate(&first, "a", ParkReason::Retry);
    park(&fixture, &failed).await;
    // Parking a delivery again must not change its place.
    for message in [&second, &third, &fourth, &second] {
        park(&fixture, &of_aggregate(message, "a", ParkReason::Behind)).await;
    }
    assert_eq!(in_turn(&fixture, true, 9).await.len(), 0, "the failed delivery is not due");

    park(&fixture, &ParkDelivery { delay: Duration::ZERO, ..failed }).await;
    let retried = due(&fixture, CONSUMER).await;
    assert_eq!(bodies(&retried), ["first"]);
    assert_eq!(in_turn(&fixture, false, 9).await.len(), 0, "the failed delivery is being retried");
    assert!(unpark(&fixture, &retried[0]).await);

    let next = in_turn(&fixture, false, 2).await;
    assert_eq!(bodies(&next), ["second", "third"]);
    assert_eq!(holders(&fixture, &["a"]).await, [true, true, false].map(|leased| ("a".to_owned(), leased)));
    assert_eq!(in_turn(&fixture, true, 9).await.len(), 0, "earlier deliveries are leased");
    for delivery in &next {
        assert!(unpark(&fixture, delivery).await);
    }
    assert_eq!(bodies(&in_turn(&fixture, true, 9).await), ["fourth"]);
}
