//! The `doctor` checks of the server and of a role without special privileges.

use std::time::SystemTime;

use consign_core::finding::{Finding, Severity};
use consign_store::PayloadColumn;
use consign_store::postgres::Database;
use consign_testkit::postgres::OPEN_TRANSACTIONS;
use consign_testkit::waiting::PATIENCE;

use super::server::options;
use crate::advice::statement;
use crate::site::{Place, Site, inbox_on, outbox_on};

/// Tests share the server, so functions that hide PostgreSQL's own simulate its settings and an old snapshot.
const SIMULATION: &str = "CREATE SCHEMA simulated; GRANT USAGE ON SCHEMA simulated TO PUBLIC; SET LOCAL search_path = simulated;
    CREATE TABLE setting (name TEXT, value TEXT); GRANT SELECT ON setting TO PUBLIC;
    INSERT INTO setting VALUES ('fsync', 'on'), ('full_page_writes', 'on');
    CREATE FUNCTION current_setting(TEXT, BOOL DEFAULT FALSE) RETURNS TEXT
    RETURN COALESCE((SELECT MIN(value) FROM setting WHERE name = $1), pg_catalog.current_setting($1, $2));
    CREATE FUNCTION age(XID) RETURNS INT RETURN (SELECT COALESCE(MAX(value::INT), 0) FROM setting WHERE name = $1::TEXT)";

/// SQL that breaks the database, and the code of the finding. `WHO` is the name of the role and the database.
const CASES: [(&str, &str); 15] = [
    ("INSERT INTO simulated.setting VALUES ('fsync', 'off')", "server-durability"),
    ("INSERT INTO simulated.setting VALUES ('full_page_writes', 'off')", "server-durability"),
    ("INSERT INTO simulated.setting VALUES ('server_version_num', '130020')", "server-version"),
    ("INSERT INTO simulated.setting VALUES ('in_hot_standby', 'on')", "server-read-only"),
    ("INSERT INTO simulated.setting VALUES ('server_encoding', 'LATIN1')", "server-encoding"),
    ("INSERT INTO simulated.setting VALUES ('is_superuser', 'on')", "account-rights"),
    ("ALTER ROLE WHO IN DATABASE WHO SET synchronous_commit = off", "server-durability"),
    ("ALTER ROLE CURRENT_USER IN DATABASE WHO SET synchronous_commit = off", "server-durability"),
    ("ALTER ROLE WHO IN DATABASE WHO SET default_transaction_read_only = on", "server-read-only"),
    ("REVOKE ALL ON outbox_event FROM WHO", "table-rights"),
    ("REVOKE SELECT ON consign_parked_delivery FROM WHO", "table-rights"),
    ("ALTER TABLE consumed_operation ADD id SERIAL UNIQUE", "table-rights"),
    ("ALTER TABLE outbox_event ENABLE ROW LEVEL SECURITY", "table-row-security"),
    ("CREATE POLICY tenant ON outbox_event AS RESTRICTIVE USING (FALSE)", "table-row-security"),
    (
        "ALTER DATABASE WHO SET TimeZone = 'Asia/Tokyo'; ALTER TABLE outbox_event ALTER sent_at TYPE TIMESTAMP",
        "session-time-zone",
    ),
];

on!(postgres: server_and_role_findings_disappear_after_their_fix);

async fn server_and_role_findings_disappear_after_their_fix(place: Place) {
    let site = Site::ordered(place, PayloadColumn::Json).await;
    let Site::Postgres(scratch) = &site else { unreachable!() };
    let change = async |sql: &str| site.run(&sql.replace("WHO", &scratch.name)).await;
    change(SIMULATION).await;
    change(
            "CREATE ROLE WHO LOGIN PASSWORD 'WHO'; GRANT ALL ON ALL TABLES IN SCHEMA public TO WHO; ALTER DATABASE WHO SET TimeZone = UTC;
             ALTER ROLE WHO SET synchronous_commit = on; ALTER ROLE WHO SET search_path = public, simulated, pg_catalog",
        )
        .await;
    let problems_in = async |schema: Option<&str>| -> Vec<Finding> {
        let mut options = options(format!("{}?user={1}&password={1}", scratch.url(), scratch.name));
        options.schema = schema.map(str::to_owned);
        let database = Database::open(&options).unwrap();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros().try_into().unwrap();
        let mut found = database.findings(now).await.unwrap();
        found.extend(outbox_on(database.clone()).findings().await.unwrap());
        found.extend(inbox_on(database.clone()).findings().await.unwrap());
        database.close().await;
        found.retain(|finding| finding.severity != Severity::Fine && finding.code != "clock-skew");
        found
    };
    let follow = async |code: &str| {
        let found = problems_in(None).await;
        assert!(found.len() == 1 && found[0].code == code, "{code}: {found:#?}");
        let reset = "DELETE FROM simulated.setting WHERE value <> 'on' OR name ~ '^i'";
        site.run(statement(&found[0].fix).unwrap_or(reset)).await;
    };
    // Each case also shows that the previous fix worked, because it allows only one finding.
    for (broken, code) in CASES {
        change(broken).await;
        follow(code).await;
    }
    let _report = site.hold("SELECT pg_current_xact_id()").await;
    change("INSERT INTO simulated.setting SELECT backend_xmin, 500000 FROM pg_stat_activity WHERE datname = 'WHO' AND state ^@ 'idle in'").await;
    follow("server-old-snapshot").await;
    site.until(PATIENCE, OPEN_TRANSACTIONS, 0).await;
    change("DELETE FROM simulated.setting WHERE value <> 'on'").await;
    assert_eq!(problems_in(None).await, []);
    for (sql, is_reported) in [("CREATE SCHEMA shop", true), ("GRANT USAGE ON SCHEMA shop TO WHO", false)] {
        change(sql).await;
        let found = problems_in(Some("shop")).await;
        assert_eq!(found.iter().any(|finding| finding.code == "session-schema"), is_reported);
    }
    change("DROP OWNED BY WHO; DROP ROLE WHO").await;
}
