//! A pending row that is corrected while its copy waits in the retry table.

use consign_conformance::store::settlement::sent;
use consign_core::lease::Claim;
use consign_core::relay::{DeadHead, Order};
use consign_store::mapping::OutboxMapping;
use consign_store::{Outbox, SourceOutbox};

use super::{HOUR, finding, insert, relay_of, site, states, table};
use crate::append_only::{settle, take};
use crate::site::{Place, Site};

on_every_database!(
    a_retry_publishes_the_corrected_row_and_never_the_stale_copy,
    a_corrected_row_keeps_its_place_in_ordered_mode,
    a_second_correction_during_the_retry_is_published_too,
);

/// Takes the next events, and postpones them as a failed publish does.
async fn postpone(relay: &SourceOutbox) {
    settle(relay, take(relay, 9).await.into_iter().map(|claim| claim.release(HOUR, "later"))).await;
}

/// Makes the copies due, and returns the id, type and payload of each event until all rows are marked.
async fn publish_all(site: &Site, relay: &SourceOutbox) -> Vec<String> {
    let describe = |claim: &Claim| {
        let event = claim.event();
        format!(
            "{} {} {}",
            event.id,
            event.event_type,
            String::from_utf8_lossy(event.payload.as_ref().unwrap())
        )
    };
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
    let mut published = Vec::new();
    while states(site).await.iter().any(|state| state != "done") {
        let claims = take(relay, 9).await;
        published.extend(claims.iter().map(describe));
        settle(relay, claims.into_iter().map(sent)).await;
    }
    published
}

async fn a_retry_publishes_the_corrected_row_and_never_the_stale_copy(place: Place) {
    let site = site(place).await;
    let mut table = table();
    table.ids.prefix = Some("shop-".into());
    let mapping = OutboxMapping::default().with_ids(table.ids.clone());
    let outbox = Outbox::new(site.database().await, mapping, "relay-test");
    let relay = outbox.source(table, Order::Pipelined, "ada".into(), HOUR, 2);
    insert(&site, "a").await;
    postpone(&relay).await;

    site.run("UPDATE jobs SET kind = 'Fixed', payload = '[9]'").await;

    assert!(finding(&relay, "source-copy-outdated").await.unwrap().text.contains("shop-a"));
    assert_eq!(publish_all(&site, &relay).await, ["shop-a Fixed [9]"]);
}

async fn a_corrected_row_keeps_its_place_in_ordered_mode(place: Place) {
    let site = site(place).await;
    let relay = relay_of(&site, table(), Order::PerAggregate { dead: DeadHead::Block }).await;
    insert(&site, "a1 a2").await;
    postpone(&relay).await;

    site.run("UPDATE jobs SET kind = 'Fixed' WHERE id = 'a1'").await;

    assert_eq!(publish_all(&site, &relay).await, ["a1 Fixed {}", "a2 T {}"]);
}

async fn a_second_correction_during_the_retry_is_published_too(place: Place) {
    let site = site(place).await;
    let relay = relay_of(&site, table(), Order::Pipelined).await;
    insert(&site, "a").await;
    postpone(&relay).await;
    site.run("UPDATE jobs SET payload = '[1]'; UPDATE outbox_event SET available_at = '2020-01-01'").await;
    let in_flight = take(&relay, 9).await;

    site.run("UPDATE jobs SET payload = '[2]'").await;
    settle(&relay, in_flight.into_iter().map(sent)).await;

    assert_eq!(publish_all(&site, &relay).await, ["a T [2]"]);
}
