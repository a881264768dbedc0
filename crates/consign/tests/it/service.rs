//! A whole service from the builder, on SQLite and the embedded queue, and on real servers.

use consign::inbox::consumer;
use consign::partitions::PARTITIONS;
use consign::relay::{DeadHead, RelaySettings};
use consign::service::{StartError, Subscription};
use consign::testing::Scenario;
use consign::{Consign, HandlerError, NewEvent, Running};
use consign_broker::rocketmq::{Admin, AdminOptions};
use consign_testkit::mysql::{Server, TestDatabase};
use consign_testkit::random::unique;
use consign_testkit::servers::environment;
use consign_testkit::sql::Sql;
use serde::Deserialize;
use sqlx::sqlite::SqlitePool;
use sqlx::{Executor, MySql, MySqlPool, Postgres, Sqlite, Transaction};

use crate::world::PATIENCE;
use crate::world::{pool, within};

#[derive(Deserialize)]
pub struct Paid {
    order: i64,
    amount: i64,
}

impl Paid {
    pub fn key(&self) -> String {
        format!("order:{}:paid", self.order)
    }
}

pub async fn files() -> (tempfile::TempDir, SqlitePool) {
    let folder = tempfile::tempdir().unwrap();
    let pool = pool(&folder.path().join("shop.db")).await;
    pool.execute("CREATE TABLE award (\"order\" INTEGER, amount INTEGER)").await.unwrap();
    (folder, pool)
}

pub async fn award(tx: &mut Transaction<'_, Sqlite>, paid: &Paid) -> Result<(), HandlerError> {
    let award = sqlx::query("INSERT INTO award VALUES (?, ?)");
    award.bind(paid.order).bind(paid.amount).execute(&mut **tx).await?;
    Ok(())
}

pub async fn pay(pool: &SqlitePool, service: &Running<Sqlite>, order: i64, amount: i64) {
    let mut tx = pool.begin().await.unwrap();
    let payload = format!(r#"{{"order":{order},"amount":{amount}}}"#);
    service.outbox().append(&mut tx, NewEvent::new("OrderPaid", order, payload)).await.unwrap();
    tx.commit().await.unwrap();
    service.wakeup().wake();
}

pub async fn until(pool: &SqlitePool, sql: &'static str, wanted: i64) {
    Sql::Sqlite(pool.clone()).until(PATIENCE, sql, wanted).await;
}

#[tokio::test]
async fn each_event_is_applied_once_and_draining_returns_a_summary() {
    let (folder, pool) = files().await;
    let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    let service = consign.consumer("points", "OrderPaid", Paid::key, award).start().await.unwrap();

    for order in [1, 2, 1] {
        pay(&pool, &service, order, 100).await;
    }
    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 3).await;
    until(&pool, "SELECT COUNT(*) FROM award", 2).await;
    let drained = within(service.drain()).await;

    assert_eq!(drained.relay.sent, 3);
    let points = &drained.consumers["points"];
    assert_eq!((points.totals.applied, points.halted.as_deref()), (2, None));
}

#[tokio::test]
async fn a_service_obeys_pauses_and_consumers_that_share_a_queue_stop_together() {
    use consign::pause::Pausable::{Consumer, Destination};
    let (folder, pool) = files().await;
    let other = || consumer::<_, Paid>("other").key(|event| event.payload.key());
    let start = || {
        let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
        let consign = consign.consumer("points", "OrderPaid", Paid::key, award);
        consign.subscribe(Subscription::new("points", "Other"), other().run(award)).start()
    };
    let service = start().await.unwrap();
    let database: consign_store::Database = service.outbox().database().clone().into();
    let set = async |kind, name, paused| {
        let audit = consign_store::record::Audit::default();
        assert!(database.set_paused(kind, name, paused, &audit).await.unwrap());
    };
    service.drain().await;
    set(Consumer, "other", true).await;
    set(Destination, "embedded", true).await;

    let service = start().await.unwrap();
    pay(&pool, &service, 1, 100).await;
    assert_eq!(within(service.drain()).await.relay.claimed, 0);

    let service = start().await.unwrap();
    set(Destination, "embedded", false).await;
    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    until(&pool, "SELECT COUNT(*) FROM award", 0).await;
    set(Consumer, "other", false).await;
    until(&pool, "SELECT COUNT(*) FROM award", 1).await;
    assert_eq!(within(service.drain()).await.consumers["points"].totals.applied, 1);
}

