//! A scratch database, and the SQL that differs between databases.

use consign_store::{Database, mysql, postgres, sqlite};
use consign_testkit::mysql::Server;
use consign_testkit::sql::Sql;
use consign_testkit::waiting::PATIENCE;
use sqlx::{AssertSqlSafe, MySql, Postgres, raw_sql};
use tempfile::TempDir;

use crate::world;

const SQLITE_FILE: &str = "store.db";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    Postgres,
    MySql,
    MariaDb,
    Sqlite,
}

enum Scratch {
    Postgres(consign_testkit::postgres::TestDatabase),
    MySql(consign_testkit::mysql::TestDatabase),
    Sqlite(TempDir),
}

pub struct Site {
    pub product: Product,
    /// The connections that relays share, unless a behaviour cuts or closes those of one relay.
    pub database: Database,
    sql: Sql,
    scratch: Scratch,
}

consign_testkit::delegate!(Site => sql: Sql);

/// An open transaction of the application, on a connection of its own.
pub enum Transaction {
    Postgres(<Postgres as sqlx::Database>::Connection),
    MySql(<MySql as sqlx::Database>::Connection),
}

impl Transaction {
    pub async fn run(&mut self, sql: &str) {
        let statements = raw_sql(AssertSqlSafe(sql));
        let result = match self {
            Self::Postgres(connection) => statements.execute(connection).await.map(drop),
            Self::MySql(connection) => statements.execute(connection).await.map(drop),
        };
        result.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

impl Scratch {
    async fn open(&self, url: Option<String>, connections_max: u32) -> Database {
        // TLS is off because the handshake is most of the cost of a connection.
        match self {
            Self::Postgres(scratch) => {
                let mut options = postgres::Options::new(url.unwrap_or_else(|| scratch.url()));
                options.encryption = postgres::Encryption::Off;
                options.connections_max = connections_max;
                options.connect_timeout = PATIENCE;
                options.unit_timeout = PATIENCE;
                postgres::Database::open(&options).unwrap().into()
            }
            Self::MySql(scratch) => {
                let options = mysql::Options {
                    encryption: mysql::Encryption::Off,
                    connections_max,
                    connect_timeout: PATIENCE,
                    unit_timeout: PATIENCE,
                    ..mysql::Options::new(url.unwrap_or_else(|| scratch.url()))
                };
                mysql::Database::open(&options).unwrap().into()
            }
            Self::Sqlite(folder) => {
                world::database(&folder.path().join(SQLITE_FILE), sqlite::Creation::IfMissing).await.into()
            }
        }
    }
}

impl Site {
    pub async fn new(product: Product) -> Self {
        let on_mysql = async |server| Scratch::MySql(consign_testkit::mysql::TestDatabase::new(server).await);
        let scratch = match product {
            Product::Postgres => Scratch::Postgres(consign_testkit::postgres::TestDatabase::new().await),
            Product::MySql => on_mysql(Server::MySql).await,
            Product::MariaDb => on_mysql(Server::MariaDb).await,
            Product::Sqlite => Scratch::Sqlite(tempfile::tempdir().unwrap()),
        };
        let database = scratch.open(None, 10).await;
        let sql = match &scratch {
            Scratch::Postgres(scratch) => Sql::clone(scratch),
            Scratch::MySql(scratch) => Sql::clone(scratch),
            Scratch::Sqlite(folder) => Sql::Sqlite(world::pool(&folder.path().join(SQLITE_FILE)).await),
        };
        Self { product, database, sql, scratch }
    }

    /// Opens separate connections, as another process would. `url` replaces the URL of a server.
    pub async fn connect(&self, url: Option<String>) -> Database {
        self.scratch.open(url, 3).await
    }

    pub fn url(&self) -> String {
        match &self.scratch {
            Scratch::Postgres(scratch) => scratch.url(),
            Scratch::MySql(scratch) => scratch.url(),
            Scratch::Sqlite(_) => panic!("this behaviour needs a server"),
        }
    }

    /// Runs `sql` in a transaction that stays open.
    pub async fn begin(&self, sql: &str) -> Transaction {
        let mut transaction = match &self.scratch {
            Scratch::Postgres(scratch) => Transaction::Postgres(scratch.another_session().await),
            Scratch::MySql(scratch) => Transaction::MySql(scratch.another_session().await),
            Scratch::Sqlite(_) => panic!("this behaviour needs a server"),
        };
        transaction.run(&format!("BEGIN; {sql}")).await;
        transaction
    }

    /// Returns the definition of a column that numbers the rows.
    pub fn serial_column(&self) -> &'static str {
        match self.product {
            Product::Postgres => "BIGSERIAL PRIMARY KEY",
            Product::MySql | Product::MariaDb => "BIGINT AUTO_INCREMENT PRIMARY KEY",
            Product::Sqlite => "INTEGER PRIMARY KEY AUTOINCREMENT",
        }
    }

    /// Returns a statement with which a trigger rejects a change.
    pub fn raise(&self) -> &'static str {
        match self.product {
            Product::Postgres => "RAISE EXCEPTION 'frozen'",
            Product::MySql | Product::MariaDb => "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'frozen'",
            Product::Sqlite => "SELECT RAISE(ABORT, 'frozen')",
        }
    }

    /// Runs `action` after each `change` (INSERT, UPDATE or DELETE) of a row of `table` that meets `condition`.
    pub async fn add_trigger(&self, table: &str, change: &str, condition: &str, action: &str) {
        let name = format!("{table}_{change}");
        let head = format!("CREATE TRIGGER {name} AFTER {change} ON {table} FOR EACH ROW");
        self.run(&match self.product {
            Product::Postgres => format!(
                "CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {action}; RETURN NULL; END $$;
                 {head} WHEN ({condition}) EXECUTE FUNCTION {name}()"
            ),
            Product::MySql | Product::MariaDb => format!("{head} IF {condition} THEN {action}; END IF"),
            Product::Sqlite => format!("{head} WHEN {condition} BEGIN {action}; END"),
        })
        .await;
    }
}
