//! Applying an operation in the caller's transaction.

use std::time::Duration;

use consign_conformance::waiting::drop_after;
use consign_core::delivery::Message;
use consign_core::inbox::ProcessError;
use consign_core::ports::StoreError;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use sqlx::{Sqlite, query};

use crate::operation::{paid, step};
use crate::sqlite::file::File;

async fn own(file: &File) -> sqlx::Transaction<'static, Sqlite> {
    file.pool.begin_with("BEGIN IMMEDIATE").await.expect("a transaction begins")
}

#[tokio::test]
async fn an_operation_that_is_dropped_half_way_leaves_nothing_in_the_transaction() {
    let file = File::migrated().await;
    let inbox = file.inbox().await;
    let operation = step("step:1", 1);
    for polls in 0..40 {
        let mut tx = own(&file).await;
        let message = Message::default();
        drop_after(polls, inbox.apply(&mut tx, &operation, &message)).await;
        let markers = query("SELECT 1 FROM consumed_operation").fetch_all(&mut *tx).await.unwrap();
        let progress = query("SELECT 1 FROM consign_progress").fetch_all(&mut *tx).await.unwrap();
        assert_eq!(markers.len(), progress.len(), "after {polls} polls: both must be written together");
        tx.rollback().await.unwrap();
    }
}

#[tokio::test]
async fn a_transaction_that_cannot_get_the_lock_is_contended() {
    let file = File::migrated().await;
    let inbox = file.inbox().await;
    let held = own(&file).await;
    let impatient = SqliteConnectOptions::new().filename(file.path()).busy_timeout(Duration::ZERO);
    let pool = SqlitePool::connect_with(impatient).await.unwrap();
    let mut deferred = pool.begin().await.unwrap();

    let refused = inbox.apply(&mut deferred, &paid("order:1", 1), &Message::default()).await;

    assert!(matches!(refused, Err(ProcessError::Store(StoreError::Contended(_)))), "{refused:?}");
    held.rollback().await.unwrap();
}
