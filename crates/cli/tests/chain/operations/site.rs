//! A fixture with one consumer that awards points, on MySQL with RabbitMQ, or on SQLite or PostgreSQL with the
//! embedded queue.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use consign_testkit::postgres::TestDatabase;
use consign_testkit::sql::Sql;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool, SqlitePoolOptions};
use tempfile::TempDir;
use tokio::time::{Duration, Instant};

use crate::harness::{Broker, Child, World, url};
use crate::post::{BY_ORDER, Ended, SOON, beginning, document, points_consumer, run, set_up};

const BUSINESS_TABLES: &str =
    "CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
    INSERT INTO points_account (user_id, points) VALUES (7, 0), (8, 0), (9, 0);";

/// A database, a broker and a config that points to both.
pub struct Site {
    pub config: PathBuf,
    sql: Sql,
    /// Own the database and the folder, which are deleted when dropped.
    _resources: (Option<World>, Option<TestDatabase>, Option<TempDir>),
}

impl Site {
    pub async fn on_mysql_and_rabbitmq() -> Self {
        let world = World::unmigrated().await;
        let name = &world.name;
        let destination = format!(
            "[destination.main]\ntype = \"rabbitmq\"\nurl = \"{}\"\nexchange = {{ name = \"{name}\" }}\n\n",
            url(Broker::RabbitMq)
        );
        // `World` deletes the queues with these names when it is dropped.
        let queue = |queue: &str, binding: &str| {
            format!(
                "[[destination.main.queue]]\nname = \"{name}-{queue}\"\ntype = \"quorum\"\nbindings = [\"{binding}\"]\n\n"
            )
        };
        let queues = [queue("points", "OrderPaid"), queue("dead", "dead.#"), queue("audit", "#")].concat();
        let text = [beginning(&world.store_url()), destination, queues, consumer(&format!("{name}-points"))]
            .concat();
        let site = Self::on_mysql(world, &text);
        set_up(&site.config);
        site
    }

    pub async fn on_sqlite_and_embedded() -> Self {
        let site = Self::on_sqlite(BUSINESS_TABLES).await;
        set_up(&site.config);
        site
    }

    pub async fn on_postgres_and_embedded() -> Self {
        let (database, folder) = (TestDatabase::new().await, tempfile::tempdir().unwrap());
        let (config, sql) = (folder.path().join("consign.toml"), Sql::Postgres(database.pool.clone()));
        std::fs::write(&config, embedded(&database.url())).unwrap();
        sql.run(BUSINESS_TABLES).await;
        set_up(&config);
        Self { config, sql, _resources: (None, Some(database), Some(folder)) }
    }

    /// Loads SQL dumps of the tables and the embedded queue of an earlier release, without migrating them.
    pub async fn of_earlier_data_on_mysql(tables: &str, queue: &str) -> Self {
        let world = World::unmigrated().await;
        world.run("DROP TABLE outbox_event, consumed_operation, points_account").await;
        let collation = world.lines("SELECT @@collation_database").await.remove(0);
        world.run(&tables.replace("utf8mb4_0900_bin", &collation)).await;
        let config = embedded(&world.store_url());
        Self::on_mysql(world, &config).with_queue(queue).await
    }

    /// Like [`Site::of_earlier_data_on_mysql`], on SQLite.
    pub async fn of_earlier_data_on_sqlite(tables: &str, queue: &str) -> Self {
        Self::on_sqlite(tables).await.with_queue(queue).await
    }

    fn on_mysql(world: World, config: &str) -> Self {
        let (config, sql) =
            (crate::post::write(&world, "consign.toml", config), Sql::MySql(world.pool.clone()));
        Self { config, sql, _resources: (Some(world), None, None) }
    }

    async fn on_sqlite(tables: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("consign.toml");
        std::fs::write(&config, embedded("sqlite:points.db")).unwrap();
        let sql = Sql::Sqlite(file(&folder.path().join("points.db")));
        sql.run(tables).await;
        Self { config, sql, _resources: (None, None, Some(folder)) }
    }

    async fn with_queue(self, dump: &str) -> Self {
        let pool = self.queue();
        Sql::Sqlite(pool.clone()).run(dump).await;
        pool.close().await;
        self
    }

