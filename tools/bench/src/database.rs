//! The configured MySQL or PostgreSQL database, in which the benchmarks create their own tables.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use consign::clock::ProcessClock;
use consign::draw::SystemDraw;
use consign_config::{Config, parts};
use consign_core::lease::ClaimRequest;
use consign_core::ports::OutboxStore;
use consign_core::time::RandomSource;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::{Outbox, PayloadColumn, Schema, mysql, postgres};
use sqlx::mysql::MySqlRow;
use sqlx::postgres::{PgPoolOptions, PgRow};
use sqlx::{AssertSqlSafe, FromRow, MySqlPool, PgPool};

/// Rows per claim in [`timed_claim`].
pub const CLAIM_ROWS: u32 = 200;

/// Rows per INSERT, which limits the undo log of a transaction.
pub const CHUNK: u32 = 100_000;

/// A set of similar rows to insert.
#[derive(Clone, Copy, Debug)]
pub struct Fill {
    pub table: &'static str,
    /// Prefix of the event ids.
    pub prefix: &'static str,
    pub status: &'static str,
    pub rows: u32,
    /// Creation and due time of the first row, in seconds from now. Each further row is due 1 µs later.
    pub due_seconds: i32,
}

/// The store's connections, and the pool for the benchmark's own statements.
#[derive(Clone)]
pub enum Database {
    MySql(mysql::Database, MySqlPool),
    Postgres(postgres::Database, PgPool),
}

/// Evaluates `$body` with the store and the pool. It is a macro because their types depend on the database.
macro_rules! on_server {
    ($database:expr, |$store:pat_param, $pool:pat_param| $body:expr) => {
        match &$database {
            $crate::database::Database::MySql($store, $pool) => $body,
            $crate::database::Database::Postgres($store, $pool) => $body,
        }
    };
}
pub(crate) use on_server;

impl Database {
    /// Opens a pool of at most `connections`. `bench` names the command in error messages.
    pub async fn open(config: &Config, connections: u32, bench: &str) -> anyhow::Result<Self> {
        let mut config = config.clone();
        config.store.connections = connections;
        match (parts::open_store(&config).await?.home, config.store.database.postgres_url()) {
            (consign_store::Database::MySql(store), _) => {
                Ok(Self::MySql(store.clone(), store.pool().clone()))
            }
            (consign_store::Database::Postgres(store), Some(url)) => {
                // Outdated statistics must not turn a poll into a table scan, whose CPU time would be measured.
                let settings = [("enable_seqscan", "off".into()), ("jit", "off".into())];
                let schema = url.parameter("schema").or(url.parameter("currentSchema")).into_iter();
                let schema =
                    schema.map(|names| ("search_path", format!("\"{}\"", names.replace(',', "\",\""))));
                let options = (*store.pool().connect_options()).clone().options(schema.chain(settings));
                let pool = PgPoolOptions::new().max_connections(connections).test_before_acquire(false);
                let pool = pool.connect_with(options).await.with_context(|| {
                    format!("cannot connect: {bench} needs a [store] url that does not go through a pooler")
                })?;
                Ok(Self::Postgres(store, pool))
            }
            _ => bail!("[store] url is not a server: {bench} needs a MySQL store or a PostgreSQL store"),
        }
    }

    pub fn store(&self) -> consign_store::Database {
        on_server!(self, |store, _| store.clone().into())
    }

    /// Returns the alternative for this kind of database.
    pub fn either<T>(&self, mysql: T, postgres: T) -> T {
        match self {
            Self::MySql(..) => mysql,
            Self::Postgres(..) => postgres,
        }
    }

    /// Runs SQL that a benchmark has built. It must not contain user input.
    pub async fn sql(&self, sql: String) -> anyhow::Result<()> {
        Ok(on_server!(self, |_, pool| sqlx::raw_sql(AssertSqlSafe(sql)).execute(pool).await.map(drop))?)
    }

    /// Runs a query that a benchmark has built and returns its first column.
    pub async fn column<T: Send + Unpin>(&self, sql: String) -> anyhow::Result<Vec<T>>
    where
        (T,): for<'r> FromRow<'r, MySqlRow> + for<'r> FromRow<'r, PgRow>,
    {
        Ok(on_server!(self, |_, pool| sqlx::query_scalar(AssertSqlSafe(sql)).fetch_all(pool).await)?)
    }

    /// Runs a query that a benchmark has built and returns its single number.
    pub async fn number(&self, sql: String) -> anyhow::Result<i64> {
        self.column(sql).await?.pop().context("a query returned no row")
    }

    /// Returns the value of an SQL expression as text, or `None` if it is NULL.
    pub async fn text(&self, expression: &str) -> anyhow::Result<Option<String>> {
        let sql = format!("SELECT CAST(({expression}) AS {})", self.either("CHAR", "text"));
        Ok(self.column::<Option<String>>(sql).await?.pop().flatten())
    }

