//! The checks of consumers' statements, with an ordinary role. Each finding's fix must end it.

use std::path::PathBuf;

use crate::harness::assert_contains;
use crate::operations::site::{Site, drain};
use crate::post::{complaint, run, until_no_problem, until_problem};

const AWARD: &str = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id";
const BINDINGS: &str = "bind.at = { pointer = '/at', type = 'string' }\n\
                        bind.tags = { pointer = '/tags', type = 'json' }\n";
const PAYLOAD: &str =
    r#"{"orderId":1,"userId":7,"amount":1,"at":"2026-03-01T08:00:00+09:00","tags":["a","b"]}"#;

/// Prepares a database with `setup`, in which `{name}` is the database and the consumer's role. The consumer runs `sql`.
async fn consumer_of(setup: &str, sql: &str) -> Site {
    let site = Site::on_postgres_and_embedded().await;
    let name = site.texts("SELECT current_database()").await.remove(0);
    let grants =
        "CREATE ROLE {name} LOGIN PASSWORD 'word'; GRANT ALL ON ALL TABLES IN SCHEMA public TO {name};
        ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {name};";
    site.run(&format!("{grants} {setup}").replace("{name}", &name)).await;
    site.config_with("consign.toml", |text| {
        text.replace("postgres@", &format!("{name}:word@"))
            .replace(AWARD, sql)
            .replace("bind.amount", &format!("{BINDINGS}bind.amount"))
    });
    site
}

fn fix(site: &Site, code: &str) -> String {
    let finding = complaint(&site.config, code).unwrap_or_else(|| panic!("doctor does not report {code}"));
    finding["fix"].as_str().unwrap().to_owned()
}

fn set_in_store(site: &Site, setting: &str) -> PathBuf {
    site.config_with("consign.toml", |text| text.replace("[store]", &format!("[store]\n{setting}")))
}

async fn apply_one_message(site: &Site) {
    let program = site.start();
    site.event("e-1", "OrderPaid", PAYLOAD).await;
    site.until("SELECT COUNT(*) FROM consumed_operation", 1).await;
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_table_that_loses_or_hides_a_consumers_rows_is_reported() {
    for (change, code) in
        [("SET UNLOGGED", "table-unlogged"), ("ENABLE ROW LEVEL SECURITY", "table-row-security")]
    {
        let site = consumer_of(&format!("ALTER TABLE points_account {change}"), AWARD).await;
        site.call(&["consume", "--check"]).assert_stdout(3, &["points_account"]);

        site.run(&fix(&site, code)).await;

        assert_eq!(complaint(&site.config, code), None);
    }
}

/// `mosamlife/wpmgr#96`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_policy_that_needs_a_setting_is_reported_for_a_statement_and_for_a_running_relay() {
    let secure = |table: &str| {
        format!(
            "ALTER TABLE {table} ENABLE ROW LEVEL SECURITY;
             CREATE POLICY tenant ON {table} USING (current_setting('app.tenant', true) = 'shop');"
        )
    };
    let site = consumer_of(&secure("points_account"), AWARD).await;
    site.run(&fix(&site, "table-row-security")).await;
    site.run(&secure("outbox_event")).await;
    let program = site.start();
    assert_contains(&until_problem(&site.config, "outbox-rows-hidden").await, &["row security"]);

    site.run(&fix(&site, "outbox-rows-hidden")).await;

    until_no_problem(&site.config).await;
    drain(program).await;
    apply_one_message(&site).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_missing_privilege_of_a_statement_is_reported() {
    let site = consumer_of("REVOKE UPDATE ON points_account FROM {name}", AWARD).await;

    let finding = complaint(&site.config, "table-rights").expect("a finding");

    assert_contains(&finding.to_string(), &["permission denied for table points_account"]);
}

/// `18F/piipan#1107`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_missing_privilege_on_the_sequence_of_a_serial_column_is_reported() {
    let setup = "CREATE TABLE upload (id serial, amount int)";
    let site = consumer_of(setup, "INSERT INTO upload (amount) VALUES (:amount)").await;

    site.run(&fix(&site, "table-rights")).await;

    assert_eq!(complaint(&site.config, "table-rights"), None);
    apply_one_message(&site).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_consumers_table_without_transactions_is_reported() {
    let site = Site::on_mysql_and_rabbitmq().await;
    site.run("ALTER TABLE points_account ENGINE = MyISAM").await;

    site.run(&fix(&site, "table-engine")).await;

    assert_eq!(complaint(&site.config, "table-engine"), None);
}

/// `telefonicaid/fiware-cygnus#1779`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_json_array_for_an_array_column_is_reported_with_the_expression_that_works() {
    let site = consumer_of("CREATE TABLE post (tags text[])", "INSERT INTO post VALUES (:tags)").await;
    let fix = fix(&site, "statement-parameter-type");
    let (expression, _) = fix.strip_prefix("write ").unwrap().split_once(" in place of").unwrap();

    site.config_with("consign.toml", |text| text.replace(":tags", expression));

    assert_eq!(complaint(&site.config, "statement-parameter-type"), None);
    apply_one_message(&site).await;
    assert_eq!(site.texts("SELECT tags::text FROM post").await, ["{a,b}"]);
}