#[tokio::test]
async fn a_missing_table_fails_startup_and_names_the_fix() {
    let (folder, pool) = files().await;
    let consign = || Consign::new(&pool).embedded(folder.path().join("queue.db"));

    let error = consign().start().await.map(drop).unwrap_err();
    assert!(matches!(error, StartError::Tables(_)), "{error:?}");
    assert!(
        error.to_string().contains("outbox_event") && error.to_string().contains("create_tables"),
        "{error}"
    );

    let service = consign().create_tables().start().await.unwrap();
    service.drain().await;
    let error =
        consign().consumer("points", "OrderPaid", Paid::key, award).start().await.map(drop).unwrap_err();
    assert!(error.to_string().contains("consumed_operation"), "{error}");
}

#[tokio::test]
async fn the_default_keeps_the_order_and_refuses_a_table_without_its_index() {
    let (folder, pool) = files().await;
    let consign = || Consign::new(&pool).embedded(folder.path().join("queue.db"));
    consign().competing().create_tables().start().await.unwrap().drain().await;

    let error = consign().start().await.map(drop).unwrap_err();
    assert!(matches!(&error, StartError::Mode(text) if text.contains("Consign::competing")), "{error}");

    consign().create_tables().start().await.unwrap().drain().await;
    for builder in [consign(), consign().relay_settings(RelaySettings::default())] {
        assert_eq!(builder.relay_options().settings.order, RelaySettings::ordered(DeadHead::Block).order);
    }
}

#[tokio::test]
async fn create_tables_includes_those_of_the_verification() {
    let (folder, pool) = files().await;

    let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    consign.start().await.unwrap().drain().await;

    for count in [
        "SELECT COUNT(*) FROM consign_process WHERE subject NOT LIKE 'ordered %'",
        "SELECT COUNT(*) FROM consign_reconcile",
    ] {
        until(&pool, count, 0).await;
    }
}

#[tokio::test]
async fn a_service_without_a_broker_or_with_an_unsuitable_database_is_rejected() {
    let (folder, pool) = files().await;
    assert_eq!(Consign::new(&pool).create_tables().start().await.map(drop), Err(StartError::NoBroker));

    let exclusive = Consign::new(&pool).embedded(folder.path().join("queue.db")).exclusive();
    assert_eq!(exclusive.start().await.map(drop), Err(StartError::Exclusive));

    let memory = SqlitePool::connect("sqlite::memory:").await.unwrap();
    let consign = Consign::new(&memory).embedded(folder.path().join("queue.db"));
    let error = consign.start().await.map(drop).unwrap_err();
    assert!(error.to_string().contains("in-memory"), "{error}");
}

/// The closure needs no type annotations, because they are inferred from the consumer.
#[tokio::test]
async fn a_consumer_with_custom_settings_stops_at_a_conflict_and_reports_it() {
    let (folder, pool) = files().await;
    let mut reading = Subscription::new("points", "OrderPaid");
    reading.settings.on_conflict = consign::consumer::ConflictPolicy::Stop;
    let stopping = consumer::<consign::sqlite::Transaction, Paid>("points-award")
        .key(|event| event.payload.key())
        .run(async |tx, paid| {
            sqlx::query("INSERT INTO award VALUES (?, 1)").bind(paid.order).execute(&mut **tx).await?;
            Ok(())
        });
    let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    let mut service = consign.subscribe(reading, stopping).start().await.unwrap();

    pay(&pool, &service, 1, 100).await;
    pay(&pool, &service, 1, 999).await;
    let halted = within(service.halted()).await;

    assert_eq!(halted.consumer, "points-award");
    let drained = within(service.drain()).await;
    assert!(drained.consumers["points-award"].halted.is_some());
}

