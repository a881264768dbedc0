//! The cut-off that a purge of markers records.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::inbox::cutoff::{REASON, precedes};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{DeadDelivery, InboxStore, InboxTransaction, Parking};
use consign_store::Inbox;
use consign_store::record::PurgeMarkers;

use super::purge::beyond_a_week;
use super::{ada, message};
use crate::site::{Place, Site};

on_every_database!(
    a_running_consumer_sees_the_cutoff_of_its_own_markers_which_never_moves_back,
    the_callers_own_loop_rejects_an_old_message_until_it_is_requeued,
    without_the_table_of_cutoffs_consumers_work_and_no_marker_is_purged,
);

async fn add_old_marker(site: &Site, consumer: &str) {
    let columns = "consumed_operation (consumer_name, business_key, applied_at)";
    site.run(&format!("INSERT INTO {columns} VALUES ('{consumer}', 'k', '2020-01-02 00:00:00.000000')"))
        .await;
}

async fn cutoff(inbox: &Inbox, consumer: &str) -> Option<Duration> {
    let mut tx = inbox.begin().await.unwrap();
    let cutoff = tx.purge_cutoff(consumer).await.unwrap();
    tx.commit().await.expect("the transaction is still usable");
    cutoff
}

async fn a_running_consumer_sees_the_cutoff_of_its_own_markers_which_never_moves_back(place: Place) {
    let site = Site::migrated(place).await;
    let running = site.inbox().await;
    let operator = site.inbox().await;
    add_old_marker(&site, "points").await;
    operator.plan_purge(&beyond_a_week(10)).await.unwrap();
    assert_eq!(cutoff(&running, "points").await, None);

    operator.purge_markers(&beyond_a_week(10)).await.unwrap();

    let first = cutoff(&running, "points").await.expect("the earlier reading is no longer trusted");
    let age = std::time::UNIX_EPOCH.elapsed().unwrap().saturating_sub(first).as_secs();
    assert!(age.abs_diff(7 * 86_400) < 600, "{age} s");
    assert_eq!(cutoff(&running, "sms").await, None);

    add_old_marker(&site, "points").await;
    let longer = PurgeMarkers { retention: Duration::from_hours(30 * 24), ..beyond_a_week(10) };
    assert_eq!(operator.purge_markers(&longer).await.unwrap().purged, 1);
    assert_eq!(cutoff(&running, "points").await, Some(first));
}

async fn the_callers_own_loop_rejects_an_old_message_until_it_is_requeued(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    add_old_marker(&site, "points").await;
    inbox.purge_markers(&beyond_a_week(10)).await.unwrap();
    let headers = vec![("cloudEvents:time".into(), "2020-01-01T00:00:00Z".into())];
    let old = Message { headers, ..message("e-1", b"{}".into()) };
    let operation = Operation { consumer: "points".into(), key: "k".into(), ..Operation::default() };
    let apply = async |message: &Message| {
        let mut held = site.begin().await;
        let result = held.apply_message(&site, &operation, message).await;
        held.commit().await;
        result
    };
    assert_eq!(apply(&old).await, Err(ProcessError::Handler(REASON.into())));
    let dead = DeadDelivery {
        consumer: "points",
        business_key: Some("k"),
        message: &old,
        reason: REASON,
        aggregate: None,
    };
    inbox.record_dead(&dead).await.unwrap();
    let id = site.number("SELECT id FROM consign_dead_delivery").await;

    assert_eq!(inbox.requeue_dead_deliveries(&[id], &ada()).await, Ok(vec![id]));

    let released = inbox.due("points", 1, Duration::from_mins(1)).await.unwrap().remove(0).message;
    assert!(!precedes(&released, cutoff(&inbox, "points").await.unwrap()));
    assert_eq!(apply(&released).await, Ok(Processed::Applied));
}

async fn without_the_table_of_cutoffs_consumers_work_and_no_marker_is_purged(place: Place) {
    let site = Site::migrated(place).await;
    site.run("DROP TABLE consign_progress").await;
    add_old_marker(&site, "points").await;
    let inbox = site.inbox().await;

    let error = inbox.purge_markers(&beyond_a_week(10)).await.unwrap_err();

    assert!(error.to_string().contains("run `consign migrate`"), "{error}");
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    assert_eq!(cutoff(&inbox, "points").await, None);
}