    /// Opens the embedded queue's file.
    pub fn queue(&self) -> SqlitePool {
        file(&self.config.with_file_name("queue.db"))
    }

    /// Writes a changed copy of the config next to the original.
    pub fn config_with(&self, file: &str, change: impl FnOnce(String) -> String) -> PathBuf {
        let path = self.config.with_file_name(file);
        std::fs::write(&path, change(std::fs::read_to_string(&self.config).unwrap())).unwrap();
        path
    }

    /// Adds sections to the config.
    pub fn configure(&self, sections: &str) {
        self.config_with("consign.toml", |text| format!("{text}\n{sections}\n"));
    }

    /// Starts the relay and the consumer in one process.
    pub fn start(&self) -> Child {
        Child::start("run", &self.config, &[("CONSIGN_LOG", "info,consign=debug,sqlx=off")])
    }

    /// Runs a short command, which may fail.
    pub fn call(&self, arguments: &[&str]) -> Ended {
        run(arguments, &self.config)
    }

    /// Runs a command and sends it SIGINT as soon as its standard error contains `progress`. Returns the
    /// standard error up to that line, and the rest of the output.
    pub fn interrupt(&self, arguments: &[&str], progress: &str) -> (String, Output) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_consign"));
        command.args(arguments).arg("--config").arg(&self.config).stdin(Stdio::null());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let (mut before, mut after) = (String::new(), Vec::new());
        while !before.contains(progress) {
            assert_ne!(stderr.read_line(&mut before).unwrap(), 0, "no progress was reported: {before}");
        }
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        stderr.read_to_end(&mut after).unwrap();
        (before, Output { stderr: after, ..child.wait_with_output().unwrap() })
    }

    /// Returns the JSON output of a command that must succeed.
    pub fn json(&self, arguments: &[&str]) -> Value {
        document(arguments, &self.config, 0)
    }

    /// Returns the JSON output of a command that must exit with 1.
    pub fn json_of_failure(&self, arguments: &[&str]) -> Value {
        document(arguments, &self.config, 1)
    }

    /// Inserts an `OrderPaid` event that is due now.
    pub async fn pay(&self, event_id: &str, order: u32, user: u32, amount: u32) {
        let payload = format!(r#"{{"orderId":{order},"userId":{user},"amount":{amount}}}"#);
        self.event(event_id, "OrderPaid", &payload).await;
    }

    /// Inserts an event that is due now.
    pub async fn event(&self, event_id: &str, event_type: &str, payload: &str) {
        self.run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at) \
             VALUES ('{event_id}', 1, '{event_type}', '{payload}', 'NEW', {{now}}, {{now}})"
        ))
        .await;
    }

    /// Inserts orders 1 to `orders` as events `e-1` and so on that were sent and applied 90 days ago. Each awarded 10
    /// points to user 7.
    pub async fn history(&self, orders: u32) {
        self.run(&format!(
            "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             SELECT CONCAT('e-', n), n, 'OrderPaid', JSON_OBJECT('orderId', n, 'userId', 7, 'amount', 10), 'SENT',
                 {{long_ago}}, {{long_ago}} FROM numbers;
             INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount, applied_at)
             SELECT 'points-award', CONCAT('order:', n, ':paid'), CONCAT('e-', n), 7, 10, {{long_ago}} FROM numbers;
             UPDATE points_account SET points = 10 * {orders} WHERE user_id = 7",
            numbers(orders)
        ))
        .await;
    }

    /// Makes the running consumer dead-letter the events `dead-<order>`, whose user 55 has no account. The consumer
    /// dead-letters only while other messages succeed, so this also sends orders worth 0 points, and returns their
    /// number.
    pub async fn kill_deliveries(&self, orders: std::ops::RangeInclusive<u32>) -> u64 {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
        let (mut healthy, end) = (0, Instant::now() + 3 * SOON);
        for order in orders {
            let before = self.number(DEAD).await;
            self.pay(&format!("dead-{order}"), order, 55, 10).await;
            while self.number(DEAD).await == before {
                assert!(Instant::now() < end, "order {order} was not dead-lettered in time");
                healthy += 1;
                self.pay(&format!("healthy-{healthy}"), 900_000 + healthy, 9, 0).await;
                self.until("SELECT COUNT(*) FROM consumed_operation WHERE user_id = 9", healthy.into()).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        self.until("SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')", 0).await;
        healthy.into()
    }

    /// Returns the SQL expression for the current time.
    pub fn now(&self) -> &'static str {
        match &self.sql {
            Sql::MySql(_) => "NOW(6)",
            Sql::Postgres(_) => "now()",
            Sql::Sqlite(_) => "strftime('%Y-%m-%d %H:%M:%f000', 'now')",
        }
    }

    /// Runs statements, replacing `{now}` with the current time and `{long_ago}` with the time 90 days ago.
    pub async fn run(&self, statements: &str) {
        let long_ago = match &self.sql {
            Sql::MySql(_) => "(NOW(6) - INTERVAL 90 DAY)",
            Sql::Postgres(_) => "(now() - INTERVAL '90 days')",
            Sql::Sqlite(_) => "strftime('%Y-%m-%d %H:%M:%f000', 'now', '-90 days')",
        };
        let object = if matches!(self.sql, Sql::Postgres(_)) { "json_build_object(" } else { "JSON_OBJECT(" };
        let statements = statements.replace("JSON_OBJECT(", object);
        self.sql.run(&statements.replace("{now}", self.now()).replace("{long_ago}", long_ago)).await;
    }

    /// Runs a statement that may fail.
    pub async fn attempt(&self, statement: &str) -> Result<u64, String> {
        self.sql.attempt(statement).await
    }

    /// Returns the single value of a query, or 0 if it is NULL.
    pub async fn number(&self, query: &str) -> i64 {
        self.sql.number_or_zero(query).await
    }

    /// Returns the first column of every row as text.
    pub async fn texts(&self, query: &str) -> Vec<String> {
        self.sql.lines(query).await
    }

    pub async fn points(&self, user: u32) -> i64 {
        self.number(&format!("SELECT points FROM points_account WHERE user_id = {user}")).await
    }

    /// Returns the actor, action and detail of every audit log entry, oldest first.
    pub async fn audit(&self) -> Vec<(String, String, String)> {
        let rows =
            self.sql.rows("SELECT actor, action, COALESCE(detail, '') FROM consign_audit ORDER BY id").await;
        let cell = |row: &[Option<String>], column: usize| row[column].clone().unwrap();
        rows.iter().map(|row| (cell(row, 0), cell(row, 1), cell(row, 2))).collect()
    }

    /// Waits until a query returns `wanted`.
    pub async fn until(&self, query: &str, wanted: i64) {
        self.sql.until(SOON, query, wanted).await;
    }
}

