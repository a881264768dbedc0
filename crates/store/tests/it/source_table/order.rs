//! Ordered mode on a source table.

use std::time::Duration;

use consign_conformance::store::request::sweeping;
use consign_conformance::store::settlement::sent;
use consign_conformance::waiting::eventually;
use consign_core::ports::OutboxStore;
use consign_core::relay::{DeadHead, Order};
use consign_store::SourceOutbox;
use consign_store::outbox::ordered::blockers::{Turn, find_turns};

use super::{HOUR, assert_idle, insert, relay_of, site, states, table};
use crate::append_only::{end_lease, names, send, settle, take};
use crate::site::{Place, Site};

on_every_database!(
    a_failed_event_holds_back_its_aggregate_across_a_takeover,
    a_row_that_cannot_be_read_holds_back_its_aggregate,
    a_scheduled_row_is_named_and_blocks_until_it_is_deleted,
    a_corrected_dead_letter_keeps_its_place,
    rows_behind_a_dead_letter_get_no_copy_and_are_counted,
    rows_that_are_reset_behind_a_dead_letter_follow_their_sequence,
    a_failed_row_that_changes_its_aggregate_is_not_overtaken_there,
);
on_every_server!(a_row_that_commits_behind_a_backlog_is_not_overtaken);

async fn relay(site: &Site) -> SourceOutbox {
    relay_of(site, table(), Order::PerAggregate { dead: DeadHead::Block }).await
}

async fn make_due(site: &Site) {
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
}

async fn a_failed_event_holds_back_its_aggregate_across_a_takeover(place: Place) {
    let site = site(place).await;
    let old = relay(&site).await;
    insert(&site, "a9").await;
    settle(&old, take(&old, 9).await.into_iter().map(|claim| claim.release(HOUR, "later"))).await;
    insert(&site, "a5 b1 a1").await;
    end_lease(&site).await;
    let new = relay(&site).await;

    assert_eq!(send(&new, 9).await, "b1*");

    assert_idle(&new).await;
    make_due(&site).await;
    assert_eq!(send(&new, 9).await, "a9*");
    assert_eq!(send(&new, 9).await, "a5*a1*");
    assert_eq!(states(&site).await, ["done"; 4]);
}

async fn a_row_that_cannot_be_read_holds_back_its_aggregate(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a1 a2 b1 a3").await;
    site.run(&format!("UPDATE jobs SET kind = '{}' WHERE id = 'a2'", "x".repeat(256))).await;

    let mut first: Vec<_> = take(&relay, 9).await;
    first.sort_by_key(|claim| claim.event().id.clone());
    assert_eq!(names(&first), "a1b1");

    settle(&relay, first.into_iter().map(sent)).await;
    site.run("UPDATE consign_passed_by SET retry_at = '2037-01-01'").await;
    insert(&site, "a4 b2").await;
    assert_eq!(send(&relay, 9).await, "b2");
    site.run("UPDATE jobs SET kind = 'T'; UPDATE consign_passed_by SET retry_at = '2020-01-01'").await;
    assert_eq!(send(&relay, 9).await, "a2*a3a4");
}

/// The due time of a source table may be the backoff of its former poller.
async fn a_scheduled_row_is_named_and_blocks_until_it_is_deleted(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a1 a2 b1").await;
    site.run("UPDATE jobs SET due_at = '2037-01-01' WHERE id = 'a1'").await;
    assert_eq!(send(&relay, 9).await, "b1");

    let order = consign_core::relay::Order::PerAggregate { dead: consign_core::relay::DeadHead::Block };
    let found = find_turns(relay.outbox(), Some(&table()), order, &["a2"]).await.unwrap();
    assert!(matches!(&found["a2"], Turn::Behind { event_id, .. } if event_id == "a1"), "{found:?}");

    site.run("DELETE FROM jobs WHERE id = 'a1'").await;
    assert_eq!(send(&relay, 9).await, "a2");
}

async fn a_corrected_dead_letter_keeps_its_place(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a1 a2").await;
    let [first, second] = take(&relay, 9).await.try_into().unwrap();
    settle(&relay, [first.dead("bad"), second.release(Duration::ZERO, "behind")]).await;
    assert_idle(&relay).await;
    make_due(&site).await;

    site.run("UPDATE jobs SET state = 'open' WHERE id = 'a1'").await;

    assert!(send(&relay, 9).await.starts_with("a1"));
}

