//! In ordered mode, the events behind a postponed event resume when it no longer waits.

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids, sweeping};
use consign_core::ports::OutboxStore;
use consign_store::PayloadColumn;
use consign_store::outbox::ordered::blockers::{BlockerCause, find_blockers};

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    followers_resume_when_their_blocker_is_discarded_deleted_or_due,
    events_with_a_reason_to_wait_are_not_written,
    followers_are_found_behind_a_page_of_scheduled_events,
    a_minimal_table_postpones_followers_briefly,
    a_blocker_is_named,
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
        let outbox = site.outbox().await;

        for follower in [None, Some("shipped")] {
            let [blocker] = find_blockers(&outbox, None, follower).await.unwrap().try_into().unwrap();
            assert_eq!((blocker.event_id.as_str(), blocker.cause), ("failed", BlockerCause::Failing));
            assert_eq!(blocker.followers, ["paid", "shipped"]);
        }
        assert!(find_blockers(&outbox, None, Some("first")).await.unwrap().is_empty());
    }
}
