//! The checks of consumers' statements, with an ordinary role. Each finding's fix must end it.

use std::path::PathBuf;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{doctor_finding, run_command, until_no_problem, until_problem};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};

const AWARD: &str = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id";
const BINDINGS: &str = "bind.at = { pointer = '/at', type = 'string' }\n\
                        bind.tags = { pointer = '/tags', type = 'json' }\n";
const PAYLOAD: &str =
    r#"{"orderId":1,"userId":7,"amount":1,"at":"2026-03-01T08:00:00+09:00","tags":["a","b"]}"#;

/// Prepares a database with `setup`, in which `{name}` is the database and the consumer's role. The consumer runs `sql`.
async fn consumer_of(setup: &str, sql: &str) -> Deployment {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let name = deployment.lines("SELECT current_database()").await.remove(0);
    let grants =
        "CREATE ROLE {name} LOGIN PASSWORD 'word'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {name};
        ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO {name};";
    deployment.run(&format!("{grants} {setup}").replace("{name}", &name)).await;
    deployment.copy_config("consign.toml", |text| {
        text.replace("postgres@", &format!("{name}:word@"))
            .replace(AWARD, sql)
            .replace("bind.amount", &format!("{BINDINGS}bind.amount"))
    });
    deployment
}

fn fix(deployment: &Deployment, code: &str) -> String {
    let finding =
        doctor_finding(&deployment.config, code).unwrap_or_else(|| panic!("doctor does not report {code}"));
    finding["fix"].as_str().unwrap().to_owned()
}

fn set_in_store(deployment: &Deployment, setting: &str) -> PathBuf {
    deployment.copy_config("consign.toml", |text| text.replace("[store]", &format!("[store]\n{setting}")))
}

async fn apply_one_message(deployment: &Deployment) {
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_event("e-1", "OrderPaid", PAYLOAD).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_loses_or_hides_a_consumers_rows_is_reported() {
    for (change, code) in
        [("SET UNLOGGED", "table-unlogged"), ("ENABLE ROW LEVEL SECURITY", "table-row-security")]
    {
        let deployment = consumer_of(&format!("ALTER TABLE points_account {change}"), AWARD).await;
        run_command(&["consume", "--check"], &deployment.config).assert_stdout(3, &["points_account"]);

        deployment.run(&fix(&deployment, code)).await;

        assert_eq!(doctor_finding(&deployment.config, code), None);
    }
}

/// `mosamlife/wpmgr#96`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_policy_that_needs_a_setting_is_reported_for_a_statement_and_for_a_running_relay() {
    let secure = |table: &str| {
        format!(
            "ALTER TABLE {table} ENABLE ROW LEVEL SECURITY;
             CREATE POLICY tenant ON {table} USING (current_setting('app.tenant', true) = 'shop');"
        )
    };
    let deployment = consumer_of(&secure("points_account"), AWARD).await;
    deployment.run(&fix(&deployment, "table-row-security")).await;
    deployment.run(&secure("outbox_event")).await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    assert_contains(&until_problem(&deployment.config, "outbox-rows-hidden").await, &["row security"]);

    deployment.run(&fix(&deployment, "outbox-rows-hidden")).await;

    until_no_problem(&deployment.config).await;
    drain(program).await;
    apply_one_message(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_missing_privilege_of_a_statement_is_reported() {
    let deployment = consumer_of("REVOKE UPDATE ON points_account FROM {name}", AWARD).await;

    let finding = doctor_finding(&deployment.config, "table-rights").expect("a finding");

    assert_contains(&finding.to_string(), &["permission denied for table points_account"]);
}

/// `18F/piipan#1107`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_missing_privilege_on_the_sequence_of_a_serial_column_is_reported() {
    let setup = "CREATE TABLE upload (id serial, amount int)";
    let deployment = consumer_of(setup, "INSERT INTO upload (amount) VALUES (:amount)").await;

    deployment.run(&fix(&deployment, "table-rights")).await;

    assert_eq!(doctor_finding(&deployment.config, "table-rights"), None);
    apply_one_message(&deployment).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_consumers_table_without_transactions_is_reported() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    deployment.run("ALTER TABLE points_account ENGINE = MyISAM").await;

    deployment.run(&fix(&deployment, "table-engine")).await;

    assert_eq!(doctor_finding(&deployment.config, "table-engine"), None);
}

/// `telefonicaid/fiware-cygnus#1779`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_json_array_for_an_array_column_is_reported_with_the_expression_that_works() {
    let deployment = consumer_of("CREATE TABLE post (tags text[])", "INSERT INTO post VALUES (:tags)").await;
    let fix = fix(&deployment, "statement-parameter-type");
    let (expression, _) = fix.strip_prefix("write ").unwrap().split_once(" in place of").unwrap();

    deployment.copy_config("consign.toml", |text| text.replace(":tags", expression));

    assert_eq!(doctor_finding(&deployment.config, "statement-parameter-type"), None);
    apply_one_message(&deployment).await;
    assert_eq!(deployment.lines("SELECT tags::text FROM post").await, ["{a,b}"]);
}