/// Publishes one event at a time until `events` are sent, and returns their ids.
async fn send_all(relay: &SourceOutbox, events: usize) -> String {
    let mut published = Vec::new();
    while published.len() < events {
        published.push(send(relay, 1).await.replace('*', ""));
    }
    published.join(" ")
}

async fn make_dead_letter(site: &Site, relay: &SourceOutbox, id: &str) {
    insert(site, id).await;
    settle(relay, take(relay, 9).await.into_iter().map(|claim| claim.dead("bad"))).await;
}

async fn rows_behind_a_dead_letter_get_no_copy_and_are_counted(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    make_dead_letter(&site, &relay, "a1").await;
    make_dead_letter(&site, &relay, "c1").await;
    insert(&site, "a2 a3 a4 b1").await;

    assert_eq!(send(&relay, 9).await, "b1");

    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 2);
    let blocked = relay.ordered().unwrap().order_status().await.unwrap().blocked;
    let blocked: Vec<_> = blocked.iter().map(|it| (it.aggregate_id.as_str(), it.dead, it.waiting)).collect();
    assert_eq!(blocked, [("a", 1, 3)]);
    site.run("DELETE FROM jobs WHERE id IN ('a2', 'a3')").await;
    site.run("UPDATE outbox_event SET status = 'DISCARDED'").await;
    assert_eq!(send(&relay, 9).await, "a4");
}

async fn rows_that_are_reset_behind_a_dead_letter_follow_their_sequence(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    insert(&site, "a1 a2").await;
    assert_eq!(send_all(&relay, 2).await, "a1 a2");
    make_dead_letter(&site, &relay, "a3").await;
    insert(&site, "a4 a5").await;
    assert_idle(&relay).await;

    site.run("UPDATE jobs SET state = 'open', done_at = NULL").await;

    // A running pass may still copy the last rows, which then wait behind the dead letter until a sweep wakes them.
    let sweeps = eventually(HOUR / 60, || async {
        relay.ordered().unwrap().sweep(sweeping(9, Duration::ZERO)).await.unwrap();
        site.number("SELECT COUNT(*) FROM jobs WHERE state = 'open'").await == 0
    });
    let (published, ()) = tokio::join!(send_all(&relay, 5), sweeps);
    assert_eq!(published, "a1 a2 a3 a4 a5");
}

async fn a_failed_row_that_changes_its_aggregate_is_not_overtaken_there(place: Place) {
    // Without due times, only the copies make the leader search for earlier rows.
    let mut table = table();
    table.available_at = None;
    for (failed, later, expected) in [("a1 b2", "a3 b4", "a1 b2 a3 b4"), ("a1", "b2", "a1 b2")] {
        let site = site(place).await;
        let relay = relay_of(&site, table.clone(), Order::PerAggregate { dead: DeadHead::Block }).await;
        insert(&site, failed).await;
        settle(&relay, take(&relay, 9).await.into_iter().map(|claim| claim.release(HOUR, "later"))).await;
        insert(&site, later).await;
        site.run("UPDATE jobs SET owner = 'b'").await;

        site.run("UPDATE outbox_event SET available_at = '2020-01-01' WHERE event_id = 'b2'").await;
        assert_idle(&relay).await;
        make_due(&site).await;

        assert_eq!(send_all(&relay, expected.split(' ').count()).await, expected);
    }
}

async fn a_row_that_commits_behind_a_backlog_is_not_overtaken(place: Place) {
    let site = site(place).await;
    let relay = relay(&site).await;
    let late = site.hold("INSERT INTO jobs (id, place, owner) VALUES ('a1', -1, 'a')").await;
    insert(&site, "b1 b2 b3").await;
    let mut published = send(&relay, 2).await;

    late.commit().await;
    insert(&site, "a2").await;

    while published.len() < "a1a2b1b2b3".len() {
        published += &send(&relay, 2).await;
    }
    assert!(published.find("a1") < published.find("a2"), "{published}");
}
