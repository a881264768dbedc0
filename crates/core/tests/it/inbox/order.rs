//! The order of an aggregate's deliveries while one of them fails.

use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::{AnyReceipt, ConsumerTotals, DeadLetters, OrderScope, aggregate_of};
use consign_core::delivery::{Delivery, KEY_HEADER, Message};
use consign_core::filter::Hint;
use consign_core::guard::{Guard, Step as GuardStep, Transitions};
use consign_core::inbox::Unit;
use consign_core::operation::Operation;
use consign_core::ports::{Holder, ParkReason, ParkedDelivery, StoreError};

use super::memory::{Award, Fault, Handle, Memory, Step};
use super::worker::{Consumer, START, unavailable_store};
use super::{operation, refused};
use crate::harness::seconds;

type TestUnit = Unit<AnyReceipt<Handle, Memory>, Award>;

fn with_headers(headers: &[(&str, &str)]) -> Message {
    let headers = headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    Message { headers, ..Message::default() }
}

/// Returns a delivery whose aggregate is the first letter of `key`. A key that starts with `-` has none.
fn healthy(consumer: &Consumer, key: &str) -> TestUnit {
    let message = with_headers(&[("consign-aggregate-id", key[..1].trim_matches('-'))]);
    let delivery = AnyReceipt::from_broker(Delivery { message, receipt: consumer.memory.receipt() });
    Unit { delivery, operation: operation(key, 1), handler: Award(Ok(())) }
}

fn failing(consumer: &Consumer, key: &str) -> TestUnit {
    Unit { handler: refused(), ..healthy(consumer, key) }
}

const ROW: i64 = 9;

/// Turns a delivery into one that was parked `age` ago.
fn leased(consumer: &Consumer, unit: TestUnit, reason: ParkReason, age: Duration) -> TestUnit {
    let message = unit.delivery.message;
    let row = ParkedDelivery { id: ROW, lease_token: "t".into(), reason, overdue: true, age, message };
    let (delivery, _) =
        AnyReceipt::from_parked(Arc::new(consumer.memory.clone()), row, START.plus(seconds(10)));
    Unit { delivery, operation: unit.operation, handler: unit.handler }
}

fn with_bare_key(mut unit: TestUnit) -> TestUnit {
    unit.delivery.message = with_headers(&[(KEY_HEADER, "k")]);
    unit
}

fn held(consumer: &Consumer) -> Vec<String> {
    consumer.memory.with_holders(|rows| rows.iter().map(|holder| holder.aggregate.clone()).collect())
}

fn process(consumer: &Consumer, units: impl Into<Vec<TestUnit>>) -> ConsumerTotals {
    consumer.process_batch(units.into(), false).totals
}

fn parkings(consumer: &Consumer) -> Vec<String> {
    consumer.log().iter().filter_map(|line| line.strip_prefix("parking: ")).map(str::to_owned).collect()
}

fn reads(consumer: &Consumer) -> usize {
    consumer.memory.count(&Step::ReadHolders)
}

#[test]
fn later_deliveries_of_the_aggregate_are_parked_without_an_attempt_and_others_go_on() {
    for hint in [Hint::Unknown, Hint::Repeat] {
        let it = &Consumer::over(Memory::default(), DeadLetters::Table, hint);

        process(it, [healthy(it, "a1"), failing(it, "a2"), healthy(it, "b1"), healthy(it, "a3")]);
        process(it, [healthy(it, "a4"), healthy(it, "b2")]);

        assert_eq!(it.memory.effects(), ["a1", "b1", "b2"]);
        assert_eq!(
            parkings(it),
            ["Retry after 1 attempts", "Behind after 0 attempts", "Behind after 0 attempts"]
        );
    }
}

#[test]
fn a_healthy_batch_needs_one_read_and_deliveries_without_an_aggregate_need_none() {
    let it = &Consumer::new(Memory::default());

    process(it, [failing(it, "-1"), healthy(it, "-2")]);
    assert_eq!((it.memory.effects(), reads(it)), (vec!["-2".to_owned()], 0));

    let totals = process(it, ["a1", "b1", "a2"].map(|key| healthy(it, key)));
    assert_eq!((totals.applied, reads(it)), (3, 1));
}

