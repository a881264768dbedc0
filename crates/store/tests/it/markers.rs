//! Marker behaviour on every database that the conformance suites do not cover.

use consign_core::operation::{Comparison, Operation};
use consign_core::ports::{InboxStore, Mark, StoreError};
use consign_core::value::Value;

use crate::deliveries::{mark, process, refused};
use crate::operation::{compared_by, paid};
use crate::site::{Place, Site};

on_every_database!(
    a_loose_collation_never_confuses_two_keys,
    unknown_comparison_columns_are_named,
    status_counts_markers_and_records,
);

/// Replaces the marker table with one that ignores the case of keys.
pub const IGNORE_CASE_ON_SQLITE: &str = "DROP TABLE consumed_operation; CREATE TABLE consumed_operation (consumer_name TEXT,
    business_key TEXT COLLATE NOCASE, event_id TEXT, amount BIGINT, PRIMARY KEY (consumer_name, business_key))";

/// `unkeyed/unkey#4091`: a server's default collation treats two different keys as equal, which
/// silently loses the second operation.
async fn a_loose_collation_never_confuses_two_keys(place: Place) {
    let site = Site::contract(place).await;
    if place == Place::File {
        site.run(IGNORE_CASE_ON_SQLITE).await;
    } else if place == Place::Postgres {
        site.run("CREATE EXTENSION citext; ALTER TABLE consumed_operation ALTER business_key TYPE citext")
            .await;
    }
    let inbox = site.inbox().await;
    let other = paid("Order:42:paid", 1);
    assert_eq!(mark(&inbox, &paid("order:42:paid", 1)).await, Ok(Mark::Inserted));

    let errors = [mark(&inbox, &other).await.unwrap_err(), inbox.marker(&other).await.unwrap_err()];

    let advice = if place == Place::File { "no COLLATE" } else { "collation" };
    for error in errors {
        assert!(matches!(&error, StoreError::Data(text) if text.contains(advice)), "{error}");
    }
    let batch = process(inbox, ["new", "NEW", "other"].map(|key| paid(key, 1)).into()).await;
    assert_eq!(refused(&batch).iter().map(|(at, _)| *at).collect::<Vec<_>>(), [1]);
}

async fn unknown_comparison_columns_are_named(place: Place) {
    let site = Site::contract(place).await;
    for (column, value) in [
        ("colour", Value::Null),
        ("event_id", Value::Integer(1)),
        ("x`; DROP TABLE consumed_operation; -- ", Value::Integer(1)),
    ] {
        let error = mark(&site.inbox().await, &compared_by("k", &[(column, value)])).await.unwrap_err();

        assert!(matches!(&error, StoreError::Schema(text) if text.contains(column)), "{error}");
    }
}

async fn status_counts_markers_and_records(place: Place) {
    let site = Site::migrated(place).await;
    let empty = Site::empty(place).await;
    let operation = Operation { comparison: Comparison::Fingerprint("f".repeat(64)), ..paid("k", 1) };
    assert_eq!(mark(&site.inbox().await, &operation).await, Ok(Mark::Inserted));

    for (site, counts) in [(site, [Some(1), Some(0), Some(0)]), (empty, [None; 3])] {
        let status = site.inbox().await.status().await.unwrap();
        assert_eq!([status.markers, status.conflicts, status.dead_deliveries], counts);
    }
}
