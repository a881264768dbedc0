//! With the configs of `init`, recurring work does not read the sent events, the markers or the results of pushes,
//! and rolls nothing back.
//!
//! The tests count rows with the server's own statistics. MariaDB's are off by default, and SQLite has none, so the
//! store's `source_table/sent_rows.rs` checks their query plans.

use crate::harness::child::drain;
use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::operations::pushes::Handler;
use crate::web::Client;

const HISTORY: u32 = 100_000;
/// One scan of any table's history exceeds this. Samples of a fixed size stay below it.
const ROWS_MAX: i64 = HISTORY as i64 / 2;
const NEW_EVENTS: u32 = 5;

const CONSUMER: &str = r#"
[[consumer]]
name = "shop"
source = "main"
queue = "shop"
key = "order:{n}"
compare = []
bind.n = { pointer = "/n", type = "integer" }
statement = [{ sql = "INSERT INTO applied (n) VALUES (:n)" }]
"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Path {
    NewTable,
    /// A poller's table, with its index on the status and the time.
    ExistingTable,
    /// Pushes from a poller's table, which has only the indexes that `doctor` suggests.
    Pushes,
}

struct Shop {
    deployment: Deployment,
    database: Database,
    path: Path,
    handler: Handler,
}

macro_rules! on_each_path {
    ($module:ident, $database:ident, $reason:literal) => {
        mod $module {
            on_each_path!(@test a_new_table, NewTable, $database, $reason);
            on_each_path!(@test an_existing_table, ExistingTable, $database, $reason);
            on_each_path!(@test pushes, Pushes, $database, $reason);
        }
    };
    (@test $name:ident, $path:ident, $database:ident, $reason:literal) => {
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = $reason]
        async fn $name() {
            super::recurring_work_ignores_the_history(super::Database::$database, super::Path::$path).await;
        }
    };
}

on_each_path!(is_not_read_on_postgres, Postgres, "needs PostgreSQL (--full)");
on_each_path!(is_not_read_on_mysql, MySql, "needs MySQL (--full)");

