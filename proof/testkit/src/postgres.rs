//! Temporary databases on the shared PostgreSQL server.
//!
//! Emptying a database is cheaper than creating and dropping one, so a finished test renames its database to
//! `consign_idle_*`, and a later test renames it again. Only one of several processes can win that rename, and the
//! clients of the earlier test do not know the new name.

use sqlx::postgres::{PgConnectOptions, PgPool, PgPoolOptions, PgSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, PgConnection, Postgres, Transaction, raw_sql};

use crate::random::unique_suffix;
use crate::servers::{environment, parsed, with_database};
use crate::sql::{Sql, layout_id};
use crate::waiting::clean_up;

const SERVER: &str = "CONSIGN_TEST_POSTGRES_URL";
/// Prefers a database whose name starts with `$1`.
const IDLE: &str = "SELECT datname::text FROM pg_database WHERE datname ~ '^consign_idle_'
    ORDER BY datname ^@ $1 DESC, random()";
/// The start of an idle database's name if no test can reuse its tables.
const PLAIN: &str = "consign_idle_plain_";
const DELETE_ROWS: &str = "DO $$ BEGIN
    EXECUTE (SELECT string_agg(format('DELETE FROM %I', tablename), '; ') FROM pg_tables WHERE schemaname = 'public');
END $$";
const EMPTY: &str = "DO $$ BEGIN
    EXECUTE (SELECT COALESCE('DROP SCHEMA ' || string_agg(quote_ident(nspname), ', ') || ' CASCADE', '')
             FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)');
    CREATE SCHEMA public;
    GRANT USAGE ON SCHEMA public TO PUBLIC;
END $$";

/// TLS is off because the handshake is most of the cost of a connection.
fn options() -> PgConnectOptions {
    parsed::<PgConnectOptions>(SERVER).ssl_mode(PgSslMode::Disable).disable_statement_logging()
}

async fn succeeds(connection: &mut PgConnection, sql: String) -> bool {
    raw_sql(AssertSqlSafe(sql)).execute(connection).await.is_ok()
}

/// A database that belongs to one test until this value is dropped. Roles belong to the whole server, so a test
/// gives its roles unique names.
pub struct TestDatabase {
    /// A unique name, which tests also use for their queues and topics.
    pub name: String,
    /// Direct sessions of the superuser, in UTC.
    pub pool: PgPool,
    sql: Sql,
    /// The start of the name under which the database waits for the next test.
    idle_prefix: String,
}

crate::delegate!(TestDatabase => sql: Sql);

impl TestDatabase {
    /// Returns a database that has only the empty schema `public`.
    pub async fn new() -> Self {
        let (database, _) = Self::take(PLAIN.into()).await;
        database.run(EMPTY).await;
        database
    }

    /// Returns the emptied tables that an earlier test of this binary used with the same `layout`. If there are none,
    /// the error is a database like that of [`TestDatabase::new`], in which the caller must create them. Creating
    /// tables takes longer than most tests run. The test must not change tables or add triggers.
    pub async fn reused(layout: &str) -> Result<Self, Self> {
        let (database, has_tables) = Self::take(format!("consign_idle_{}_", layout_id(layout))).await;
        database.run(if has_tables { DELETE_ROWS } else { EMPTY }).await;
        if has_tables { Ok(database) } else { Err(database) }
    }

