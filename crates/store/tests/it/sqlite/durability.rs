//! Durability risks outside consign: other programs that write the file, and the disk cache.

use crate::sqlite::file::File;

/// sqlite.org/wal.html: the WAL bug affects any process that checkpoints, and applications bundle their own
/// SQLite.
#[tokio::test]
async fn sqlite_versions_that_are_unsafe_for_other_writers_are_reported() {
    let file = File::migrated().await;

    let findings = file.database().await.findings(0).await.expect("findings");

    let version =
        findings.iter().find(|finding| finding.code == "server-version").expect("the finding exists");
    assert!(version.text.contains("other programs") && version.text.contains("before 3.51.3"), "{version:?}");
}

/// On macOS, flushed data stays in the disk cache unless `fullfsync` is on (sqlite.org/pragma.html).
#[tokio::test]
async fn commits_use_fullfsync() {
    let file = File::migrated().await;
    let mut tx = file.database().await.begin().await.expect("a transaction");

    let asked: bool = sqlx::query_scalar("PRAGMA fullfsync").fetch_one(&mut *tx).await.expect("a result");

    assert!(asked);
}
