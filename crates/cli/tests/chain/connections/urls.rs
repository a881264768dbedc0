//! URLs that are copied from an application: their TLS parameters and their character set.

use consign_testkit::servers::{address, with_address, with_database};

use crate::harness::child::drain;
use crate::harness::command::{CommandOutput, run_with_variables, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, environment};

const UNTRUSTED: &str = "invalid peer certificate";

/// The ways in which drivers ask for a verified server. `{ca}` is the file of a certificate authority.
const VERIFYING: [&str; 34] = [
    // Prisma.
    "sslaccept=strict",
    "sslaccept=strict&sslcert={ca}",
    "sslcert={ca}",
    // Node.
    r#"ssl={"rejectUnauthorized":true}"#,
    "ssl=%7B%22minVersion%22%3A%22TLSv1.2%22%7D",
    r#"ssl={"verifyIdentity":false}"#,
    "ssl=true",
    "ssl=Amazon%20RDS",
    // Go.
    "tls=true",
    // Python.
    "ssl_mode=VERIFY_IDENTITY",
    "ssl_mode=VERIFY_CA",
    "ssl_verify_cert=True",
    "ssl_verify_identity=true",
    "ssl_check_hostname=true",
    "ssl_ca={ca}",
    // Rails.
    "ssl_mode=SSL_MODE_VERIFY_IDENTITY",
    "sslverify=true",
    "sslca={ca}",
    // Connector/J, and MariaDB's connectors.
    "sslMode=VERIFY_IDENTITY",
    "useSSL=true&verifyServerCertificate=true",
    "sslMode=verify-full",
    "sslmode=verify-ca",
    "ssl-verify-server-cert=1",
    "trustServerCertificate=false",
    "serverSslCert={ca}",
    // .NET.
    "SslMode=VerifyFull",
    "SslMode=VerifyCA",
    "SslCa={ca}",
    // PHP.
    "driverOptions[1014]=1",
    "driverOptions[1009]={ca}",
    // A request beside a weaker setting.
    "ssl-mode=required&sslaccept=strict",
    "tls=true&ssl-mode=disabled",
    "sslMode=REQUIRED&verifyServerCertificate=true",
    "useSSL=false&sslverify=true",
];

/// Runs a command that connects to `url`, and changes nothing.
fn connect(deployment: &Deployment, url: &str, variables: &[(&str, &str)]) -> CommandOutput {
    deployment.write_config(&format!("[store]\nurl = '{url}'\n"));
    run_with_variables(&["migrate", "--print"], &deployment.config, variables)
}

#[track_caller]
fn assert_refused(output: &CommandOutput, reason: &str, case: &str) {
    assert!(
        output.code != 0 && output.mentions(reason),
        "{case}: exit code {}\n{}",
        output.code,
        output.stderr
    );
}

