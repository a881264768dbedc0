//! [`Deployment`], the one fixture of the end-to-end tests: a database, a broker, a folder and a config.
//!
//! - [`examples`] creates deployments of the points example. [`rocketmq`] and `kafka` do so for their brokers.
//! - [`config`] builds and edits consign.toml, and [`events`] inserts test data.
//! - [`command`] runs a short command, and [`child`] starts a process.
//! - [`queries`] reads the database and waits for it. [`monitoring`] waits for the state of a process.
//! - [`rabbitmq`] is a client for the queues, and [`audit`] checks the final state.
//!
//! The servers are shared, so a test may only break its own proxies and processes.

#![allow(
    dead_code,
    unused_macros,
    reason = "two test binaries include this module, and each uses only part of it"
)]

#[path = "harness/audit.rs"]
pub mod audit;
#[path = "harness/child.rs"]
pub mod child;
#[path = "harness/command.rs"]
pub mod command;
#[path = "harness/config.rs"]
pub mod config;
#[path = "harness/events.rs"]
pub mod events;
#[path = "harness/examples.rs"]
mod examples;
#[cfg(feature = "kafka")]
#[path = "harness/kafka.rs"]
pub mod kafka;
#[path = "harness/monitoring.rs"]
mod monitoring;
#[path = "harness/queries.rs"]
mod queries;
#[path = "harness/rabbitmq.rs"]
pub mod rabbitmq;
#[path = "harness/rocketmq.rs"]
pub mod rocketmq;

use std::path::{Path, PathBuf};
use std::time::Duration;

use consign_conformance::proxy::Proxy;
use consign_testkit::mysql::{self, Server};
use consign_testkit::postgres;
use consign_testkit::servers::{rabbitmq_variables, services};
use consign_testkit::sql::Sql;
use consign_testkit::waiting::clean_up;
use sqlx::MySqlPool;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool, SqlitePoolOptions};
use tempfile::TempDir;
use tokio::sync::Mutex;

use audit::AuditedMessage;
pub use child::Child;
pub use consign_testkit::random::unique_suffix as random_name;
pub use consign_testkit::servers::{environment, proxied};

/// The usual deadline for a condition. It is long enough for an overloaded machine.
pub const WAIT_LIMIT: Duration = Duration::from_secs(40);

/// The SQLite database and the embedded queue, in a deployment's folder.
const SQLITE_FILE: &str = "points.db";
pub const QUEUE_FILE: &str = "queue.db";

/// The kinds of database that a deployment can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Database {
    /// MySQL with the server's default collation, which ignores case.
    MySql,
    /// MySQL with a collation that compares bytes, for tables that consign did not create.
    MySqlExactCollation,
    MariaDb,
    Postgres,
    Sqlite,
}

/// The brokers that a deployment can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broker {
    Embedded,
    /// The oldest version of this run: 3.x with `--full`, and otherwise the same server as `RabbitMq4`.
    RabbitMq,
    /// The 4.x server.
    RabbitMq4,
    /// The RabbitMQ server whose URL is in this environment variable.
    RabbitMqAt(&'static str),
    RocketMq,
    /// The server [`rocketmq::STRICT_ROCKETMQ`], which only the outage tests start.
    StrictRocketMq,
    #[cfg(feature = "kafka")]
    Kafka,
}

impl Broker {
    pub fn url(self) -> String {
        match self {
            Self::Embedded => format!("embedded:{QUEUE_FILE}"),
            Self::RabbitMq => environment(rabbitmq_variables()[0]),
            Self::RabbitMq4 => environment("CONSIGN_TEST_RABBITMQ4_URL"),
            Self::RabbitMqAt(variable) => environment(variable),
            Self::RocketMq => environment("CONSIGN_TEST_ROCKETMQ_URL"),
            Self::StrictRocketMq => server_setting(rocketmq::STRICT_ROCKETMQ, "URL"),
            #[cfg(feature = "kafka")]
            Self::Kafka => environment("CONSIGN_TEST_KAFKA_URL"),
        }
    }

    /// Returns the `type` of a destination on this broker.
    pub fn destination_type(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::RabbitMq | Self::RabbitMq4 | Self::RabbitMqAt(_) => "rabbitmq",
            Self::RocketMq | Self::StrictRocketMq => "rocketmq",
            #[cfg(feature = "kafka")]
            Self::Kafka => "kafka",
        }
    }
}

/// The database, broker objects, folder and config that belong to one test. Dropping it deletes them.
pub struct Deployment {
    /// The name of the database, and the prefix of all exchanges, queues, topics and groups.
    pub name: String,
    pub broker: Broker,
    /// The path of consign.toml. The file exists once a constructor or the test has written it.
    pub config: PathBuf,
    store: Store,
    /// Holds configs, logs and SQLite files.
    pub folder: TempDir,
    /// The messages that were read from the audit queue so far.
    audited: Mutex<Vec<AuditedMessage>>,
}

enum Store {
    MySql(mysql::TestDatabase),
    Postgres(postgres::TestDatabase),
    Sqlite(Sql),
}

