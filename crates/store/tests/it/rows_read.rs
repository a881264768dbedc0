//! The work of a consumer or an operator on a few messages reads few rows, however many the tables hold.
//!
//! The tests count rows with the server's own statistics, which are off by default on MariaDB. SQLite has none, so
//! `sqlite/statements.rs` checks its query plans.

use std::time::Duration;

use consign_conformance::proxy::Proxy;
use consign_core::event::EventId;
use consign_core::ports::{DeadDelivery, FollowerSearch, InboxStore, NEVER_DUE, Parking};
use consign_store::Database;
use consign_store::operators::criteria::Criteria;
use consign_store::record::{ConflictFilter, DeadFilter};
use consign_store::replay::ReplayFilter;

use crate::deliveries::{award, first_step};
use crate::operators::ada;
use crate::operators::parked::{message, parked};
use crate::site::{NUMBERS, Place, Site, inbox_on, outbox_on};

on!(mysql, postgres:
    parked_messages_without_aggregates_are_read_in_batches,
    parked_messages_with_versions_are_read_in_batches,
    waiting_followers_are_read_by_no_poll_and_no_new_message,
    repairs_of_the_inbox_read_only_their_own_rows,
    repairs_of_the_outbox_read_only_their_own_rows,
);

const CONSUMER: &str = "points-award";
const BATCH: u32 = 50;
/// A fifth of the rows in each table.
const READ_MAX: i64 = 2000;

/// Filled tables, and a single connection whose reads are counted.
struct Meter {
    site: Site,
    database: Database,
    _proxy: Proxy,
}

impl Meter {
    /// Fills each table with its `values` for `number` from 1 to 9,999. All other columns are NULL, or have their defaults.
    async fn filled(place: Place, tables: &[(&str, &str, &str)]) -> Self {
        let site = Site::migrated(place).await;
        let analyze = if place == Place::POSTGRES { "ANALYZE" } else { "ANALYZE TABLE" };
        for (table, columns, values) in tables {
            let values = values.replace("{now}", &site.ago(Duration::from_mins(1)));
            let numbers = format!("({NUMBERS}) AS numbers WHERE number > 0 ORDER BY number");
            site.run(&format!(
                "INSERT INTO {table} ({columns}) SELECT {values} FROM {numbers}; {analyze} {table}"
            ))
            .await;
        }
        let (proxy, open) = site.behind_proxy().await;
        Self { site, database: open(1), _proxy: proxy }
    }

    async fn rows_read(&self) -> i64 {
        let Site::Postgres(_) = self.site else {
            let select = "SELECT CAST(SUM(count_fetch) AS SIGNED) FROM performance_schema.table_io_waits_summary_by_table
                          WHERE object_schema = DATABASE()";
            return self.site.number(select).await;
        };
        self.database.run("SELECT pg_stat_force_next_flush()").await.unwrap();
        let select = "SELECT CAST((SELECT SUM(seq_tup_read) FROM pg_stat_user_tables)
                          + (SELECT SUM(idx_tup_read) FROM pg_stat_user_indexes) AS BIGINT)";
        self.site.number(select).await
    }

    /// Runs `work`, and asserts that it reads few rows.
    async fn bounded<T, E: std::fmt::Debug>(
        &self,
        name: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> T {
        let before = self.rows_read().await;
        let result = work.await.unwrap_or_else(|error| panic!("{name}: {error:?}"));
        let rows = self.rows_read().await - before;
        assert!(rows < READ_MAX, "{name} read {rows} rows");
        result
    }

    /// Asserts that the statistics would show a scan of `table`.
    async fn assert_sees_scans(&self, table: &str, column: &str) {
        let before = self.rows_read().await;
        self.database.run(&format!("SELECT MAX({column}) FROM {table}")).await.unwrap();
        assert!(self.rows_read().await - before > READ_MAX);
    }
}

async fn parked_messages_without_aggregates_are_read_in_batches(place: Place) {
    parked_messages_are_read_in_batches(place, "NULL, NULL").await;
}

async fn parked_messages_with_versions_are_read_in_batches(place: Place) {
    parked_messages_are_read_in_batches(place, "CONCAT('a', number), 1").await;
}

