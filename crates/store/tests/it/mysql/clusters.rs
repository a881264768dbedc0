//! Clusters that reject named locks.

use consign_core::ports::StoreError;
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::mysql::{PayloadColumn, Schema};

use crate::mysql::rewriting_proxy;
use crate::mysql::server::{Bench, Server};

on_both_servers!(a_cluster_without_named_locks_is_migrated, other_lock_errors_fail_the_migration);

/// The errors of Percona XtraDB Cluster with `pxc_strict_mode = ENFORCING`, and of MariaDB Galera before
/// 10.5.
const REFUSALS: [(&str, u16, &str); 2] = [
    ("HY000", 1105, "Percona-XtraDB-Cluster prohibits use of GET_LOCK with pxc_strict_mode = ENFORCING"),
    ("42000", 1235, "This version of MariaDB doesn''t yet support ''GET_LOCK in cluster (WSREP_ON=ON)''"),
];

async fn schema(bench: &Bench, (state, number, text): (&str, u16, &str)) -> Schema {
    let signal = format!("SIGNAL SQLSTATE '{state}' SET MYSQL_ERRNO = {number}, MESSAGE_TEXT = '{text}'");
    let refuse = move |statement: &str| statement.contains("_LOCK(").then(|| signal.clone());
    Schema::new(rewriting_proxy::database(bench, refuse).await)
        .with_outbox(OutboxMapping::default(), PayloadColumn::Json)
        .with_markers(MarkerMapping::default())
}

async fn a_cluster_without_named_locks_is_migrated(server: Server) {
    for refusal in REFUSALS {
        let bench = Bench::new(server).await;
        let schema = schema(&bench, refusal).await;

        let ran = schema.apply().await.expect("the migration succeeds without the lock");

        assert!(!ran.is_empty());
        assert_eq!(schema.apply().await, Ok(Vec::new()), "the migration must be complete");
    }
}

async fn other_lock_errors_fail_the_migration(server: Server) {
    let bench = Bench::new(server).await;

    let migrated = schema(&bench, ("HY000", 1105, "Unknown error")).await.apply().await;

    assert!(
        matches!(&migrated, Err(StoreError::Data(text)) if text.contains("Unknown error")),
        "{migrated:?}"
    );
}