impl Deployment {
    /// Creates an empty database and an empty folder.
    pub async fn new(database: Database, broker: Broker) -> Self {
        let store = match database {
            Database::MySql => Store::MySql(mysql::TestDatabase::new(Server::MySql).await),
            Database::MySqlExactCollation => {
                Store::MySql(mysql::TestDatabase::with_exact_collation(Server::MySql).await)
            }
            Database::MariaDb => Store::MySql(mysql::TestDatabase::new(Server::MariaDb).await),
            Database::Postgres => Store::Postgres(postgres::TestDatabase::new().await),
            Database::Sqlite => return Self::on_sqlite(broker),
        };
        Self::from_parts(store, broker, tempfile::tempdir().unwrap())
    }

    /// Like [`Deployment::new`] for SQLite, which needs no request to a server. The first query creates the file.
    pub fn on_sqlite(broker: Broker) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let sql = Sql::Sqlite(open_sqlite(&folder.path().join(SQLITE_FILE)));
        Self::from_parts(Store::Sqlite(sql), broker, folder)
    }

    fn from_parts(store: Store, broker: Broker, folder: TempDir) -> Self {
        let name = match &store {
            Store::MySql(database) => database.name.clone(),
            Store::Postgres(database) => database.name.clone(),
            Store::Sqlite(_) => format!("consign_{}", random_name()),
        };
        let config = folder.path().join("consign.toml");
        Self { name, broker, config, store, folder, audited: Mutex::default() }
    }

    /// Selects another broker for the configs that are built afterwards.
    #[must_use]
    pub fn with_broker(mut self, broker: Broker) -> Self {
        self.broker = broker;
        self
    }

    /// Returns the database's URL for a config in this deployment's folder.
    pub fn store_url(&self) -> String {
        match &self.store {
            Store::MySql(database) => database.url(),
            Store::Postgres(database) => database.url(),
            Store::Sqlite(_) => format!("sqlite:{SQLITE_FILE}"),
        }
    }

    /// Returns the test's own connections to the database.
    pub fn sql(&self) -> &Sql {
        match &self.store {
            Store::MySql(database) => database,
            Store::Postgres(database) => database,
            Store::Sqlite(sql) => sql,
        }
    }

    /// Returns the pool of a deployment on MySQL or MariaDB, for transactions and bound values.
    pub fn mysql_pool(&self) -> &MySqlPool {
        let Store::MySql(database) = &self.store else { panic!("the deployment is not on MySQL") };
        &database.pool
    }

    /// Returns the database of a deployment on PostgreSQL.
    pub fn postgres(&self) -> &postgres::TestDatabase {
        let Store::Postgres(database) = &self.store else { panic!("the deployment is not on PostgreSQL") };
        database
    }

    /// Opens the file of the embedded queue.
    pub fn embedded_queue(&self) -> Sql {
        Sql::Sqlite(open_sqlite(&self.folder.path().join(QUEUE_FILE)))
    }

    /// Returns the name of one of this deployment's queues, such as `points` or `audit`.
    pub fn queue_name(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.name)
    }

    /// Writes a file into the folder and returns its path.
    pub fn write_file(&self, file: &str, text: &str) -> PathBuf {
        let path = self.folder.path().join(file);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Starts a proxy in front of the broker. Returns the proxy and the URL that connects through it.
    pub async fn start_broker_proxy(&self) -> (Proxy, String) {
        proxied(&self.broker.url()).await
    }
}

impl Drop for Deployment {
    /// Deletes the broker objects that have this deployment's name, if the broker is reachable.
    fn drop(&mut self) {
        let name = &self.name;
        let broker = self.broker;
        match broker {
            Broker::Embedded => {}
            Broker::RabbitMq | Broker::RabbitMq4 | Broker::RabbitMqAt(_) => {
                clean_up(async || rabbitmq::delete_topology(broker, name).await);
            }
            Broker::RocketMq | Broker::StrictRocketMq => {
                clean_up(async || rocketmq::delete_topology(broker, name).await);
            }
            #[cfg(feature = "kafka")]
            Broker::Kafka => clean_up(async || kafka::delete_topics(name).await),
        }
    }
}

fn open_sqlite(path: &Path) -> SqlitePool {
    let options = SqliteConnectOptions::new().filename(path).create_if_missing(true).busy_timeout(WAIT_LIMIT);
    SqlitePoolOptions::new().max_connections(2).connect_lazy_with(options)
}

/// Returns the value of `CONSIGN_TEST_<NAME>_<KEY>` that `cargo xtask services urls` prints.
pub fn server_setting(name: &str, key: &str) -> String {
    let urls = services(&["urls", name], &[]).unwrap();
    let variable = format!("CONSIGN_TEST_{}_{key}=", name.to_uppercase());
    let line = urls.lines().find_map(|line| line.strip_prefix(&variable));
    line.unwrap_or_else(|| panic!("{key} of {name} is not in {urls}")).to_owned()
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

pub fn path_text(path: &Path) -> &str {
    path.to_str().expect("the path is not UTF-8")
}
