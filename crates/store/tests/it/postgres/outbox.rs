//! Appends, claims and settles with the tables, values and failures that only PostgreSQL has.

use std::time::Duration;

use consign_conformance::store::request::{claim, ids, settle, sweeping};
use consign_conformance::store::settlement::sent;
use consign_core::event::{EventId, NewEvent};
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::settle::{SettleBatch, Settled};
use consign_store::Outbox;
use consign_store::append::AppendError;
use consign_store::ids::IdSettings;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::postgres::Database;
use consign_testkit::postgres::{LOCK_WAITS, TestDatabase};
use consign_testkit::waiting::PATIENCE;

use super::server::{CONTRACT, open, options};
use crate::site::{Place, Site, outbox_on};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn events_flow_through_the_tables_of_applications_while_a_snapshot_is_open() {
    let partitions = "PARTITION BY RANGE (created_at); CREATE TABLE rest PARTITION OF outbox_event DEFAULT";
    for (id, time, zone, rest) in [
        ("INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "TIMESTAMP", Some("-05:30"), ""),
        ("CHAR(64) PRIMARY KEY", "TIMESTAMP", None, ""),
        ("UUID", "TIMESTAMPTZ", Some("America/Lima"), partitions),
    ] {
        let scratch = TestDatabase::new().await;
        scratch.run(&format!(
            "CREATE TYPE state AS ENUM ('NEW', 'SENDING', 'SENT', 'DEAD', 'DISCARDED');
             CREATE TABLE outbox_event (event_id {id}, aggregate_id TEXT, event_type TEXT, payload JSON, status state,
                 attempts SMALLINT, available_at {time}, lease_token UUID, locked_until {time}, created_at {time}) {rest};
             CREATE INDEX ON outbox_event (available_at) WHERE status = 'NEW'"
        )).await;
        let mut options = options(scratch.url());
        options.time_zone = zone.map(Into::into);
        let mapping = OutboxMapping::default()
            .with_ids(IdSettings { prefix: Some("e-".into()), ..IdSettings::default() });
        let outbox = Outbox::new(Database::open(&options).unwrap(), mapping, "ada");
        let _report =
            scratch.hold("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; TABLE outbox_event").await;
        for repeat in [false, true] {
            let mut tx = scratch.hold("SET LOCAL TIME ZONE 'Asia/Tokyo'").await;
            let event = NewEvent::new("T", 1, r#"["\u0000"]"#);
            let id = outbox.append(&mut tx, event.clone()).await.unwrap();
            tx.commit().await.unwrap();

            let [claim] = claim(&outbox, 9).await.claims.try_into().unwrap();

            assert_eq!((&claim.event().id, &claim.event().payload), (&id, &event.payload));
            assert!(claim.age() < Duration::from_mins(10), "{zone:?}: {:?}", claim.age());
            let batch = SettleBatch { settlements: vec![sent(claim)], repeat };
            assert_eq!(outbox.settle(&batch).await.unwrap(), [Settled::Applied], "{id}");
        }
        for impossible in ["e-4294967296", "e-\0"] {
            assert_eq!(outbox.dead_event(&EventId::stored(impossible)).await, Ok(None));
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn nul_is_rejected_before_it_aborts_the_producers_transaction() {
    let scratch = TestDatabase::new().await;
    scratch.run(CONTRACT).await;
    let outbox = outbox_on(open(&scratch));
    let mut tx = scratch.hold("SELECT").await;
    for (kind, payload, wanted) in [("T\0", "{}", "event_type"), ("T", r#""\\\u0000""#, "payload")] {
        let error = outbox.append(&mut tx, NewEvent::new(kind, 1, payload)).await.unwrap_err();
        assert!(matches!(error, AppendError::Unfit { field, .. } if field == wanted), "{error}");
    }
    outbox.append(&mut tx, NewEvent::new("T", 1, r#""\\u0000""#)).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn infinite_timestamps_and_nul_in_an_error_stop_no_event() {
    let site = Site::migrated(Place::POSTGRES).await;
    site.run(
        "INSERT INTO outbox_event (event_id, event_type, available_at, created_at)
         VALUES ('a', 'T', '-infinity', 'infinity'), ('b', 'T', now(), '-infinity'), ('never', 'T', 'infinity', now())",
    )
    .await;
    let outbox = site.outbox().await;
    assert_eq!(ids(&claim(&outbox, 9).await), ["a", "b"]);
    site.update("locked_until = '-infinity'").await;
    assert_eq!(outbox.sweep(sweeping(9, Duration::ZERO)).await.unwrap().returned, 2);

    let dead = claim(&outbox, 9).await.claims.into_iter().map(|claim| claim.dead("a\0b"));

    assert_eq!(settle(&outbox, dead.collect()).await, [Settled::Applied; 2]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_settle_that_loses_a_deadlock_changes_nothing_and_succeeds_later() {
    let site = Site::migrated(Place::POSTGRES).await;
    site.insert_all(&["a", "b"]).await;
    let outbox = site.outbox().await;
    let batch = SettleBatch {
        settlements: claim(&outbox, 2).await.claims.into_iter().map(sent).collect(),
        repeat: false,
    };
    let lock = |id| {
        format!(
            "SET LOCAL deadlock_timeout = '1h'; SELECT FROM outbox_event WHERE event_id = '{id}' FOR UPDATE"
        )
    };
    let mut other = site.hold(&lock("b")).await;

    let (lost, ()) = tokio::join!(outbox.settle(&batch), async {
        site.until(PATIENCE, LOCK_WAITS, 1).await;
        other.run(&lock("a")).await;
    });

    assert!(matches!(lost, Err(StoreError::Contended(_))), "{lost:?}");
    other.release().await;
    assert_eq!(outbox.settle(&batch).await.unwrap(), [Settled::Applied; 2]);
}

/// The statistics are those of an idle outbox, and the plans are made without the values.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_backlog_after_stale_statistics_is_neither_sorted_nor_searched_by_status() {
    let site = crate::exclusive::site_with_order(Place::POSTGRES, "a").await;
    let fill = |status| {
        format!(
            "INSERT INTO outbox_event (event_id, event_type, status) SELECT gen_random_uuid(), 'T', '{status}' FROM generate_series(1, 2000)"
        )
    };
    site.run(&format!("{}; ANALYZE outbox_event; {}", fill("SENT"), fill("NEW"))).await;
    let outbox = site.outbox().await;
    let statements = outbox.statements(&MarkerMapping::default(), &[]).await.unwrap();
    for name in ["claim_select", "claim_resume", "claim_mark", "leader_lock", "leader_sent", "settle_sent"] {
        let statement = &statements[name];
        let sql = &statement.sql;
        let nulls = vec!["NULL"; statement.parameters.len()].join(", ");
        let explain = format!(
            "DEALLOCATE ALL; SET enable_seqscan = off; SET enable_bitmapscan = off; SET plan_cache_mode = force_generic_plan;
             PREPARE tested AS {sql}; EXPLAIN EXECUTE tested ({nulls})"
        );

        let plan = site.lines(&explain).await.join("\n");

        let by_id = statement.parameters.contains(&"ids".into());
        assert!(plan.contains("outbox_event_pkey") == by_id && !plan.contains("Sort"), "{name}: {plan}");
    }
}
