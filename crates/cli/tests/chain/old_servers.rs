//! Database servers below the minimum version. A proxy makes the test servers report an old version.

use std::io;

use consign_testkit::servers::{address, with_address};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::command::run_command;
use crate::harness::{Broker, Database, Deployment};

/// Forwards a connection, and overwrites the start of `version` in the server's replies with `old`.
async fn forward(mut client: TcpStream, mut server: TcpStream, version: String, old: &str) -> io::Result<()> {
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let replies = async {
        let mut reply = Vec::with_capacity(1 << 16);
        while from_server.read_buf(&mut reply).await? > 0 {
            if let Some(start) = reply.windows(version.len()).position(|bytes| bytes == version.as_bytes()) {
                reply[start..start + old.len()].copy_from_slice(old.as_bytes());
            }
            to_client.write_all(&reply).await?;
            reply.clear();
        }
        Ok(())
    };
    tokio::select! {
        result = replies => result,
        result = tokio::io::copy(&mut from_client, &mut to_server) => result.map(drop),
    }
}

async fn assert_only_failures_name_the_version(
    database: Database,
    select: &str,
    old: &'static str,
    expected: &[&str],
) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let version = deployment.lines(select).await.remove(0);
    let url = deployment.store_url();
    let upstream = address(&url);
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxied = with_address(&url, proxy.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(forward(client, TcpStream::connect(upstream).await.unwrap(), version.clone(), old));
        }
    });
    let config = |file, url| deployment.write_file(file, &format!("[store]\nurl = '{url}'\ntls = 'off'"));
    let on_current = config("current.toml", url);
    let on_old = config("old.toml", proxied);

    // This fails because the tables are missing.
    run_command(&["status"], &on_old).assert_stderr(1, expected);
    assert!(!run_command(&["status"], &on_current).mentions("supports only"));

    let migrated = run_command(&["migrate"], &on_old);
    migrated.assert_stderr(0, &["WARN", "supports only"]);
    assert!(!migrated.mentions("error: "));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_failure_on_an_old_postgres_names_its_version_and_the_minimum() {
    let expected = ["error: the database server is PostgreSQL 13,", "PostgreSQL 14 and later"];
    assert_only_failures_name_the_version(Database::Postgres, "SHOW server_version", "13", &expected).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL (--full)"]
async fn a_failure_on_an_old_mysql_names_its_version_and_the_minimum() {
    let expected = ["error: the database server is MySQL 5.7.", "MySQL 8.0.17 and later"];
    assert_only_failures_name_the_version(Database::MySql, "SELECT VERSION()", "5.7.2", &expected).await;
}
