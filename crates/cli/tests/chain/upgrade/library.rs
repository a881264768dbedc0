//! The service of `records.toml`, which writes the tables that only the Rust library writes.
//!
//! This file is no module of the tests. Build it as an example of the release's crate `consign`, and pass the program to
//! `cargo xtask dump --library`.

use std::error::Error;

use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};
use consign::transaction::{LocalMarkers, MarkerKeeping, StoreName, TransactionKey, TransactionMessage};
use consign::{mysql, postgres, sqlite};
use consign_core::transaction::marker::{Evidence, MarkerStore};
use consign_store::{Backend, Schema, TransactionMarkers};
use sqlx::Pool;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = std::env::var("DATABASE_URL")?;
    if url.starts_with("postgres:") {
        let pool = Pool::connect(&url).await?;
        write_records(postgres::Database::beside(&pool), pool).await
    } else if url.starts_with("mysql:") {
        let pool = Pool::connect(&url).await?;
        write_records(mysql::Database::beside(&pool), pool).await
    } else {
        let pool = Pool::connect(&url).await?;
        write_records(sqlite::Database::beside(&pool).await?, pool).await
    }
}

async fn write_records<D: Backend, S: sqlx::Database>(
    database: D,
    pool: Pool<S>,
) -> Result<(), Box<dyn Error>>
where
    TransactionMarkers<D>: LocalMarkers<Database = S>,
{
    Schema::new(database.clone()).with_requests().with_transactions().apply().await?;

    let requests = Idempotency::new(database.clone(), IdempotencySettings::default());
    let fingerprint = Fingerprint::of("POST", "/orders", "application/json", br#"{"amount": 10}"#);
    // A caller of more than 64 bytes is stored as a hash.
    for (caller, key) in [("ada", "answered"), ("ada", "expired"), (&"a".repeat(65), "answered")] {
        let Begun::Run(run) = requests.begin(Call::new(caller, key, fingerprint)?).await? else {
            return Err(format!("the key {key} of {caller} is taken").into());
        };
        let headers = b"etag: 1\n".to_vec();
        run.finish(Answer { status: 201, headers, body: r#"{"order":7}"#.into() }).await?;
    }

    // The producer would also need a RocketMQ server, so this calls its store.
    let markers = TransactionMarkers::new(database, StoreName::new("shop")?, MarkerKeeping::default());
    let message = TransactionMessage::new("orders", "Paid", r#"{"order":7}"#)
        .with_business_key("order:7")
        .with_header("tenant", "7");
    for key in ["unconfirmed", "confirmed"] {
        let mut transaction = pool.begin().await?;
        markers.mark(&mut transaction, &TransactionKey::new(key)?, &message).await?;
        transaction.commit().await?;
    }
    markers.confirm(&[TransactionKey::new("confirmed")?], Evidence::Stored).await?;
    markers.fence(&TransactionKey::new("fenced")?, "orders").await?;
    Ok(())
}
