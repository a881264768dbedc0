//! Temporary databases on the shared MySQL and MariaDB servers.

use std::sync::{Mutex, MutexGuard, PoisonError};

use sqlx::mysql::{MySqlConnectOptions, MySqlPool, MySqlPoolOptions, MySqlSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Executor, MySqlConnection};

use crate::random::unique_suffix;
use crate::servers::{environment, with_database};
use crate::sql::Sql;
use crate::waiting::clean_up;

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
    /// The name of the table layout, if another test may reuse the database.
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
        let idle = {
            let mut reusable = reusable();
            reusable.in_use += 1;
            let index = reusable.idle.iter().position(|idle| idle.0 == server && idle.1 == layout);
            index.map(|index| reusable.idle.swap_remove(index).2)
        };
        let mut database = if let Some(name) = idle {
            let database = Self::open(server, name);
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
        let mut unused = vec![(self.server, self.name.clone())];
        if let Some(layout) = self.layout.take() {
            let mut reusable = reusable();
            reusable.in_use -= 1;
            // The database of a failed test is not reused. The last test to finish drops all idle databases.
            if !std::thread::panicking() {
                reusable.idle.push((self.server, layout, self.name.clone()));
                if reusable.in_use > 0 {
                    return;
                }
                unused = reusable.idle.drain(..).map(|(server, _, name)| (server, name)).collect();
            }
        }
        for (server, name) in unused {
            clean_up(async || {
                let Ok(mut connection) = server.options().connect().await else { return };
                // A failed test may still hold locks. Its database is then left behind.
                let drop = format!("SET SESSION lock_wait_timeout = 1; DROP DATABASE {name}");
                let _ = sqlx::raw_sql(AssertSqlSafe(drop)).execute(&mut connection).await;
            });
        }
    }
}

struct Reusable {
    in_use: usize,
    /// The server, layout and name of each database that is waiting for another test.
    idle: Vec<(Server, String, String)>,
}

fn reusable() -> MutexGuard<'static, Reusable> {
    static REUSABLE: Mutex<Reusable> = Mutex::new(Reusable { in_use: 0, idle: Vec::new() });
    REUSABLE.lock().unwrap_or_else(PoisonError::into_inner)
}