#[tokio::test]
async fn consumers_of_one_queue_receive_the_events_they_subscribe_to() {
    let (folder, pool) = files().await;
    let from_shop = |event_type| Subscription::new("shop", event_type);
    let points = || consumer::<consign::sqlite::Transaction, Paid>("points").key(|event| event.payload.key());
    let refunds = consumer::<consign::sqlite::Transaction, Paid>("refunds").key(|event| event.payload.key());
    let refunds = refunds.run(async |tx, paid| {
        sqlx::query("DELETE FROM award WHERE \"order\" = ?").bind(paid.order).execute(&mut **tx).await?;
        Ok(())
    });
    let consign = || Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));

    let twice = consign().subscribe(from_shop("OrderPaid"), points().run(award));
    let twice = twice.consumer("points", "OrderPaid", Paid::key, award).start().await.map(drop);
    assert_eq!(twice, Err(StartError::SameName("points".into())));

    let consign = consign().subscribe(from_shop("OrderPaid"), points().run(award));
    let service = consign.subscribe(from_shop("OrderRefunded"), refunds).start().await.unwrap();
    pay(&pool, &service, 1, 100).await;
    pay(&pool, &service, 2, 100).await;
    until(&pool, "SELECT COUNT(*) FROM award", 2).await;
    let mut tx = pool.begin().await.unwrap();
    let refunded = NewEvent::new("OrderRefunded", 1, r#"{"order":1,"amount":100}"#);
    service.outbox().append(&mut tx, refunded).await.unwrap();
    tx.commit().await.unwrap();
    until(&pool, "SELECT COUNT(*) FROM award", 1).await;

    let drained = within(service.drain()).await;
    assert_eq!(
        (drained.consumers["points"].totals.applied, drained.consumers["refunds"].totals.applied),
        (2, 1)
    );
}

