//! Finding parked deliveries, and messages that exceed the packet limit.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::ports::{DeadDelivery, InboxStore, ParkDelivery, ParkReason, Parking, StoreError};
use consign_store::mysql::PayloadColumn;
use consign_store::record::{Audit, DeadFilter};

use crate::mysql::files::plan_cell;
use crate::mysql::server::{Bench, Server};
use crate::operators::parked::{advance, message, only_due, parked};

const LEASE: Duration = Duration::from_mins(1);

on_both_servers!(
    locked_rows_are_skipped,
    due_deliveries_are_found_by_their_index,
    an_oversized_message_cannot_be_parked_and_is_dead_lettered_in_parts,
);

/// A consumer never waits for rows that another consumer is claiming, whether they are due by time or by
/// version.
async fn locked_rows_are_skipped(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = bench.inbox();
    advance(&inbox, 2, true).await;
    for id in ["held", "free"] {
        let (due, next) = (message(&format!("{id}-due")), message(&format!("{id}-next")));
        inbox.park(&parked(&due)).await.unwrap();
        let step = Some(("order:1", 3));
        let gap = ParkDelivery { reason: ParkReason::Gap, step, delay: LEASE, ..parked(&next) };
        inbox.park(&gap).await.unwrap();
    }
    let mut holder = bench.begin().await;
    // The isolation level applies from the next transaction, and releases locks on rows that do not match.
    let level = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; ROLLBACK; BEGIN";
    sqlx::raw_sql(level).execute(&mut *holder).await.unwrap();
    let lock = "SELECT id FROM consign_parked_delivery WHERE message_id LIKE 'held%' FOR UPDATE";
    sqlx::query(lock).fetch_all(&mut *holder).await.unwrap();

    let due = inbox.due("points-award", 10, LEASE).await.unwrap();

    let ids = due.iter().map(|due| due.message.id.as_deref().unwrap()).collect::<Vec<_>>();
    assert_eq!(ids, ["free-due", "free-next"]);
    holder.rollback().await.unwrap();
    assert_eq!(inbox.due("points-award", 10, LEASE).await.unwrap().len(), 2);
}

/// A full table scan would slow down as more messages are parked, and would lock them all.
async fn due_deliveries_are_found_by_their_index(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = bench.inbox();
    let [first, later] = ["event-1", "event-2"].map(message);
    inbox.park(&parked(&first)).await.unwrap();
    inbox.park(&ParkDelivery { delay: LEASE, ..parked(&later) }).await.unwrap();
    bench
        .run(
            "INSERT INTO consign_parked_delivery (consumer_name, content_digest, source, payload, reason, detail, attempts,
                 aggregate, version, due_at, parked_at)
             WITH RECURSIVE at (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM at WHERE n < 900)
             SELECT IF(n % 2, 'sms', 'points-award'), n, 's', '', 'RETRY', '', 1, NULL, NULL,
                 NOW(6) + INTERVAL 1 HOUR, NOW(6) FROM at",
        )
        .await;

    let plans = async |file: &str, values: &[&str]| {
        let mut sql = format!("EXPLAIN FORMAT = TRADITIONAL {file}");
        for value in values {
            sql = sql.replacen('?', value, 1);
        }
        let rows = sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).fetch_all(&bench.pool).await.unwrap();

        let plan = |row| (plan_cell(row, "table"), plan_cell(row, "key"), plan_cell(row, "Extra"));
        rows.iter().map(plan).filter(|(table, ..)| !table.starts_with('<')).collect::<Vec<_>>()
    };
    let select = include_str!("../../../src/driver/mysql/sql/parked_select.sql");
    let look = include_str!("../../../src/driver/mysql/sql/parked_look.sql");
    let select = plans(select, &["'points-award'", "10"]).await;
    let look = plans(look, &["'points-award'", "'points-award'", "10"]).await;

    let keys = |plans: &[(String, String, String)]| -> Vec<String> {
        plans.iter().map(|(_, key, _)| key.clone()).collect()
    };
    assert_eq!(keys(&select), ["idx_due"], "{select:?}");
    assert_eq!(keys(&look), ["idx_due", "idx_gap", "PRIMARY"], "{look:?}");
    for (_, _, extra) in select.iter().chain(&look) {
        assert!(!extra.contains("filesort"), "{extra}");
    }
}

/// `matomo-org/matomo#1781`: on an oversized packet the server closes the connection without an explanation.
async fn an_oversized_message_cannot_be_parked_and_is_dead_lettered_in_parts(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = bench.inbox();
    let _lock = bench.packet_limit_lock().await;
    let limit = usize::try_from(bench.number("SELECT @@GLOBAL.max_allowed_packet").await).unwrap();
    let large = Message { body: vec![b'x'; limit - 32 * 1024].into(), ..message("large") };
    inbox.park(&parked(&large)).await.unwrap();
    let due = only_due(&inbox).await;
    assert_eq!(due.message.body, large.body);

    let larger = Message { body: vec![b'x'; limit].into(), ..message("larger") };
    let dead =
        DeadDelivery { consumer: "points-award", business_key: None, message: &larger, reason: "refused" };

    let refused = inbox.park(&parked(&larger)).await.unwrap_err();
    inbox.record_dead(&dead).await.unwrap();

    assert!(matches!(&refused, StoreError::Data(text) if text.contains("max_allowed_packet")), "{refused}");
    let records = inbox.dead_deliveries(&DeadFilter::default()).await.unwrap();
    let reasons: Vec<&str> = records.iter().map(|record| record.reason.as_str()).collect();
    assert_eq!(reasons, ["part 1 of 2: refused", "part 2 of 2: refused"]);
    let mut kept = 0;
    for record in &records {
        assert_eq!(record.payload_bytes, limit as u64);
        kept += inbox.dead_delivery(record.id).await.unwrap().unwrap().payload.len();
        let requeued = inbox.requeue_dead_delivery(record.id, &Audit::default()).await.unwrap_err();
        assert!(matches!(&requeued, StoreError::Data(text) if text.contains("join the parts")), "{requeued}");
    }
    assert_eq!(kept, limit);
}
