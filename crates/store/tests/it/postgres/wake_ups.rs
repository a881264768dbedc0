//! The outbox's trigger wakes a sleeping relay, and costs producers nothing otherwise.
//!
//! The usual server allows prepared transactions, so that no relay sleeps there. These tests use the primary behind Pgpool-II.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use consign_conformance::store::request::{claim, settle};
use consign_conformance::store::settlement::sent;
use consign_store::mapping::OutboxMapping;
use consign_store::{Database, OrderedOutbox, PayloadColumn, Schema, postgres};
use consign_testkit::random::unique_suffix;
use consign_testkit::servers::environment;
use consign_testkit::sql::Sql;
use consign_testkit::waiting::{PATIENCE, clean_up, wait_for, wait_until};
use sqlx::{AssertSqlSafe, PgPool, raw_sql};
use tokio::task::JoinSet;

use super::server::options;
use crate::ordered::BLOCK;
use crate::site::{Place, Site, outbox_on};
use crate::statements::listed;

const PRIMARY: &str = "CONSIGN_TEST_PGPOOL_PRIMARY_URL";
const TRIGGERS: &str = "SELECT COUNT(*) FROM pg_trigger WHERE tgname = 'consign_wake'";

/// An outbox in a schema of its own.
struct Shop {
    schema: String,
    pool: PgPool,
    sql: Sql,
}

/// A relay that follows the outbox until it is dropped.
struct Relay {
    outbox: OrderedOutbox,
    wake_ups: Arc<AtomicU32>,
    _following: JoinSet<()>,
}

impl Shop {
    async fn new() -> Self {
        let pool = PgPool::connect_lazy(&environment(PRIMARY)).unwrap();
        let shop = Self { schema: format!("s{}", unique_suffix()), sql: Sql::Postgres(pool.clone()), pool };
        let schema =
            Schema::new(shop.database(PRIMARY)).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
        schema.with_order().apply().await.unwrap();
        shop
    }

    fn database(&self, server: &str) -> Database {
        let mut options = options(environment(server));
        options.schema = Some(self.schema.clone());
        postgres::Database::open(&options).unwrap().into()
    }

    /// Returns an outbox whose last claim has found nothing.
    async fn idle_outbox(&self, server: &str) -> OrderedOutbox {
        let outbox = outbox_on(self.database(server)).ordered(BLOCK);
        assert!(claim(&outbox, 9).await.claims.is_empty());
        outbox
    }

    async fn relay(&self, server: &str) -> Relay {
        let outbox = self.idle_outbox(server).await;
        let wake_ups = Arc::new(AtomicU32::new(0));
        let mut following = JoinSet::new();
        let followed = outbox.clone();
        let counter = Arc::clone(&wake_ups);
        following.spawn(async move {
            followed.follow_changes(|| _ = counter.fetch_add(1, Ordering::SeqCst)).await;
        });
        Relay { outbox, wake_ups, _following: following }
    }

    fn insert(&self, delay: &str) -> String {
        format!(
            "INSERT INTO {}.outbox_event (event_id, event_type, available_at)
             VALUES (gen_random_uuid(), 'T', now() + INTERVAL '{delay}')",
            self.schema
        )
    }

    async fn open_producer(&self) -> sqlx::Transaction<'static, sqlx::Postgres> {
        let mut producer = self.pool.begin().await.unwrap();
        raw_sql(AssertSqlSafe(self.insert("0 s"))).execute(&mut *producer).await.unwrap();
        producer
    }

    async fn until_sleep_locks(&self, count: i64) {
        let locks = format!(
            "SELECT COUNT(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock'
             AND classid = 1668247155 AND objid = '{}.outbox_event'::regclass",
            self.schema
        );
        self.sql.until(PATIENCE, &locks, count).await;
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let drop = format!("DROP SCHEMA {} CASCADE", self.schema);
        clean_up(async || {
            let pool = PgPool::connect_lazy(&environment(PRIMARY)).unwrap();
            let _ = raw_sql(AssertSqlSafe(drop)).execute(&pool).await;
            pool.close().await;
        });
    }
}

impl Relay {
    /// Claims until the relay may sleep, and returns for how long.
    async fn until_asleep(&self) -> Duration {
        wait_for("the relay to sleep", async || claim(&self.outbox, 99).await.quiet_for).await
    }

    async fn until_woken(&self) {
        wait_until("a wake-up", async || self.wake_ups.swap(0, Ordering::SeqCst) > 0).await;
    }

    async fn may_sleep(&self) -> bool {
        claim(&self.outbox, 99).await.quiet_for.is_some()
    }
}

