//! An event's age does not include the delay that its producer asked for.

use std::time::Duration;

use consign_conformance::store::request::{claim, ids, settle, sweeping};
use consign_conformance::store::settlement::retry;
use consign_core::ports::OutboxStore;
use consign_core::relay::failures::recall::RecallKind;
use consign_core::relay::{BEHIND, DeadHead, Order};
use consign_core::settle::Settled;
use consign_store::outbox::relay::recall::Recaller;

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    the_age_starts_when_the_event_first_became_due,
    waiting_behind_another_event_is_not_a_delay,
    each_postponed_event_gets_its_own_delay,
    a_recall_takes_the_next_events_of_one_destination,
    a_recovery_wakes_only_the_events_that_wait_for_it,
    a_recovery_wakes_more_than_one_page_of_events_with_the_same_due_time,
);

const HOUR: Duration = Duration::from_hours(1);
const MARK: &str = " (waits for a successful call to a)";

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

async fn each_postponed_event_gets_its_own_delay(place: Place) {
    let site = Site::migrated(place).await;
    let outbox = site.outbox().await;
    // A lost lease sends the batch to the slow path.
    for is_lease_lost in [false, true] {
        site.run("DELETE FROM outbox_event").await;
        site.insert_all(&["1", "2", "3", "4", "5"]).await;
        let mut claims = claim(&outbox, 5).await.claims;
        claims.sort_by_key(|claim| claim.event().id.to_string());
        if is_lease_lost {
            site.update("lease_token = NULL WHERE event_id = '5'").await;
        }
        let releases = claims.into_iter().zip([3, 1, 3, 2, 4]);

        let results = settle(&outbox, releases.map(|(it, n)| it.release(n * HOUR, "slow")).collect()).await;

        let last = if is_lease_lost { Settled::Fenced } else { Settled::Applied };
        assert_eq!(results, [[Settled::Applied; 4].as_slice(), &[last]].concat());
        let fifth: &[&str] = if is_lease_lost { &[] } else { &["5"] };
        for (delay, expected) in [(1, &["2"][..]), (2, &["4"]), (3, &["1", "3"]), (4, fifth)] {
            let released = format!(
                "SELECT event_id FROM outbox_event WHERE status = 'NEW' AND attempts = 0 AND last_error = 'slow'
                 AND ROUND({} / 3600000.0) = {delay} ORDER BY event_id",
                site.millis_until("available_at")
            );
            assert_eq!(site.lines(&released).await, expected, "due in {delay} hours");
        }
    }
}

async fn a_recall_takes_the_next_events_of_one_destination(place: Place) {
    let site = Site::migrated(place).await;
    for (id, reason, seconds) in
        [("early", MARK, 270), ("late", MARK, 280), ("other", " (waits for a successful call to b)", 290)]
    {
        site.insert(id).await;
        let due = site.at(seconds * 1000);
        site.update(&format!("available_at = {due}, last_error = '{reason}' WHERE event_id = '{id}'")).await;
    }
    let outbox = site.outbox().await;

    let recaller = Recaller::new(&outbox, Order::Pipelined);
    let early = |rows_max, except: &[&str]| RecallKind::Early {
        rows_max,
        except: except.iter().map(|&it| it.into()).collect(),
    };
    site.update("event_type = 'Mail'").await;

    assert_eq!(recaller.recall(MARK, &early(9, &["Mail"])).await, Ok(0));
    for (limit, id) in [(1, "early"), (9, "late")] {
        assert_eq!(recaller.recall(MARK, &early(limit, &["mail", "Paid"])).await, Ok(1));
        assert_eq!(ids(&claim(&outbox, 9).await), [id]);
    }
    assert_eq!(recaller.recall(MARK, &early(9, &[])).await, Ok(0));
}

async fn a_recovery_wakes_only_the_events_that_wait_for_it(place: Place) {
    let site = Site::migrated(place).await;
    let marked = format!("'503{MARK}'");
    let rows = [
        ("older", "Paid", marked.as_str(), 290),
        ("newer", "Paid", &marked, 280),
        ("follower", "Paid", &format!("'{BEHIND}'"), 285),
        ("elsewhere", "Paid", "'503 (waits for a successful call to ab)'", 270),
        ("retry-after", "Paid", "'503'", 270),
        ("scheduled", "Paid", "NULL", 270),
    ];
    for (id, event_type, error, seconds) in rows {
        site.insert(id).await;
        let due = site.at(seconds * 1000);
        let values = format!("event_type = '{event_type}', available_at = {due}, last_error = {error}");
        site.update(&format!("{values} WHERE event_id = '{id}'")).await;
    }
    let outbox = site.outbox().await;
    let recaller = Recaller::new(&outbox, Order::PerAggregate { dead: DeadHead::Block });

    assert_eq!(recaller.recall(MARK, &RecallKind::Recovery).await, Ok(3));
    // SQLite's times have no microseconds.
    if place != Place::File {
        assert_eq!(ids(&claim(&outbox, 9).await), ["older", "newer", "follower"]);
    }
    assert_eq!(recaller.recall(MARK, &RecallKind::Recovery).await, Ok(0));
}

async fn a_recovery_wakes_more_than_one_page_of_events_with_the_same_due_time(place: Place) {
    let site = Site::migrated(place).await;
    let now = site.at(0);
    let rows: Vec<_> = (0..5_100).map(|id| format!("('e{id}', 'a', 'Paid', '{{}}', {now}, {now})")).collect();
    let columns = "event_id, aggregate_id, event_type, payload, available_at, created_at";
    site.run(&format!("INSERT INTO outbox_event ({columns}) VALUES {}", rows.join(", "))).await;
    site.update(&format!("available_at = {}, last_error = '503{MARK}'", site.at(290_000))).await;
    let recaller = Recaller::new(&site.outbox().await, Order::Pipelined);

    assert_eq!(recaller.recall(MARK, &RecallKind::Recovery).await, Ok(5_100));
}