#[test]
fn a_delivery_that_is_kept_in_memory_is_not_overtaken() {
    let down = || StoreError::Unavailable("down".into());
    for fault in [unavailable_store(), Fault::Fails(Step::ReadHolders, down()), Fault::CommitLost] {
        let it = &Consumer::new(Memory::failing([fault]));

        let totals = process(it, ["a1", "a2", "a3"].map(|key| healthy(it, key)));

        assert_eq!((totals.parked, it.pauses().len()), (0, 1));
        assert_eq!(it.memory.effects(), ["a1", "a2", "a3"]);
    }
}

#[test]
fn a_follower_is_not_parked_ahead_of_a_delivery_whose_parking_has_failed() {
    let it =
        &Consumer::new(Memory::failing([Fault::Fails(Step::Park, StoreError::Unavailable("down".into()))]));

    process(it, [failing(it, "a1"), healthy(it, "a2")]);

    assert_eq!(it.memory.effects(), [""; 0]);
    assert_eq!(parkings(it), ["Retry after 1 attempts", "Retry after 1 attempts", "Behind after 0 attempts"]);
}

#[test]
fn a_delivery_that_a_guard_refuses_holds_back_nothing() {
    let it = &Consumer::new(Memory::default());
    let allowed = Arc::new(Transitions::parse(["->paid", "paid->shipped"]).unwrap());
    let moving_to = |state: &str| {
        let step = GuardStep::Transition { to: state.into(), allowed: Arc::clone(&allowed) };
        let guard = Some(Guard { aggregate: "order:1".into(), step });
        Unit { operation: Operation { guard, ..operation(state, 1) }, ..healthy(it, "a") }
    };

    let totals = process(it, [moving_to("shipped"), moving_to("paid")]);

    assert_eq!((totals.parked, it.memory.effects()), (1, vec!["paid".to_owned()]));
}

#[test]
fn a_requeued_dead_letter_does_not_wait_for_a_later_delivery_that_fails() {
    for (reason, applied) in [(ParkReason::Requeued, 1), (ParkReason::Behind, 0)] {
        let it = &Consumer::new(Memory::default());
        process(it, [failing(it, "a2")]);

        assert_eq!(
            process(it, [leased(it, healthy(it, "a1"), reason, seconds(0))]).applied,
            applied,
            "{reason:?}"
        );
    }
}

#[test]
fn a_requeued_dead_letter_that_has_kept_its_place_waits_for_an_earlier_delivery() {
    let it = &Consumer::new(Memory::default());
    process(it, [failing(it, "a1")]);
    it.memory.with_holders(|rows| rows.push(Holder { aggregate: "a".into(), id: ROW, is_leased: true }));

    assert_eq!(process(it, [leased(it, healthy(it, "a2"), ParkReason::Requeued, seconds(0))]).applied, 0);
}

/// Fails the delivery from `unit` in its last attempt, after a success of another one. Returns what it then holds back.
fn held_by_dead_letter(it: &Consumer, unit: impl Fn() -> TestUnit) -> Vec<String> {
    process(it, [unit()]);
    process(it, [healthy(it, "-other")]);
    it.memory.with_holders(Vec::clear);

    let mut last = unit();
    last.delivery.message.delivery_count = 100;
    assert_eq!(process(it, [leased(it, last, ParkReason::Retry, seconds(0))]).dead, 1);
    held(it)
}

#[test]
fn a_dead_letter_holds_back_its_aggregate_unless_a_guard_would_skip_it_or_it_has_only_a_key() {
    let guard = || Some(Guard { aggregate: "a".into(), step: GuardStep::ApplyIfNewer { version: 1 } });
    let [plain, guarded, keyed] = &[(); 3].map(|()| Consumer::new(Memory::default()));

    let with_guard =
        || Unit { operation: Operation { guard: guard(), ..operation("a1", 1) }, ..failing(guarded, "a1") };

    assert_eq!(held_by_dead_letter(plain, || failing(plain, "a1")), ["a"]);
    assert_eq!(held_by_dead_letter(guarded, with_guard), [""; 0]);
    assert_eq!(held_by_dead_letter(keyed, || with_bare_key(failing(keyed, "a1"))), [""; 0]);
}

