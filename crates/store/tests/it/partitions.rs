//! Partition leases: a relay claims rows only from the partitions that it has last acquired.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{self, claim, ids};
use consign_conformance::waiting::{eventually, within};
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::relay::DeadHead;
use consign_store::OrderedOutbox;
use consign_store::order::OrderSettings;
use futures_util::future::join_all;

use crate::site::{Place, Site, in_parallel};

on_every_server!(
    nothing_is_claimed_before_partitions_are_held,
    two_relays_claim_only_from_their_own_partitions,
    partitions_rebalance_within_two_rounds_when_relays_join_or_leave,
    a_relay_that_leaves_does_not_deadlock_with_one_that_renews,
    a_release_that_has_failed_can_be_repeated,
    a_relay_that_has_lost_its_partitions_overtakes_no_event,
    a_killed_relays_partitions_are_taken_when_its_lease_ends,
    relays_that_start_together_make_the_partitions_once,
    missing_partition_tables_suggest_a_migration,
);

const PARTITIONS: u16 = 16;
const LONG: Duration = Duration::from_mins(1);
const PATIENCE: Duration = Duration::from_secs(20);

async fn ordered(site: &Site) -> OrderedOutbox {
    site.outbox().await.ordered(OrderSettings { partitions: PARTITIONS, dead: DeadHead::Block })
}

async fn hold(outbox: &OrderedOutbox, relay: &str) -> usize {
    outbox.hold_partitions(relay, LONG).await.expect("the query succeeds").partitions.len()
}

async fn fill(site: &Site, aggregates: u32) {
    let row = |number: u32| OrderedRow::new(number.to_string(), number.to_string());
    site.append(&(0..aggregates).map(row).collect::<Vec<_>>(), 0, true).await;
}

async fn nothing_is_claimed_before_partitions_are_held(place: Place) {
    let site = Site::migrated(place).await;
    fill(&site, 20).await;
    let outbox = ordered(&site).await;

    assert!(ids(&claim(&outbox, 100).await).is_empty());
    assert_eq!(hold(&outbox, "a").await, usize::from(PARTITIONS));
    assert_eq!(claim(&outbox, 100).await.claims.len(), 20);
}

async fn two_relays_claim_only_from_their_own_partitions(place: Place) {
    let site = Site::migrated(place).await;
    fill(&site, 200).await;
    let first = ordered(&site).await;
    let second = ordered(&site).await;
    for _ in 0..2 {
        hold(&first, "a").await;
        hold(&second, "b").await;
    }
    let holdings = first.hold_partitions("a", LONG).await.expect("the query succeeds");
    assert_eq!((holdings.partitions.len(), holdings.taken, holdings.gone, holdings.relays), (8, 0, 0, 2));

    let mine = claim(&first, 500).await;
    let theirs = claim(&second, 500).await;

    let mine: BTreeSet<_> = ids(&mine).into_iter().collect();
    let theirs: BTreeSet<_> = ids(&theirs).into_iter().collect();
    assert_eq!(mine.len() + theirs.len(), 200);
    let counts = (mine.len(), theirs.len());
    assert!(mine.is_disjoint(&theirs) && counts.0 > 50 && counts.1 > 50, "{counts:?}");
    let status = first.order_status().await.expect("a status");
    let shares: Vec<_> = status.relays.iter().map(|share| (share.relay.as_str(), share.partitions)).collect();
    assert_eq!((shares, status.free), (vec![("a", 8), ("b", 8)], 0));
}

async fn partitions_rebalance_within_two_rounds_when_relays_join_or_leave(place: Place) {
    let site = Site::migrated(place).await;
    let relays = join_all(["a", "b", "c", "d"].map(async |name| (name, ordered(&site).await))).await;
    let look = async |count: usize| {
        let mut held = Vec::new();
        for _ in 0..2 {
            held.clear();
            for (name, outbox) in &relays[..count] {
                held.push(hold(outbox, name).await);
            }
        }
        // Partitions released early in a round are taken later in it, and the earlier relays see that in the
        // next round.
        held
    };

    assert_eq!(look(2).await, [8, 8]);
    assert_eq!(look(4).await, [4, 4, 4, 4]);
    for (_, outbox) in &relays[1..] {
        outbox.release_partitions().await.expect("the relay leaves");
    }
    assert_eq!(look(1).await, [16]);
    fill(&site, 10).await;
    assert!(ids(&claim(&relays[1].1, 10).await).is_empty(), "a relay that has left must claim nothing");
}

