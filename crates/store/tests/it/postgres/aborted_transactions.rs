//! A transaction in which the application ignored an error must never count as committed.

use consign_core::ports::{CommitError, Mark, StoreError};
use consign_store::Schema;
use consign_store::idempotency::{Begun, Idempotency, IdempotencySettings};
use consign_store::transaction::{LocalMarkers, MessageCopy};
use consign_testkit::postgres::TestDatabase;

use super::server::open;
use crate::idempotent_requests::{answer, call};
use crate::site::Place;
use crate::transaction_markers::{key, markers, order};

on!(postgres: neither_a_marker_nor_a_response_is_reported_as_committed);

async fn neither_a_marker_nor_a_response_is_reported_as_committed(_: Place) {
    let scratch = TestDatabase::new().await;
    Schema::new(open(&scratch)).with_transactions().with_requests().apply().await.unwrap();
    let markers = markers(open(&scratch), MessageCopy::Digest);
    let once = Idempotency::new(open(&scratch), IdempotencySettings::default());
    let mut tx = scratch.pool.begin().await.unwrap();
    assert_eq!(markers.mark(&mut tx, &key(1), &order()).await, Ok(Mark::Inserted));
    let Ok(Begun::Run(mut request)) = once.begin(call("ada", "k", "")).await else { panic!("not run") };
    for tx in [&mut tx, request.tx()] {
        sqlx::raw_sql("SELECT 1 / 0").execute(&mut **tx).await.unwrap_err();
    }

    assert!(matches!(markers.commit(tx).await, Err(CommitError::RolledBack(_))));
    assert!(matches!(request.finish(answer()).await, Err(StoreError::Data(_))));
}