async fn parked_messages_are_read_in_batches(place: Place, step: &str) {
    let columns = "consumer_name, content_digest, source, payload, reason, detail, attempts, due_at, parked_at, aggregate, version";
    let due =
        if place == Place::POSTGRES { "number * INTERVAL '1 second'" } else { "INTERVAL number SECOND" };
    let values = format!("'{CONSUMER}', number, 's', '', 'RETRY', '', 1, {{now}} - {due}, {{now}}, {step}");
    let meter = Meter::filled(place, &[("consign_parked_delivery", columns, &values)]).await;
    let inbox = inbox_on(meter.database.clone());
    let new = message("new");

    let leased = meter.bounded("due", inbox.due(CONSUMER, BATCH, Duration::from_hours(1))).await;
    let ids: Vec<i64> = leased.iter().map(|delivery| delivery.id).collect();
    let token = &leased[0].lease_token;
    meter.bounded("give_back", inbox.give_back(ids[0], token)).await;
    let deleted = meter.bounded("unpark", inbox.unpark(&ids, token)).await;
    meter.bounded("holders", inbox.holders(&[CONSUMER.into()], &["a1", "a2"])).await;
    meter.bounded("count_parked", inbox.count_parked(CONSUMER, BATCH)).await;
    meter.bounded("park", inbox.park(&parked(&new))).await;
    meter.bounded("remove_copy", inbox.remove_copy(CONSUMER, &new)).await;
    meter.bounded("release", inbox.release(CONSUMER)).await;
    meter.bounded("adopt", inbox.adopt("unhandled", CONSUMER, &["OrderPaid".into()])).await;

    assert_eq!(deleted, BATCH as usize - 1, "one message was given back");
    meter.assert_sees_scans("consign_parked_delivery", "detail").await;
}

async fn waiting_followers_are_read_by_no_poll_and_no_new_message(place: Place) {
    let columns = "consumer_name, content_digest, source, payload, reason, detail, attempts, due_at, parked_at, aggregate";
    let days = NEVER_DUE.as_secs() / 86_400;
    let reason = "CASE WHEN number = 1 THEN 'DEAD' ELSE 'BEHIND' END";
    let values = format!(
        "'{CONSUMER}', number, 's', '', {reason}, '', 0, {{now}} + INTERVAL '{days}' DAY, {{now}}, 'blocked'"
    );
    let meter = Meter::filled(place, &[("consign_parked_delivery", columns, &values)]).await;
    let inbox = inbox_on(meter.database.clone());
    let consumers = [CONSUMER.to_owned(), "sms".to_owned()];
    let freed = ["healthy".to_owned()];
    let search = FollowerSearch { consumer: CONSUMER, consumers: &consumers, aggregates: Some(&freed) };

    // PostgreSQL changes to a generic plan after five runs.
    for _ in 0..7 {
        let held = meter
            .bounded("held_aggregates", inbox.held_aggregates(&consumers, &["healthy", "blocked"]))
            .await;
        let due = meter.bounded("due", inbox.due(CONSUMER, BATCH, Duration::from_hours(1))).await;
        let next =
            meter.bounded("followers", inbox.followers_in_turn(search, BATCH, Duration::from_hours(1))).await;
        let counted = meter.bounded("count_parked", inbox.count_parked(CONSUMER, 50_000)).await;

        assert_eq!((held, due.len(), next.len(), counted), (vec!["blocked".to_owned()], 0, 0, Some(0)));
    }
    meter.assert_sees_scans("consign_parked_delivery", "detail").await;
}

