//! The checks of `consign doctor` for a MySQL server's configuration and consign's session settings.

use std::time::Duration;

use consign_core::finding::Finding;
use sqlx::mysql::MySqlRow;

use crate::driver::checks::clock;
use crate::driver::mysql::findings::cell;

/// Minimum `max_allowed_packet`. A lower limit rejects payloads that brokers accept.
const PACKET_BYTES_MIN: u64 = 16 << 20;
/// Minimum `wait_timeout` that is accepted without a warning.
const WAIT_SECONDS_MIN: u64 = 60;

/// Judges `facts`, the row of `session_facts.sql`. `time_zone` is the config's. `process_micros` is this
/// process's Unix time before that query, and `elapsed` the time since then.
pub(super) fn findings(
    facts: &MySqlRow,
    time_zone: Option<&str>,
    process_micros: i64,
    elapsed: Duration,
) -> Result<Vec<Finding>, sqlx::Error> {
    let number = |name: &str| cell(facts, name).map(|text| text.parse::<u64>().unwrap_or(0));
    let mut findings = vec![
        Finding::fine("server-version", "server", cell(facts, "version")?),
        isolation(&cell(facts, "isolation")?),
        zone(&cell(facts, "session_time_zone")?, &cell(facts, "global_time_zone")?, time_zone),
        clock(cell(facts, "now_micros")?.parse().unwrap_or(i64::MAX), process_micros, elapsed),
    ];
    findings.extend(daylight_saving(&cell(facts, "summer_minutes")?));

    let mode = cell(facts, "global_sql_mode")?;
    if !mode.contains("STRICT_TRANS_TABLES") && !mode.contains("STRICT_ALL_TABLES") {
        findings.push(Finding::warning(
            "server-sql-mode",
            "server",
            "sql_mode is not strict, so the server silently truncates values from producers that are too \
             long",
            "add STRICT_TRANS_TABLES to the global sql_mode; consign already sets it for its own sessions",
        ));
    }

    if matches!(cell(facts, "read_only")?.as_str(), "1" | "ON") {
        findings.push(Finding::error(
            "server-read-only",
            "server",
            "the server is read-only",
            "connect to the primary",
        ));
    }

    if cell(facts, "log_bin")? == "1" && cell(facts, "binlog_format")? == "STATEMENT" {
        findings.push(Finding::error(
            "server-binlog-format",
            "server",
            "binlog_format is STATEMENT, so the server rejects writes under READ COMMITTED",
            "set binlog_format to ROW or MIXED",
        ));
    }

    let packet = number("max_allowed_packet")?;
    if packet < PACKET_BYTES_MIN {
        findings.push(Finding::warning(
            "server-packet",
            "server",
            format!("max_allowed_packet is {packet} bytes: larger events cannot be appended"),
            "raise max_allowed_packet to at least 16 MiB",
        ));
    }

    let wait = number("wait_timeout")?;
    if wait < WAIT_SECONDS_MIN {
        findings.push(Finding::warning(
            "server-wait-timeout",
            "server",
            format!("the server closes idle connections after {wait} s, so consign has to reconnect often"),
            "raise wait_timeout to at least 60",
        ));
    }
    Ok(findings)
}

fn isolation(level: &str) -> Finding {
    if level == "READ-COMMITTED" {
        return Finding::fine("session-isolation", "session", "the isolation level is READ COMMITTED");
    }
    Finding::error(
        "session-isolation",
        "session",
        format!("the isolation level is {level}, although consign set READ COMMITTED"),
        "check whether a proxy resets session settings",
    )
}

fn zone(session: &str, global: &str, configured: Option<&str>) -> Finding {
    if session == global {
        return Finding::fine(
            "session-time-zone",
            "session",
            format!("the session uses the server's time zone, {session}"),
        );
    }
    Finding::warning(
        "session-time-zone",
        "session",
        format!(
            "the session's time zone is {session} ({}), the server's is {global}",
            if configured.is_some() { "configured" } else { "not configured" }
        ),
        "remove time_zone from [store], unless all producers write their timestamps in that zone",
    )
}

/// Reports daylight saving time, which matters because leases and due times use the session's time zone.
fn daylight_saving(minutes: &str) -> Option<Finding> {
    let shift = minutes.parse::<i64>().ok().filter(|minutes| *minutes != 0)?.abs();
    Some(Finding::warning(
        "session-summer-time",
        "session",
        format!(
            "the session's time zone shifts by {shift} minutes for daylight saving time: in spring, all \
             in-flight events are published twice; in autumn, waiting events and those of a crashed relay \
             are delayed by {shift} minutes"
        ),
        "switch the server to UTC with default_time_zone = '+00:00'; see docs/guides/mysql.md",
    ))
}
