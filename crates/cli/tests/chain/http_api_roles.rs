//! consign's tables on a PostgreSQL server that serves its tables over HTTP, as Supabase and PostgREST do.

use consign_testkit::postgres::{OPEN_RELATIONS, OPEN_TO_HTTP_API};

use crate::harness::command::{doctor_finding, run_command, run_without_config, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};

const CONFIG: &str = "route = [{ event_type = '*', destination = 'main' }]\n\
    destination.main = { type = 'embedded', path = 'queue.db', queue = [{ name = 'q', bindings = ['OrderPaid'] }] }\n\
    [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'q'\nkey = 'order:{id}:paid'\ncompare = []\n\
    bind.id = { pointer = '/orderId', type = 'integer' }\n\
    statement = [{ sql = 'INSERT INTO consign_invoices VALUES (:id)' }]\n";
const INSERT_EVENT: &str = r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
    VALUES ('e-1', '1', 'OrderPaid', '{"orderId": 1}')"#;

/// Returns a database with only the application's table, which the API may serve although its name resembles ours.
async fn hosted_database() -> Deployment {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.run(&format!("{OPEN_TO_HTTP_API} CREATE TABLE consign_invoices (order_id BIGINT)")).await;
    deployment.write_config(&format!("store.url = '{}'\n{CONFIG}", deployment.store_url()));
    deployment
}

async fn assert_delivers(deployment: &Deployment) {
    run_command(&["run", "--until-idle", "--timeout", "60s"], &deployment.config).assert_success();
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_invoices").await, 1);
}

