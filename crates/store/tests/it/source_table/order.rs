//! Ordered mode on a source table.

use std::time::Duration;

use consign_conformance::store::settlement::sent;
use consign_core::relay::{DeadHead, Order};
use consign_store::SourceOutbox;

use super::{HOUR, assert_idle, insert, relay_of, site, states, table};
use crate::append_only::{end_lease, names, send, settle, take};
use crate::site::{Place, Site};

on_every_database!(
    a_failed_event_holds_back_its_aggregate_across_a_takeover,
    a_row_that_cannot_be_read_holds_back_its_aggregate,
    a_corrected_dead_letter_keeps_its_place,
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
