//! The connections of a process that relays several databases.

use futures_util::future::join_all;

use super::{config, insert, messages, until_sent};
use crate::harness::command::{doctor_finding, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

/// Publishes from more databases than the bound has connections. Returns the most sessions that `count` has found;
/// `NAMES` in it stands for the names of the databases.
async fn peak_connections(database: Database, count: &str) -> i64 {
    const ROUNDS: i64 = 3;
    let home = Deployment::new(database, Broker::Embedded).await;
    let shards = join_all((0..6).map(|_| Deployment::new(database, Broker::Embedded))).await;
    let names: Vec<&str> = shards.iter().map(|shard| shard.name.as_str()).collect();
    let url = home.store_url().replace(&home.name, "{each}");
    home.write_config(&config(
        &home,
        &format!("server_connections = 4\n[[outbox]]\neach = {names:?}\nurl = \"{url}\"\n"),
    ));
    set_up(&home.config);
    let count = count.replace("NAMES", &format!("'{}'", names.join("', '")));
    for shard in &shards {
        insert(shard, "outbox_event", &format!("{}-0", shard.name), "NEW").await;
    }

    let mut relay = Child::monitored("relay", &home.config, &[]);
    let mut peak = 0;
    for round in 1..=ROUNDS {
        for shard in &shards {
            until_sent(shard, "outbox_event", round).await;
            // The server ends a session a moment after its client, so only the lowest of several counts is exact.
            let mut lowest = i64::MAX;
            for _ in 0..20 {
                lowest = lowest.min(home.number(&count).await);
            }
            peak = peak.max(lowest);
            if round < ROUNDS {
                insert(shard, "outbox_event", &format!("{}-{round}", shard.name), "NEW").await;
            }
        }
    }
    relay.drain(WAIT_LIMIT).await;
    assert_eq!(messages(&home, "all").await.len(), 18);
    let crowded = doctor_finding(&home.config, "server-connections").expect("the bound is too low");
    assert!(crowded["fix"].as_str().unwrap().contains("server_connections to at least 17"), "{crowded}");
    home.replace_in_config("server_connections = 4", "server_connections = 17");
    assert_eq!(doctor_finding(&home.config, "server-connections"), None);
    peak
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn databases_share_the_bound_of_their_server_on_postgres() {
    let count =
        "SELECT COUNT(*) FROM pg_stat_activity WHERE datname IN (NAMES) AND application_name = 'consign'";
    let peak = peak_connections(Database::Postgres, count).await;
    assert!((1..=4).contains(&peak), "{peak}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn databases_share_the_bound_of_their_server_on_mysql() {
    // Only consign's sessions have this setting.
    let count = "SELECT COUNT(*) FROM performance_schema.threads JOIN performance_schema.variables_by_thread USING (thread_id)
        WHERE processlist_db IN (NAMES) AND variable_name = 'lock_wait_timeout' AND variable_value = '5'";
    let peak = peak_connections(Database::MySql, count).await;
    assert!((1..=4).contains(&peak), "{peak}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn schemas_with_different_column_types_share_connections_and_one_listener() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.run("CREATE SCHEMA a; CREATE SCHEMA b").await;
    let url = deployment.store_url();
    let separator = if url.contains('?') { '&' } else { '?' };
    let rest = format!(
        "server_connections = 4\n[relay]\nlisten_channel = \"consign\"\n\
         [[outbox]]\neach = [\"a\", \"b\"]\nurl = \"{url}{separator}schema={{each}}\"\n"
    );
    deployment.write_config(&config(&deployment, &rest));
    set_up(&deployment.config);
    deployment.run("ALTER TABLE b.outbox_event ALTER event_type TYPE TEXT, ALTER attempts TYPE BIGINT").await;

    let mut relay = Child::start("relay", &deployment.config, &[]);
    relay.until_logged(WAIT_LIMIT, "listening for notifications").await;
    for round in 1..=3 {
        for table in ["a.outbox_event", "b.outbox_event"] {
            insert(&deployment, table, &format!("{table}-{round}"), "NEW").await;
            until_sent(&deployment, table, round).await;
        }
    }
    relay.drain(WAIT_LIMIT).await;

    let log = relay.log();
    assert_eq!(log.matches("listening for notifications").count(), 1, "{log}");
    assert!(!log.contains("cached plan"), "{log}");
}

/// Tests share the server, so functions that hide PostgreSQL's own simulate its product and its limit.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn doctor_reports_a_distributed_engine_and_a_low_limit_of_connections() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.write_config(&config(&deployment, "schema = \"public, pg_catalog\"\nconnections = 20\n"));
    set_up(&deployment.config);
    deployment
        .run(
            "CREATE FUNCTION public.version() RETURNS TEXT RETURN 'PostgreSQL 15.2-YB-2.25.0.0-b0';
             CREATE FUNCTION public.current_setting(TEXT) RETURNS TEXT
             RETURN CASE WHEN $1 = 'max_connections' THEN '50' ELSE pg_catalog.current_setting($1) END",
        )
        .await;

    let engine = doctor_finding(&deployment.config, "server-untested").expect("the engine is reported");
    assert!(engine["text"].as_str().unwrap().contains("YugabyteDB"), "{engine}");
    let limit = doctor_finding(&deployment.config, "server-connections").expect("the limit is reported");
    assert!(limit["text"].as_str().unwrap().contains("up to 29 connections"), "{limit}");

    deployment.run("DROP FUNCTION public.version").await;
    deployment.replace_in_config("connections = 20", "connections = 8");
    for code in ["server-untested", "server-connections"] {
        assert_eq!(doctor_finding(&deployment.config, code), None);
    }
}