    /// Returns the end of a query, from FROM on, whose column `number` counts up to [`CHUNK`] rows from `first`.
    pub fn series(&self, first: u32, count: u32) -> String {
        let digits =
            (0..10).map(|digit| format!("SELECT {digit} AS n")).collect::<Vec<_>>().join(" UNION ALL ");
        self.either(
            format!(
                "FROM (WITH ten AS ({digits})
                       SELECT {first} + a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS number
                       FROM ten a, ten b, ten c, ten d, ten e) AS numbers
                 WHERE number < {first} + {count} ORDER BY number"
            ),
            format!("FROM generate_series({first}, {first} + {count} - 1) AS number"),
        )
    }

    pub async fn has_table(&self, name: &str) -> anyhow::Result<bool> {
        let schema = self.either("DATABASE()", "current_schema()");
        let tables = format!("information_schema.tables WHERE table_schema = {schema}");
        Ok(self.number(format!("SELECT COUNT(*) FROM {tables} AND table_name = '{name}'")).await? > 0)
    }

    pub async fn create_outboxes(&self, tables: &[&str]) -> anyhow::Result<()> {
        for table in tables {
            Schema::new(self.store()).with_outbox(mapping(table)?, PayloadColumn::Json).apply().await?;
        }
        Ok(())
    }

    /// Replaces an outbox with an empty one.
    pub async fn recreate_outbox(&self, table: &str, has_order_index: bool) -> anyhow::Result<()> {
        self.drop_tables(&[table]).await?;
        let schema = Schema::new(self.store()).with_outbox(mapping(table)?, PayloadColumn::Json);
        let schema = if has_order_index { schema.with_exclusive() } else { schema };
        schema.apply().await?;
        Ok(())
    }

    pub async fn drop_tables(&self, tables: &[&str]) -> anyhow::Result<()> {
        self.sql(format!("DROP TABLE IF EXISTS {}", tables.join(", "))).await
    }

    pub fn outbox(&self, table: &str) -> anyhow::Result<Outbox> {
        Ok(Outbox::new(self.store(), mapping(table)?, "bench"))
    }

    /// Inserts the rows and periodically prints the estimated remaining time.
    pub async fn fill(&self, fill: Fill) -> anyhow::Result<()> {
        const PRINT_INTERVAL: Duration = Duration::from_secs(10);
        let Fill { table, prefix, status, rows, due_seconds } = fill;
        let started = Instant::now();
        let mut last_printed = Instant::now();
        let object = self.either("JSON_OBJECT", "jsonb_build_object");
        let micros = self.either("INTERVAL number MICROSECOND", "number * INTERVAL '1 microsecond'");
        let due = format!("CURRENT_TIMESTAMP(6) + INTERVAL '{due_seconds}' SECOND");

        for first in (0..rows).step_by(CHUNK as usize) {
            let count = CHUNK.min(rows - first);
            self.sql(format!(
                "INSERT INTO {table} (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
                 SELECT CONCAT('{prefix}-', LPAD(CONCAT(number), 9, '0')), number, 'OrderPaid',
                        {object}('orderId', number, 'userId', 7, 'amount', 100), '{status}',
                        {due} + {micros}, {due} {}",
                self.series(first, count)
            ))
            .await?;

            let filled = first + count;
            if last_printed.elapsed() >= PRINT_INTERVAL && filled < rows {
                let left = started.elapsed().mul_f64(f64::from(rows - filled) / f64::from(filled));
                eprintln!(
                    "bench: {filled} of {rows} {status} rows in {table}, about {} s left",
                    left.as_secs()
                );
                last_printed = Instant::now();
            }
        }
        Ok(())
    }

    /// Refreshes the table statistics, so that results do not depend on when the server last did. On
    /// PostgreSQL it also vacuums, as autovacuum would have done for rows that accumulated over time.
    pub async fn analyze(&self, table: &str) -> anyhow::Result<()> {
        self.sql(format!("{} {table}", self.either("ANALYZE TABLE", "VACUUM ANALYZE"))).await
    }

    /// Returns true if no row of the outbox table is NEW or SENDING.
    pub async fn is_drained(&self, table: &str) -> anyhow::Result<bool> {
        let any = |status| format!("EXISTS (SELECT 1 FROM {table} WHERE status = '{status}')");
        Ok(self.column::<bool>(format!("SELECT {} OR {}", any("NEW"), any("SENDING"))).await? == [false])
    }
}

pub fn mapping(table: &str) -> anyhow::Result<OutboxMapping> {
    Ok(OutboxMapping::new(Identifier::table(table)?))
}

/// Claims [`CLAIM_ROWS`] rows and returns the duration in seconds.
pub async fn timed_claim(outbox: &Outbox) -> anyhow::Result<f64> {
    let lease = Duration::from_mins(5);
    let now = ProcessClock::start().now();
    let request = ClaimRequest::new(CLAIM_ROWS, usize::MAX, lease, SystemDraw.bits(), now);
    let started = Instant::now();
    let claims = outbox.claim(request).await?.claims;
    let elapsed = started.elapsed().as_secs_f64();
    ensure!(claims.len() == CLAIM_ROWS as usize, "a claim returned {} of {CLAIM_ROWS} rows", claims.len());
    Ok(elapsed)
}
