//! In ordered mode, the events behind a postponed event resume when it no longer waits.

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids, sweeping};
use consign_core::event::EventId;
use consign_core::failure::FailureReason;
use consign_core::ports::OutboxStore;
use consign_core::relay::{DeadHead, Order};
use consign_store::PayloadColumn;
use consign_store::outbox::ordered::blockers::{BlockerCause, BlockerState, Turn, find_blockers, find_turns};

use crate::lanes::claim_with_quotas;
use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    followers_resume_when_their_blocker_is_discarded_deleted_or_due,
    events_with_a_reason_to_wait_are_not_written,
    followers_are_found_behind_a_page_of_scheduled_events,
    a_minimal_table_postpones_followers_briefly,
    the_followers_of_a_dead_letter_are_written_once_and_resume_however_it_ends,
    a_crowd_of_followers_is_postponed_together_and_hides_no_newer_event,
    a_blocker_is_named,
    a_follower_names_the_event_that_it_waits_behind,
    only_its_own_failure_makes_a_blocker_failing,
);

const DAY_MILLIS: i64 = 86_400_000;

/// Inserts an event with a backoff until tomorrow, and lets a claim postpone two later events of its aggregate.
async fn block(site: &Site) {
    let [failed, paid, shipped] = ["failed", "paid", "shipped"].map(|id| OrderedRow::new(id, "1"));
    site.append(&[OrderedRow { attempts: 1, ..failed.due_in_millis(DAY_MILLIS) }, paid, shipped], 0, false)
        .await;
    assert_eq!(claim(&site.outbox().await.ordered(BLOCK), 9).await.deferred, 2);
}

/// Sweeps twice as a new relay, and returns the ids that it then claims.
async fn resume(site: &Site) -> String {
    let outbox = site.outbox().await.ordered(BLOCK);
    for _ in 0..2 {
        outbox.sweep(sweeping(9, std::time::Duration::ZERO)).await.unwrap();
    }
    ids(&claim(&outbox, 9).await).join(" ")
}

async fn followers_resume_when_their_blocker_is_discarded_deleted_or_due(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    for (change, claimed) in [
        ("UPDATE outbox_event SET status = 'DISCARDED'", "paid shipped"),
        ("DELETE FROM outbox_event", "paid shipped"),
        ("UPDATE outbox_event SET available_at = '2020-01-01', attempts = 0", "failed paid shipped"),
    ] {
        site.run("DELETE FROM outbox_event").await;
        block(&site).await;
        // An earlier failure, whose backoff had ended, does not hide a follower.
        site.update("attempts = 1, last_outcome = 'retry', last_error = 'nack' WHERE event_id = 'shipped'")
            .await;

        site.run(&format!("{change} WHERE event_id = 'failed'")).await;

        assert_eq!(resume(&site).await, claimed, "{change}");
    }
}

async fn events_with_a_reason_to_wait_are_not_written(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    block(&site).await;
    let outbox = site.outbox().await.ordered(BLOCK);
    outbox.sweep(sweeping(9, std::time::Duration::ZERO)).await.unwrap();
    assert_eq!(claim(&outbox, 9).await.deferred, 0, "the blocker still waits");

    site.update(&format!("available_at = {} WHERE event_id = 'shipped'", site.at(2 * DAY_MILLIS))).await;
    site.run("DELETE FROM outbox_event WHERE event_id = 'failed'").await;

    assert_eq!(resume(&site).await, "paid");
}

async fn followers_are_found_behind_a_page_of_scheduled_events(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    block(&site).await;
    let others = crate::ordered::rows(2, 2100).into_iter().map(|row| row.due_in_millis(DAY_MILLIS / 2));
    site.append(&others.collect::<Vec<_>>(), 3, false).await;

    site.run("DELETE FROM outbox_event WHERE event_id = 'failed'").await;

    assert_eq!(resume(&site).await, "paid shipped");
}

async fn the_followers_of_a_dead_letter_are_written_once_and_resume_however_it_ends(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let postponed = format!("SELECT COUNT(*) FROM outbox_event WHERE available_at > {}", site.at(3_000_000));
    // A relay with HTTP destinations has quotas, and wakes only the first follower.
    let sweep_and_claim = async |has_quotas: bool| {
        let outbox = site.outbox().await.ordered(BLOCK);
        let order = Order::PerAggregate { dead: BLOCK.dead };
        assert_eq!(
            outbox.outbox().wake_except(&[], order).await.unwrap(),
            None,
            "a relay's start wakes nothing"
        );
        if has_quotas {
            assert_eq!(claim_with_quotas(&outbox, &[], &[]).await, "");
        }
        outbox.sweep(sweeping(9, std::time::Duration::ZERO)).await.unwrap();
        let left = site.number(&postponed).await;
        let claimed = if has_quotas {
            claim_with_quotas(&outbox, &[], &[]).await
        } else {
            ids(&claim(&outbox, 9).await).join(" ")
        };
        (left, claimed)
    };

    for (has_quotas, change) in [
        (false, "UPDATE outbox_event SET status = 'DISCARDED'"),
        (true, "UPDATE outbox_event SET status = 'SENT'"),
        (false, "UPDATE outbox_event SET lease_token = '00000000000000000000000000000001'"),
        (true, "DELETE FROM outbox_event"),
    ] {
        site.run("DELETE FROM outbox_event").await;
        let [dead, paid, shipped] = ["dead", "paid", "shipped"].map(|id| OrderedRow::new(id, "1"));
        site.append(&[dead.status("DEAD"), paid, shipped], 0, false).await;
        assert_eq!(claim(&site.outbox().await.ordered(BLOCK), 9).await.deferred, 2);
        assert_eq!(sweep_and_claim(has_quotas).await, (2, String::new()), "{change}");

        site.run(&format!("{change} WHERE event_id = 'dead'")).await;

        assert_eq!(sweep_and_claim(has_quotas).await.1, "paid shipped", "{change}");
    }
}