/// `kevinrivm/vocero-crm#58`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_time_zone_of_the_database_is_reported_until_it_is_configured() {
    let setup = "ALTER DATABASE {name} SET timezone = 'Asia/Tokyo'; CREATE TABLE sale (day date)";
    let site = consumer_of(setup, "INSERT INTO sale VALUES (CAST(:at AS timestamptz)::date)").await;
    let setting = "time_zone = \"Asia/Tokyo\"";
    assert_contains(&site.call(&["consume", "--check"]).stdout, &[setting]);

    set_in_store(&site, setting);

    assert_eq!(complaint(&site.config, "session-time-zone"), None);
    apply_one_message(&site).await;
    assert_eq!(site.texts("SELECT day::text FROM sale").await, ["2026-03-01"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn another_order_of_day_and_month_is_reported_until_the_statement_names_its_format() {
    let setup = "ALTER ROLE {name} SET DateStyle = 'SQL, DMY'; CREATE TABLE sale (day date)";
    let site = consumer_of(setup, "INSERT INTO sale VALUES (:at)").await;
    assert_contains(&fix(&site, "session-date-style"), &["to_date"]);

    site.config_with("consign.toml", |text| text.replace("(:at)", "(to_date(:at, 'DD/MM/YYYY'))"));

    assert_eq!(complaint(&site.config, "session-date-style"), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_type_whose_operators_are_outside_the_search_path_is_reported() {
    let setup = "CREATE SCHEMA extensions; GRANT USAGE ON SCHEMA extensions TO {name};
        CREATE EXTENSION citext SCHEMA extensions; CREATE TABLE member (email extensions.citext, seen boolean);
        INSERT INTO member VALUES ('2026-03-01t08:00:00+09:00', false)";
    let site = consumer_of(setup, "UPDATE member SET seen = true WHERE email = :at").await;
    let fix = fix(&site, "session-search-path");

    set_in_store(&site, fix.strip_prefix("set ").unwrap().strip_suffix(" in [store]").unwrap());

    assert_eq!(complaint(&site.config, "session-search-path"), None);
    apply_one_message(&site).await;
}

/// `supabase/splinter#29`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn migrate_and_doctor_report_tables_that_every_role_may_use() {
    let site = Site::on_postgres_and_embedded().await;
    assert_eq!(complaint(&site.config, "table-exposed"), None);
    site.run("ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC; DROP TABLE outbox_event").await;

    run(&["migrate"], &site.config).assert_stderr(0, &["warning", "outbox_event", "[table-exposed]"]);
    site.run(fix(&site, "table-exposed").split_once("or: ").unwrap().1).await;

    assert_eq!(complaint(&site.config, "table-exposed"), None);
}