    /// Takes an idle database or creates one. Also returns whether its name started with `idle_prefix`.
    async fn take(idle_prefix: String) -> (Self, bool) {
        let name = format!("consign_{}", unique_suffix());
        let mut server = options().connect().await.expect("cannot connect to the database server");
        let idle: Option<String> =
            sqlx::query_scalar(IDLE).bind(&idle_prefix).fetch_optional(&mut server).await.unwrap();
        let is_preferred = idle.as_ref().is_some_and(|idle| idle.starts_with(&idle_prefix));
        let take = |idle| {
            format!(
                "ALTER DATABASE {idle} RENAME TO {name}; ALTER DATABASE {name} RESET ALL;
                 ALTER DATABASE {name} ALLOW_CONNECTIONS true CONNECTION LIMIT -1;
                 GRANT CONNECT, TEMPORARY ON DATABASE {name} TO PUBLIC"
            )
        };
        let is_reused = if let Some(idle) = idle { succeeds(&mut server, take(idle)).await } else { false };
        if !is_reused {
            let create = raw_sql(AssertSqlSafe(format!("CREATE DATABASE {name} TEMPLATE template0")));
            create.execute(&mut server).await.expect("cannot create a test database");
        }
        let _ = server.close().await;
        let pool = PgPoolOptions::new().max_connections(4).connect_lazy_with(options().database(&name));
        (Self { name, sql: Sql::Postgres(pool.clone()), pool, idle_prefix }, is_reused && is_preferred)
    }

    /// Returns the database's URL.
    pub fn url(&self) -> String {
        with_database(&environment(SERVER), &self.name)
    }

    /// Returns the database's URL through PgBouncer in transaction mode.
    pub fn pooled_url(&self) -> String {
        with_database(&environment("CONSIGN_TEST_PGBOUNCER_URL"), &self.name)
    }

    /// Opens a session outside the pool.
    pub async fn another_session(&self) -> PgConnection {
        options().database(&self.name).connect().await.expect("cannot connect to the test database")
    }

    /// Runs statements in a transaction, which stays open and keeps its locks until it is committed or dropped.
    pub async fn hold(&self, sql: &str) -> Transaction<'static, Postgres> {
        let mut transaction = self.pool.begin().await.expect("cannot begin a transaction");
        let done = raw_sql(AssertSqlSafe(sql)).execute(&mut *transaction).await;
        done.unwrap_or_else(|error| panic!("{sql}: {error}"));
        transaction
    }
}

/// Counts the sessions that are idle in a transaction. Pass it to [`Sql::number`] or [`Sql::until`].
pub const OPEN_TRANSACTIONS: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND state ^@ 'idle in transaction'";
/// Counts the sessions that wait for a lock.
pub const LOCK_WAITS: &str =
    "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
/// Signals the database's other sessions to exit, and counts them. Append `AND` and a condition to choose some.
pub const KILL_SESSIONS: &str = "SELECT COUNT(pg_terminate_backend(pid)) FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()";

impl Drop for TestDatabase {
    fn drop(&mut self) {
        let name = &self.name;
        // The tables of a failed test may be incomplete.
        let prefix = if std::thread::panicking() { PLAIN } else { &self.idle_prefix };
        clean_up(async || {
            let Ok(mut server) = options().connect().await else { return };
            succeeds(&mut server, format!("ALTER DATABASE {name} ALLOW_CONNECTIONS false")).await;
            // The rename sleeps for 100 ms if a session is still exiting, so a short pause saves time.
            let release = format!(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}';
                 SELECT pg_sleep(0.01); ALTER DATABASE {name} RENAME TO {prefix}{}",
                unique_suffix()
            );
            if !succeeds(&mut server, release).await {
                succeeds(&mut server, format!("DROP DATABASE {name} WITH (FORCE)")).await;
            }
            let _ = server.close().await;
        });
    }
}

/// Gives every new table and sequence of the schema `public` to the role `web_anon`, as a host with an HTTP API does.
/// All tests share that role, so it stays.
pub const OPEN_TO_HTTP_API: &str = "
    DO $$ BEGIN CREATE ROLE web_anon; EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;
    ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO web_anon;
    ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO web_anon;";

/// Lists the tables and sequences that `web_anon` can read or change.
pub const OPEN_RELATIONS: &str = "SELECT relname::text FROM pg_class WHERE relnamespace = to_regnamespace('public')
    AND relkind IN ('r', 'S') AND has_table_privilege('web_anon', oid, 'SELECT, INSERT, UPDATE, DELETE') ORDER BY 1";