async fn a_relay_that_leaves_does_not_deadlock_with_one_that_renews(place: Place) {
    let site = Site::migrated(place).await;
    let leaving = ordered(&site).await;
    let staying = ordered(&site).await;

    for _ in 0..30 {
        hold(&staying, "staying").await;
        hold(&leaving, "leaving").await;
        let (left, renewed) =
            tokio::join!(leaving.release_partitions(), staying.hold_partitions("staying", LONG));

        for error in [left.err(), renewed.err()].into_iter().flatten() {
            assert!(!error.to_string().to_lowercase().contains("deadlock"), "{error}");
        }
    }
}

async fn a_release_that_has_failed_can_be_repeated(place: Place) {
    let site = Site::migrated(place).await;
    fill(&site, 10).await;
    let leaving = ordered(&site).await;
    hold(&leaving, "leaving").await;
    let lock = site.hold("SELECT 1 FROM consign_partition FOR UPDATE").await;

    let first = leaving.release_partitions().await;
    lock.release().await;

    assert!(matches!(first, Err(StoreError::Contended(_))), "{first:?}");
    assert!(ids(&claim(&leaving, 10).await).is_empty(), "a relay that is leaving must claim nothing");
    leaving.release_partitions().await.expect("the relay leaves");
    assert_eq!(hold(&ordered(&site).await, "other").await, 16);
}

async fn a_relay_that_has_lost_its_partitions_overtakes_no_event(place: Place) {
    let site = Site::migrated(place).await;
    let paused = ordered(&site).await;
    let other = ordered(&site).await;
    hold(&paused, "paused").await;

    // Simulate a pause longer than the lease, during which another relay takes the partitions.
    site.run(&format!("UPDATE consign_partition SET lease_until = {}", site.at(-1000))).await;
    site.run(&format!("UPDATE consign_relay SET seen_until = {}", site.at(-1000))).await;
    assert_eq!(hold(&other, "other").await, 16);
    site.append(&[OrderedRow::new("a1", "a")], 0, true).await;
    assert_eq!(ids(&claim(&other, 100).await), ["a1"]);
    site.append(&[OrderedRow::new("a2", "a"), OrderedRow::new("b1", "b")], 1, true).await;

    assert_eq!(ids(&claim(&paused, 100).await), ["b1"]);

    // The same relay name with a different lease token does not count.
    site.run("UPDATE consign_partition SET relay = 'paused' WHERE partition_number < 15").await;
    let held = paused.hold_partitions("paused", LONG).await.expect("the query succeeds");
    assert_eq!((held.gone, held.taken), (8, 8), "the relay must take half again, with a new token");
}

async fn a_killed_relays_partitions_are_taken_when_its_lease_ends(place: Place) {
    let site = Site::migrated(place).await;
    let killed = ordered(&site).await;
    let other = ordered(&site).await;
    killed.hold_partitions("killed", Duration::from_secs(45)).await.expect("the query succeeds");

    assert_eq!(hold(&other, "other").await, 0);
    let status = other.order_status().await.expect("a status");
    assert_eq!(status.free, 0);
    // Simulate the passing of one lease duration.
    for (table, end) in [("consign_partition", "lease_until"), ("consign_relay", "seen_until")] {
        let earlier =
            format!("UPDATE {table} SET {end} = {end} - INTERVAL '45' SECOND WHERE relay = 'killed'");
        site.run(&earlier).await;
    }
    eventually(PATIENCE, || async { hold(&other, "other").await == 16 }).await;
}

async fn relays_that_start_together_make_the_partitions_once(place: Place) {
    let site = Site::migrated(place).await;
    let outboxes = join_all((0..4).map(|_| ordered(&site))).await;
    let starting = outboxes.into_iter().enumerate().map(|(number, outbox)| async move {
        let name = format!("relay-{number}");
        loop {
            match outbox.hold_partitions(&name, LONG).await {
                Ok(holdings) => return holdings,
                Err(StoreError::Contended(_)) => {}
                Err(error) => panic!("{error}"),
            }
        }
    });
    within(PATIENCE, in_parallel(starting)).await;

    assert_eq!(site.number("SELECT COUNT(*) FROM consign_partition").await, 16);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_partition WHERE relay IS NULL").await, 0);
}

async fn missing_partition_tables_suggest_a_migration(place: Place) {
    let site = Site::contract(place).await;
    let outbox = ordered(&site).await;

    let refused = outbox.hold_partitions("a", LONG).await;

    let Err(StoreError::Schema(text)) = refused else { panic!("{refused:?}") };
    assert!(text.contains("consign migrate"), "{text}");
    let without = site.outbox().await.ordered(OrderSettings { partitions: 0, dead: DeadHead::Block });
    assert!(without.hold_partitions("a", LONG).await.unwrap().partitions.is_empty());
    site.insert("event").await;
    assert_eq!(without.claim(request::request(1)).await.expect("the claim succeeds").claims.len(), 1);
}
