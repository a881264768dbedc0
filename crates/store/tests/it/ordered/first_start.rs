//! Dead letters from before an outbox's first start in ordered mode block nothing, if that mode is only a default.

use std::time::Duration;

use consign_conformance::ordered::OrderedRow;
use consign_conformance::store::request::{claim, ids, settle};
use consign_core::ports::Claimed;
use consign_store::order::OrderSettings;
use consign_store::outbox::ordered::OrderedOutbox;

use super::BLOCK;
use crate::site::{Place, Site};
use crate::statements::complete;

on_every_database!(
    an_older_dead_letter_blocks_only_after_it_is_requeued_and_dies_again,
    a_dead_letter_keeps_blocking_if_the_outbox_has_run_in_ordered_mode,
    a_stated_mode_makes_no_older_dead_letter_block_on_a_server,
);
on_every_server!(the_partitions_of_an_earlier_version_show_that_it_ran_in_ordered_mode,);

async fn site_with_dead_letter(place: Place) -> Site {
    let site = complete(place).await;
    site.append(&[OrderedRow::new("dead", "1").status("DEAD"), OrderedRow::new("next", "1")], 0, true).await;
    site
}

/// Starts a relay, makes all events due, and claims one.
async fn start(site: &Site, partitions: u16, is_default: bool) -> (OrderedOutbox, Claimed) {
    site.update("available_at = '2020-01-01'").await;
    let outbox = site.outbox().await.ordered(OrderSettings { partitions, ..BLOCK });
    outbox.record_start(is_default, false);
    outbox.hold_partitions("relay", Duration::from_hours(1)).await.unwrap();
    let claimed = claim(&outbox, 1).await;
    outbox.release_partitions().await.unwrap();
    (outbox, claimed)
}

async fn an_older_dead_letter_blocks_only_after_it_is_requeued_and_dies_again(place: Place) {
    for partitions in [0, 4] {
        let site = site_with_dead_letter(place).await;

        let (outbox, claimed) = start(&site, partitions, true).await;
        assert_eq!(ids(&claimed), ["next"]);
        settle(&outbox, claimed.claims.into_iter().map(|it| it.release(Duration::ZERO, "")).collect()).await;
        assert_eq!(outbox.order_status().await.unwrap().blocked, []);

        site.update("status = 'NEW' WHERE event_id = 'dead'").await;
        let (outbox, claimed) = start(&site, partitions, true).await;
        assert_eq!(ids(&claimed), ["dead"]);
        settle(&outbox, claimed.claims.into_iter().map(|it| it.dead("again")).collect()).await;
        assert!(start(&site, partitions, true).await.1.claims.is_empty());
    }
}

async fn a_stated_mode_makes_no_older_dead_letter_block_on_a_server(place: Place) {
    for partitions in [0, 4] {
        let site = site_with_dead_letter(place).await;

        assert_eq!(start(&site, partitions, false).await.1.claims.is_empty(), place == Place::File);
    }
}

async fn a_dead_letter_keeps_blocking_if_the_outbox_has_run_in_ordered_mode(place: Place) {
    for partitions in [0, 4] {
        let site = complete(place).await;
        start(&site, partitions, false).await;
        site.append(&[OrderedRow::new("dead", "1").status("DEAD"), OrderedRow::new("next", "1")], 0, true)
            .await;

        for is_default in [false, true] {
            assert!(
                start(&site, partitions, is_default).await.1.claims.is_empty(),
                "{partitions} {is_default}"
            );
        }
    }
}

async fn the_partitions_of_an_earlier_version_show_that_it_ran_in_ordered_mode(place: Place) {
    let site = site_with_dead_letter(place).await;
    site.run("INSERT INTO consign_partition VALUES ('outbox_event', 64, 0, NULL, NULL, NULL)").await;

    assert!(start(&site, 4, true).await.1.claims.is_empty());
}