async fn recurring_work_ignores_the_history(database: Database, path: Path) {
    let shop = Shop::init(database, path).await;
    let config = &shop.deployment.config;
    let status = async || run_command(&["status"], config).assert_stdout(0, &["OK: "]);

    shop.add_history(0, HISTORY / 10).await;
    if (database, path) == (Database::Postgres, Path::Pushes) {
        shop.add_suggested_index().await;
    }
    let small = shop.count_rows("status at a tenth", status).await;
    shop.add_history(HISTORY / 10, HISTORY).await;
    let large = shop.count_rows("status", status).await;
    assert!(large <= small + 100, "status read {small} rows, and {large} at ten times the history");

    let totals = async || assert_eq!(run_json(&["status"], config, 0)["outbox"][0]["sent"], HISTORY);
    assert!(shop.count_rows("status --json", totals).await > ROWS_MAX, "the statistics must show a scan");

    let dashboard = async || {
        let program = Child::monitored("dashboard", config, &[]);
        Client::of(&program).await.until("/", "Nothing needs attention").await;
        Client::of(&program).await.until("/metrics", "consign_outbox_oldest_pending_seconds{").await;
        drain(program).await;
    };
    assert!(shop.count_rows("the dashboard", dashboard).await < ROWS_MAX);

    if (database, path) == (Database::Postgres, Path::ExistingTable) {
        shop.add_suggested_index().await;
    }
    let running =
        shop.count_rows("the relay and the verification", async || shop.deliver_and_verify().await).await;
    assert!(running < ROWS_MAX);

    shop.deployment
        .run(&format!("UPDATE {} SET status = 'ODD' WHERE aggregate_id = 'new'", shop.table()))
        .await;
    run_command(&["status"], config).unwrapped().assert_stdout(0, &["PROBLEMS: ", "no relay", "5 rows"]);

    // Plain `status` finds the oldest row too.
    shop.deployment
        .run(&format!("UPDATE {} SET status = 'ODD' WHERE aggregate_id = '1'", shop.table()))
        .await;
    run_command(&["status"], config).unwrapped().assert_stdout(0, &["6 rows"]);
    run_command(&["status", "--json"], config).assert_stdout(0, &["6 rows"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn an_idle_poll_ignores_the_history_although_the_statistics_show_only_pending_rows() {
    const POLLS: &str = "SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = 'by_status'";
    let shop = Shop::init(Database::Postgres, Path::ExistingTable).await;
    let deployment = &shop.deployment;
    shop.add_history(0, HISTORY / 10).await;
    shop.analyze_during_backlog("TRUE").await;

    let _relay = Child::start("relay", &deployment.config, &[]);

    // The reads before the relay is idle may pass the history, and sessions report their counts late.
    let polls_are_cheap = async || {
        let before = shop.rows_read().await;
        deployment.until_at_least(WAIT_LIMIT, POLLS, deployment.number(POLLS).await + 20).await;
        shop.rows_read().await - before < i64::from(HISTORY / 10)
    };
    deployment.eventually(2 * WAIT_LIMIT, "twenty polls read less than the history", polls_are_cheap).await;
}

/// Common alerts fire if 2 % of the transactions are rolled back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn healthy_work_rolls_no_transaction_back() {
    for path in [Path::NewTable, Path::Pushes] {
        let shop = Shop::init(Database::Postgres, path).await;
        let before = shop.count_rollbacks().await;

        shop.deliver_and_verify().await;

        assert_eq!(shop.count_rollbacks().await, before, "{path:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_process_without_consumers_rolls_no_transaction_back() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let init = ["init", "--database", &deployment.store_url(), "--broker", &deployment.broker.url(), "--yes"];
    run_command(&init, &deployment.config).assert_success();
    set_up(&deployment.config);
    let shop = Shop {
        deployment,
        database: Database::Postgres,
        path: Path::NewTable,
        handler: Handler::start().await,
    };
    let before = shop.count_rollbacks().await;

    let program = Child::monitored("run", &shop.deployment.config, &[]);
    Client::of(&program).await.until("/", "Nothing needs attention").await;
    drain(program).await;

    assert_eq!(shop.count_rollbacks().await, before);
}

impl Shop {
    async fn init(database: Database, path: Path) -> Self {
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let shop = Self { deployment, database, path, handler: Handler::start().await };
        let deployment = &shop.deployment;
        let store = deployment.store_url();
        let broker = deployment.broker.url();
        let (endpoint, _token) = shop.handler.url.split_once('?').unwrap();

        let mut init = vec!["init", "--database", &store, "--name", "shop", "--yes"];
        if path != Path::NewTable {
            shop.create_pollers_table().await;
            init.extend(["--table", "outbox", "--status", "SENT=SENT"]);
        }
        init.extend(if path == Path::Pushes { ["--push-to", endpoint] } else { ["--broker", &broker] });
        run_command(&init, &deployment.config).assert_success();

        if path == Path::Pushes {
            shop.handler.set_gateway_status(Some(204));
        } else {
            deployment.run("CREATE TABLE applied (n BIGINT PRIMARY KEY)").await;
            deployment.append_config(CONSUMER);
        }
        deployment.append_config("\n[reconcile]\nverify_seconds = 1\nwork_folder = 'work'\n");
        set_up(&deployment.config);
        if path == Path::Pushes {
            shop.add_suggested_index().await;
        }
        shop
    }

    async fn create_pollers_table(&self) {
        let (time, options) = match self.database {
            Database::Postgres => ("TIMESTAMPTZ", "WITH (autovacuum_enabled = off)"),
            _ => ("DATETIME(6)", "STATS_AUTO_RECALC = 0"),
        };
        let create = format!(
            "CREATE TABLE outbox (id SERIAL PRIMARY KEY, aggregate_id VARCHAR(36) NOT NULL, event_type VARCHAR(36) NOT NULL,
                 payload JSON NOT NULL, status VARCHAR(9) NOT NULL DEFAULT 'NEW',
                 created_at {time} NOT NULL DEFAULT CURRENT_TIMESTAMP(6)) {options}"
        );
        self.deployment.run(&create).await;
        if self.path == Path::ExistingTable {
            self.deployment.run("CREATE INDEX by_status ON outbox (status, created_at)").await;
        }
    }

    async fn add_suggested_index(&self) {
        let missing = || doctor_finding(&self.deployment.config, "source-index-missing");
        self.run_and_report(missing().expect("an index is suggested")["fix"].as_str().unwrap()).await;
        assert_eq!(missing(), None);
    }

    fn table(&self) -> &'static str {
        if self.path == Path::NewTable { "outbox_event" } else { "outbox" }
    }

    /// Adds the events after `first` up to `last`, which were sent and applied two days ago, so no purge is due.
    async fn add_history(&self, first: u32, last: u32) {
        let time = match self.database {
            Database::Postgres => "{now} - (200000 - n / 10) * INTERVAL '1 second'",
            _ => "{now} - INTERVAL (200000 - n DIV 10) SECOND",
        };
        let insert = |target: &str, values: &str| {
            format!("INSERT INTO {target} SELECT {values}, {time} FROM numbers WHERE n > {first} ORDER BY n;")
        };

        let mut script = numbers_table(last);
        script += &if self.path == Path::NewTable {
            insert(
                "outbox_event (event_id, aggregate_id, event_type, payload, status, created_at, available_at, sent_at)",
                &format!("CONCAT('old-', n), n, 'Paid', '{{}}', 'SENT', {time}, {time}"),
            )
        } else {
            insert(
                "outbox (aggregate_id, event_type, payload, status, created_at)",
                "n, 'Paid', '{}', 'SENT'",
            )
        };
        let consumer = if self.path == Path::Pushes { "shop:pushed" } else { "shop" };
        script += &insert(
            "consumed_operation (consumer_name, business_key, event_id, applied_at)",
            &format!("'{consumer}', CONCAT('old:', n), CONCAT('old-', n)"),
        );
        if self.path == Path::Pushes {
            script += &insert(
                "consign_effect_result (event_id, outbox, destination, effect_key, outcome, learnt_by, answered_at)",
                "CONCAT('old-', n), 'consign_retry_outbox', 'shop', 'key', 'done', 'answer'",
            );
        }
        self.run_and_report(&script).await;

        let serial = if self.path == Path::NewTable { "sequence" } else { "id" };
        self.analyze_during_backlog(&format!("{serial} > {}", last - last / 10)).await;
    }

    /// Leaves the statistics of a moment at which these rows were pending.
    async fn analyze_during_backlog(&self, rows: &str) {
        let table = self.table();
        let analyze = if self.database == Database::Postgres { "ANALYZE" } else { "ANALYZE TABLE" };
        let script = format!(
            "UPDATE {table} SET status = 'NEW' WHERE {rows}; {analyze} {table}; UPDATE {table} SET status = 'SENT' WHERE {rows}"
        );
        self.run_and_report(&script).await;

        // The index entries of the backlog would count as rows. VACUUM and REINDEX keep them while any database of the
        // server has an older write transaction. A rewrite copies only the visible rows.
        if self.database == Database::Postgres {
            self.run_and_report(&format!("ALTER TABLE {table} SET UNLOGGED; ALTER TABLE {table} SET LOGGED"))
                .await;
        }
    }

    /// Runs statements whose own reads must be in the statistics before the next count begins.
    async fn run_and_report(&self, script: &str) {
        if self.database != Database::Postgres {
            return self.deployment.run(script).await;
        }
        let mut session = self.deployment.postgres().pool.acquire().await.unwrap();
        for sql in ["SET application_name = 'consign test'", script] {
            let sql = sqlx::AssertSqlSafe(sql.replace("{now}", self.deployment.now()));
            sqlx::raw_sql(sql).execute(&mut *session).await.unwrap();
        }
        session.close().await.unwrap();
    }

    /// Runs consign until it has delivered and verified a few events, one at a time.
    async fn deliver_and_verify(&self) {
        let deployment = &self.deployment;
        let program = Child::monitored("run", &deployment.config, &[]);
        program.until_started().await;
        program.until_destination_available().await;

        for n in 1..=NEW_EVENTS {
            let (column, id) = if self.path == Path::NewTable {
                ("event_id,", format!("'new-{n}',"))
            } else {
                ("", String::new())
            };
            let insert = format!(
                r#"INSERT INTO {} ({column} aggregate_id, event_type, payload) VALUES ({id} 'new', 'Paid', '{{"n": {n}}}')"#,
                self.table()
            );
            deployment.run(&insert).await;
            if self.path == Path::Pushes {
                self.store_marker_of_push(n as usize).await;
            } else {
                deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM applied", n).await;
            }
        }

        program.until_metric("consign_matched_events", "", |matched| matched >= NEW_EVENTS as usize).await;
        drain(program).await;
    }

    /// Waits for the push with this number, and records it as a client package would.
    async fn store_marker_of_push(&self, number: usize) {
        let has_arrived = async || self.handler.ids().len() >= number;
        self.deployment.eventually(WAIT_LIMIT, "the push arrives", has_arrived).await;
        let id = &self.handler.ids()[number - 1];
        let insert = format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('shop:pushed', '{id}', '{id}')"
        );
        self.deployment.run(&insert).await;
    }

    /// Returns and prints the number of rows that `work` reads. Its processes must have exited when it returns.
    async fn count_rows(&self, name: &str, work: impl AsyncFnOnce()) -> i64 {
        self.until_sessions_have_reported().await;
        let before = self.rows_read().await;
        work().await;
        self.until_sessions_have_reported().await;

        let rows = self.rows_read().await - before;
        println!("{:?}, {:?}: {name} read {rows} rows", self.database, self.path);
        rows
    }

    async fn count_rollbacks(&self) -> i64 {
        self.until_sessions_have_reported().await;
        self.deployment
            .number("SELECT xact_rollback FROM pg_stat_database WHERE datname = current_database()")
            .await
    }

    /// A PostgreSQL session reports its counts at the latest when it ends.
    async fn until_sessions_have_reported(&self) {
        const SESSIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity
            WHERE datname = current_database() AND application_name LIKE 'consign%'";
        if self.database == Database::Postgres {
            self.deployment.until(WAIT_LIMIT, SESSIONS, 0).await;
        }
    }

    /// Returns the rows and index entries that were read so far from the tables with a history.
    async fn rows_read(&self) -> i64 {
        const TABLES: &str = "IN ('outbox', 'outbox_event', 'consumed_operation', 'consign_effect_result')";
        let select = if self.database == Database::Postgres {
            format!(
                "SELECT CAST((SELECT SUM(seq_tup_read) FROM pg_stat_user_tables WHERE relname {TABLES})
                     + (SELECT SUM(idx_tup_read) FROM pg_stat_user_indexes WHERE relname {TABLES}) AS BIGINT)"
            )
        } else {
            format!(
                "SELECT SUM(count_fetch) FROM performance_schema.table_io_waits_summary_by_table
                 WHERE object_schema = DATABASE() AND object_name {TABLES}"
            )
        };
        self.deployment.number(&select).await
    }
}