async fn repairs_of_the_inbox_read_only_their_own_rows(place: Place) {
    let seen = "1, {now}, {now}";
    let dead = format!("'{CONSUMER}', number, 's', 'failed', '', 0, CONCAT('e', number), {seen}");
    let parked = format!("'{CONSUMER}', number, 's', '', 'RETRY', '', 1, {{now}}, {{now}}");
    let marker = format!("'{CONSUMER}', CONCAT('key', number)");
    let conflict = format!("'{CONSUMER}', CONCAT('key', number), number, '[]', '[]', 's', '', 0, {seen}");
    let tables = [
        (
            "consign_dead_delivery",
            "consumer_name, content_digest, source, reason, payload, payload_bytes, message_id, count, first_seen_at, last_seen_at",
            dead.as_str(),
        ),
        (
            "consign_parked_delivery",
            "consumer_name, content_digest, source, payload, reason, detail, attempts, due_at, parked_at",
            &parked,
        ),
        ("consumed_operation", "consumer_name, business_key", &marker),
        (
            "consign_conflict",
            "consumer_name, business_key, content_digest, comparison, existing, source, payload, payload_bytes, count, \
             first_seen_at, last_seen_at",
            &conflict,
        ),
    ];
    let meter = Meter::filled(place, &tables).await;
    let inbox = inbox_on(meter.database.clone());
    let audit = ada();
    let ids = |first: i64| (first..first + i64::from(BATCH)).collect::<Vec<_>>();
    let new = message("new");
    let letter = DeadDelivery {
        consumer: CONSUMER,
        business_key: None,
        message: &new,
        reason: "failed",
        aggregate: None,
    };
    let operation = first_step(award(CONSUMER, "key7", "e7"), "a7");

    let read = meter.bounded("dead_deliveries_among", inbox.dead_deliveries_among(&ids(5000))).await;
    let requeued = meter.bounded("requeue", inbox.requeue_dead_deliveries(&ids(5000), &audit)).await;
    let discarded = meter.bounded("discard", inbox.discard_dead_deliveries(&ids(6000), &audit)).await;
    meter.bounded("record_dead", inbox.record_dead(&letter)).await;
    meter.bounded("has_dead_letter", inbox.has_dead_letter(CONSUMER, &new)).await;
    meter.bounded("dead_deliveries", inbox.dead_deliveries(&DeadFilter::default())).await;
    meter.bounded("find_dead", inbox.find_dead(&Criteria::new("DEAD"), 7000, BATCH)).await;
    meter.bounded("conflicts", inbox.conflicts(&ConflictFilter::default())).await;
    let is_kept = meter.bounded("keep_conflict", inbox.keep_conflict(5000, &audit)).await;
    let is_reprocessed = meter.bounded("reprocess_conflict", inbox.reprocess_conflict(5001, &audit)).await;
    let traced = meter.bounded("trace", inbox.trace(CONSUMER, &new, Some(&operation))).await;

    assert_eq!([read.len(), requeued.len(), discarded.len()], [BATCH as usize; 3]);
    assert!(is_kept && is_reprocessed && traced.marker.is_some());
    meter.assert_sees_scans("consign_dead_delivery", "reason").await;
}

async fn repairs_of_the_outbox_read_only_their_own_rows(place: Place) {
    let columns = "event_id, aggregate_id, event_type, payload, status, available_at";
    let values = "CONCAT('e', number), CONCAT('a', number), 'T', '{}', \
                  CASE WHEN number % 2 = 0 THEN 'SENT' ELSE 'DEAD' END, {now}";
    let meter = Meter::filled(place, &[("outbox_event", columns, values)]).await;
    let outbox = outbox_on(meter.database.clone());
    outbox.shape().await.unwrap();
    let audit = ada();
    let ids =
        |first: u32| (0..BATCH).map(|n| EventId::stored(format!("e{}", first + 2 * n))).collect::<Vec<_>>();
    let of_aggregate = ReplayFilter { aggregate: Some("a9000".into()), ..ReplayFilter::default() };

    let requeued = meter.bounded("requeue_dead", outbox.requeue_dead(&ids(5001), &audit)).await;
    let discarded = meter.bounded("discard", outbox.discard(&ids(6001), &audit)).await;
    let replayed = meter.bounded("replay", outbox.replay(&ids(7000), &audit)).await;
    let page = meter.bounded("replay_page", outbox.replay_page(&of_aggregate, Some("5000"), BATCH)).await;
    meter.bounded("sent_of_aggregates", outbox.sent_of_aggregates(&["a9000"], BATCH)).await;

    assert_eq!([requeued.len(), discarded.len(), replayed.len()], [BATCH as usize; 3]);
    assert!(page.chosen.is_empty() && page.next.is_some(), "{page:?}");

    meter.site.run("CREATE INDEX by_aggregate ON outbox_event (aggregate_id)").await;
    let page = meter.bounded("an indexed replay_page", outbox.replay_page(&of_aggregate, None, 5000)).await;
    let sent =
        meter.bounded("an indexed sent_of_aggregates", outbox.sent_of_aggregates(&["a9000"], 5000)).await;

    assert_eq!((page.chosen.len(), page.next), (1, None));
    assert_eq!(sent, [("e9000".to_owned(), "a9000".to_owned())]);
    meter.assert_sees_scans("outbox_event", "event_type").await;
}
