//! The first program of `docs/guides/rust.md`. It creates `shop.db` and `queue.db` in the current directory.

use std::time::Duration;

use consign::{Consign, HandlerError, NewEvent};
use sqlx::{Sqlite, SqlitePool, Transaction};

#[derive(serde::Serialize, serde::Deserialize)]
struct OrderPaid {
    order: i64,
}

async fn award(tx: &mut Transaction<'_, Sqlite>, paid: &OrderPaid) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO award VALUES (?)").bind(paid.order).execute(&mut **tx).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let pool = SqlitePool::connect("sqlite:shop.db?mode=rwc").await?;
    sqlx::query("CREATE TABLE IF NOT EXISTS payment (order_id INTEGER)").execute(&pool).await?;
    sqlx::query("CREATE TABLE IF NOT EXISTS award (order_id INTEGER)").execute(&pool).await?;

    let consign = Consign::new(&pool)
        .embedded("queue.db")
        .consumer("points", "OrderPaid", |paid: &OrderPaid| format!("order:{}:paid", paid.order), award)
        .create_tables()
        .declare_queues()
        .start()
        .await?;

    let mut tx = pool.begin().await?;
    sqlx::query("INSERT INTO payment VALUES (42)").execute(&mut *tx).await?;
    // The event's type, the id of the order that it is about (its aggregate), and its payload.
    let mut event = NewEvent::json("OrderPaid", 42, &OrderPaid { order: 42 })?;
    event.aggregate.kind = Some("order".into()); // so that order 42 and user 42 are two aggregates
    consign.outbox().append(&mut tx, event).await?;
    tx.commit().await?;
    consign.wakeup().wake(); // optional: publish now instead of at the next poll

    let awards = || sqlx::query_scalar::<_, i64>("SELECT COUNT(*) FROM award").fetch_one(&pool);
    while awards().await? == 0 {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    consign.drain().await; // finishes the work in progress
    println!("awards: {}", awards().await?);
    Ok(())
}
