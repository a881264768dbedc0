//! The header `consign-publication` tells a retry from a replay. `source_table.rs` has the test for source tables.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_conformance::store::request::{claim, settle, sweeping};
use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::EventId;
use consign_core::lease::Claim;
use consign_core::ports::OutboxStore;
use consign_store::Outbox;
use consign_store::record::Audit;

use crate::append_only::request;
use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(
    retries_keep_the_label_and_an_operator_changes_it,
    a_row_that_was_reset_by_hand_never_returns_to_an_earlier_label,
    only_a_table_that_records_replays_has_labels,
);
on_every_server!(a_leader_gives_the_same_label_as_a_claim);

const HOUR: Duration = Duration::from_hours(1);

async fn labelling(site: &Site) -> Outbox {
    let outbox = site.outbox().await;
    outbox.label_publications();
    outbox
}

/// Claims the only event, and returns it with its label.
async fn take(store: &impl OutboxStore) -> (Claim, Option<String>) {
    let [claim] = claim(store, 1).await.claims.try_into().unwrap();
    let label = claim.event().publication().map(str::to_owned);
    (claim, label)
}

/// Returns the label of the only event, after checking that each kind of retry by another relay keeps it. Leaves the
/// event SENT.
async fn send_after_retries(site: &Site) -> String {
    let mut labels = BTreeSet::new();
    for end in ["retry", "release", "sweep", "sent"] {
        let outbox = labelling(site).await;
        let (claim, label) =
            if end == "release" { take(&outbox.ordered(BLOCK)).await } else { take(&outbox).await };
        labels.insert(label.expect("the event has a label"));
        match end {
            "retry" => drop(settle(&outbox, vec![retry(claim, HOUR)]).await),
            "release" => drop(settle(&outbox, vec![claim.release(HOUR, "later")]).await),
            "sent" => drop(settle(&outbox, vec![sent(claim)]).await),
            _ => {
                site.update("locked_until = NULL").await;
                outbox.sweep(sweeping(1, HOUR)).await.unwrap();
            }
        }
        site.update(&format!("available_at = {}", site.at(-1000))).await;
        outbox.database().close().await;
    }
    assert_eq!(labels.len(), 1, "{labels:?}");
    labels.pop_first().unwrap()
}

async fn retries_keep_the_label_and_an_operator_changes_it(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("e").await;
    let outbox = labelling(&site).await;
    let ids = [EventId::stored("e")];
    let audit = Audit { actor: "eve".into(), detail: None };
    let mut labels = BTreeSet::from([send_after_retries(&site).await]);

    for _ in 0..2 {
        assert_eq!(outbox.replay(&ids, &audit).await.unwrap(), ids);
        assert!(labels.insert(send_after_retries(&site).await), "a replay");
    }
    site.update("status = 'NEW', sent_at = NULL").await;
    let (claim, label) = take(&outbox).await;
    assert!(labels.insert(label.unwrap()), "a reset by hand");
    settle(&outbox, vec![claim.dead("rejected")]).await;
    assert_eq!(outbox.requeue_dead(&ids, &audit).await.unwrap(), ids);
    assert!(labels.insert(take(&outbox).await.1.unwrap()), "a requeue");
    site.run("DELETE FROM outbox_event").await;
    site.insert("e").await;
    assert!(labels.insert(take(&outbox).await.1.unwrap()), "a new event with the same id");
}

async fn a_row_that_was_reset_by_hand_never_returns_to_an_earlier_label(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("e").await;
    let outbox = labelling(&site).await;
    let mut labels = BTreeSet::from([send_after_retries(&site).await]);

    for cleared in ["sent_at = NULL", "sent_at = NULL, last_outcome = NULL"] {
        site.update(&format!("status = 'NEW', {cleared}")).await;
        let (claim, first) = take(&outbox).await;
        settle(&outbox, vec![claim.release(Duration::ZERO, "throttled")]).await;
        let retries = send_after_retries(&site).await;

        for label in BTreeSet::from([first.unwrap(), retries]) {
            assert!(labels.insert(label), "{cleared}: {labels:?}");
        }
    }
}

async fn only_a_table_that_records_replays_has_labels(place: Place) {
    let site = Site::migrated(place).await;
    let is_labelled = async |outbox: Outbox| {
        site.run("DELETE FROM outbox_event").await;
        site.insert("e").await;
        site.update(r#"headers = '{"consign-publication": "from the producer"}'"#).await;
        take(&outbox).await.1.is_some()
    };
    assert!(is_labelled(labelling(&site).await).await);
    assert!(!is_labelled(site.outbox().await).await, "no destination asked for labels");

    site.run("ALTER TABLE outbox_event RENAME COLUMN sent_at TO other").await;
    assert!(!is_labelled(labelling(&site).await).await);

    site.run("ALTER TABLE outbox_event ADD COLUMN sent_at TIMESTAMP(0) NULL").await;
    assert!(!is_labelled(labelling(&site).await).await, "whole seconds");
}

async fn a_leader_gives_the_same_label_as_a_claim(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("e").await;
    site.update(&format!("last_outcome = 'replayed', sent_at = {}", site.at(-1000))).await;
    let outbox = labelling(&site).await;
    let (claim, label) = take(&outbox).await;
    settle(&outbox, vec![claim.release(Duration::ZERO, "later")]).await;
    let leader = outbox.exclusive("ada".into(), HOUR, 2);

    let [claim] = leader.claim(request(1)).await.unwrap().claims.try_into().unwrap();

    assert_eq!(claim.event().publication(), Some(&*label.unwrap()));
}
