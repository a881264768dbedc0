//! Several services share a PostgreSQL database, and each has its own schema.

use crate::harness::command::{CommandOutput, run_command};
use crate::harness::{Broker, Database, Deployment};

/// Runs `init` for a service with its own config file. `query` is appended to the database's URL.
fn init(deployment: &Deployment, service: &str, query: &str, flags: &[&str]) -> CommandOutput {
    let url = deployment.store_url() + query;
    let usual = ["init", "--database", &url, "--broker", "embedded:q.db", "--yes"];
    run_command(&[&usual, flags].concat(), &deployment.folder.path().join(service))
}

fn migrate(deployment: &Deployment, service: &str) {
    run_command(&["migrate"], &deployment.folder.path().join(service)).assert_success();
}

async fn with_first_service(schema: &str) -> Deployment {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    init(&deployment, "first", "", &["--schema", schema]).assert_success();
    migrate(&deployment, "first");
    deployment
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_service_that_names_its_schema_gets_its_own_outbox() {
    let deployment = with_first_service("a").await;

    for (schema, query, flags) in
        [("b", "?schema=b", &[][..]), ("c", "", &["--schema", "c"]), ("public", "", &["--schema", "none"])]
    {
        init(&deployment, schema, query, flags).assert_stdout(0, &["does not exist yet"]);
        migrate(&deployment, schema);
        assert_eq!(deployment.number(&format!("SELECT COUNT(*) FROM {schema}.outbox_event")).await, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_new_schema_is_refused_while_the_tables_are_in_public() {
    let deployment = with_first_service("none").await;

    init(&deployment, "first", "", &["--force", "--schema", "consign"])
        .assert_rejected(2, &["has them already", "migrations.md#tables-in-public"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_outbox_of_another_schema_is_taken_only_on_request() {
    let deployment = with_first_service("a").await;

    for flags in [&[][..], &["--new-table"], &["--new-table", "--table", "outbox_event"]] {
        init(&deployment, "second", "", flags).assert_rejected(2, &["other services", "--schema NAME"]);
    }
    for (service, flags) in [
        ("first", &["--force"][..]),
        ("second", &["--schema", "a"]),
        ("third", &["--table", "a.outbox_event"]),
    ] {
        init(&deployment, service, "", flags).assert_stdout(0, &["for the outbox table a.outbox_event"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_default_schema_is_found_again_unless_a_new_table_is_wanted() {
    let deployment = with_first_service("consign").await;

    init(&deployment, "second", "", &["--new-table"]).assert_rejected(2, &["--schema NAME"]);
    init(&deployment, "second", "", &["--new-table", "--schema", "consign"])
        .assert_rejected(2, &["--table NAME"]);
    init(&deployment, "second", "", &[]).assert_stdout(0, &["for the outbox table consign.outbox_event"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_source_table_of_another_schema_is_no_default() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment
        .run("CREATE SCHEMA a; CREATE TABLE a.outbox (id SERIAL PRIMARY KEY, payload JSON, sent_at TIMESTAMPTZ)")
        .await;

    init(&deployment, "b", "", &[]).assert_rejected(2, &["a.outbox", "--table NAME"]);
    init(&deployment, "b", "", &["--new-table"]).assert_stdout(0, &["outbox_event does not exist yet"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_script_gets_a_separate_schema_for_drizzle_but_not_for_a_plain_database() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let has_schema = |service: &str| {
        init(&deployment, service, "", &[]).assert_success();
        let config = std::fs::read_to_string(deployment.folder.path().join(service)).unwrap();
        config.contains("\nschema = \"consign, public\"")
    };
    assert!(!has_schema("plain"));

    let project_file = deployment.write_file("drizzle.config.ts", "");
    assert!(has_schema("pushed"));

    std::fs::remove_file(project_file).unwrap();
    deployment.run("CREATE SCHEMA drizzle; CREATE TABLE drizzle.__drizzle_migrations (id INT)").await;
    assert!(has_schema("migrated"));
}