/// Returns statements that create the table `numbers`, whose column `n` runs from 1 to `last`.
pub fn numbers(last: u32) -> String {
    format!(
        "DROP TABLE IF EXISTS numbers; CREATE TABLE numbers AS
         WITH RECURSIVE step (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM step WHERE n < 499)
         SELECT 500 * high.n + low.n + 1 AS n FROM step AS high, step AS low
         WHERE 500 * high.n < {last} AND 500 * high.n + low.n < {last};"
    )
}

/// Returns a config for `store` and the embedded queue.
fn embedded(store: &str) -> String {
    let queues = "[destination.main]\ntype = \"embedded\"\npath = \"queue.db\"\n\n\
                  [[destination.main.queue]]\nname = \"points\"\nbindings = [\"OrderPaid\"]\n\n\
                  [[destination.main.queue]]\nname = \"dead\"\nbindings = [\"dead.*\"]\n\n\
                  [[destination.main.queue]]\nname = \"audit\"\nbindings = [\"*\"]\n\n";
    [beginning(store), queues.into(), consumer("points")].concat()
}

fn file(path: &Path) -> SqlitePool {
    let options = SqliteConnectOptions::new().filename(path).create_if_missing(true).busy_timeout(SOON);
    SqlitePoolOptions::new().max_connections(2).connect_lazy_with(options)
}

/// Stops a process, which must exit with 0.
pub async fn drain(mut child: Child) {
    child.drain(SOON).await;
}

fn consumer(queue: &str) -> String {
    let consumer = points_consumer(queue, &format!("{BY_ORDER}\nattempts_max = 2\nretry_delay_seconds = 0"));
    format!("[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n{consumer}expect_rows = 1\n")
}
