//! Fixtures for tests on PostgreSQL.

use std::time::Duration;

use consign_store::postgres::{Database, Encryption, Options};
use consign_testkit::postgres::TestDatabase;
use consign_testkit::waiting::PATIENCE;

/// The minimal outbox and deduplication tables that consign supports without a migration.
pub const CONTRACT: &str = "CREATE TABLE outbox_event (
    event_id VARCHAR(64) PRIMARY KEY, aggregate_id BIGINT, event_type VARCHAR(64), payload JSONB,
    status VARCHAR(16), attempts INT DEFAULT 0, available_at TIMESTAMP, lease_token VARCHAR(64),
    locked_until TIMESTAMP, created_at TIMESTAMP);
    CREATE INDEX idx_pending ON outbox_event (status, available_at, event_id);
    CREATE TABLE consumed_operation (
    consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), user_id BIGINT, amount BIGINT,
    PRIMARY KEY (consumer_name, business_key))";
/// Creates the collation `nocase`, which ignores case.
pub const CREATE_NOCASE: &str =
    "CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";

/// Returns options without TLS and with long timeouts, which have their own tests.
pub fn options(url: String) -> Options {
    let mut options = Options::new(url);
    options.unit_timeout = Duration::from_secs(90);
    options.connect_timeout = PATIENCE;
    options.encryption = Encryption::Off;
    options
}

/// Opens separate connections, as another process would.
pub fn open(scratch: &TestDatabase) -> Database {
    Database::open(&options(scratch.url())).expect("invalid database options")
}
