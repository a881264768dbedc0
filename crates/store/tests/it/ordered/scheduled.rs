//! An event that its producer has scheduled for later holds back no other event.

use std::time::Duration;

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids, settle, sweeping};
use consign_conformance::store::settlement::sent;
use consign_core::ports::OutboxStore;
use consign_store::PayloadColumn;
use consign_store::outbox::ordered::blockers::{BlockerCause, find_blockers};

use super::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    a_scheduled_event_is_passed_and_then_waits_for_the_event_in_flight,
    a_backoff_a_postponement_and_a_fast_clock_are_no_schedule,
    a_table_that_cannot_tell_a_schedule_from_a_backoff_keeps_blocking,
    events_that_an_earlier_version_postponed_behind_a_schedule_resume,
);
on_every_server!(
    a_claim_that_passes_a_scheduled_event_needs_its_lock,
    an_event_that_becomes_due_between_two_claims_is_never_in_flight_with_another,
);

const HOUR_MILLIS: i64 = 3_600_000;

/// Appends the events of one aggregate. Those whose id begins with `later` are scheduled.
async fn append(site: &Site, events: &str) {
    let row = |id: &str| {
        let row = OrderedRow::new(id, "1");
        if id.starts_with("later") { row.due_in_millis(HOUR_MILLIS) } else { row }
    };
    site.append(&events.split(' ').map(row).collect::<Vec<_>>(), 0, false).await;
}

async fn a_scheduled_event_is_passed_and_then_waits_for_the_event_in_flight(place: Place) {
    // The second table lacks the index on aggregates.
    let unindexed = Site::empty(place).await;
    unindexed.schema(PayloadColumn::Json).await.apply().await.unwrap();
    for site in [Site::ordered(place, PayloadColumn::Json).await, unindexed] {
        append(&site, "later1 later2 later3 later4 paid later5 shipped").await;
        let outbox = site.outbox().await.ordered(BLOCK);
        assert!(find_blockers(outbox.outbox(), None).await.unwrap().is_empty());

        let in_flight = claim(&outbox, 9).await;
        assert_eq!(ids(&in_flight), ["paid", "shipped"]);

        site.update(&format!("available_at = {} WHERE event_id IN ('later2', 'later5')", site.at(-1000)))
            .await;
        assert!(claim(&outbox, 9).await.claims.is_empty());
        settle(&outbox, in_flight.claims.into_iter().map(sent).collect()).await;
        assert_eq!(ids(&claim(&outbox, 9).await), ["later2", "later5"]);
    }
}

async fn a_backoff_a_postponement_and_a_fast_clock_are_no_schedule(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let outbox = site.outbox().await.ordered(BLOCK);
    let clock = |skew: i64| {
        format!("created_at = {}, available_at = {}", site.at(HOUR_MILLIS - skew), site.at(HOUR_MILLIS))
    };
    let changes =
        ["attempts = 1", "last_outcome = 'released'", "consign_delay = 0", &clock(0), &clock(5_000)];
    for change in changes {
        site.run("DELETE FROM outbox_event").await;
        append(&site, "later paid").await;
        site.update(&format!("{change} WHERE event_id = 'later'")).await;

        let claimed = claim(&outbox, 9).await;

        assert_eq!((claimed.claims.len(), claimed.deferred), (0, 1), "{change}");
    }
}

async fn a_table_that_cannot_tell_a_schedule_from_a_backoff_keeps_blocking(place: Place) {
    let site = Site::contract(place).await;
    append(&site, "later paid").await;
    let outbox = site.outbox().await.ordered(BLOCK);

    assert!(claim(&outbox, 9).await.claims.is_empty());

    let [blocker] = find_blockers(outbox.outbox(), None).await.unwrap().try_into().unwrap();
    assert_eq!((blocker.event_id.as_str(), blocker.cause), ("later", BlockerCause::NotDue));
}

async fn events_that_an_earlier_version_postponed_behind_a_schedule_resume(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    append(&site, "later paid").await;
    let mark = "available_at = '2037-01-01', locked_until = '2037-01-01', consign_delay = 0";
    site.update(&format!("{mark} WHERE event_id = 'paid'")).await;
    let outbox = site.outbox().await.ordered(BLOCK);

    outbox.sweep(sweeping(9, Duration::ZERO)).await.unwrap();

    assert_eq!(ids(&claim(&outbox, 9).await), ["paid"]);
}

async fn a_claim_that_passes_a_scheduled_event_needs_its_lock(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    append(&site, "later paid").await;
    let outbox = site.outbox().await.ordered(BLOCK);
    // This is the uncommitted claim of a relay that has found the event due.
    let rival = site.hold("UPDATE outbox_event SET status = 'SENDING' WHERE event_id = 'later'").await;

    assert!(claim(&outbox, 9).await.claims.is_empty());

    rival.release().await;
    assert_eq!(ids(&claim(&outbox, 9).await), ["paid"]);
}

/// Relays claim without a pause while the scheduled events become due, one after the other.
async fn an_event_that_becomes_due_between_two_claims_is_never_in_flight_with_another(place: Place) {
    const AGGREGATES: u32 = 150;
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let relay = async || site.outbox().await.ordered(BLOCK);
    let (one, other) = (relay().await, relay().await);
    for number in 0..AGGREGATES {
        let row = |name: &str| OrderedRow::new(format!("{name}-{number}"), number.to_string());
        site.append(&[row("later").due_in_millis(i64::from(number % 15)), row("paid")], 0, false).await;
        let claims = async |outbox| {
            // One row at a time, so that any second SENDING row comes from a second claim.
            for _ in 0..2 {
                claim(outbox, 1).await;
            }
        };

        tokio::join!(claims(&one), claims(&other));

        assert!(site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENDING'").await <= 1);
        site.run("DELETE FROM outbox_event").await;
    }
}
