//! Checks a row's promises with the torture's audit. No row arranges an invalid event, so nothing is excused.

use anyhow::{Context, Result};
use serde::Serialize;
use tokio::time::timeout;

use super::deployment::{Deployment, PROGRESS_LIMIT, SCHEDULED_ROWS};
use super::destination::PUSH_CONSUMER;
use super::endpoint;
use super::table::{Extra, Fault, Table};
use crate::audit::{self, Findings};
use crate::database::{Database, Kind};
use crate::load::SECOND_ID_PREFIX;

/// The relays' writes to the outbox and the retry table, on average for each event. A healthy event needs one. In an
/// outage, each of the two relays may also claim and release it once.
const WRITES_PER_EVENT_MAX: u64 = 5;
/// The same for pushes that wait up to a minute for their endpoint. Five claims and releases need ten writes, waking the
/// row one, and sending it two. The rest is for probes, and for the copy and the marker of a poller's row.
pub const WRITES_PER_WAITING_PUSH_MAX: u64 = 16;
/// Gives the audit's queries a poller's table in the form of consign's own.
const ALL_EVENTS: &str = "
CREATE VIEW all_events AS
SELECT event_id, aggregate_id, payload, CASE WHEN sent_at IS NULL THEN 'NEW' ELSE 'SENT' END AS status FROM outbox";
const UNAPPLIED: &str = "SELECT COUNT(*) FROM ledger LEFT JOIN effect USING (number) WHERE effect.id IS NULL";

#[derive(Debug, Default, Serialize)]
pub struct Verdict {
    /// Includes the rows that store pushes from a queue.
    pub events: u64,
    pub duplicates: u64,
    pub writes: u64,
    /// The broken promises, and any error of the test itself.
    pub failures: Vec<String>,
}

impl Verdict {
    pub fn record(&mut self, result: Result<()>) {
        self.failures.extend(result.err().map(|error| format!("{error:#}")));
    }

    fn forbid(&mut self, count: u64, what: &str) {
        if count > 0 {
            self.failures.push(format!("{count} {what}"));
        }
    }

    /// Waits for the remaining events, stops the processes, and records every broken promise.
    pub async fn audit(&mut self, deployment: &mut Deployment) -> Result<()> {
        let row = deployment.row;
        let table = row.table.name();
        let acknowledged = deployment.load.finish(PROGRESS_LIMIT).await?;
        self.record(wait_for_endpoint(deployment).await);
        let due = format!("SELECT COUNT(*) FROM {table} WHERE event_id NOT LIKE 'scheduled-%'");
        let waiting = format!("{due} AND sent_at IS NULL");
        self.record(deployment.wait_for_count(&waiting, |count| count == 0, "events were not sent").await);
        let has_sql_consumer = deployment.has_consumer && !row.has(Extra::Push);
        if has_sql_consumer {
            self.record(
                deployment.wait_for_count(UNAPPLIED, |count| count == 0, "events were not applied").await,
            );
        }
        deployment.fleet.stop()?;
        deployment.links.clear();
        self.failures.append(&mut deployment.fleet.exits);

        let database = &deployment.database;
        self.events = database.number(&due).await?;
        self.writes = database.number("SELECT COUNT(*) FROM row_write").await?;
        let dead = format!("SELECT COUNT(*) FROM {} WHERE status = 'DEAD'", row.table.retry_table());
        self.forbid(database.number(&dead).await?, "healthy events became dead letters");
        if row.has(Extra::Scheduled) {
            let kept =
                format!("SELECT COUNT(*) FROM {table} WHERE event_id LIKE 'scheduled-%' AND sent_at IS NULL");
            self.forbid(
                SCHEDULED_ROWS - database.number(&kept).await?,
                "scheduled rows are no longer pending",
            );
        }

        // The audit expects only the events of the main route.
        database.run(&format!("DELETE FROM {table} WHERE event_id LIKE '{SECOND_ID_PREFIX}%'")).await?;
        if row.pushes_from_queue() {
            database
                .run(&format!(
                    "DELETE FROM {} WHERE destination = '{PUSH_CONSUMER}'",
                    row.table.retry_table()
                ))
                .await?;
        }
        if row.table == Table::Existing {
            database.run(ALL_EVENTS).await?;
        }
        let calls = deployment.endpoint.calls();
        self.forbid(
            endpoint::count_changed_ids(&calls),
            "calls had another webhook-id than their event's first call",
        );
        let copies = if row.has(Extra::Push) {
            endpoint::copies(calls)
        } else {
            timeout(PROGRESS_LIMIT, deployment.destination.read())
                .await
                .context("timed out reading the messages")??
        };
        audit::store(database, &copies, &acknowledged).await?;
        let mode = row.table.mode();
        let mut findings = if has_sql_consumer {
            audit::query_findings(database, mode).await?
        } else {
            audit::query_message_findings(database, mode).await?
        };
        if row.promises_order() {
            findings.out_of_order = audit::count_out_of_order(database, mode).await?;
        }
        let all_pushes_wait = matches!(row.fault, Fault::Deployment | Fault::EndpointOutage);
        self.judge(
            &findings,
            if all_pushes_wait { WRITES_PER_WAITING_PUSH_MAX } else { WRITES_PER_EVENT_MAX },
        );
        Ok(())
    }

