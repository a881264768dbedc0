//! Temporary databases on the shared MySQL and MariaDB servers.

use sqlx::mysql::{MySqlConnectOptions, MySqlPool, MySqlPoolOptions, MySqlSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Executor, MySqlConnection};

use crate::random::unique_suffix;
use crate::servers::{environment, with_database};
use crate::sql::{Sql, layout_id};
use crate::waiting::clean_up;

/// Lists the databases that wait for another test. The list is on the server, because tests run in many processes.
const CREATE_IDLE_LIST: &str = "CREATE DATABASE IF NOT EXISTS consign_testkit;
    CREATE TABLE IF NOT EXISTS consign_testkit.idle (name VARCHAR(64) PRIMARY KEY, layout CHAR(16) NOT NULL)";

/// A database server. Its test user must be allowed to create databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// The server at `CONSIGN_TEST_MYSQL_URL`.
    MySql,
    /// The server at `CONSIGN_TEST_MARIADB_URL`.
    MariaDb,
}

impl Server {
    /// Returns the server's URL.
    pub fn url(self) -> String {
        environment(match self {
            Self::MySql => "CONSIGN_TEST_MYSQL_URL",
            Self::MariaDb => "CONSIGN_TEST_MARIADB_URL",
        })
    }

    /// Returns the collation under which only identical strings are equal.
    pub fn exact_collation(self) -> &'static str {
        match self {
            Self::MySql => "utf8mb4_0900_bin",
            Self::MariaDb => "utf8mb4_nopad_bin",
        }
    }

    /// Returns the table that lists sessions. On MySQL, `information_schema.processlist` fails with error 3854 while any
    /// session runs a statement that contains binary values.
    pub fn sessions(self) -> &'static str {
        match self {
            Self::MySql => "performance_schema.processlist",
            Self::MariaDb => "information_schema.processlist",
        }
    }

    /// TLS is off because the handshake is most of the cost of a connection.
    fn options(self) -> MySqlConnectOptions {
        let options: MySqlConnectOptions = self.url().parse().expect("the database URL is invalid");
        options.ssl_mode(MySqlSslMode::Disabled).disable_statement_logging()
    }
}

/// A database that belongs to one test and is dropped with this value.
pub struct TestDatabase {
    /// The server that hosts the database.
    pub server: Server,
    /// A unique name, which tests also use for their queues and topics.
    pub name: String,
    /// Sessions that use the server's time zone, as an application's sessions would.
    pub pool: MySqlPool,
    sql: Sql,
    /// The id of the table layout, if another test may reuse the database.
    layout: Option<String>,
}

crate::delegate!(TestDatabase => sql: Sql);

impl TestDatabase {
    /// Creates an empty database with the server's default collation.
    pub async fn new(server: Server) -> Self {
        Self::create(server, false).await
    }

    /// Creates an empty database with the server's [exact collation](Server::exact_collation).
    pub async fn with_exact_collation(server: Server) -> Self {
        Self::create(server, true).await
    }

    async fn create(server: Server, exact: bool) -> Self {
        let name = format!("consign_{}", unique_suffix());
        let mut connection = server.options().connect().await.expect("cannot connect to the database server");
        let mut create = format!("CREATE DATABASE {name} CHARACTER SET utf8mb4");
        if exact {
            // `CONSIGN_TEST_MYSQL_URL` may point to a MariaDB server.
            let version: String =
                sqlx::query_scalar("SELECT VERSION()").fetch_one(&mut connection).await.unwrap();
            let actual = if version.contains("MariaDB") { Server::MariaDb } else { Server::MySql };
            create = format!("{create} COLLATE {}", actual.exact_collation());
        }
        connection.execute(AssertSqlSafe(create)).await.expect("cannot create a test database");
        let _ = connection.close().await;
        Self::open(server, name)
    }

    fn open(server: Server, name: String) -> Self {
        let options = server.options().database(&name).pipes_as_concat(false).timezone(None);
        let pool = MySqlPoolOptions::new().max_connections(4).connect_lazy_with(options);
        Self { server, name, sql: Sql::MySql(pool.clone()), pool, layout: None }
    }

    /// Returns an emptied database that an earlier test used with the same `layout`, or else the result of `create`.
    /// Creating tables takes longer than most tests run. The test must not change tables or add triggers.
    pub async fn reused(server: Server, layout: String, create: impl Future<Output = Self>) -> Self {
        let layout = layout_id(&layout);
        // This drops an idle database of another layout, so that their number stays bounded.
        let idle = Self::take_idle(server, &layout).await.filter(|(_, found)| *found == layout);
        let mut database = if let Some((database, _)) = idle {
            let deletes = "SELECT CONCAT('DELETE FROM ', TABLE_NAME) FROM information_schema.TABLES
                           WHERE TABLE_SCHEMA = DATABASE()";
            database.run(&database.lines(deletes).await.join("; ")).await;
            database
        } else {
            create.await
        };
        database.layout = Some(layout);
        database
    }

    /// Takes an idle database, preferably one with this layout, and returns it with its layout.
    async fn take_idle(server: Server, layout: &str) -> Option<(Self, String)> {
        let mut connection = server.options().connect().await.expect("cannot connect to the database server");
        let select = sqlx::query_as(
            "SELECT name, layout FROM consign_testkit.idle ORDER BY layout = ? DESC, RAND() LIMIT 1",
        )
        .bind(layout);
        // The list does not exist until the first test has ended.
        let (name, layout): (String, String) = select.fetch_one(&mut connection).await.ok()?;
        // Only one of several tests can delete the row.
        let delete = sqlx::query("DELETE FROM consign_testkit.idle WHERE name = ?").bind(&name);
        let is_taken = delete.execute(&mut connection).await.ok()?.rows_affected() == 1;
        let _ = connection.close().await;
        is_taken.then(|| (Self::open(server, name), layout))
    }

    /// Returns the database's URL.
    pub fn url(&self) -> String {
        with_database(&self.server.url(), &self.name)
    }

    /// Opens a session outside the pool.
    pub async fn another_session(&self) -> MySqlConnection {
        self.server
            .options()
            .database(&self.name)
            .connect()
            .await
            .expect("cannot connect to the test database")
    }
}

impl Drop for TestDatabase {
    fn drop(&mut self) {
        let Self { server, name, layout, .. } = &*self;
        let statements = match layout {
            Some(layout) if !std::thread::panicking() => {
                format!("{CREATE_IDLE_LIST}; INSERT INTO consign_testkit.idle VALUES ('{name}', '{layout}')")
            }
            // A failed test may still hold locks. Its database is then left behind.
            _ => format!("SET SESSION lock_wait_timeout = 1; DROP DATABASE {name}"),
        };
        clean_up(async || {
            let Ok(mut connection) = server.options().connect().await else { return };
            let _ = sqlx::raw_sql(AssertSqlSafe(statements)).execute(&mut connection).await;
        });
    }
}
