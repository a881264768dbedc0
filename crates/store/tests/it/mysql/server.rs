//! Fixtures for tests on MySQL and MariaDB.

use std::time::Duration;

use consign_conformance::proxy::Proxy;
pub use consign_conformance::store::request::{ids, request};
use consign_core::event::{EventId, NewEvent};
use consign_core::lease::Claim;
use consign_core::ports::{Claimed, OutboxStore};
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::mysql::{Database, Encryption, Inbox, Options, Outbox, PayloadColumn, Schema};
pub use consign_testkit::mysql::Server;
use consign_testkit::mysql::TestDatabase;
use consign_testkit::servers::proxied;
pub use consign_testkit::waiting::PATIENCE;
use sqlx::{MySql, MySqlConnection, raw_sql};

use crate::site::{inbox_on, outbox_on};

/// The minimal outbox table that consign supports without a migration.
pub const CONTRACT_OUTBOX: &str = "CREATE TABLE outbox_event (
    event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), payload JSON,
    status VARCHAR(16), attempts INT DEFAULT 0, available_at DATETIME(6), lease_token VARCHAR(64) NULL,
    locked_until DATETIME(6) NULL, created_at DATETIME(6),
    KEY idx_pending (status, available_at, event_id)) ENGINE = InnoDB";

/// The minimal table of deduplication records that consign supports without a migration.
pub const CONTRACT_MARKERS: &str = "CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), user_id BIGINT, amount INT,
    PRIMARY KEY (consumer_name, business_key)) ENGINE = InnoDB";

/// A temporary database, with constructors for the stores that use it.
pub struct Bench(pub TestDatabase);

consign_testkit::delegate!(Bench => 0: TestDatabase);

impl Bench {
    pub async fn new(server: Server) -> Self {
        Self(TestDatabase::new(server).await)
    }

    /// Creates a database with only [`CONTRACT_OUTBOX`] and [`CONTRACT_MARKERS`].
    pub async fn contract(server: Server) -> Self {
        let bench = Self::new(server).await;
        bench.run(CONTRACT_OUTBOX).await;
        bench.run(CONTRACT_MARKERS).await;
        bench
    }

    /// Creates a database with all of consign's tables.
    pub async fn migrated(server: Server, payload: PayloadColumn) -> Self {
        let bench = Self::new(server).await;
        bench.migrate(payload).await;
        bench
    }

    pub async fn migrate(&self, payload: PayloadColumn) -> Vec<String> {
        self.schema(payload).apply().await.expect("the migration failed")
    }

    pub async fn migrate_for_order(&self, payload: PayloadColumn) -> Vec<String> {
        self.schema(payload).with_order().apply().await.expect("the migration failed")
    }

    fn schema(&self, payload: PayloadColumn) -> Schema {
        Schema::new(self.database())
            .with_outbox(OutboxMapping::default(), payload)
            .with_markers(MarkerMapping::default())
            .with_transactions()
    }

    pub fn options(&self) -> Options {
        // TLS is off because the handshake is most of the cost of a test. The timeout is long because sending 64 MiB on a
        // busy machine exceeds the default. TLS and the timeout have their own tests.
        let unit_timeout = Duration::from_secs(90);
        let options = Options { unit_timeout, connect_timeout: PATIENCE, ..Options::new(self.url()) };
        Options { encryption: Encryption::Off, ..options }
    }

    pub fn database(&self) -> Database {
        Database::open(&self.options()).expect("invalid database options")
    }

    /// Opens connections whose sessions use the given time zone.
    pub fn in_zone(&self, zone: &str) -> Database {
        Database::open(&Options { time_zone: Some(zone.into()), ..self.options() })
            .expect("invalid time zone")
    }

    pub fn outbox(&self) -> Outbox {
        outbox_on(self.database())
    }

    pub fn inbox(&self) -> Inbox {
        inbox_on(self.database())
    }

    /// Returns an outbox that connects through a proxy. TLS is off so that tests can count bytes.
    pub async fn behind_proxy(&self, unit_timeout: Duration) -> (Proxy, Outbox) {
        let (proxy, options) = self.proxied().await;
        let options = Options { unit_timeout, connect_timeout: 2 * unit_timeout, ..options };
        let database = Database::open(&options).expect("invalid database options");
        (proxy, Outbox::new(database, OutboxMapping::default(), "relay-proxied"))
    }

