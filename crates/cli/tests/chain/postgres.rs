//! What only PostgreSQL has: poolers, schemas, its URLs and notifications.

use std::time::Duration;

use consign_testkit::postgres::{KILL_SESSIONS, TestDatabase};
use consign_testkit::servers::with_database;
use consign_testkit::sql::Sql;
use sqlx::PgPool;

use crate::commands::statements_of;
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, environment};
use crate::operations::reconcile::counts;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, PostgreSQL, PgBouncer and RabbitMQ"]
async fn the_example_runs_through_a_pooler_in_its_own_schema_and_reconciles_with_mysql() {
    let database = TestDatabase::new().await;
    let deployment = Deployment::unmigrated().await;
    let name = &deployment.name;
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/points");
    let mut text = std::fs::read_to_string(format!("{folder}/consign.postgres.toml")).unwrap();
    // Tests share the broker, so the exchange and the queues get the names that `Deployment` deletes.
    for (old, own) in [("points-award", "-points"), ("sms", "-sms"), ("points-dead", "-dead"), ("points", "")]
    {
        for key in ["name", "queue", "_exchange"] {
            text = text.replace(&format!("{key} = \"{old}\""), &format!("{key} = \"{name}{own}\""));
        }
    }
    let side = r#"table = "points_account", key = "{user_id}", value = "points""#;
    let text = text
        .replace(
            "postgres://postgres@127.0.0.1:23032/points?",
            &format!("{}?pgbouncer=true&schema=Shop&", database.pooled_url()),
        )
        .replace("amqp://guest:guest@127.0.0.1:23072/%2f", &Broker::RabbitMq.url())
        .replace("schema = \"", &format!("schema = \"{folder}/"))
        .replace("sql_file = \"", &format!("sql_file = \"{folder}/"))
        .replace(":9185", ":0");
    let check = format!(
        "[database.erp]\nurl = \"{}\"\n[reconcile]\nwork_folder = \"work\"\n\
         check = [{{ name = \"balances\", left = {{ {side} }}, right = {{ database = \"erp\", {side} }} }}]",
        deployment.store_url()
    );
    let config = deployment.write_file("consign.toml", &(text + &check));
    let program = Child::monitored("run", &config, &[]);
    program.until_started().await;

    let order = statements_of("examples/points/README.md");
    database.run(&format!("SET search_path = \"Shop\"; {order}")).await;

    database.until(WAIT_LIMIT, "SELECT points FROM \"Shop\".points_account WHERE user_id = 7", 100).await;
    drain(program).await;
    assert_eq!(database.number("SELECT COUNT(*) FROM pg_tables WHERE schemaname = 'public'").await, 0);
    let reconciled = run_json(&["reconcile", "--check", "balances"], &config, 3);
    assert_eq!(counts(&reconciled["checks"][0]), [3, 3, 0, 0, 1, 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_server_is_verified_and_the_password_is_checked_but_never_shown() {
    const PASSWORD: &str = "s3cr3t @/?#%+&é";
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let role = &deployment.name;
    deployment.run(&format!("CREATE ROLE {role} LOGIN SUPERUSER PASSWORD '{PASSWORD}'")).await;
    let url = with_database(&environment("CONSIGN_TEST_POSTGRES_TLS_URL"), role).replacen(
        "postgres@",
        &format!("{role}@"),
        1,
    );
    let plan = |password: &str, query: &str, keys: &str| {
        deployment.write_file("password", password);
        deployment
            .write_config(&format!("[store]\nurl = '{url}?{query}'\npassword_file = 'password'\n{keys}"));
        run_command(&["migrate", "--print"], &deployment.config)
    };
    let authority = format!("tls_ca_file = '{}'", environment("CONSIGN_TEST_POSTGRES_TLS_CA"));

    let ended = [
        (plan(PASSWORD, "sslmode=disable&token=s3cr3t", &authority), 0, ""),
        // Neon's default URL. consign verifies the certificate in place of the channel binding.
        (plan(PASSWORD, "sslmode=require&channel_binding=require", &authority), 0, ""),
        (plan(PASSWORD, "sslmode=require&channel_binding=require", ""), 1, "invalid peer certificate"),
        (plan("s3cr3t", "", &authority), 1, "password authentication failed"),
        (plan(PASSWORD, "sslrootcert=system", ""), 1, "invalid peer certificate"),
    ];

    deployment.run(&format!("DROP ROLE {role}")).await;
    for (ended, code, message) in ended {
        ended.assert_stderr(code, &[message]);
        assert!(!(ended.stdout + &ended.stderr).contains("s3cr3t"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_notification_publishes_before_the_next_poll_also_after_the_listener_was_killed() {
    const POLLING: &str =
        "poll_min_milliseconds = 30000\npoll_max_milliseconds = 30000\nlisten_channel = 'consign'";
    let deployment = Deployment::on_postgres_and_embedded().await;
    deployment.run(
        "CREATE FUNCTION consign_notify() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NOTIFY consign; RETURN NULL; END $$;
         CREATE TRIGGER consign_notify AFTER INSERT ON outbox_event FOR EACH STATEMENT EXECUTE FUNCTION consign_notify()",
    )
    .await;
    let config =
        deployment.copy_config("listen.toml", |text| text.replace("poll_max_milliseconds = 50", POLLING));
    let relay = Child::start("relay", &config, &[]);

    // The claim that follows each connect could find the first event of a pair, but not the second.
    for (event, connects) in [(1, 1), (2, 1), (3, 2), (4, 2)] {
        if event == 3 {
            assert!(
                deployment
                    .number(&format!(
                        "{KILL_SESSIONS} AND application_name = 'consign' AND query ~ '^(LISTEN|SELECT 1$)'"
                    ))
                    .await
                    > 0
            );
        }
        relay.until_lines(WAIT_LIMIT, &["listening for notifications"], connects).await;
        deployment.insert_event(&format!("e-{event}"), "OrderCreated", "{}").await;
        let sent =
            deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", event);
        tokio::time::timeout(Duration::from_secs(20), sent).await.expect("the relay waited for its poll");
    }
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn by_default_a_commit_wakes_the_relay_long_before_its_next_poll() {
    check_wake_up("").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Pgpool-II"]
async fn a_commit_also_wakes_a_relay_that_has_only_the_connections_of_a_worker() {
    check_wake_up("store.server_connections = 4").await;
}

async fn check_wake_up(settings: &str) {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let schema = &deployment.name;
    // Unlike the usual server, this one allows no prepared transactions.
    let url = environment("CONSIGN_TEST_PGPOOL_PRIMARY_URL");
    let server = Sql::Postgres(PgPool::connect_lazy(&url).unwrap());
    deployment.write_config(&format!(
        "store.url = '{url}'\nstore.schema = '{schema}'\n{settings}\nrelay.poll_min_milliseconds = 30000\n\
         route = [{{ event_type = '*', destination = 'main' }}]\n\
         [destination.main]\ntype = 'embedded'\npath = 'queues.db'\nqueue = [{{ name = 'all', bindings = ['T'] }}]"
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    let relay = Child::start("relay", &deployment.config, &[]);
    let table = format!("{schema}.outbox_event");
    let sleepers =
        format!("SELECT COUNT(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = '{table}'::regclass");
    server.until(WAIT_LIMIT, &sleepers, 1).await;

    server.run(&format!("INSERT INTO {table} (event_id, event_type, payload) VALUES ('e', 'T', '1')")).await;

    let sent = format!("SELECT COUNT(*) FROM {table} WHERE status = 'SENT'");
    server.until(Duration::from_secs(20), &sent, 1).await;
    drain(relay).await;
    server.until(WAIT_LIMIT, &sleepers, 0).await;
    server.run(&format!("DROP SCHEMA {schema} CASCADE")).await;
}