/// Asserts that the command refuses to start, and returns the statement that it prints.
async fn refusal(command: &str, deployment: &Deployment) -> String {
    let mut process = Child::start(command, &deployment.config, &[]);
    assert!(!process.wait(WAIT_LIMIT).await.success(), "{command}");
    let log = process.log();
    assert_contains(&log, &["HTTP API", "REVOKE ALL ON"]);
    log[log.find("REVOKE ALL ON").unwrap()..].lines().next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn new_tables_are_closed_to_the_api_and_stay_open_to_the_application() {
    for route in ["migrate", "printed plan", "printed script"] {
        let deployment = hosted_database().await;
        let application = deployment.lines("SELECT current_database()::text").await.remove(0) + "_app";
        deployment
            .run(&format!(
                "DROP ROLE IF EXISTS {application}; CREATE ROLE {application};
                 ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT INSERT ON TABLES TO {application}"
            ))
            .await;

        match route {
            "migrate" => run_command(&["migrate"], &deployment.config).assert_success(),
            "printed plan" => {
                deployment.sql().run(&run_command(&["migrate", "--print"], &deployment.config).stdout).await;
            }
            _ => {
                let script = run_without_config(&["migrate", "--print", "--dialect", "postgres"]).stdout;
                // The recipe for Alembic splits the file like this.
                for statement in script.split_terminator(";\n") {
                    deployment.sql().run(statement).await;
                }
            }
        }

        assert_eq!(deployment.lines(OPEN_RELATIONS).await, ["consign_invoices"], "{route}");
        deployment.run(&format!("BEGIN; SET LOCAL ROLE {application}; {INSERT_EVENT}; COMMIT")).await;
        run_command(&["topology", "apply"], &deployment.config).assert_success();
        assert_delivers(&deployment).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn open_tables_are_refused_until_the_printed_statement_has_closed_them() {
    let deployment = hosted_database().await;
    set_up(&deployment.config);
    deployment.run(&format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO web_anon; {INSERT_EVENT}")).await;

    // A migration changes no grant of an existing table, because the application may depend on it.
    run_command(&["migrate"], &deployment.config).assert_stderr(0, &["[table-exposed]"]);
    assert_eq!(doctor_finding(&deployment.config, "table-exposed").unwrap()["severity"], "error");
    let statement = refusal("run", &deployment).await;
    assert_eq!(refusal("relay", &deployment).await, statement);
    assert_eq!(refusal("consume", &deployment).await, statement);
    assert_eq!(deployment.lines("SELECT status::text FROM outbox_event").await, ["NEW"]);

    deployment.run(&statement).await;

    assert_eq!(deployment.lines(OPEN_RELATIONS).await, ["consign_invoices"]);
    assert_delivers(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn indirect_grants_are_refused_and_policies_that_limit_the_rows_are_accepted() {
    let deployment = hosted_database().await;
    set_up(&deployment.config);

    for opening in [
        "GRANT SELECT ON consign_dead_delivery TO PUBLIC",
        "GRANT SELECT (payload) ON outbox_event TO web_anon",
        "GRANT INSERT ON outbox_event TO web_anon; ALTER TABLE outbox_event ENABLE ROW LEVEL SECURITY;
         CREATE POLICY everyone ON outbox_event USING (true)",
    ] {
        deployment.run(opening).await;
        deployment.run(&refusal("run", &deployment).await).await;
        assert_eq!(doctor_finding(&deployment.config, "table-exposed"), None, "{opening}");
    }

    deployment
        .run(&format!(
            "DROP POLICY everyone ON outbox_event; GRANT INSERT ON outbox_event TO web_anon;
             CREATE POLICY paid ON outbox_event FOR INSERT TO web_anon WITH CHECK (event_type = 'OrderPaid');
             BEGIN; SET LOCAL ROLE web_anon; {INSERT_EVENT}; COMMIT"
        ))
        .await;
    assert_delivers(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_policy_that_admits_every_row_to_the_api_leaves_the_table_open() {
    const RESTRICTED: &str = "USING (true); CREATE POLICY second ON outbox_event AS RESTRICTIVE";
    let deployment = hosted_database().await;
    set_up(&deployment.config);
    deployment
        .run("GRANT SELECT, INSERT ON outbox_event TO web_anon; ALTER TABLE outbox_event ENABLE ROW LEVEL SECURITY")
        .await;

    for (policy, is_open) in [
        ("FOR INSERT WITH CHECK (true)", true),
        ("FOR INSERT TO web_anon WITH CHECK (true)", true),
        ("TO web_anon USING (true)", true),
        ("USING (false) WITH CHECK (true)", true),
        (&format!("{RESTRICTED} FOR SELECT USING (false)"), true),
        (&format!("{RESTRICTED} TO pg_monitor USING (false)"), true),
        (&format!("{RESTRICTED} TO web_anon USING (false)"), false),
        ("TO pg_monitor USING (true)", false),
        ("FOR INSERT WITH CHECK (event_type = 'OrderPaid')", false),
    ] {
        deployment
            .run(&format!(
                "DROP POLICY IF EXISTS first ON outbox_event; DROP POLICY IF EXISTS second ON outbox_event;
                 CREATE POLICY first ON outbox_event {policy}"
            ))
            .await;
        let migrate = run_command(&["migrate"], &deployment.config);
        assert_eq!((migrate.code, migrate.mentions("[table-exposed]")), (0, is_open), "{policy}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_check_that_fails_does_not_stop_the_delivery() {
    let deployment = hosted_database().await;
    set_up(&deployment.config);
    // With the search path below, this function replaces one that only the check calls.
    let failing =
        "CREATE FUNCTION parse_ident(text) RETURNS text[] LANGUAGE plpgsql AS 'BEGIN RAISE ''broken''; END'";
    deployment.run(&format!("{failing}; {INSERT_EVENT}")).await;
    deployment.write_config(&format!(
        "store.url = '{}'\nstore.schema = 'public, pg_catalog'\n{CONFIG}",
        deployment.store_url()
    ));

    let process = Child::start("run", &deployment.config, &[]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_invoices", 1).await;
    assert_contains(&process.log(), &["cannot check whether the tables are open"]);
}