async fn award_in_mysql(tx: &mut Transaction<'_, MySql>, paid: &Paid) -> Result<(), HandlerError> {
    let award = sqlx::query("INSERT INTO award VALUES (?, ?)");
    award.bind(paid.order).bind(paid.amount).execute(&mut **tx).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_ordered_service_on_mysql_and_rabbitmq_creates_its_tables_and_topology() {
    let database = TestDatabase::new(Server::MySql).await;
    let broker = environment("CONSIGN_TEST_RABBITMQ4_URL");
    let name = database.name.clone();
    let pool = MySqlPool::connect(&database.url()).await.unwrap();
    pool.execute("CREATE TABLE award (`order` BIGINT, amount BIGINT)").await.unwrap();

    let consign = Consign::new(&pool).create_tables().declare_queues().rabbitmq(&broker, &name);
    let consign = consign.relay_settings(RelaySettings::ordered(DeadHead::Block));
    let service = consign.consumer(&name, "OrderPaid", Paid::key, award_in_mysql).start().await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    let event = NewEvent::new("OrderPaid", 7, r#"{"order":7,"amount":100}"#);
    service.outbox().append(&mut tx, event).await.unwrap();
    tx.commit().await.unwrap();
    service.wakeup().wake();
    database.until(PATIENCE, "SELECT COUNT(*) FROM award", 1).await;
    // An ordered relay claims nothing unless it holds partitions.
    let partitions = sqlx::query_scalar::<_, i64>("SELECT COUNT(*) FROM consign_partition");
    assert_eq!(partitions.fetch_one(&pool).await.unwrap(), i64::from(PARTITIONS));

    let drained = within(service.drain()).await;
    assert_eq!((drained.relay.sent, drained.consumers[&name].totals.applied), (1, 1));
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_service_on_rocketmq_declares_its_group_and_receives_only_its_event_types() {
    let (_folder, pool) = files().await;
    let url = environment("CONSIGN_TEST_ROCKETMQ_URL") + "?request_timeout=20";
    let name_servers = environment("CONSIGN_TEST_ROCKETMQ_NAMESRV");
    let name = unique("service");
    let consign =
        Consign::new(&pool).create_tables().declare_queues().rocketmq(&url, Some(&name_servers), &name);
    let service = consign.consumer(&name, "OrderPaid", Paid::key, award).start().await.unwrap();

    let mut tx = pool.begin().await.unwrap();
    let refunded = NewEvent::new("OrderRefunded", 9, r#"{"order":9,"amount":1}"#);
    service.outbox().append(&mut tx, refunded).await.unwrap();
    tx.commit().await.unwrap();
    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    pay(&pool, &service, 7, 100).await;
    until(&pool, "SELECT COALESCE(SUM(amount), 0) FROM award", 100).await;

    assert_eq!(within(service.drain()).await.consumers[&name].totals.applied, 1);
    let admin = Admin::new(AdminOptions { deadline: PATIENCE, ..AdminOptions::new(&name_servers).unwrap() });
    admin.delete_topic(&name).await.unwrap();
    admin.delete_group(&name).await.unwrap();
}

#[cfg(feature = "kafka")]
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_service_on_kafka_creates_its_topic_and_handles_only_its_event_types() {
    let (_folder, pool) = files().await;
    let url = environment("CONSIGN_TEST_KAFKA_URL");
    let name = unique("service");
    let start = |url: &str, topic: &str| {
        let consign = Consign::new(&pool).create_tables().declare_queues().kafka(url, topic);
        consign.consumer(&name, "OrderP*", Paid::key, award).start()
    };
    for (url, topic, fix) in
        [("amqp://127.0.0.1:1", "a", "must start with kafka://"), (&url, "{a", "use 1 to 249")]
    {
        assert!(start(url, topic).await.map(drop).unwrap_err().to_string().contains(fix), "{fix}");
    }
    let service = start(&url, &name).await.unwrap();

    // Both events have one aggregate, so the second is behind the first in its partition.
    let mut tx = pool.begin().await.unwrap();
    let refunded = NewEvent::new("OrderRefunded", 7, r#"{"order":9,"amount":1}"#);
    service.outbox().append(&mut tx, refunded).await.unwrap();
    tx.commit().await.unwrap();
    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;
    pay(&pool, &service, 7, 100).await;
    until(&pool, "SELECT COALESCE(SUM(amount), 0) FROM award", 100).await;

    assert_eq!(within(service.drain()).await.consumers[&name].totals.applied, 1);
    let admin =
        consign_broker::kafka::Admin::new(consign::kafka::ConnectOptions::parse(&url).unwrap()).unwrap();
    admin.within(PATIENCE).delete_topic(&name).await.unwrap();
}

#[cfg(feature = "kafka")]
#[tokio::test]
#[ignore = "needs Kafka"]
async fn a_service_on_kafka_publishes_and_consumes_with_the_given_options() {
    use consign::kafka::{ConnectOptions, DestinationOptions};
    use consign_broker::kafka::Admin;

    let (_folder, pool) = files().await;
    let name = unique("options");
    // This listener requires TLS and a login, and only the options name its certificate authority.
    let mut connect = ConnectOptions::parse(&environment("CONSIGN_TEST_KAFKA_TLS_URL")).unwrap();
    connect.tls.as_mut().unwrap().ca_file = Some(environment("CONSIGN_TEST_KAFKA_TLS_CA").into());
    let mut options = DestinationOptions::new(connect.clone());
    options.message_bytes_max = 2000;
    let consign = Consign::new(&pool).create_tables().declare_queues().kafka_with(options, &name);
    let service = consign.consumer(&name, "OrderPaid", Paid::key, award).start().await.unwrap();

    let mut tx = pool.begin().await.unwrap();
    let large = format!(r#"{{"order":9,"amount":1,"note":"{}"}}"#, "x".repeat(2000));
    service.outbox().append(&mut tx, NewEvent::new("OrderPaid", 9, large)).await.unwrap();
    tx.commit().await.unwrap();
    pay(&pool, &service, 7, 100).await;

    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE aggregate_id = 9 AND status = 'DEAD'", 1).await;
    until(&pool, "SELECT COALESCE(SUM(amount), 0) FROM award", 100).await;
    within(service.drain()).await;
    Admin::new(connect).unwrap().within(PATIENCE).delete_topic(&name).await.unwrap();
}

#[tokio::test]
async fn invalid_rocketmq_settings_fail_startup_and_name_the_fix() {
    let (_folder, pool) = files().await;
    let url = "rocketmq://127.0.0.1:1";
    for (url, name_servers, topic, event_type, fix) in [
        ("amqp://127.0.0.1:1", None, "orders", "OrderPaid", "must start with rocketmq://"),
        (url, Some("no-port"), "orders", "OrderPaid", "write host:port"),
        (url, None, "{orders", "OrderPaid", "use 1 to 120 letters"),
        (url, None, "orders", "Order*", "list each event type"),
        (url, None, "orders", "*", "needs the name servers"),
    ] {
        let consign = Consign::new(&pool).create_tables().declare_queues().rocketmq(url, name_servers, topic);
        let error =
            consign.consumer("points", event_type, Paid::key, award).start().await.map(drop).unwrap_err();
        assert!(error.to_string().contains(fix), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_scenario_retries_early_events_and_reports_what_still_fails() {
    /// Needs the previous order.
    async fn chain(tx: &mut Transaction<'_, MySql>, paid: &Paid) -> Result<(), HandlerError> {
        sqlx::query("SELECT 1 FROM award WHERE `order` = ?")
            .bind(paid.order - 1)
            .fetch_one(&mut **tx)
            .await?;
        award_in_mysql(tx, paid).await
    }
    let database = TestDatabase::new(Server::MySql).await;
    let pool = MySqlPool::connect(&database.url()).await.unwrap();
    pool.execute("CREATE TABLE award (`order` BIGINT, amount BIGINT); INSERT INTO award VALUES (0, 0)")
        .await
        .unwrap();
    let service = Consign::new(&pool).create_tables().consumer("points", "Order*", Paid::key, chain);
    let events =
        [("OrderPaid", 2, 5), ("OrderPaid", 1, 5), ("OrderPaid", 1, 6), ("OrderPaid", 9, 5), ("Paid", 3, 5)];
    let scenario = events.into_iter().fold(Scenario::new(service), |scenario, (kind, order, amount)| {
        scenario.event(NewEvent::new(kind, order, format!(r#"{{"order":{order},"amount":{amount}}}"#)))
    });

    let report = scenario.duplicates(1).shuffle(1).run().await.unwrap();

    assert_eq!(report.order, [3, 4, 2, 4, 3, 1, 1, 0, 0, 2]);
    assert_eq!((report.applied, report.duplicates, report.conflicts), (2, 2, 2));
    let [failed, unhandled] = &report.failures[..] else { panic!("{report:?}") };
    assert!(failed.starts_with("event 3, consumer \"points\": "), "{failed}");
    assert_eq!(unhandled, "event 4: no consumer subscribes to \"Paid\"");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_service_closes_its_new_tables_to_an_http_api_and_refuses_open_ones() {
    use consign_testkit::postgres::{OPEN_RELATIONS, OPEN_TO_HTTP_API, TestDatabase};

    let database = TestDatabase::new().await;
    let folder = tempfile::tempdir().unwrap();
    database.run(OPEN_TO_HTTP_API).await;
    let consign = || Consign::new(&database.pool).create_tables().embedded(folder.path().join("queue.db"));

    within(consign().start().await.unwrap().drain()).await;
    assert_eq!(database.lines(OPEN_RELATIONS).await, [""; 0]);

    database.run("GRANT INSERT ON outbox_event TO web_anon").await;
    let refusal = consign().start().await.map(drop).unwrap_err().to_string();
    assert!(refusal.ends_with("REVOKE ALL ON public.outbox_event FROM web_anon"), "{refusal}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_exclusive_service_on_postgres_takes_the_leader_lease() {
    async fn award(tx: &mut Transaction<'_, Postgres>, paid: &Paid) -> Result<(), HandlerError> {
        sqlx::query("INSERT INTO award VALUES ($1)").bind(paid.amount).execute(&mut **tx).await?;
        Ok(())
    }
    let database = consign_testkit::postgres::TestDatabase::new().await;
    let folder = tempfile::tempdir().unwrap();
    database.run("CREATE TABLE award (amount bigint)").await;
    let consign =
        || Consign::new(&database.pool).create_tables().embedded(folder.path().join("queue.db")).exclusive();
    let ordered = consign().relay_settings(RelaySettings::ordered(DeadHead::Block));
    assert_eq!(ordered.start().await.map(drop), Err(StartError::Exclusive));
    let service = consign().consumer("points", "OrderPaid", Paid::key, award).start().await.unwrap();

    let mut tx = database.pool.begin().await.unwrap();
    service
        .outbox()
        .append(&mut tx, NewEvent::new("OrderPaid", 7, r#"{"order":7,"amount":100}"#))
        .await
        .unwrap();
    tx.commit().await.unwrap();

    database.until(PATIENCE, "SELECT amount FROM award", 100).await;
    database.until(PATIENCE, "SELECT COUNT(*) FROM consign_partition", 1).await;
    assert_eq!(within(service.drain()).await.relay.sent, 1);
}

#[tokio::test]
async fn a_wildcard_on_a_shared_queue_fails_a_scenario_but_not_the_start() {
    let (folder, pool) = files().await;
    let service = |event_type: &str, other_queue: &str| {
        let other =
            consumer::<consign::sqlite::Transaction, Paid>("refunds").key(|event| event.payload.key());
        Consign::new(&pool)
            .create_tables()
            .embedded(folder.path().join("queue.db"))
            .consumer("points", event_type, Paid::key, award)
            .subscribe(Subscription::new(other_queue, "Refunded"), other.run(award))
    };

    for pattern in ["order.*", "Order*", "#", "*.paid", "order.#.paid"] {
        let error = Scenario::new(service(pattern, "points")).run().await.unwrap_err();

        assert!(error.to_string().contains("list exact event types"), "{pattern}: {error}");
    }
    within(service("order.*", "points").start().await.unwrap().drain()).await;
    Scenario::new(service("order.*", "refunds")).run().await.unwrap();
    Scenario::new(service("Order#Paid", "points")).run().await.unwrap();
}
