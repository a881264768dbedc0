//! Host names with a bad address before the working one.

use std::net::Ipv4Addr;

use consign_testkit::proxy::Proxy;
use consign_testkit::servers::{address, with_address};
use tokio::net::TcpListener;

use super::{DEADLINE, INVOICES, MovableName, insert_orders, until_applied_in_order, write_config};
use crate::harness::child::drain;
use crate::harness::command::set_up;
use crate::harness::{Broker, Child, Database, Deployment, environment};

// The certificates of the test servers have none of these addresses, so only the name can be verified.
const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
const CLOSING: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 12);
const WORKING: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 13);

/// A server at [`WORKING`], and bad listeners on the same port.
struct Cluster {
    url: String,
    _working: Proxy,
    _silent: TcpListener,
}

impl Cluster {
    async fn start(url: &str) -> Self {
        let working = Proxy::start_on(WORKING, address(url)).await.unwrap();
        let port = working.address().port();
        let silent = TcpListener::bind((SILENT, port)).await.unwrap();
        let closing = TcpListener::bind((CLOSING, port)).await.unwrap();
        tokio::spawn(async move { while closing.accept().await.is_ok() {} });
        Self { url: with_address(url, format!("localhost:{port}")), _working: working, _silent: silent }
    }
}

async fn a_bad_address_blocks_no_other(database: Database) {
    let deployment = Deployment::new(database, Broker::RabbitMq4).await;
    write_config(&deployment, &deployment.store_url(), &deployment.broker.url());
    set_up(&deployment.config);
    deployment.run(INVOICES).await;

    let is_postgres = database == Database::Postgres;
    let tls = if is_postgres {
        format!("sslmode=verify-full&sslrootcert={}", environment("CONSIGN_TEST_POSTGRES_TLS_CA"))
    } else {
        format!("ssl-mode=verify_identity&ssl-ca={}", environment("CONSIGN_TEST_MYSQL_TLS_CA"))
    };
    let store = Cluster::start(&format!("{}?{tls}", deployment.store_url())).await;
    let broker = Cluster::start(&deployment.broker.url()).await;
    write_config(&deployment, &store.url, &broker.url);
    if is_postgres {
        deployment.replace_in_config("[relay]", "[relay]\nlisten_channel = 'consign'");
    }

    for (order, bad) in [(1, SILENT), (2, CLOSING)] {
        let name = MovableName::new(&deployment, &format!("{bad} {WORKING}"));
        insert_orders(deployment.sql(), order..=order).await;

        let program = Child::start("run", &deployment.config, &name.variables());

        until_applied_in_order(deployment.sql(), order, &program).await;
        if is_postgres {
            program.until_logged(DEADLINE, "listening for notifications").await;
        }
        drain(program).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn a_bad_address_blocks_no_other_on_postgres() {
    a_bad_address_blocks_no_other(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_bad_address_blocks_no_other_on_mysql() {
    a_bad_address_blocks_no_other(Database::MySql).await;
}
