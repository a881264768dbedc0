//! A database error caused by one message dead-letters that message, whatever the error code. An outage does
//! not.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::consumer::{ConsumerSettings, Interpret};
use consign::inbox::{Inbox, consumer};
use consign_conformance::waiting::eventually;
use consign_core::declared::{
    Binding, BindingSource, Bindings, DeclaredComparison, DeclaredConsumer, ExpectRows, KeyTemplate,
    Statement,
};
use consign_core::ports::{InboxStore, Parking};
use consign_core::value::ValueType;
use consign_store::record::DeadFilter;
use consign_store::{Backend, mysql, sqlite};
use consign_testkit::mysql::Server;

use crate::outages::shop::Shop;
use crate::world::{DEAD, PARKED, PATIENCE, Started, TABLE, World};

const SERVERS: [Server; 2] = [Server::MySql, Server::MariaDb];
const NOTE: &str = "CREATE TABLE note (id VARCHAR(20), t VARCHAR(200)) CHARSET utf8mb3";
const INSERT: &str = "INSERT INTO note (id, t) VALUES (:id, :t)";
const NOTES: &str = "SELECT COUNT(*) FROM note";

#[derive(serde::Deserialize)]
struct Note {
    id: String,
    t: String,
}

fn declared(sql: &str) -> DeclaredConsumer {
    let text = |name: &str| {
        let source = BindingSource::Pointer(format!("/{name}"));
        (name.to_owned(), Binding { source, value_type: ValueType::String, required: true })
    };
    let bindings = Bindings::new(BTreeMap::from(["id", "t"].map(text))).unwrap();
    let statement = Statement::parse(sql, bindings.known_names(), ExpectRows::Exactly(1)).unwrap();
    let key = KeyTemplate::parse("{id}").unwrap();
    let comparison = DeclaredComparison::Fingerprint(vec!["t".into()]);
    DeclaredConsumer::new("declared", key, bindings, comparison, vec![statement]).unwrap()
}

/// Builds a Rust consumer that inserts the note with sqlx.
macro_rules! handled {
    ($transaction:ty) => {
        consumer::<$transaction, Note>("handled").key(|event| event.payload.id.clone()).handle(|tx, event| {
            Box::pin(async move {
                let insert = sqlx::query("INSERT INTO note (id, t) VALUES (?, ?)");
                insert
                    .bind(&event.payload.id)
                    .bind(&event.payload.t)
                    .execute(&mut **tx.inner().await?)
                    .await?;
                Ok(())
            })
        })
    };
}

fn start<S, C>(world: &World, inbox: Inbox<S>, consumer: C) -> Started
where
    S: InboxStore + Parking + Clone + 'static,
    C: Interpret<S::Transaction> + 'static,
{
    // One worker keeps the order, so a success follows each failure.
    let retry_delay = Duration::from_millis(10);
    let settings =
        ConsumerSettings { workers: 1, attempts_max: 2, retry_delay, ..ConsumerSettings::default() };
    Started::new(inbox, consumer, world.source(), TABLE, settings)
}

async fn publish(world: &World, id: &str, text: &str) {
    world.publish_raw(&serde_json::json!({ "id": id, "t": text }).to_string()).await;
}

/// Sends each bad text followed by two good ones. Expects one dead letter per bad text, with the given
/// reason.
async fn expect_dead<D, C>(
    world: &World,
    inbox: Inbox<consign_store::Inbox<D>>,
    consumer: C,
    bad: &[(&str, &str)],
) where
    D: Backend,
    C: Interpret<consign_store::Transaction<D>> + 'static,
{
    for (number, (text, _)) in bad.iter().enumerate() {
        publish(world, &format!("bad {number}"), text).await;
        for good in ["a", "b"] {
            publish(world, &format!("{good} {number}"), "fine").await;
        }
    }
    let store = inbox.store().clone();
    let filter = DeadFilter { consumer: Some(consumer.name().into()), limit: 100, ..DeadFilter::default() };
    let running = start(world, inbox, consumer);
    eventually(PATIENCE, async || store.dead_deliveries(&filter).await.unwrap().len() >= bad.len()).await;
    world.until_queued(0).await;
    let totals = running.drain().await.totals;

    assert_eq!((totals.applied, totals.dead), (2 * bad.len() as u64, bad.len() as u64));
    let dead = store.dead_deliveries(&filter).await.unwrap();
    for (number, (text, reason)) in bad.iter().enumerate() {
        let dead = dead.iter().find(|dead| dead.business_key == Some(format!("bad {number}"))).unwrap();
        assert!(dead.reason.contains(reason), "{text}: {}", dead.reason);
        assert!(String::from_utf8_lossy(&dead.payload).contains(text), "{text}");
    }
}

/// apache/devlake#7528, go-gitea/gitea#17825. Without a trigger, the inserts of a batch are one statement.
#[tokio::test]
#[ignore = "needs MySQL and MariaDB"]
async fn a_character_that_a_column_cannot_hold_or_compare_costs_one_dead_letter() {
    let compares = "INSERT INTO note (id) SELECT :id FROM legacy WHERE t = :t";
    let [mysql, mariadb] = SERVERS;
    for (server, sql, code) in [
        (mysql, INSERT, "(3988)"),
        (mysql, compares, "(3988)"),
        (mariadb, INSERT, "(1366)"),
        (mariadb, compares, "(1267)"),
    ] {
        let shop = Shop::on(server).await;
        let world = World::new().await;
        shop.run(&format!("{NOTE}; CREATE TABLE legacy (t TEXT) CHARSET latin1")).await;
        shop.run("INSERT INTO legacy VALUES ('fine')").await;

        expect_dead(&world, shop.inbox(), declared(sql), &[("Thanks 🎉", code)]).await;

        assert_eq!(shop.number(NOTES).await, 2, "{server:?}: {sql}");
    }
}

