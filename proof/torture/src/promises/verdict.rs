//! Checks a row's promises with the torture's audit. No row arranges an invalid event, so nothing is excused.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::Serialize;
use tokio::time::timeout;

use super::deployment::{Deployment, PROGRESS_LIMIT, SCHEDULED_ROWS};
use super::destination::{PUSH_CONSUMER, SECOND_CONSUMER};
use super::endpoint::JOB_PREFIX;
use super::table::{Extra, Fault, Table};
use super::writes::{self, Writes};
use super::{endpoint, order, second_type};
use crate::audit::{self, Findings};
use crate::load::{EVENT_TYPE, SECOND_EVENT_TYPE, SECOND_ID_PREFIX};

/// How long any healthy event may wait beside a missing topic or long handlers. It allows for a busy machine that stalls a process.
const HEALTHY_WAIT_MAX: Duration = Duration::from_secs(20);
/// The limit of the median wait. It applies only to the long outage, in which one stall cannot move the median.
const HEALTHY_MEDIAN_MAX: Duration = Duration::from_secs(2);
/// Gives the audit's queries a poller's table in the form of consign's own.
const ALL_EVENTS: &str = "
CREATE VIEW all_events AS
SELECT event_id, aggregate_id, payload, CASE WHEN sent_at IS NULL THEN 'NEW' ELSE 'SENT' END AS status FROM outbox";
const EFFECTS_OUT_OF_ORDER: &str = "
SELECT COUNT(*) FROM (
    SELECT effect.id AS own, LAG(effect.id) OVER (PARTITION BY aggregate_id ORDER BY number) AS previous
    FROM effect JOIN ledger USING (number) JOIN outbox_event USING (event_id)
) AS steps WHERE own < previous";
pub const UNAPPLIED: &str =
    "SELECT COUNT(*) FROM ledger LEFT JOIN effect USING (number) WHERE effect.id IS NULL";

#[derive(Debug, Default, Serialize)]
pub struct Verdict {
    /// Includes the rows that store pushes from a queue.
    pub events: u64,
    pub duplicates: u64,
    pub writes: u64,
    pub waiting: Writes,
    /// The longest time from INSERT to SENT among the events that a partial outage did not affect.
    pub healthy_wait_max_seconds: Option<f64>,
    pub healthy_wait_median_seconds: Option<f64>,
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
        if deployment.has_sql_consumer() {
            self.record(
                deployment.wait_for_count(UNAPPLIED, |count| count == 0, "events were not applied").await,
            );
        }
        if row.has(Extra::TwoConsumers) {
            let unapplied = format!(
                "SELECT COUNT(*) FROM {} AND number NOT IN (SELECT number FROM applied WHERE event_type = '{SECOND_EVENT_TYPE}')",
                super::fault::events(deployment, SECOND_ID_PREFIX, "TRUE")
            );
            let what = "events of the second type were not applied";
            self.record(deployment.wait_for_count(&unapplied, |count| count == 0, what).await);
        }
        deployment.fleet.stop()?;
        deployment.links.clear();
        self.failures.append(&mut deployment.fleet.exits);

        let database = &deployment.database;
        self.events = database.number(&due).await?;
        self.writes = database.number("SELECT COUNT(*) FROM row_write").await?;
        self.waiting = Writes::to_waiting_rows(deployment).await?;
        self.record(self.waiting.check(writes::per_waiting_row_max(row), "waiting rows"));
        self.record(
            Writes { rows: self.events, writes: self.writes }
                .check(writes::per_event_max(row), "rows in total"),
        );
        self.judge_healthy_waits(row.fault, &mut deployment.healthy_waits);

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

