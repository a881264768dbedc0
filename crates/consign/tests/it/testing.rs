//! `consign::testing`. The guide quotes the first test.

use consign::testing::Scenario;
use consign::{Consign, HandlerError, NewEvent};
use sqlx::{Sqlite, SqlitePool, Transaction};

#[derive(serde::Deserialize)]
struct OrderPaid {
    order: i64,
    amount: i64,
}

async fn award(tx: &mut Transaction<'_, Sqlite>, paid: &OrderPaid) -> Result<(), HandlerError> {
    sqlx::query("INSERT INTO award VALUES (?)").bind(paid.amount).execute(&mut **tx).await?;
    Ok(())
}

/// `main` adds a broker to this builder and starts it.
fn service(pool: &SqlitePool) -> Consign<Sqlite> {
    let key = |paid: &OrderPaid| format!("order:{}:paid", paid.order);
    Consign::new(pool).create_tables().consumer("points", "OrderPaid", key, award)
}

#[tokio::test]
async fn each_order_earns_points_once() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let pool = SqlitePool::connect(&format!("sqlite:{}/shop.db?mode=rwc", folder.path().display())).await?;
    sqlx::query("CREATE TABLE award (points INTEGER)").execute(&pool).await?;

    let report = Scenario::new(service(&pool))
        .event(NewEvent::new("OrderPaid", 1, r#"{"order":1,"amount":100}"#))
        .event(NewEvent::new("OrderPaid", 2, r#"{"order":2,"amount":50}"#))
        .duplicates(2)
        .shuffle(7)
        .run()
        .await?;

    assert!(report.failures.is_empty(), "{report:?}");
    assert_eq!((report.applied, report.duplicates, report.conflicts), (2, 4, 0));
    let points: i64 = sqlx::query_scalar("SELECT SUM(points) FROM award").fetch_one(&pool).await?;
    assert_eq!(points, 150);
    Ok(())
}