async fn assert_that_due_rows_wake_the_relay(server: &str) {
    let shop = Shop::new().await;
    let relay = shop.relay(server).await;
    assert_eq!(relay.until_asleep().await, Duration::MAX);

    shop.sql.run(&shop.insert("1 hour")).await;
    relay.until_woken().await;
    assert!((3_500..=3_600).contains(&relay.until_asleep().await.as_secs()));

    shop.sql.run(&format!("UPDATE {}.outbox_event SET available_at = now()", shop.schema)).await;
    relay.until_woken().await;
    let claims = claim(&relay.outbox, 9).await.claims;
    assert_eq!(settle(&relay.outbox, claims.into_iter().map(sent).collect()).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn a_new_event_and_a_new_due_time_wake_a_sleeping_relay() {
    assert_that_due_rows_wake_the_relay(PRIMARY).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn a_relay_is_woken_through_pgpool() {
    assert_that_due_rows_wake_the_relay("CONSIGN_TEST_PGPOOL_URL").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn a_relay_does_not_sleep_while_a_producer_is_open_that_will_not_notify() {
    let shop = Shop::new().await;
    let producer = shop.open_producer().await;
    let relay = shop.relay(PRIMARY).await;
    // A producer that has the lock only in shared mode has not notified.
    let attempts = format!(
        "SELECT COUNT(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ShareLock'
         AND objid = '{}.outbox_event'::regclass",
        shop.schema
    );
    assert_eq!(shop.sql.number(&attempts).await, 1);
    let notify =
        format!("SELECT pg_notify('consign_wake_' || '{}.outbox_event'::regclass::oid, '')", shop.schema);
    // The listener has asked for the lock before it passes on its first notification.
    wait_until("the listener", async || {
        shop.sql.run(&notify).await;
        relay.wake_ups.load(Ordering::SeqCst) > 0
    })
    .await;
    assert!(!relay.may_sleep().await);

    producer.commit().await.unwrap();

    assert_eq!(claim(&relay.outbox, 9).await.claims.len(), 1);
    relay.until_asleep().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn producers_whose_commits_overlap_stop_notifying() {
    let shop = Shop::new().await;
    let relay = shop.relay(PRIMARY).await;
    relay.until_asleep().await;
    let slow = shop.open_producer().await;

    for _ in 0..8 {
        shop.sql.run(&shop.insert("0 s")).await;
    }
    // The relay takes the lock again only after a claim has found nothing.
    assert_eq!(claim(&relay.outbox, 99).await.claims.len(), 8);

    shop.until_sleep_locks(0).await;
    slow.rollback().await.unwrap();
    relay.until_asleep().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn only_one_relay_sleeps_and_the_server_takes_the_lock_of_a_frozen_one() {
    let shop = Shop::new().await;
    let first = shop.idle_outbox(PRIMARY).await;
    let mut frozen = pin!(first.follow_changes(|| ()));
    tokio::select! {
        () = &mut frozen => unreachable!("a relay follows its outbox until it stops"),
        () = shop.until_sleep_locks(1) => {}
    }

    // The future is no longer polled, and its connection stays open.
    let second = shop.relay(PRIMARY).await;

    second.until_asleep().await;
    shop.until_sleep_locks(1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn a_relay_polls_again_once_the_trigger_can_miss_events() {
    let changes = ["ALTER TABLE {} DISABLE TRIGGER consign_wake", "CREATE TABLE {}_child () INHERITS ({})"];
    let scenarios = changes.map(async |change| {
        let shop = Shop::new().await;
        let relay = shop.relay(PRIMARY).await;
        relay.until_asleep().await;

        shop.sql.run(&change.replace("{}", &format!("{}.outbox_event", shop.schema))).await;

        relay.until_woken().await;
        shop.until_sleep_locks(0).await;
        assert!(!relay.may_sleep().await, "{change}");
    });
    futures_util::future::join_all(scenarios).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn where_transactions_can_be_prepared_no_relay_sleeps_and_producers_prepare_theirs() {
    let site = Site::ordered(Place::POSTGRES, PayloadColumn::Json).await;
    let check = listed(site.outbox().await).await.remove("wake_check").unwrap().sql;
    assert_eq!(site.number(TRIGGERS).await, 1);

    assert!(site.lines(&check.replace("$1", "'outbox_event'")).await.is_empty());

    let Site::Postgres(scratch) = &site else { unreachable!() };
    let mut producer = scratch.another_session().await;
    let name = &scratch.name;
    for statement in [
        format!(
            "BEGIN; INSERT INTO outbox_event (event_id, event_type) VALUES ('e', 'T'); PREPARE TRANSACTION '{name}'"
        ),
        format!("COMMIT PREPARED '{name}'"),
    ] {
        raw_sql(AssertSqlSafe(statement)).execute(&mut producer).await.unwrap();
    }
    assert_eq!(claim(&site.outbox().await.ordered(BLOCK), 9).await.claims.len(), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_migration_adds_the_trigger_once_and_never_to_the_table_of_an_application() {
    let own = Site::migrated(Place::POSTGRES).await;
    own.run("DROP TRIGGER consign_wake ON outbox_event").await;
    let foreign = Site::contract(Place::POSTGRES).await;

    for (site, triggers) in [(own, 1), (foreign, 0)] {
        let schema = site.schema(PayloadColumn::Json).await;
        schema.apply().await.unwrap();

        assert_eq!(site.number(TRIGGERS).await, triggers);
        assert_eq!(schema.plan().await.unwrap(), [""; 0]);
    }
}