/// `kevinrivm/vocero-crm#58`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn the_time_zone_of_the_database_is_reported_until_it_is_configured() {
    let setup = "ALTER DATABASE {name} SET timezone = 'Asia/Tokyo'; CREATE TABLE sale (day date)";
    let deployment = consumer_of(setup, "INSERT INTO sale VALUES (CAST(:at AS timestamptz)::date)").await;
    let setting = "time_zone = \"Asia/Tokyo\"";
    assert_contains(&run_command(&["consume", "--check"], &deployment.config).stdout, &[setting]);

    set_in_store(&deployment, setting);

    assert_eq!(doctor_finding(&deployment.config, "session-time-zone"), None);
    apply_one_message(&deployment).await;
    assert_eq!(deployment.lines("SELECT day::text FROM sale").await, ["2026-03-01"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn another_order_of_day_and_month_is_reported_until_the_statement_names_its_format() {
    let setup = "ALTER ROLE {name} SET DateStyle = 'SQL, DMY'; CREATE TABLE sale (day date)";
    let deployment = consumer_of(setup, "INSERT INTO sale VALUES (:at)").await;
    assert_contains(&fix(&deployment, "session-date-style"), &["to_date"]);

    deployment.copy_config("consign.toml", |text| text.replace("(:at)", "(to_date(:at, 'DD/MM/YYYY'))"));

    assert_eq!(doctor_finding(&deployment.config, "session-date-style"), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn a_type_whose_operators_are_outside_the_search_path_is_reported() {
    let setup = "CREATE SCHEMA extensions; GRANT USAGE ON SCHEMA extensions TO {name};
        CREATE EXTENSION citext SCHEMA extensions; CREATE TABLE member (email extensions.citext, seen boolean);
        INSERT INTO member VALUES ('2026-03-01t08:00:00+09:00', false)";
    let deployment = consumer_of(setup, "UPDATE member SET seen = true WHERE email = :at").await;
    let fix = fix(&deployment, "session-search-path");

    set_in_store(&deployment, fix.strip_prefix("set ").unwrap().strip_suffix(" in [store]").unwrap());

    assert_eq!(doctor_finding(&deployment.config, "session-search-path"), None);
    apply_one_message(&deployment).await;
}

/// `supabase/splinter#29`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn migrate_and_doctor_report_tables_that_every_role_may_use() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    assert_eq!(doctor_finding(&deployment.config, "table-exposed"), None);
    deployment.run("GRANT ALL ON outbox_event TO PUBLIC").await;

    // The severity depends on whether another test has given the server the role of an HTTP API.
    run_command(&["migrate"], &deployment.config)
        .assert_stderr(0, &["PUBLIC", "outbox_event", "[table-exposed]"]);
    deployment.run(fix(&deployment, "table-exposed").rsplit_once(": ").unwrap().1).await;

    assert_eq!(doctor_finding(&deployment.config, "table-exposed"), None);
}
