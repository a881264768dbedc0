//! TLS verification and account privileges.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use consign_conformance::proxy::Proxy;
use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use consign_store::mysql::{Database, Encryption, Options, PayloadColumn};
use consign_testkit::servers::{address, environment, with_address};
use sqlx::{AssertSqlSafe, Row, raw_sql};

use crate::findings::with_code;
use crate::mysql::server::{Bench, Server};
use crate::site::inbox_on;

on_both_servers!(excess_and_missing_privileges_are_reported, a_server_cannot_read_local_files,);

/// An address that counts as remote but reaches this machine.
const ELSEWHERE: &str = "0.0.0.0";

/// Returns options that connect to MySQL as `host` and verify its certificate against `authority`.
fn verified(host: &str, port: u16, authority: &str) -> Options {
    let url = environment("CONSIGN_TEST_MYSQL_TLS_URL");
    Options {
        encryption: Encryption::VerifyIdentity,
        certificate_authority: Some(PathBuf::from(environment(authority))),
        ..Options::new(with_address(&url, format!("{host}:{port}")))
    }
}

async fn cipher(options: &Options) -> Result<String, StoreError> {
    let database = Database::connect(options).await?;
    let row = raw_sql("SHOW SESSION STATUS LIKE 'Ssl_cipher'").fetch_one(database.pool()).await;
    Ok(row.expect("a session").try_get_unchecked(1).expect("text"))
}

async fn encryption(options: &Options) -> Finding {
    with_code(Database::open(options).unwrap().findings(0).await, "session-encryption").remove(0)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and the certificate authority of RabbitMQ"]
async fn tls_verification_accepts_only_the_genuine_server() {
    const OWN: &str = "CONSIGN_TEST_MYSQL_TLS_CA";
    let server = address(&environment("CONSIGN_TEST_MYSQL_TLS_URL"));
    let proxy = Proxy::start_on(Ipv4Addr::new(127, 0, 0, 2), server).await.expect("a port is free");
    let plain = address(&Server::MariaDb.url());

    assert_ne!(cipher(&verified("localhost", server.port(), OWN)).await, Ok(String::new()));
    assert_ne!(cipher(&verified(ELSEWHERE, server.port(), OWN)).await, Ok(String::new()));
    for (options, reason) in [
        (verified("localhost", server.port(), "CONSIGN_TEST_TLS_CA"), "tls_ca_file"),
        (verified("127.0.0.2", proxy.address().port(), OWN), "not valid for name"),
        (verified("127.0.0.1", plain.port(), OWN), "does not support TLS"),
    ] {
        let refused = cipher(&options).await.expect_err(reason);
        assert!(matches!(&refused, StoreError::Unavailable(text) if text.contains(reason)), "{refused}");
    }
}

/// The config translates such parameters before the driver sees them, but the library's callers have no config.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn the_tls_parameters_of_other_drivers_are_applied_or_rejected() {
    let url = environment("CONSIGN_TEST_MYSQL_TLS_URL");
    let authority = environment("CONSIGN_TEST_MYSQL_TLS_CA");
    let connect = async |query: &str| cipher(&Options::new(format!("{url}?{query}"))).await;

    for (query, reason) in [("sslaccept=strict", "invalid peer certificate"), ("tls=custom", "cannot apply")]
    {
        let refused = connect(query).await.expect_err(query);
        assert!(refused.to_string().contains(reason), "{query}: {refused}");
    }
    assert_ne!(connect(&format!("sslaccept=strict&sslcert={authority}")).await.unwrap(), "");
    assert_ne!(connect("tls=false").await.unwrap(), "");
}

/// An insecure connection to a host that is not public is made, but gets a finding.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and MariaDB"]
async fn an_insecure_connection_is_reported_until_the_server_is_verified() {
    let port = address(&environment("CONSIGN_TEST_MYSQL_TLS_URL")).port();
    let verified = verified(ELSEWHERE, port, "CONSIGN_TEST_MYSQL_TLS_CA");
    let with = |encryption| Options { encryption, certificate_authority: None, ..verified.clone() };
    let plain = Server::MariaDb.url();
    let mariadb = Options::new(plain.replacen(&address(&plain).ip().to_string(), ELSEWHERE, 1));

    for (options, severity, text) in [
        (with(Encryption::AsUrl), Severity::Error, "the server is not verified"),
        (with(Encryption::Required), Severity::Error, "the server is not verified"),
        (mariadb, Severity::Error, "the connection is not encrypted"),
        (with(Encryption::Off), Severity::Warning, "the connection is not encrypted"),
        (verified.clone(), Severity::Fine, ""),
    ] {
        let finding = encryption(&options).await;
        assert_eq!(finding.severity, severity, "{finding:?}");
        assert!(finding.text.contains(text), "{finding:?}");
    }
}

/// If a statement contains LOCAL, the server may request any file from the client, not just the one
/// named.
async fn a_server_cannot_read_local_files(server: Server) {
    let bench = Bench::new(server).await;
    bench.run("CREATE TABLE loot (line TEXT)").await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "secret").unwrap();
    let load = format!("LOAD DATA LOCAL INFILE '{}' INTO TABLE loot", file.path().display());

    let refused = raw_sql(AssertSqlSafe(load)).execute(bench.database().pool()).await;

    assert!(refused.is_err(), "{refused:?}");
    assert_eq!(bench.number("SELECT COUNT(*) FROM loot").await, 0);
}

/// Without the TRIGGER privilege, the server shows no triggers even if some exist.
async fn excess_and_missing_privileges_are_reported(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let user = format!("u{}", &bench.name[8..]);
    let schema = bench.name.clone();
    bench.run(&format!("CREATE USER '{user}'@'%'")).await;
    bench.run(&format!("GRANT SELECT, INSERT, UPDATE, DELETE ON {schema}.* TO '{user}'@'%'")).await;
    let options = Options { url: bench.options().url.replacen("root", &user, 1), ..bench.options() };
    let severity = async |code: &str| {
        let database = Database::open(&options).expect("valid options");
        let mut findings = database.findings(0).await.expect("findings");
        findings.extend(inbox_on(database).findings().await.expect("findings"));
        findings.iter().find(|finding| finding.code == code).map(|finding| finding.severity)
    };

    let narrow = (severity("account-rights").await, severity("account-triggers").await);
    bench.run(&format!("GRANT TRIGGER ON {schema}.* TO '{user}'@'%'")).await;
    let enough = severity("account-triggers").await;
    bench.run(&format!("GRANT SELECT ON *.* TO '{user}'@'%'")).await;
    let wide = severity("account-rights").await;
    // Follow the documentation page that the finding links to.
    bench.run(&format!("REVOKE SELECT ON *.* FROM '{user}'@'%'")).await;
    let narrow_again = severity("account-rights").await;

    bench.run(&format!("DROP USER '{user}'@'%'")).await;
    assert_eq!(narrow, (Some(Severity::Fine), Some(Severity::Warning)));
    assert_eq!((enough, wide), (None, Some(Severity::Warning)));
    assert_eq!(narrow_again, Some(Severity::Fine));
}
