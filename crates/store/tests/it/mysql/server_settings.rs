//! Unusual server configurations: daylight saving time, limits and proxies.

use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use consign_core::ports::{InboxStore, InboxTransaction, OutboxStore, ParkDelivery, Parking, StoreError};
use consign_store::driver::identity::is_read_only;
use consign_store::mysql::{Database, PayloadColumn};
use sqlx::{AssertSqlSafe, raw_sql};

use crate::findings::with_code;
use crate::mysql::rewriting_proxy;
use crate::mysql::server::{Bench, Server, claim, ids, request};
use crate::operators::parked::{message, parked};
use crate::site::{inbox_on, outbox_on};

on_both_servers!(
    daylight_saving_time_is_reported_until_the_session_uses_utc,
    pending_events_keep_their_due_time_when_the_server_switches_to_utc,
    prepared_statement_limits_are_outages_not_schema_errors,
    statement_based_logging_is_reported_with_its_setting,
    server_findings_disappear_after_their_fix,
    a_read_only_server_is_detected,
    a_proxy_that_resets_sessions_is_reported_until_it_is_removed,
    a_query_that_times_out_succeeds_with_the_index_that_migrate_adds,
);

/// A time zone with daylight saving time from April to September, 2020 to 2036. Servers ship without named
/// zones.
const ZONE: &str = "
INSERT INTO mysql.time_zone (Use_leap_seconds) VALUES ('N');
SET @id = LAST_INSERT_ID();
INSERT INTO mysql.time_zone_name VALUES ('Consign/Summer', @id);
INSERT INTO mysql.time_zone_transition_type VALUES (@id, 0, 0, 0, 'CWT'), (@id, 1, 3600, 1, 'CST');
INSERT INTO mysql.time_zone_transition
WITH RECURSIVE half (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM half WHERE n < 33)
SELECT @id, TIMESTAMPDIFF(SECOND, '1970-01-01', '2020-04-01' + INTERVAL 6 * n MONTH), (n + 1) % 2 FROM half";

/// When the clock changes, a 30 s lease expires an hour late, or while its row is still being published.
async fn daylight_saving_time_is_reported_until_the_session_uses_utc(server: Server) {
    let bench = Bench::new(server).await;
    let mut only = bench.another_session().await;
    raw_sql("DO GET_LOCK('consign-test-zone', 60)").execute(&mut only).await.expect("the other test ends");
    if bench.number("SELECT COUNT(*) FROM mysql.time_zone_name WHERE Name = 'Consign/Summer'").await == 0 {
        raw_sql(ZONE).execute(&mut only).await.expect("the user may add a zone");
    }
    let reported = async |zone| with_code(bench.in_zone(zone).findings(0).await, "session-summer-time");

    let [finding] = &reported("Consign/Summer").await[..] else { panic!("expected one finding") };

    assert!(finding.severity == Severity::Warning && finding.text.contains("by 60 minutes"), "{finding:?}");
    assert!(finding.fix.contains("+00:00"), "{finding:?}");
    for steady in ["+00:00", "+09:30"] {
        assert_eq!(reported(steady).await, [], "{steady}");
    }
}

/// Uses the statements from the documentation page that the finding links to.
async fn pending_events_keep_their_due_time_when_the_server_switches_to_utc(server: Server) {
    const PAGE: &str = include_str!("../../../../../docs/guides/mysql.md");
    const HOUR: Duration = Duration::from_hours(1);
    let (_, rest) = PAGE.split_once("```sql").expect("the page has its statements");
    let (switch, _) = rest.split_once("```").expect("the code block is closed");
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let inbox = |zone| inbox_on(bench.in_zone(zone));
    let outbox = |zone| outbox_on(bench.in_zone(zone));
    let old = "SET time_zone = '+09:00'";
    let write = "INSERT INTO outbox_event (event_id, event_type, payload, status, available_at, created_at) VALUES
        ('due', 'T', '{}', 'NEW', NOW(6), NOW(6)), ('later', 'T', '{}', 'NEW', NOW(6) + INTERVAL 1 HOUR, NOW(6))";
    bench.run(&format!("{old}; {write}")).await;
    let [due, later] = ["due", "later"].map(message);
    inbox("+09:00").park(&parked(&due)).await.unwrap();
    inbox("+09:00").park(&ParkDelivery { delay: HOUR, ..parked(&later) }).await.unwrap();
    assert!(
        claim(&outbox("+00:00"), 10).await.claims.is_empty(),
        "before the conversion the event is due nine hours late"
    );

    bench.run(&format!("{old}; {switch}")).await;

    assert_eq!(ids(&claim(&outbox("+00:00"), 10).await), ["due"]);
    let waiting = inbox("+00:00").due("points-award", 10, HOUR).await.expect("a result");
    assert_eq!(waiting.iter().filter_map(|due| due.message.id.as_deref()).collect::<Vec<_>>(), ["due"]);
    let left = "SELECT TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(6), available_at) FROM outbox_event WHERE event_id = 'later'";
    assert!((55..=60).contains(&bench.number(left).await));
}