        self.forbid(
            endpoint::count_changed_ids(&deployment.endpoint.calls()),
            "calls had another webhook-id than their event's first call",
        );
        if row.shares_receiver() && row.promises_order() {
            self.forbid(
                order::count_overtaking(deployment).await?,
                "events took effect before an earlier event of their aggregate, of either type",
            );
        }
        self.audit_second_type(deployment).await?;
        self.audit_main_type(deployment, &acknowledged).await
    }

    async fn audit_second_type(&mut self, deployment: &mut Deployment) -> Result<()> {
        let copies = deployment.read_second_type().await?;
        let mut findings = second_type::audit(deployment, &copies).await?;
        if deployment.row.has(Extra::TwoConsumers) {
            // These copies are effects, and not messages.
            findings.doubled = std::mem::take(&mut findings.duplicates);
        }
        self.judge(SECOND_EVENT_TYPE, findings, deployment.row.promises_second_order());
        Ok(())
    }

    async fn audit_main_type(&mut self, deployment: &Deployment, acknowledged: &[u64]) -> Result<()> {
        let row = deployment.row;
        let table = row.table.name();
        let database = &deployment.database;

        // The audit expects only the events of the main route.
        for prefix in [SECOND_ID_PREFIX, JOB_PREFIX] {
            database.run(&format!("DELETE FROM {table} WHERE event_id LIKE '{prefix}%'")).await?;
        }
        if row.pushes_from_queue() {
            database
                .run(&format!(
                    "DELETE FROM {} WHERE destination = '{PUSH_CONSUMER}'",
                    row.table.retry_table()
                ))
                .await?;
        }
        if row.has(Extra::TwoConsumers) {
            database
                .run(&format!("DELETE FROM consumed_operation WHERE consumer_name = '{SECOND_CONSUMER}'"))
                .await?;
        }
        if row.has(Extra::Requeue) {
            database.run("DELETE FROM consign_dead_delivery WHERE resolved_at IS NOT NULL").await?;
        }
        if row.table == Table::Existing {
            database.run(ALL_EVENTS).await?;
        }

        let copies = if row.ends_at_endpoint() {
            endpoint::copies(deployment.endpoint.calls(), EVENT_TYPE)
        } else {
            timeout(PROGRESS_LIMIT, deployment.destination.read())
                .await
                .context("timed out reading the messages")??
        };
        audit::store(database, &copies, acknowledged).await?;

        let mode = row.table.mode();
        let mut findings = if deployment.has_sql_consumer() {
            audit::query_findings(database, mode).await?
        } else {
            audit::query_message_findings(database, mode).await?
        };
        findings.out_of_order = audit::count_out_of_order(database, mode).await?;
        self.judge(EVENT_TYPE, findings, row.promises_order());

        if deployment.has_sql_consumer() && row.promises_order() {
            let overtaking = database.number(&mode.query(EFFECTS_OUT_OF_ORDER)).await?;
            self.forbid(overtaking, "events were applied before their predecessor");
        }
        Ok(())
    }

    fn judge(&mut self, event_type: &str, mut findings: Findings, is_order_promised: bool) {
        self.duplicates += findings.duplicates;

        let out_of_order = std::mem::take(&mut findings.out_of_order);
        if is_order_promised {
            let what = format!(
                "{event_type} events first arrived before their predecessor, or in another partition"
            );
            self.forbid(out_of_order, &what);
        }
        if !findings.is_clean() {
            self.failures
                .push(format!("not every {event_type} event was delivered and applied once: {findings:?}"));
        }
    }

    fn judge_healthy_waits(&mut self, fault: Fault, waits: &mut [Duration]) {
        waits.sort_unstable();
        let Some(&longest) = waits.last() else { return };
        let median = waits[waits.len() / 2];
        self.healthy_wait_max_seconds = Some(longest.as_secs_f64());
        self.healthy_wait_median_seconds = Some(median.as_secs_f64());

        if (fault.delays_topic() || fault == Fault::LongHandlers) && longest > HEALTHY_WAIT_MAX {
            self.failures.push(format!(
                "a healthy event waited {longest:.1?}, instead of at most {HEALTHY_WAIT_MAX:?}"
            ));
        }
        if fault == Fault::LongMissingTopic && median > HEALTHY_MEDIAN_MAX {
            self.failures.push(format!(
                "the median wait of the healthy events was {median:.1?}, instead of at most {HEALTHY_MEDIAN_MAX:?}"
            ));
        }
    }
}

/// Waits until the endpoint has applied every committed event that is routed to it.
async fn wait_for_endpoint(deployment: &Deployment) -> Result<()> {
    let row = deployment.row;
    if row.ends_at_endpoint() {
        deployment.wait_until_applied("SELECT event_id FROM ledger").await?;
    }
    if row.has(Extra::Push) || row.has(Extra::Webhook) {
        let second =
            format!("SELECT event_id FROM {} WHERE event_id LIKE '{SECOND_ID_PREFIX}%'", row.table.name());
        deployment.wait_until_applied(&second).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_promise_is_one_failure() {
        let failures = |findings: Findings| {
            let mut verdict = Verdict::default();
            verdict.judge(EVENT_TYPE, findings, true);
            verdict.failures.len()
        };
        let clean = Findings::default;

        assert_eq!(failures(Findings { duplicates: 7, ..clean() }), 0);
        assert_eq!(failures(Findings { out_of_order: 1, ..clean() }), 1);
        assert_eq!(failures(Findings { doubled: 1, ..clean() }), 1);
    }

    #[test]
    fn a_missing_topic_limits_the_longest_and_the_median_wait_of_healthy_events() {
        let failures = |fault, seconds: [u64; 3]| {
            let mut verdict = Verdict::default();
            verdict.judge_healthy_waits(fault, &mut seconds.map(Duration::from_secs));
            verdict.failures.len()
        };

        assert_eq!(failures(Fault::LongMissingTopic, [2, 20, 0]), 0);
        assert_eq!(failures(Fault::LongMissingTopic, [3, 0, 3]), 1);
        assert_eq!(failures(Fault::MissingTopic, [21, 0, 0]), 1);
    }
}
