//! How many connections a process holds, and how few it needs.

use consign_store::internal::{LoginKey, Servers};
use consign_testkit::waiting::within;

use super::renewal::open;
use super::{DEADLINE, INVOICES, insert_orders, until_applied_in_order, write_config};
use crate::harness::child::drain;
use crate::harness::command::set_up;
use crate::harness::{Broker, Child, Database, Deployment};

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
            tokio::time::sleep(std::time::Duration::from_millis(700)).await;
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
        _ => format!("information_schema.processlist WHERE user = '{user}'"),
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
