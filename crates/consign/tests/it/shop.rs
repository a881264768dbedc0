//! The example `shop`, killed while it pays orders.

use std::env::current_exe;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};
use tokio::time::{sleep, timeout};

const KILLS: i64 = 6;
/// Orders paid before each kill. Fewer than an uninterrupted run pays.
const ORDERS: i64 = 150;
const PAID: &str = "SELECT COUNT(*) FROM purchase_order";
const WITHOUT_POINTS: &str =
    "SELECT COUNT(*) FROM purchase_order WHERE id NOT IN (SELECT order_id FROM award)";
const AWARDED_TWICE: &str =
    "SELECT COUNT(*) FROM (SELECT 1 FROM award GROUP BY order_id HAVING COUNT(*) > 1)";

/// Starts the example, which `cargo test` builds alongside the tests.
fn shop(folder: &Path) -> Child {
    let tests = current_exe().unwrap();
    let program = tests.parent().unwrap().with_file_name("examples").join("shop");
    let process = Command::new(&program).env("SHOP_FOLDER", folder).env_remove("AMQP_URL").spawn();
    process
        .unwrap_or_else(|error| panic!("{}: {error}; cargo build -p consign --examples", program.display()))
}

/// Ends the leases of the killed processes, which the last run would otherwise have to wait for.
async fn expire_leases(folder: &Path) {
    for (file, update) in [
        ("shop.db", "UPDATE outbox_event SET locked_until = created_at WHERE status = 'SENDING'"),
        ("queue.db", "UPDATE consign_queue_message SET locked_until = 0 WHERE locked_until IS NOT NULL"),
    ] {
        let pool = SqlitePool::connect_lazy_with(SqliteConnectOptions::new().filename(folder.join(file)));
        sqlx::query(update).execute(&pool).await.unwrap();
        pool.close().await;
    }
}

#[tokio::test]
async fn a_shop_that_is_killed_repeatedly_loses_and_duplicates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let file = SqliteConnectOptions::new().filename(folder.path().join("shop.db"));
    let eye = SqlitePool::connect_lazy_with(file);
    let count = |sql: &'static str| sqlx::query_scalar::<_, i64>(sql).fetch_one(&eye);
    let mut paid = 0;
    let mut interrupted = 0;

    for _ in 0..KILLS {
        let mut process = shop(folder.path());
        let wanted = paid + ORDERS;
        let paying = async {
            while paid < wanted {
                sleep(Duration::from_millis(2)).await;
                // The first run creates the file and its tables.
                paid = count(PAID).await.unwrap_or(paid);
            }
        };
        timeout(Duration::from_mins(1), paying).await.expect("the shop pays orders");
        assert_eq!(process.try_wait().unwrap(), None, "the shop must still be running when it is killed");
        process.kill().unwrap();
        process.wait().unwrap();
        interrupted += count(WITHOUT_POINTS).await.unwrap();
    }
    expire_leases(folder.path()).await;
    let mut last = shop(folder.path());
    let ending = async {
        while last.try_wait().unwrap().is_none() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    let ended = timeout(Duration::from_mins(3), ending).await;
    if ended.is_err() {
        last.kill().unwrap();
    }

    assert!(last.wait().unwrap().success(), "the last run must exit successfully");
    assert_eq!(count(WITHOUT_POINTS).await.unwrap(), 0);
    assert_eq!(count(AWARDED_TWICE).await.unwrap(), 0);
    assert!(count(PAID).await.unwrap() > KILLS * ORDERS);
    assert!(interrupted > 0, "no kill came between a payment and its points");
}