/// The schema is fine, so the error must not point operators at it.
async fn prepared_statement_limits_are_outages_not_schema_errors(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let tx = bench.inbox().begin().await.expect("a transaction");
    for (state, number, text, advice) in [
        ("42000", 1461, "Can''t create more than max_prepared_stmt_count statements (current value: 9)", ""),
        (
            "HY000",
            9006,
            "ProxySQL Error: connection is locked to hostgroup 1 but trying to reach hostgroup 2",
            "to the writer",
        ),
    ] {
        let signal = format!("SIGNAL SQLSTATE '{state}' SET MYSQL_ERRNO = {number}, MESSAGE_TEXT = '{text}'");
        let refused = raw_sql(AssertSqlSafe(signal)).execute(&bench.pool).await.unwrap_err();

        let meaning = tx.meaning(&refused);

        assert!(matches!(&meaning, StoreError::Unavailable(text) if text.ends_with(advice)), "{meaning:?}");
    }
    tx.rollback().await.expect("the rollback succeeds");
}

/// nextcloud/server#8245, xibosignage/xibo#787: writes fail only on a server with statement-based binary
/// logging.
async fn statement_based_logging_is_reported_with_its_setting(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.insert("e-1").await;
    let keeps_log = bench.number("SELECT IF(@@log_bin, 1, 0)").await == 1;
    let logs_statements = |statement: &str| {
        let begins = statement.contains("lc_messages");
        begins.then(|| format!("SET SESSION binlog_format = 'STATEMENT'; {statement}"))
    };
    let database = rewriting_proxy::database(&bench, logs_statements).await;

    let claimed = outbox_on(database).claim(request(10)).await;

    if keeps_log {
        let refused = claimed.expect_err("writes fail").to_string();
        assert!(refused.starts_with("the database has a setup problem"), "{refused}");
        assert!(refused.contains("BINLOG_FORMAT = STATEMENT"), "{refused}");
    } else {
        assert_eq!(ids(&claimed.expect("a claim")), ["e-1"]);
    }
}

async fn server_findings_disappear_after_their_fix(server: Server) {
    let bench = Bench::new(server).await;
    for (setting, unusual, code, fix, followed) in [
        ("@@GLOBAL.sql_mode", "''", "server-sql-mode", "STRICT_TRANS_TABLES", "'STRICT_TRANS_TABLES'"),
        ("@@GLOBAL.read_only", "1", "server-read-only", "connect to the primary", "0"),
        ("@@GLOBAL.binlog_format", "'STATEMENT'", "server-binlog-format", "ROW or MIXED", "'MIXED'"),
        ("@@GLOBAL.max_allowed_packet", "4194304", "server-packet", "16 MiB", "16777216"),
        ("@@GLOBAL.wait_timeout", "30", "server-wait-timeout", "60", "60"),
    ] {
        let found = async |value: &'static str| -> Vec<Finding> {
            let with = move |statement: &str| {
                let facts = statement.contains("AS binlog_format");
                // The test server may have binary logging turned off.
                facts.then(|| statement.replace("@@GLOBAL.log_bin", "1").replace(setting, value))
            };
            with_code(rewriting_proxy::database(&bench, with).await.findings(0).await, code)
        };

        let [finding] = &found(unusual).await[..] else {
            panic!("expected one finding for {setting} = {unusual}")
        };

        assert!(finding.fix.contains(fix), "{finding:?}");
        assert_eq!(found(followed).await, [], "{setting} = {followed}");
    }
}

async fn a_read_only_server_is_detected(server: Server) {
    let bench = Bench::new(server).await;
    assert!(!is_read_only(&bench.database().into()).await.unwrap());

    for setting in ["@@GLOBAL.read_only", "@@GLOBAL.innodb_read_only"] {
        let turned_on = move |statement: &str| Some(statement.replace(setting, "1"));
        let database = rewriting_proxy::database(&bench, turned_on).await;

        assert!(is_read_only(&database.into()).await.unwrap(), "{setting}");
    }
}

async fn a_proxy_that_resets_sessions_is_reported_until_it_is_removed(server: Server) {
    let bench = Bench::new(server).await;
    let reset = |statement: &str| {
        let looks = statement.contains("AS isolation");
        looks.then(|| format!("SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE; {statement}"))
    };
    let severity =
        async |database: Database| with_code(database.findings(0).await, "session-isolation")[0].severity;

    assert_eq!(severity(rewriting_proxy::database(&bench, reset).await).await, Severity::Error);
    assert_eq!(severity(bench.database()).await, Severity::Fine);
}

/// A function that raises the server's timeout error simulates ten million rows.
async fn a_query_that_times_out_succeeds_with_the_index_that_migrate_adds(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    let number = if server == Server::MySql { 3024 } else { 1969 };
    bench
        .run(&format!(
            "CREATE FUNCTION sorted() RETURNS INT READS SQL DATA BEGIN
                IF NOT EXISTS (SELECT 1 FROM information_schema.STATISTICS
                    WHERE TABLE_SCHEMA = DATABASE() AND INDEX_NAME = 'idx_pending')
                THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {number}, MESSAGE_TEXT = 'it takes too long'; END IF;
                RETURN 0; END"
        ))
        .await;
    let slow = |statement: &str| {
        let looks = statement.contains(") AS found");
        looks.then(|| statement.replacen("COUNT(*)", "sorted() + COUNT(*)", 1))
    };
    let outbox = outbox_on(rewriting_proxy::database(&bench, slow).await);
    let severity = async || with_code(outbox.findings().await, "outbox-rows")[0].severity;
    bench.run("ALTER TABLE outbox_event DROP KEY idx_pending").await;

    assert_eq!(severity().await, Severity::Warning);
    bench.migrate(PayloadColumn::LongBlob).await;
    assert_eq!(severity().await, Severity::Fine);
}
