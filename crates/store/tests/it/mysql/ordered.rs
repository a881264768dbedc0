//! Ordered claims on MySQL and MariaDB: index hints, column types and collations.

use consign_conformance::store::request;
use consign_conformance::store::settlement::sent;
use consign_core::finding::Severity;
use consign_core::ports::{OutboxStore, StoreError};
use consign_store::mysql::PayloadColumn;
use consign_store::order::OrderSettings;

use crate::findings::with_code;
use crate::mysql::server::{Bench, Server, ids, settle};
use crate::ordered::{BLOCK, rows};
use crate::site::Site;

on_both_servers!(
    the_contracts_table_gains_an_index_and_is_claimed_by_it,
    partitions_and_column_types_that_affect_the_order_are_reported,
);

async fn the_contracts_table_gains_an_index_and_is_claimed_by_it(server: Server) {
    let site = Site::Server(Bench::contract(server).await);
    site.append(&rows(1, 3), 0, false).await;
    let bench = site.into_bench();
    let slow = bench.outbox().ordered(BLOCK);
    let first = request::claim(&slow, 1).await;
    assert_eq!(ids(&first), ["1-00000"]);

    bench.migrate(PayloadColumn::Json).await;
    let ran = bench.migrate_for_order(PayloadColumn::Json).await;

    assert!(ran.iter().any(|statement| statement.contains("idx_aggregate")), "{ran:#?}");
    assert_eq!(ran.len(), 1, "competing relays need no such index: {ran:#?}");
    assert_eq!(bench.migrate_for_order(PayloadColumn::Json).await, Vec::<String>::new());
    settle(slow.outbox(), first.claims.into_iter().map(sent).collect()).await;
    let fast = bench.outbox().ordered(BLOCK);
    assert_eq!(with_code(fast.ordered_findings().await, "outbox-order-index")[0].severity, Severity::Fine);
    assert_eq!(ids(&request::claim(&fast, 10).await), ["1-00001", "1-00002"]);
    bench.run("ALTER TABLE outbox_event DROP KEY idx_aggregate").await;
    bench.insert("another").await;
    let refused = fast.claim(request::request(10)).await;
    assert!(matches!(refused, Err(StoreError::Schema(_))), "{refused:?}");
    assert_eq!(ids(&request::claim(&fast, 10).await), ["another"], "the relay must inspect the table again");
}

async fn partitions_and_column_types_that_affect_the_order_are_reported(server: Server) {
    let contract = Bench::contract(server).await;
    let findings = async |settings| contract.outbox().ordered(settings).ordered_findings().await.unwrap();
    let severities = async |settings| -> Vec<_> {
        findings(settings).await.into_iter().map(|finding| (finding.code, finding.severity)).collect()
    };
    let shared = OrderSettings { partitions: 8, ..BLOCK };
    let sequence = ("outbox-order-sequence", Severity::Warning);
    let missing = ("outbox-order-table-missing", Severity::Error);
    let index = |severity| ("outbox-order-index", severity);

    assert_eq!(severities(shared).await, [sequence, index(Severity::Warning), missing, missing]);
    contract.run(findings(shared).await[1].fix.split_once("or ").expect("a statement").1).await;
    contract.run("ALTER TABLE outbox_event MODIFY aggregate_id DOUBLE").await;
    let inexact = ("outbox-order-type", Severity::Error);
    assert_eq!(severities(BLOCK).await, [sequence, inexact, index(Severity::Fine)]);
    contract.run("ALTER TABLE outbox_event MODIFY aggregate_id VARCHAR(64) COLLATE utf8mb4_general_ci").await;
    assert!(severities(BLOCK).await.contains(&("outbox-order-collation", Severity::Warning)));
}