#[tokio::test]
#[ignore = "needs MySQL and MariaDB"]
async fn any_server_error_that_one_message_causes_ends_in_a_dead_letter() {
    let signal = |state: &str, number: u16| format!("SIGNAL SQLSTATE '{state}' SET MYSQL_ERRNO = {number}");
    let cases = [
        ("subquery", "SET @a = (SELECT 1 UNION SELECT 2)".to_owned(), "(1242)"),
        ("regex", "SET @a = 'a' REGEXP CONCAT('(', NEW.t)".to_owned(), "paren"),
        ("no default", "INSERT INTO strict (id) VALUES (1)".to_owned(), "(1364)"),
        ("own state", "SIGNAL SQLSTATE '08S01' SET MESSAGE_TEXT = 'für 订单'".to_owned(), "für 订单"),
        ("own number", signal("HY000", 7777), "(7777)"),
        ("read-only", signal("HY000", 1290), "(1290)"),
        ("too many connections", signal("08004", 1040), "(1040)"),
        ("missing table", signal("42S02", 1146), "(1146)"),
        ("missing savepoint", signal("42000", 1305), "(1305)"),
        ("deadlock", signal("40001", 1213), "(1213)"),
    ];
    let branches = cases.iter().map(|(text, sql, _)| format!("IF NEW.t = '{text}' THEN {sql}; END IF;"));
    let branches = branches.collect::<Vec<_>>().join(" ");
    let bad = cases.each_ref().map(|(text, _, reason)| (*text, *reason));
    for server in SERVERS {
        let shop = Shop::on(server).await;
        let world = World::new().await;
        shop.run(&format!("{NOTE}; CREATE TABLE strict (id INT, needed INT NOT NULL)")).await;
        shop.run(&format!("CREATE TRIGGER picky BEFORE INSERT ON note FOR EACH ROW BEGIN {branches} END"))
            .await;

        expect_dead(&world, shop.inbox(), declared(INSERT), &bad).await;
        expect_dead(&world, shop.inbox(), handled!(mysql::Transaction), &bad).await;

        assert_eq!((shop.number(NOTES).await, shop.number(PARKED).await), (40, 0), "{server:?}");
    }
}

#[tokio::test]
async fn any_sqlite_error_that_one_message_causes_ends_in_a_dead_letter() {
    let world = World::new().await;
    let tables = "CREATE TABLE note (id TEXT, t TEXT);
        CREATE VIRTUAL TABLE search USING fts5 (body);
        CREATE TRIGGER picky BEFORE INSERT ON note BEGIN SELECT CASE NEW.t
            WHEN 'abort' THEN RAISE(ABORT, 'database is locked')
            WHEN 'fail' THEN RAISE(FAIL, 'no such table: 🎉')
            WHEN 'rollback' THEN RAISE(ROLLBACK, 'disk I/O error')
            WHEN 'json' THEN json(NEW.t)
            WHEN 'AND AND' THEN (SELECT 1 FROM search WHERE search MATCH NEW.t)
        END; END";
    world.run(tables).await;
    let bad = [
        ("abort", "database is locked"),
        ("fail", "no such table: 🎉"),
        ("rollback", "disk I/O error"),
        ("json", "malformed JSON"),
        ("AND AND", "syntax error"),
    ];

    expect_dead(&world, world.inbox().await, declared(INSERT), &bad).await;
    expect_dead(&world, world.inbox().await, handled!(sqlite::Transaction), &bad).await;

    assert_eq!((world.number(NOTES).await, world.number(PARKED).await), (20, 0));
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn an_error_that_every_message_gets_dead_letters_nothing() {
    let full =
        "CREATE TRIGGER no_room BEFORE INSERT ON note FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO";
    let outages = [
        ("RENAME TABLE note TO gone".to_owned(), "RENAME TABLE gone TO note"),
        (format!("{full} = 1114"), "DROP TRIGGER no_room"),
    ];
    let shop = Shop::new().await;
    let world = World::new().await;
    shop.run(NOTE).await;
    publish(&world, "before", "fine").await;
    let running = start(&world, shop.inbox(), declared(INSERT));
    shop.until(NOTES, 1).await;
    for ((begins, ends), notes) in outages.iter().zip([2, 3]) {
        shop.run(begins).await;
        publish(&world, &notes.to_string(), "fine").await;
        shop.until(PARKED, 1).await;
        // More attempts than `attempts_max` allows.
        for _ in 0..3 {
            shop.run("UPDATE consign_parked_delivery SET detail = '', due_at = NOW(6)").await;
            shop.until("SELECT COUNT(*) FROM consign_parked_delivery WHERE detail = ''", 0).await;
        }
        assert_eq!(shop.number(DEAD).await, 0, "{begins}");

        shop.run(ends).await;
        shop.run("UPDATE consign_parked_delivery SET due_at = NOW(6)").await;
        shop.until(NOTES, notes).await;
        shop.until(PARKED, 0).await;
    }
    running.drain().await;
}
