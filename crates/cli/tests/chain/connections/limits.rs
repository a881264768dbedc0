//! How many connections a process holds, and how few it needs.

use std::time::Duration;

use consign_store::driver::server_pool::{LoginKey, Servers};
use consign_testkit::waiting::{poll, within};

use super::renewal::open;
use super::{DEADLINE, INVOICES, insert_orders, until_applied_in_order, write_config};
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, set_up, until_no_problem};
use crate::harness::{Broker, Child, Database, Deployment, assert_contains};

/// Prepares a config whose account has the deployment's name, and at most `limit` connections.
async fn with_limited_account(database: Database, limit: u32) -> Deployment {
    let deployment = Deployment::new(database, Broker::RabbitMq4).await;
    write_config(&deployment, &deployment.store_url(), &deployment.broker.url());
    set_up(&deployment.config);
    deployment.run(INVOICES).await;

    let user = &deployment.name;
    let (administrator, create) = if database == Database::Postgres {
        (
            "postgres@",
            format!("CREATE ROLE {user} LOGIN PASSWORD 'word' CONNECTION LIMIT {limit} IN ROLE postgres"),
        )
    } else {
        let create = format!("CREATE USER {user} IDENTIFIED BY 'word' WITH MAX_USER_CONNECTIONS {limit}");
        ("root@", format!("{create}; GRANT ALL ON * TO {user}"))
    };
    deployment.run(&create).await;
    deployment.replace_in_config(administrator, &format!("{user}:word@"));
    deployment
}

/// With two connections, handlers get one only if consign's own work gives one up.
async fn few_connections_deliver_in_order(database: Database) {
    for limit in [5, 2] {
        let deployment = with_limited_account(database, limit).await;
        insert_orders(deployment.sql(), 1..=1000).await;

        let program = Child::start("run", &deployment.config, &[]);

        until_applied_in_order(deployment.sql(), 1000, &program).await;
        if limit == 2 {
            program.until_logged(DEADLINE, "admits no further connection").await;
        }
        drain(program).await;
        deployment.run(&format!("DROP USER {}", deployment.name)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn few_connections_deliver_in_order_on_postgres() {
    few_connections_deliver_in_order(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn few_connections_deliver_in_order_on_mysql() {
    few_connections_deliver_in_order(Database::MySql).await;
}

async fn a_full_server_stops_a_consumer_only_if_its_connection_breaks(database: Database) {
    let deployment = with_limited_account(database, 100).await;
    let user = &deployment.name;
    let (administrator, set_limit, session, kill) = match database {
        Database::Postgres => {
            ("postgres@", "CONNECTION LIMIT", "pg_backend_pid()", "SELECT pg_terminate_backend")
        }
        _ => ("root@", "WITH MAX_USER_CONNECTIONS", "CONNECTION_ID()", "KILL "),
    };
    deployment.run("ALTER TABLE invoices ADD session_id BIGINT").await;
    deployment
        .replace_in_config(") VALUES (:order_id", &format!(", session_id) VALUES (:order_id, {session}"));
    let operator =
        deployment.copy_config("operator.toml", |text| text.replace(&format!("{user}:word@"), administrator));
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    program.until_logged(DEADLINE, "is now the leader").await;
    program.until_logged(DEADLINE, "broker availability changed").await;
    // The handlers get their connection before the other tasks compete for the server.
    let log = program.log();
    let (before_broker, _) = log.split_once("broker availability changed").unwrap();
    assert_contains(before_broker, &["opened a database connection for handlers"]);

    deployment.run(&format!("ALTER USER {user} {set_limit} 1")).await;
    insert_orders(deployment.sql(), 1..=1).await;
    until_applied_in_order(deployment.sql(), 1, &program).await;

    // Each order shows the session of a connection that the handlers still have.
    let mut last = 1;
    let find_problem = async || {
        for id in deployment.lines("SELECT DISTINCT session_id FROM invoices").await {
            // The session may have ended already.
            let _ = deployment.sql().attempt(&format!("{kill}({id})")).await;
        }
        last += 1;
        insert_orders(deployment.sql(), last..=last).await;

        let status = run_command(&["status", "--json"], &operator).json();
        let problem =
            status["runtime_problems"].as_array()?.iter().find(|it| it["code"] == "consumer-cannot-read")?;
        Some(problem["text"].as_str()?.to_owned())
    };
    let problem = poll(DEADLINE, Duration::from_secs(1), find_problem).await;
    assert_contains(
        &problem.unwrap_or_else(|| panic!("{}", program.log())),
        &["waiting for a database connection"],
    );

    deployment.run(&format!("ALTER USER {user} {set_limit} 100")).await;
    until_applied_in_order(deployment.sql(), last, &program).await;
    until_no_problem(&operator).await;
    drain(program).await;
    deployment.run(&format!("DROP USER {user}")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn a_full_server_stops_a_consumer_only_if_its_connection_breaks_on_postgres() {
    a_full_server_stops_a_consumer_only_if_its_connection_breaks(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_full_server_stops_a_consumer_only_if_its_connection_breaks_on_mysql() {
    a_full_server_stops_a_consumer_only_if_its_connection_breaks(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn a_refused_shard_takes_the_place_of_another_shards_idle_connection() {
    let deployment = with_limited_account(Database::Postgres, 1).await;
    let database = open(deployment.store_url().replace("postgres@", &format!("{}:word@", deployment.name)));
    let servers = Servers::new(60);
    let [first, second] = ["first", "second"]
        .map(|login| servers.share(&database, &LoginKey { server: "db".into(), login: login.into() }));
    first.run("SELECT 1").await.unwrap();

    // The polls keep the first connection from being closed as unused.
    let polling = async {
        loop {
            tokio::time::sleep(Duration::from_millis(700)).await;
            first.run("SELECT 1").await.unwrap();
        }
    };
    tokio::select! {
        result = within(DEADLINE, second.run("SELECT 1")) => result.unwrap(),
        () = polling => {}
    }
    deployment.run(&format!("DROP USER {}", deployment.name)).await;
}

async fn an_idle_process_closes_the_connections_of_a_backlog(database: Database) {
    let deployment = with_limited_account(database, 100).await;
    let user = &deployment.name;
    let sessions = match database {
        Database::Postgres => format!("pg_stat_activity WHERE usename = '{user}'"),
        _ => format!("performance_schema.processlist WHERE user = '{user}'"),
    };
    insert_orders(deployment.sql(), 1..=1000).await;

    let program = Child::start("run", &deployment.config, &[]);
    until_applied_in_order(deployment.sql(), 1000, &program).await;

    deployment.until(DEADLINE, &format!("SELECT COUNT(*) BETWEEN 1 AND 7 FROM {sessions}"), 1).await;
    drain(program).await;
    deployment.run(&format!("DROP USER {user}")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ (--full)"]
async fn an_idle_process_closes_the_connections_of_a_backlog_on_postgres() {
    an_idle_process_closes_the_connections_of_a_backlog(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn an_idle_process_closes_the_connections_of_a_backlog_on_mysql() {
    an_idle_process_closes_the_connections_of_a_backlog(Database::MySql).await;
}
