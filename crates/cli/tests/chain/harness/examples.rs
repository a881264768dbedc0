//! Deployments of the points example, at each stage of its setup.

use consign_testkit::sql::Sql;

use super::command::{run_command, set_up};
use super::config::{BY_ORDER, base_config, points_consumer};
use super::{Broker, Database, Deployment, QUEUE_FILE, open_sqlite};

/// The minimal tables that consign supports without a migration.
const MINIMAL_TABLES: &str = "
CREATE TABLE outbox_event (
    event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), payload JSON,
    status VARCHAR(16), attempts INT DEFAULT 0, available_at DATETIME(6), lease_token VARCHAR(64) NULL,
    locked_until DATETIME(6) NULL, created_at DATETIME(6),
    KEY idx_pending (status, available_at, event_id)) ENGINE = InnoDB;
CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), user_id BIGINT, amount INT,
    PRIMARY KEY (consumer_name, business_key)) ENGINE = InnoDB;";

/// The application's tables. `sms_message` deliberately has no unique key, so that a duplicate effect is visible.
const BUSINESS_TABLES: &str = "
CREATE TABLE purchase_order (id BIGINT PRIMARY KEY, status VARCHAR(16) NOT NULL) ENGINE = InnoDB;
CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL) ENGINE = InnoDB;
CREATE TABLE sms_message (
    id BIGINT PRIMARY KEY AUTO_INCREMENT, order_id BIGINT NOT NULL, user_id BIGINT NOT NULL,
    event_type VARCHAR(64) NOT NULL) ENGINE = InnoDB;
INSERT INTO points_account (user_id, points) VALUES (7, 0), (8, 0), (9, 0);";

/// The part of [`BUSINESS_TABLES`] that one consumer needs, in SQL that every database accepts.
const ACCOUNTS: &str = "CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
    INSERT INTO points_account (user_id, points) VALUES (7, 0), (8, 0), (9, 0);";

impl Deployment {
    /// Creates the application's tables on MySQL, and only the minimal outbox and deduplication tables.
    pub async fn unmigrated() -> Self {
        let deployment = Self::with_business_tables(Broker::RabbitMq).await;
        deployment.run(MINIMAL_TABLES).await;
        deployment
    }

    /// Creates the application's tables on MySQL and runs `consign migrate`.
    pub async fn migrated() -> Self {
        Self::migrated_on(Broker::RabbitMq).await
    }

    pub async fn migrated_on(broker: Broker) -> Self {
        let deployment = Self::with_business_tables(broker).await;
        run_command(&["migrate"], &deployment.config_builder().write("migrate.toml")).assert_success();
        deployment
    }

    /// Like [`Deployment::migrated`], and also prepares the unchanged [`Deployment::config_builder`].
    pub async fn prepared() -> Self {
        let deployment = Self::migrated().await;
        deployment.prepare(deployment.config_builder());
        deployment
    }

    async fn with_business_tables(broker: Broker) -> Self {
        let deployment = Self::new(Database::MySqlExactCollation, broker).await;
        deployment.run(BUSINESS_TABLES).await;
        deployment
    }

    /// Sets up a relay and the one consumer `points-award`, with the queues `points`, `dead` and `audit`.
    pub async fn on_mysql_and_rabbitmq() -> Self {
        let deployment = Self::unmigrated().await;
        deployment.write_config(&rabbitmq_config(&deployment));
        set_up(&deployment.config);
        deployment
    }

    /// Like [`Deployment::on_mysql_and_rabbitmq`], without any server.
    pub async fn on_sqlite_and_embedded() -> Self {
        Self::with_embedded_queue(Database::Sqlite).await
    }

    pub async fn on_postgres_and_embedded() -> Self {
        Self::with_embedded_queue(Database::Postgres).await
    }

    async fn with_embedded_queue(database: Database) -> Self {
        let deployment = Self::new(database, Broker::Embedded).await;
        deployment.write_config(&embedded_config(&deployment));
        deployment.run(ACCOUNTS).await;
        set_up(&deployment.config);
        deployment
    }

    /// Loads SQL dumps of the tables and the embedded queue of an earlier release, without migrating them.
    pub async fn from_mysql_dump(tables: &str, queue: &str) -> Self {
        let deployment = Self::with_business_tables(Broker::Embedded).await;
        deployment.run("DROP TABLE points_account").await;
        let collation = deployment.first_value("SELECT @@collation_database").await;
        deployment.load_dumps(&tables.replace("utf8mb4_0900_bin", &collation), queue).await;
        deployment
    }

    /// Like [`Deployment::from_mysql_dump`], on SQLite.
    pub async fn from_sqlite_dump(tables: &str, queue: &str) -> Self {
        let deployment = Self::on_sqlite(Broker::Embedded);
        deployment.load_dumps(tables, queue).await;
        deployment
    }

    async fn load_dumps(&self, tables: &str, queue: &str) {
        self.write_config(&embedded_config(self));
        self.sql().run(tables).await;
        let pool = open_sqlite(&self.folder.path().join(QUEUE_FILE));
        Sql::Sqlite(pool.clone()).run(queue).await;
        pool.close().await;
    }
}

fn rabbitmq_config(deployment: &Deployment) -> String {
    let name = &deployment.name;
    let destination = format!(
        "[destination.main]\ntype = \"rabbitmq\"\nurl = \"{}\"\nexchange = {{ name = \"{name}\" }}\n\n",
        deployment.broker.url()
    );
    // The deployment deletes the queues with these names when it is dropped.
    let queue = |queue: &str, binding: &str| {
        format!(
            "[[destination.main.queue]]\nname = \"{name}-{queue}\"\ntype = \"quorum\"\nbindings = [\"{binding}\"]\n\n"
        )
    };
    let queues = [queue("points", "OrderPaid"), queue("dead", "dead.#"), queue("audit", "#")].concat();
    let consumer = route_and_consumer(&deployment.queue_name("points"));
    [base_config(&deployment.store_url()), destination, queues, consumer].concat()
}

fn embedded_config(deployment: &Deployment) -> String {
    let queues = "[destination.main]\ntype = \"embedded\"\npath = \"queue.db\"\n\n\
                  [[destination.main.queue]]\nname = \"points\"\nbindings = [\"OrderPaid\"]\n\n\
                  [[destination.main.queue]]\nname = \"dead\"\nbindings = [\"dead.*\"]\n\n\
                  [[destination.main.queue]]\nname = \"audit\"\nbindings = [\"*\"]\n\n";
    [base_config(&deployment.store_url()), queues.into(), route_and_consumer("points")].concat()
}

fn route_and_consumer(queue: &str) -> String {
    let consumer = points_consumer(queue, &format!("{BY_ORDER}\nattempts_max = 2\nretry_delay_seconds = 0"));
    format!("[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n{consumer}expect_rows = 1\n")
}
