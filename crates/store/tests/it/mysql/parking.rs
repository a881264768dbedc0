//! Finding parked deliveries, and messages that exceed the packet limit.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::ports::{DeadDelivery, InboxStore, ParkDelivery, Parking, StoreError};
use consign_store::mysql::PayloadColumn;
use consign_store::record::{Audit, DeadFilter};

use crate::mysql::files::{explain, plan_cell};
use crate::mysql::server::{Bench, Server};
use crate::operators::parked::{message, only_due, parked};

const LEASE: Duration = Duration::from_mins(1);

on_both_servers!(
    due_deliveries_are_found_by_their_index,
    an_oversized_message_cannot_be_parked_and_is_dead_lettered_in_parts,
);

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

    let statements = bench.outbox().statements(inbox.mapping(), &[]).await.unwrap();
    for (name, values, keys) in [
        ("parked_select", &["'points-award'", "10"][..], &["idx_due"][..]),
        (
            "parked_look",
            &["'points-award'", "'points-award'", "86400000000", "10"],
            &["idx_due", "idx_gap", "PRIMARY"],
        ),
    ] {
        let mut plan = explain(&bench, &statements[name].sql, values).await;
        plan.retain(|step| !plan_cell(step, "table").starts_with('<'));
        let cells = |column| plan.iter().map(|step| plan_cell(step, column)).collect::<Vec<_>>();

        assert_eq!(cells("key"), keys, "{name}");
        assert!(!cells("Extra").concat().contains("filesort"), "{name}: {:?}", cells("Extra"));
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
    let dead = DeadDelivery {
        consumer: "points-award",
        business_key: None,
        message: &larger,
        reason: "refused",
        aggregate: None,
    };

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
        let requeued = inbox.requeue_dead_deliveries(&[record.id], &Audit::default()).await.unwrap_err();
        assert!(matches!(&requeued, StoreError::Data(text) if text.contains("join the parts")), "{requeued}");
    }
    assert_eq!(kept, limit);
}