async fn a_crowd_of_followers_is_postponed_together_and_hides_no_newer_event(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    site.append(&[OrderedRow::new("dead", "1").status("DEAD")], 0, false).await;
    let followers = crate::ordered::rows(1, 2_500).into_iter().map(|row| row.due_in_millis(-60_000));
    site.append(&followers.collect::<Vec<_>>(), 1, false).await;
    site.update(&format!("available_at = {} WHERE event_id = '1-00100'", site.at(DAY_MILLIS))).await;
    site.append(&[OrderedRow::new("healthy", "2")], 2_501, false).await;
    let outbox = site.outbox().await.ordered(BLOCK);

    let [first, second, third] = [claim(&outbox, 9).await, claim(&outbox, 9).await, claim(&outbox, 9).await];

    assert_eq!((first.deferred, ids(&second)), (2_000, vec!["healthy"]));
    assert_eq!(
        first.deferred + second.deferred + third.deferred,
        2_499,
        "the scheduled event is not written"
    );
}

async fn a_minimal_table_postpones_followers_briefly(place: Place) {
    let site = Site::contract(place).await;

    block(&site).await;

    let later = format!("SELECT event_id FROM outbox_event WHERE available_at > {}", site.at(31_000));
    assert_eq!(site.lines(&later).await, ["failed"]);
}

async fn a_blocker_is_named(place: Place) {
    for site in [Site::ordered(place, PayloadColumn::Json).await, Site::contract(place).await] {
        block(&site).await;
        let harmless =
            [OrderedRow::new("first", "2"), OrderedRow::new("last", "2").due_in_millis(DAY_MILLIS)];
        site.append(&harmless, 3, false).await;
        // A table without a sequence is ordered by this time.
        site.update("created_at = '2026-01-01 00:00:00.000003' WHERE event_id = 'first'").await;
        let outbox = site.outbox().await;

        let [blocker] = find_blockers(&outbox, None).await.unwrap().try_into().unwrap();
        assert_eq!((blocker.event_id.as_str(), blocker.cause), ("failed", BlockerCause::Failing));
        assert_eq!(blocker.followers, ["paid", "shipped"]);
        let order = Order::PerAggregate { dead: DeadHead::Block };
        let turns = find_turns(&outbox, None, order, &["failed", "shipped", "first"]).await.unwrap();
        assert_eq!(turns.keys().collect::<Vec<_>>(), ["shipped"]);
    }
}

async fn a_follower_names_the_event_that_it_waits_behind(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    block(&site).await;
    let outbox = site.outbox().await;
    assert!(outbox.can_retry(&EventId::stored("failed")).await.unwrap());
    assert!(!outbox.can_retry(&EventId::stored("shipped")).await.unwrap());

    let failing = BlockerState::Waiting(BlockerCause::Failing);
    for (change, dead, expected) in [
        ("status = 'NEW' WHERE event_id = 'failed'", DeadHead::Block, Some(("failed", failing))),
        ("status = 'DEAD' WHERE event_id = 'failed'", DeadHead::Block, Some(("failed", BlockerState::Dead))),
        ("status = 'DEAD' WHERE event_id = 'failed'", DeadHead::Skip, Some(("paid", BlockerState::Ready))),
        ("status = 'SENDING' WHERE event_id = 'paid'", DeadHead::Skip, Some(("paid", BlockerState::Sending))),
        ("status = 'SENT' WHERE event_id <> 'shipped'", DeadHead::Block, None),
    ] {
        site.update(change).await;

        let turns = find_turns(&outbox, None, Order::PerAggregate { dead }, &["shipped"]).await.unwrap();

        let found = match &turns["shipped"] {
            Turn::Behind { event_id, state, .. } => Some((event_id.as_str(), *state)),
            Turn::Next => None,
        };
        assert_eq!(found, expected, "{change}");
    }
}

async fn only_its_own_failure_makes_a_blocker_failing(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    block(&site).await;
    let outbox = site.outbox().await;
    site.update("last_outcome = 'retry' WHERE event_id = 'failed'").await;
    let failure =
        |attempts: u32, error: FailureReason<'_>| format!("attempts = {attempts}, last_error = '{error}'");

    for (change, expected) in [
        (failure(1, FailureReason::HandlerFailed("500")), Some(BlockerCause::Failing)),
        (failure(1, FailureReason::HandlerFailed("429")), Some(BlockerCause::AwaitsDestination)),
        (failure(1, FailureReason::DestinationUnavailable("refused")), Some(BlockerCause::AwaitsDestination)),
        (failure(0, FailureReason::Other("refused")), Some(BlockerCause::AwaitsDestination)),
        // A claim has taken the row as a postponed follower, so it is still due in the future.
        ("status = 'SENDING', attempts = 1, last_error = NULL".into(), None),
    ] {
        site.update(&format!("{change} WHERE event_id = 'failed'")).await;

        let blockers = find_blockers(&outbox, None).await.unwrap();

        assert_eq!(blockers.first().map(|blocker| blocker.cause), expected, "{change}");
    }
}