#[track_caller]
fn assert_connected(output: &CommandOutput, case: &str) {
    assert_eq!(output.code, 0, "{case}: {}", output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and the certificate authority of RabbitMQ"]
async fn every_request_for_a_verified_mysql_server_refuses_an_untrusted_certificate() {
    let deployment = Deployment::new(Database::MySql, Broker::Embedded).await;
    let server = with_database(&environment("CONSIGN_TEST_MYSQL_TLS_URL"), &deployment.name);
    let own_authority = environment("CONSIGN_TEST_MYSQL_TLS_CA");
    let other_authority = environment("CONSIGN_TEST_TLS_CA");

    let mariadb = server.replacen("mysql://", "mariadb://", 1) + "?useSsl=true";
    for url in VERIFYING.map(|query| format!("{server}?{query}")).into_iter().chain([mariadb]) {
        let untrusted = url.replace("{ca}", &other_authority);
        let trusted = if url.contains("{ca}") {
            url.replace("{ca}", &own_authority)
        } else {
            format!("{url}&ssl-ca={own_authority}")
        };

        assert_refused(&connect(&deployment, &untrusted, &[]), UNTRUSTED, &untrusted);
        assert_connected(&connect(&deployment, &trusted, &[]), &trusted);
    }

    let relaxed = format!("{server}?useSSL=false&tls=skip-verify&ssl_ca={other_authority}");
    assert_connected(&connect(&deployment, &relaxed, &[]), &relaxed);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and the certificate authority of RabbitMQ"]
async fn the_tls_variables_of_libpq_are_defaults_for_the_url() {
    const ROOT: &str = "PGSSLROOTCERT";
    const BINDING: (&str, &str) = ("PGCHANNELBINDING", "require");
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let role = &deployment.name;
    deployment.run(&format!("CREATE ROLE {role} LOGIN SUPERUSER PASSWORD 'word'")).await;
    let server = with_database(&environment("CONSIGN_TEST_POSTGRES_TLS_URL"), role);
    let server = server.replacen("postgres@", &format!("{role}:word@"), 1);
    let own = environment("CONSIGN_TEST_POSTGRES_TLS_CA");
    let other = environment("CONSIGN_TEST_TLS_CA");
    let own_in_url = format!("sslmode=require&sslrootcert={own}");

    let outputs = [
        ("sslmode=require", vec![(ROOT, &*other)], Some(UNTRUSTED)),
        ("", vec![("PGSSLMODE", "require"), (ROOT, &*other)], Some(UNTRUSTED)),
        ("", vec![(ROOT, "system")], Some(UNTRUSTED)),
        ("", vec![BINDING], Some(UNTRUSTED)),
        ("sslmode=disable", vec![BINDING], Some("PGCHANNELBINDING")),
        ("sslmode=require", vec![(ROOT, &*own)], None),
        ("sslmode=require", vec![(ROOT, "/no/such/file")], None),
        // OpenSSL's variable replaces the system's authorities.
        ("", vec![(ROOT, "system"), ("SSL_CERT_FILE", &*own)], None),
        ("", vec![BINDING, (ROOT, &*own)], None),
        (&*own_in_url, vec![(ROOT, &*other)], None),
        ("channel_binding=disable", vec![BINDING], None),
        ("", vec![("PGSSLMODE", "verify_full")], Some("PGSSLMODE")),
        ("", vec![("PGCHANNELBINDING", "required")], Some("PGCHANNELBINDING")),
        ("channel_binding=required", vec![], Some("channel_binding")),
        ("sslaccept=Strict", vec![], Some("sslaccept")),
        ("", vec![("PGGSSENCMODE", "require")], Some("PGGSSENCMODE")),
        ("", vec![("PGREQUIRESSL", "1"), (ROOT, &*other)], Some(UNTRUSTED)),
        ("", vec![("PGSSLMODE", ""), ("PGCHANNELBINDING", "")], None),
        ("sslmode=require", vec![("PGSSLMODE", "verify_full")], None),
    ]
    .map(|(query, variables, refusal)| {
        let output = connect(&deployment, &format!("{server}?{query}"), &variables);
        (format!("{query} with {variables:?}"), output, refusal)
    });

    deployment.run(&format!("DROP ROLE {role}")).await;
    for (case, output, refusal) in outputs {
        match refusal {
            Some(reason) => assert_refused(&output, reason, &case),
            None => assert_connected(&output, &case),
        }
    }
}

/// `PGHOSTADDR` leads the public name to the test's server, whose certificate is for `localhost`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and the certificate authority of RabbitMQ"]
async fn a_server_with_a_certificate_for_another_name_is_refused_unless_a_weaker_mode_is_stated() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let server = deployment.store_url();
    let server = server.split('?').next().unwrap();
    let system_authority = environment("CONSIGN_TEST_POSTGRES_TLS_CA");
    let named_authority = environment("CONSIGN_TEST_TLS_CA");
    let variables = [("PGHOSTADDR", "127.0.0.1"), ("SSL_CERT_FILE", &*system_authority)];
    let connect_as = |host: &str, query: &str| {
        let url = with_address(server, format!("{host}:{}", address(server).port()));
        connect(&deployment, &format!("{url}?{query}"), &variables)
    };

    connect_as("db.example.com", "").assert_stderr(1, &[UNTRUSTED, "tls_ca_file", "sslmode=require"]);
    for mode in ["verify-ca", "require"] {
        let query = format!("sslmode={mode}&sslrootcert={named_authority}");
        assert_refused(&connect_as("db", &query), UNTRUSTED, &query);
    }

    for (host, query) in
        [("db.example.com", "sslmode=require"), ("db.example.com", "sslmode=verify-ca"), ("db.shop.svc", "")]
    {
        assert_connected(&connect_as(host, query), &format!("{host} {query}"));
    }
}

/// The relay reads the text, and the consumer writes it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_emoji_survives_a_url_with_charset_utf8() {
    const TEXT: &str = "好 café 👍";
    let deployment = Deployment::new(Database::MySql, Broker::RabbitMq4).await;
    let store = format!("{}?charset=utf8", deployment.store_url());
    super::write_config(&deployment, &store, &deployment.broker.url());
    deployment.replace_in_config(
        r#"statement = [{ sql = "INSERT INTO invoices (order_id) VALUES (:order_id)" }]"#,
        r#"bind.note = { pointer = "/note", type = "string" }
statement = [{ sql = "INSERT INTO invoices (order_id, note) VALUES (:order_id, :note)" }]"#,
    );
    set_up(&deployment.config);
    deployment
        .run("CREATE TABLE invoices (id SERIAL, order_id BIGINT NOT NULL, note TEXT CHARSET utf8mb4)")
        .await;
    deployment.insert_event("e-1", "OrderPaid", &format!(r#"{{"orderId":1,"note":"{TEXT}"}}"#)).await;

    let program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM invoices", 1).await;
    drain(program).await;

    assert_eq!(deployment.sql().lines("SELECT note FROM invoices").await, [TEXT]);
}