    /// Starts a proxy and returns the options that connect through it.
    pub async fn proxied(&self) -> (Proxy, Options) {
        let (proxy, url) = proxied(&self.url()).await;
        let url = format!("{url}?ssl-mode=disabled");
        (proxy, Options { connect_timeout: PATIENCE, ..Options::new(url) })
    }

    /// Serializes the tests that change or rely on `max_allowed_packet`. Closing the connection releases the lock.
    pub async fn packet_limit_lock(&self) -> MySqlConnection {
        let mut connection = self.another_session().await;
        let lock = raw_sql("SELECT CAST(GET_LOCK('consign-test-packet-limit', 300) AS CHAR)");
        lock.execute(&mut connection).await.expect("cannot take the packet limit lock");
        connection
    }

    /// Inserts an event that became due one second ago.
    pub async fn insert(&self, id: &str) {
        sqlx::query(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, \
             created_at) VALUES (?, 42, 'OrderPaid', '{\"orderId\":42}', 'NEW', 0, NOW(6) - INTERVAL 1 SECOND, NOW(6))",
        )
        .bind(id)
        .execute(&self.pool)
        .await
        .expect("cannot insert the event");
    }

    /// Inserts an event, then changes it with the SQL `assignments`.
    pub async fn insert_with(&self, id: &str, assignments: &str) {
        self.insert(id).await;
        self.run(&format!("UPDATE outbox_event SET {assignments} WHERE event_id = '{id}'")).await;
    }

    /// Inserts the events `event-0000`, `event-0001` and so on.
    pub async fn fill(&self, count: usize) {
        for number in 0..count {
            self.insert(&format!("event-{number:04}")).await;
        }
    }

    /// Appends an event through `outbox` and commits.
    pub async fn append(&self, outbox: &Outbox, event: NewEvent) -> EventId {
        let mut tx = self.begin().await;
        let id = outbox.append(&mut tx, event).await.expect("cannot append the event");
        tx.commit().await.expect("the commit failed");
        id
    }

    pub async fn status_of(&self, id: &str) -> String {
        let status = format!("SELECT status FROM outbox_event WHERE event_id = '{id}'");
        self.text(&status).await.expect("the event does not exist")
    }

    pub async fn begin(&self) -> sqlx::Transaction<'static, MySql> {
        self.pool.begin().await.expect("cannot begin a transaction")
    }

    /// Returns 1 if another session has an open transaction that touched the tables, and 0 otherwise.
    ///
    /// This probes the metadata locks. `INNODB_TRX` is unusable, because it stays cached while any session reads it more
    /// often than every 100 ms.
    pub async fn open_transactions(&self) -> i64 {
        const LOCK_WAIT_TIMEOUT: u16 = 1205;
        let mut connection = self.another_session().await;
        let lock =
            "SET SESSION lock_wait_timeout = 1; LOCK TABLES outbox_event WRITE, consumed_operation WRITE";
        let locked = raw_sql(lock).execute(&mut connection).await;
        // Closing the connection releases the table locks.
        sqlx::Connection::close(connection).await.expect("cannot close the connection");
        match locked {
            Ok(_) => 0,
            Err(error) => {
                let number = error
                    .as_database_error()
                    .and_then(|error| error.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>())
                    .map(sqlx::mysql::MySqlDatabaseError::number);
                assert_eq!(number, Some(LOCK_WAIT_TIMEOUT), "{error}");
                1
            }
        }
    }
}

pub async fn claim(outbox: &impl OutboxStore, limit: u32) -> Claimed {
    outbox.claim(request(limit)).await.expect("the claim failed")
}

pub fn dead(claims: Vec<Claim>, reason: &str) -> Vec<Settlement> {
    claims.into_iter().map(|claim| claim.dead(reason)).collect()
}

pub fn released(claims: Vec<Claim>) -> Vec<Settlement> {
    claims.into_iter().map(|claim| claim.release(Duration::ZERO, "test")).collect()
}

pub async fn settle(outbox: &impl OutboxStore, settlements: Vec<Settlement>) -> Vec<Settled> {
    let batch = SettleBatch { settlements, repeat: false };
    outbox.settle(&batch).await.expect("cannot record the publish results")
}