    fn judge(&mut self, findings: &Findings, writes_max: u64) {
        self.duplicates = findings.duplicates;
        self.forbid(
            findings.out_of_order,
            "events first arrived before their predecessor, or in another partition",
        );
        if !(Findings { out_of_order: 0, ..findings.clone() }).is_clean() {
            self.failures.push(format!("not every event was delivered and applied once: {findings:?}"));
        }
        // The lower bound shows that the triggers work.
        if !(self.events..=self.events * writes_max).contains(&self.writes) {
            self.failures.push(format!(
                "the relays wrote {} rows for {} events, instead of 1 to {writes_max} for each",
                self.writes, self.events
            ));
        }
    }
}

/// Waits until the endpoint has applied every committed event that is routed to it.
async fn wait_for_endpoint(deployment: &Deployment) -> Result<()> {
    let row = deployment.row;
    if row.has(Extra::Push) {
        deployment.wait_until_applied("SELECT event_id FROM ledger").await?;
    }
    if row.has(Extra::Push) || row.has(Extra::Webhook) {
        let second =
            format!("SELECT event_id FROM {} WHERE event_id LIKE '{SECOND_ID_PREFIX}%'", row.table.name());
        deployment.wait_until_applied(&second).await?;
    }
    Ok(())
}

/// Creates triggers that log each write of a relay in `row_write`. MySQL's own statistics omit some updates.
pub async fn log_writes(database: &Database, table: Table) -> Result<()> {
    const LOG: &str = "INSERT INTO row_write (event_id) VALUES (NEW.event_id)";
    database.run("CREATE TABLE row_write (id SERIAL, event_id VARCHAR(255) NOT NULL)").await?;
    if database.kind() == Kind::Postgres {
        database.run(&format!("CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {LOG}; RETURN NULL; END'")).await?;
    }
    let action = database.kind().either(LOG, "EXECUTE FUNCTION log_write()");
    let mut writes = vec![("UPDATE", table.name())];
    if table == Table::Existing {
        writes.extend([("INSERT", table.retry_table()), ("UPDATE", table.retry_table())]);
    }
    for (verb, name) in writes {
        database
            .run(&format!("CREATE TRIGGER {name}_{verb} AFTER {verb} ON {name} FOR EACH ROW {action}"))
            .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_promise_is_one_failure() {
        let failures = |writes, findings: Findings| {
            let mut verdict = Verdict { events: 100, writes, ..Verdict::default() };
            verdict.judge(&findings, WRITES_PER_EVENT_MAX);
            verdict.failures.len()
        };
        let clean = Findings::default;

        assert_eq!(failures(100, Findings { duplicates: 7, ..clean() }), 0);
        assert_eq!(failures(100, Findings { out_of_order: 1, ..clean() }), 1);
        assert_eq!(failures(100, Findings { doubled: 1, ..clean() }), 1);
        assert_eq!(failures(100 * WRITES_PER_EVENT_MAX + 1, clean()), 1);
        assert_eq!(failures(0, clean()), 1);
    }
}
