//! An event's age does not include the delay that its producer asked for.

use std::time::Duration;

use consign_conformance::store::request::{claim, ids, settle, sweeping};
use consign_conformance::store::settlement::retry;
use consign_core::ports::OutboxStore;
use consign_store::internal::Surplus;

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    the_age_starts_when_the_event_first_became_due,
    waiting_behind_another_event_is_not_a_delay,
    a_recall_takes_the_last_events_of_one_destination,
);

const HOUR: Duration = Duration::from_hours(1);

/// An event that was created a day ago, and has been due for an hour.
async fn insert_delayed(site: &Site, id: &str) {
    site.insert(id).await;
    let created = site.ago(24 * HOUR);
    let due = site.ago(HOUR);
    site.update(&format!("created_at = {created}, available_at = {due} WHERE event_id = '{id}'")).await;
}

fn hours(age: Duration) -> u64 {
    (age + HOUR / 2).as_secs() / HOUR.as_secs()
}

/// `laravel/framework#29185`.
async fn the_age_starts_when_the_event_first_became_due(place: Place) {
    let site = Site::migrated(place).await;
    for first_end in ["retry", "release", "sweep"] {
        site.run("DELETE FROM outbox_event").await;
        insert_delayed(&site, "e").await;
        let outbox = site.outbox().await;
        for attempt in 1..=3 {
            let pending = outbox.oldest_pending().await.unwrap().unwrap();
            let claimed =
                if attempt == 2 { claim(&outbox.ordered(BLOCK), 1).await } else { claim(&outbox, 1).await };
            let [claim] = claimed.claims.try_into().unwrap();

            let ages = [pending, claim.since_due(), claim.age()].map(hours);

            assert_eq!(ages, [1, 1, 24], "attempt {attempt} after a {first_end}");
            match first_end {
                "retry" => drop(settle(&outbox, vec![retry(claim, HOUR)]).await),
                "release" => drop(settle(&outbox, vec![claim.release(HOUR, "later")]).await),
                _ => {
                    site.update("locked_until = NULL").await;
                    outbox.sweep(sweeping(1, HOUR)).await.unwrap();
                }
            }
            site.update(&format!("available_at = {}", site.at(-1000))).await;
        }
    }
}

async fn waiting_behind_another_event_is_not_a_delay(place: Place) {
    let site = Site::migrated(place).await;
    insert_delayed(&site, "head").await;
    insert_delayed(&site, "next").await;
    site.update("status = 'DEAD' WHERE event_id = 'head'").await;
    let outbox = site.outbox().await;
    assert_eq!(claim(&outbox.ordered(BLOCK), 2).await.deferred, 1);

    site.update(&format!("available_at = {}", site.at(-1000))).await;

    assert_eq!(outbox.oldest_pending().await.unwrap().map(hours), Some(1));
}

async fn a_recall_takes_the_last_events_of_one_destination(place: Place) {
    let site = Site::migrated(place).await;
    for (id, reason, seconds) in
        [("early", "slow: a", 270), ("late", "slow: a", 280), ("other", "slow: b", 290)]
    {
        site.insert(id).await;
        let due = site.at(seconds * 1000);
        site.update(&format!("available_at = {due}, last_error = '{reason}' WHERE event_id = '{id}'")).await;
    }
    let outbox = site.outbox().await;

    for (limit, id) in [(1, "late"), (9, "early")] {
        assert_eq!(Surplus::of(&outbox).recall("slow: a", limit).await, Ok(1));
        assert_eq!(ids(&claim(&outbox, 9).await), [id]);
    }
    assert_eq!(Surplus::of(&outbox).recall("slow: a", 9).await, Ok(0));
}
