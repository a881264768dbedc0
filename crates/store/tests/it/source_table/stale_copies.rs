//! A row that is scheduled, cancelled, deleted or reused: the row decides, and never its copy in the retry table.

use std::time::Duration;

use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::EventId;
use consign_core::relay::{DeadHead, Order};
use consign_store::SourceOutbox;
use consign_testkit::waiting::poll;

use super::{HOUR, PATIENCE, assert_idle, audit, insert, relay_of, site, states, table};
use crate::append_only::{names, request, send, settle, take};
use crate::site::{Place, Site};

on_every_database!(
    a_scheduled_row_follows_its_current_time_and_deleting_it_cancels_it,
    a_failed_row_is_not_retried_before_its_new_time,
    a_failed_row_that_is_no_longer_pending_is_not_retried,
    a_failed_row_that_was_deleted_becomes_a_dead_letter,
    a_discarded_copy_does_not_hide_a_new_row_with_its_id,
);

const ORDERS: [Order; 2] = [Order::Pipelined, Order::PerAggregate { dead: DeadHead::Block }];

async fn make_copies_due(site: &Site) {
    site.run("UPDATE outbox_event SET available_at = '2020-01-01'").await;
}

/// Starts a relay whose publish of the row `a1` has failed.
async fn after_a_failure(place: Place, order: Order) -> (Site, SourceOutbox) {
    let site = site(place).await;
    let relay = relay_of(&site, table(), order).await;
    insert(&site, "a1").await;
    settle(&relay, take(&relay, 9).await.into_iter().map(|claim| retry(claim, HOUR))).await;
    (site, relay)
}

/// Claims as the engine does until `count` returns 1, and fails if an event is to be published meanwhile.
async fn idle_until_one(site: &Site, relay: &SourceOutbox, count: &str) {
    let is_reached = async || {
        let claimed = relay.claim(request(9)).await.unwrap();
        assert_eq!(names(&claimed.claims), "");
        settle(relay, claimed.to_settle).await;
        (site.number(count).await == 1).then_some(())
    };
    poll(PATIENCE, Duration::from_millis(20), is_reached).await.expect(count);
}

async fn a_scheduled_row_follows_its_current_time_and_deleting_it_cancels_it(place: Place) {
    for order in ORDERS {
        let site = site(place).await;
        let relay = relay_of(&site, table(), order).await;
        insert(&site, "a1 b1 c1").await;
        site.run("UPDATE jobs SET due_at = '2037-01-01'").await;
        assert_idle(&relay).await;

        site.run("DELETE FROM jobs WHERE id = 'a1'; UPDATE jobs SET due_at = '2020-01-01' WHERE id = 'b1'")
            .await;

        assert_eq!(send(&relay, 9).await, "b1", "{order:?}");
        assert_idle(&relay).await;
        assert_eq!(states(&site).await, ["done", "open"]);
        assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 0);
    }
}

async fn a_failed_row_is_not_retried_before_its_new_time(place: Place) {
    for order in ORDERS {
        let (site, relay) = after_a_failure(place, order).await;

        site.run("UPDATE jobs SET due_at = '2037-01-01'").await;
        make_copies_due(&site).await;

        let postponed =
            "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND available_at > '2021-01-01'";
        idle_until_one(&site, &relay, postponed).await;
        site.run("UPDATE jobs SET due_at = NULL").await;
        make_copies_due(&site).await;
        assert_eq!(send(&relay, 9).await, "a1*", "{order:?}");
    }
}

async fn a_failed_row_that_is_no_longer_pending_is_not_retried(place: Place) {
    for order in ORDERS {
        let (site, relay) = after_a_failure(place, order).await;

        site.run("UPDATE jobs SET state = 'busy'").await;
        make_copies_due(&site).await;

        let is_clean = "SELECT 1 - (SELECT COUNT(*) FROM outbox_event) - (SELECT COUNT(*) FROM consign_copy)";
        idle_until_one(&site, &relay, is_clean).await;
        insert(&site, "a2").await;
        assert_eq!(send(&relay, 9).await, "a2", "{order:?}");
        assert_eq!(states(&site).await, ["busy", "done"]);
    }
}

async fn a_failed_row_that_was_deleted_becomes_a_dead_letter(place: Place) {
    for order in ORDERS {
        let (site, relay) = after_a_failure(place, order).await;

        site.run("DELETE FROM jobs").await;
        make_copies_due(&site).await;

        let dead =
            "SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD' AND last_error LIKE '%was deleted%'";
        idle_until_one(&site, &relay, dead).await;
        relay.outbox().requeue_dead(&[EventId::stored("a1".to_owned())], &audit()).await.unwrap();
        assert_eq!(send(&relay, 9).await, "a1*", "{order:?}");
    }
}

async fn a_discarded_copy_does_not_hide_a_new_row_with_its_id(place: Place) {
    for order in ORDERS {
        let site = site(place).await;
        let mut table = table();
        table.failed.clear();
        let relay = relay_of(&site, table, order).await;
        insert(&site, "a1").await;
        settle(&relay, take(&relay, 9).await.into_iter().map(|claim| claim.dead("too large"))).await;
        relay.outbox().discard(&[EventId::stored("a1".to_owned())], &audit()).await.unwrap();
        assert_idle(&relay).await;

        site.run(
            "DELETE FROM jobs; INSERT INTO jobs (id, place, owner, payload) VALUES ('a1', 0, 'a', 'new')",
        )
        .await;

        let [reused] = take(&relay, 9).await.try_into().unwrap();
        assert_eq!(reused.event().payload.as_deref(), Some(&b"new"[..]), "{order:?}");
        settle(&relay, [sent(reused)]).await;
        assert_eq!(states(&site).await, ["done"]);
    }
}