#[test]
fn only_a_bare_key_is_held_back_for_a_limited_time() {
    for (scope, is_bare, minutes, is_held) in [
        (OrderScope::Aggregates, false, 1000, true),
        (OrderScope::Aggregates, true, 14, true),
        (OrderScope::Aggregates, true, 15, false),
        (OrderScope::Keys, true, 1000, true),
        (OrderScope::Nothing, false, 0, false),
    ] {
        let mut it = Consumer::new(Memory::default());
        it.worker.order.scope = scope;
        let unit = if is_bare { with_bare_key(failing(&it, "a1")) } else { failing(&it, "a1") };

        process(&it, [leased(&it, unit, ParkReason::Retry, Duration::from_mins(minutes))]);

        assert_eq!(!held(&it).is_empty(), is_held, "{scope:?}, {is_bare}, {minutes}");
    }
}

#[test]
fn a_delivery_waits_under_the_name_of_its_guard_if_an_earlier_one_has_that() {
    let it = &Consumer::new(Memory::default());
    it.memory.with_holders(|rows| rows.push(Holder { aggregate: "order:1".into(), id: 1, is_leased: false }));
    let guard = Some(Guard { aggregate: "order:1".into(), step: GuardStep::ApplyIfNewer { version: 2 } });

    process(it, [Unit { operation: Operation { guard, ..operation("a2", 1) }, ..healthy(it, "a2") }]);

    assert_eq!(held(it), ["order:1", "order:1"]);
}

#[test]
fn only_the_end_of_a_parked_delivery_frees_its_aggregate() {
    let it = &Consumer::new(Memory::default());
    let retried =
        [healthy(it, "a1"), failing(it, "b1")].map(|unit| leased(it, unit, ParkReason::Retry, seconds(0)));

    let report = it.process_batch(retried.into_iter().chain([healthy(it, "c1")]).collect(), false);

    assert_eq!(Vec::from_iter(report.freed), ["a"]);
}

#[test]
fn a_follower_that_is_too_large_to_be_parked_is_applied_instead_of_dead_lettered() {
    let it = &Consumer::new(Memory::default());
    process(it, [failing(it, "a1")]);
    // Together with the next one, and then alone.
    for _ in 0..2 {
        it.memory.fail_next(Fault::Fails(Step::Park, StoreError::Data("too large".into())));
    }

    let totals = process(it, [healthy(it, "a2"), healthy(it, "a3")]);

    assert_eq!((totals.dead, totals.parked, it.memory.effects()), (0, 1, vec!["a2".to_owned()]));
}

#[test]
fn a_missing_table_stops_nothing_and_is_not_read_for_each_batch() {
    let it = &Consumer::new(Memory::failing([Fault::Fails(
        Step::ReadHolders,
        StoreError::Schema("missing".into()),
    )]));

    for key in ["a1", "a2"] {
        assert_eq!(process(it, [healthy(it, key)]).applied, 1);
    }

    assert_eq!(reads(it), 1);
}

#[test]
fn an_aggregate_is_named_by_its_type_and_id_or_by_the_record_key() {
    let name = |headers: &[(&str, &str)]| aggregate_of(None, &with_headers(headers));
    let id = ("consign-aggregate-id", "42");

    assert_eq!(name(&[id, ("consign-aggregate-type", "order"), (KEY_HEADER, "k")]).unwrap(), "order:42");
    assert_eq!(name(&[(KEY_HEADER, "k")]).unwrap(), "k");
    assert_eq!(name(&[("consign-aggregate-type", "order")]), None);
    for unstorable in ["a\0b", &"x".repeat(256)] {
        assert!(name(&[(KEY_HEADER, unstorable)]).unwrap().starts_with("sha256:"));
    }
}
