//! Compatibility with old SQLite versions and with queue files of data format 1.

use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqliteRow};
use sqlx::{ConnectOptions, Row};

use super::*;

const ROWS: &str = "SELECT concat_ws('|', id, queue, message_id, type, headers, available_at, delivery_count, \
                    coalesce(lease_token, ''), coalesce(locked_until, ''), hex(body)) FROM consign_queue_message ORDER BY id";
const STRICT: &str = "SELECT name FROM sqlite_master WHERE sql LIKE '%STRICT%'";

async fn open(path: &Path) -> SqliteConnection {
    SqliteConnectOptions::new().filename(path).create_if_missing(true).connect().await.unwrap()
}

async fn texts(connection: &mut SqliteConnection, sql: &'static str) -> Vec<String> {
    let text = |row: SqliteRow| row.get(0);
    sqlx::query(sql).map(text).fetch_all(connection).await.unwrap()
}

/// sqlite.org/stricttables.html: SQLite before 3.37 cannot open a file with any STRICT table, not even to
/// read the application's own tables.
#[tokio::test]
async fn a_new_file_can_be_read_by_old_versions_of_sqlite() {
    let fixture = Fixture::new().await;

    assert_eq!(texts(&mut open(fixture.queue.path()).await, STRICT).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_file_of_an_earlier_release_is_upgraded_while_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("shop.db");
    let mut earlier = open(&path).await;
    sqlx::raw_sql("PRAGMA journal_mode = WAL").execute(&mut earlier).await.unwrap();
    sqlx::raw_sql(include_str!("strict_file.sql")).execute(&mut earlier).await.unwrap();
    let settle = "DELETE FROM consign_queue_message WHERE id = ?1 AND lease_token = '015bb7a591c7f0ceac3e296c1584e8db'";
    assert_eq!(sqlx::query(settle).bind(7).execute(&mut earlier).await.unwrap().rows_affected(), 1);
    let before = texts(&mut earlier, ROWS).await;
    assert_eq!((before.len(), texts(&mut earlier, STRICT).await.len()), (10, 3));

    let (one, two) = tokio::join!(Queue::open(&path), Queue::open(&path));

    let one = one.unwrap();
    let two = two.unwrap();
    assert_eq!(texts(&mut earlier, STRICT).await, Vec::<String>::new());
    assert_eq!(texts(&mut earlier, ROWS).await, before);
    assert_eq!(texts(&mut earlier, "PRAGMA integrity_check").await, ["ok"]);
    // The older program keeps using the statement that it prepared before the upgrade.
    assert_eq!(sqlx::query(settle).bind(9).execute(&mut earlier).await.unwrap().rows_affected(), 1);
    // This machine's clock may differ from the clock that wrote the file.
    let due = "UPDATE consign_queue_message SET available_at = 0, locked_until = min(locked_until, 0)";
    sqlx::raw_sql(due).execute(&mut earlier).await.unwrap();
    let origin = Instant::now();
    assert!(confirmed(&publish_to(&one, origin, "paid-8", "OrderPaid").await));
    let mut points = source(&two, "points", 10, LEASE);
    let mut come = Vec::new();
    for _ in 0..3 {
        let delivery = next(&mut points).await;
        come.push((delivery.message.id.clone().unwrap(), delivery.message.delivery_count));
        ack(delivery).await.unwrap();
    }
    assert_eq!(come, [("paid-6".into(), 2), ("paid-7".into(), 1), ("paid-8".into(), 1)]);
    let ids = texts(&mut earlier, "SELECT CAST(id AS TEXT) FROM consign_queue_message ORDER BY id").await;
    assert_eq!(ids, ["2", "4", "6", "8", "10", "12", "14", "16"], "ids must continue from the old sequence");
}
