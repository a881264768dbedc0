//! A shop that awards points exactly once for each paid order, even if the process is killed.
//!
//!     cargo run --release -p consign --example shop
//!
//! The tables and the queue are SQLite files. Set `AMQP_URL=amqp://guest:guest@localhost` to send the events
//! through RabbitMQ instead. To use MySQL, change two types to `MySql` and `MySqlPool`.

use std::time::Duration;
use std::{env, error::Error, fs};

use consign::{Consign, HandlerError, NewEvent, Running};
use serde::{Deserialize, Serialize};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use sqlx::{Sqlite, Transaction};

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS purchase_order (id INTEGER PRIMARY KEY, user INTEGER, amount INTEGER);
    CREATE TABLE IF NOT EXISTS award (order_id INTEGER, user INTEGER, points INTEGER);";
const LOST: &str = "SELECT COUNT(*) FROM purchase_order WHERE id NOT IN (SELECT order_id FROM award)";
const DOUBLED: &str = "SELECT COUNT(*) - COUNT(DISTINCT order_id) FROM award";

#[derive(Serialize, Deserialize)]
struct OrderPaid {
    order: i64,
    user: i64,
    amount: i64,
}

/// Inserts the order and its event in one transaction.
async fn pay(pool: &SqlitePool, consign: &Running<Sqlite>, paid: &OrderPaid) -> Result<(), Box<dyn Error>> {
    let mut tx = pool.begin().await?;
    let order = sqlx::query("INSERT INTO purchase_order VALUES (?, ?, ?)");
    order.bind(paid.order).bind(paid.user).bind(paid.amount).execute(&mut *tx).await?;
    let mut event = NewEvent::json("OrderPaid", paid.order, paid)?;
    event.aggregate.kind = Some("order".into());
    consign.outbox().append(&mut tx, event).await?;
    tx.commit().await?;
    consign.wakeup().wake();
    Ok(())
}

/// Awards the points. consign records the order's key in the same transaction and skips duplicates.
async fn award(tx: &mut Transaction<'_, Sqlite>, paid: &OrderPaid) -> Result<(), HandlerError> {
    let award = sqlx::query("INSERT INTO award VALUES (?, ?, ?)");
    award.bind(paid.order).bind(paid.user).bind(paid.amount).execute(&mut **tx).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = env::var("SHOP_FOLDER").map_or_else(|_| env::temp_dir().join("consign-shop"), Into::into);
    fs::create_dir_all(&folder)?;
    let file = SqliteConnectOptions::new().filename(folder.join("shop.db")).create_if_missing(true);
    let pool = SqlitePool::connect_with(file).await?;
    sqlx::raw_sql(TABLES).execute(&pool).await?;

    let consign = Consign::new(&pool)
        .consumer("points", "OrderPaid", |paid: &OrderPaid| format!("order:{}:paid", paid.order), award)
        .create_tables()
        .declare_queues();
    let consign = match env::var("AMQP_URL") {
        Ok(url) => consign.rabbitmq(&url, "shop"),
        Err(_) => consign.embedded(folder.join("queue.db")),
    };
    let consign = consign.start().await?;

    let count = |sql| sqlx::query_scalar::<_, i64>(sql).fetch_one(&pool);
    let next = count("SELECT COALESCE(MAX(id), 0) + 1 FROM purchase_order").await?;
    println!("Paying orders {next} to {}. Kill and restart this program: no event is lost.", next + 999);
    for order in next..next + 1000 {
        pay(&pool, &consign, &OrderPaid { order, user: order % 5, amount: 100 }).await?;
    }
    println!("Waiting for the points. Events that a killed process had claimed are retried within a minute.");
    while count(LOST).await? > 0 {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    consign.drain().await;
    let orders = count("SELECT COUNT(*) FROM purchase_order").await?;
    println!(
        "{orders} orders have their points: lost {}, doubled {}.",
        count(LOST).await?,
        count(DOUBLED).await?
    );
    Ok(())
}
