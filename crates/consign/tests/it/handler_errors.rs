//! A database error keeps its meaning inside a boxed or `anyhow` error.

use std::error::Error;
use std::io;
use std::time::Duration;

use consign::error::{AppendError, HandlerError, StoreError};
use consign::inbox::InboxTransaction;
use consign_core::ports::InboxStore;
use sqlx::ConnectOptions;
use sqlx::sqlite::SqliteConnectOptions;

use crate::world::World;

/// Returns the store's classification of an error in each form that a handler can give it.
async fn meanings<E: Error + Send + Sync + 'static>(make: impl AsyncFn() -> E) -> [StoreError; 4] {
    let boxed: Box<dyn Error + Send + Sync> = Box::new(make().await);
    let forms = [
        HandlerError::from(make().await),
        HandlerError::from_dyn(boxed),
        HandlerError::from_dyn(anyhow::Error::new(make().await)),
        HandlerError::from_dyn(anyhow::Error::new(make().await).context("cannot award").context("order 42")),
    ];
    let world = World::new().await;
    let inbox = world.inbox().await;
    let tx = InboxStore::begin(inbox.store()).await.unwrap();
    forms.map(|error| match error {
        HandlerError::Store(error) => error,
        HandlerError::Met(met) => tx.meaning(met.error()),
        HandlerError::Refused(reason) => panic!("the error became text: {reason}"),
    })
}

async fn lock_error() -> sqlx::Error {
    let folder = tempfile::tempdir().unwrap();
    let file = SqliteConnectOptions::new().filename(folder.path().join("locked.db"));
    let file = file.create_if_missing(true).busy_timeout(Duration::ZERO);
    let mut holder = file.connect().await.unwrap();
    let mut waiter = file.connect().await.unwrap();
    sqlx::query("BEGIN IMMEDIATE").execute(&mut holder).await.unwrap();
    sqlx::query("BEGIN IMMEDIATE").execute(&mut waiter).await.unwrap_err()
}

#[tokio::test]
async fn a_lock_timeout_is_contention_in_every_form() {
    let found = meanings(lock_error).await;

    assert!(found.iter().all(|error| matches!(error, StoreError::Contended(_))), "{found:?}");
}

/// Only the outermost error shows that this is about the database.
#[tokio::test]
async fn a_lost_connection_is_an_outage_in_every_form() {
    let found = meanings(async || sqlx::Error::Io(io::ErrorKind::ConnectionReset.into())).await;

    assert!(found.iter().all(|error| matches!(error, StoreError::Unavailable(_))), "{found:?}");
}

#[tokio::test]
async fn a_deadlock_while_appending_is_contention_in_every_form() {
    let found = meanings(async || AppendError::Store(StoreError::Contended("deadlock".into()))).await;

    assert!(found.iter().all(|error| matches!(error, StoreError::Contended(_))), "{found:?}");
}

#[tokio::test]
async fn an_application_error_counts_against_the_message_in_every_form() {
    let found = meanings(async || io::Error::other("database is locked")).await;

    assert!(found.iter().all(|error| matches!(error, StoreError::Data(_))), "{found:?}");
}
