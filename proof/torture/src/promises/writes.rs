//! Counts the relays' writes to the outbox and the retry table, and sets their limits.

use anyhow::{Result, ensure};
use serde::Serialize;

use super::deployment::Deployment;
use super::table::{Fault, Row, Table};
use crate::database::{Database, Kind};

/// The usual average. Sending a row needs one write. In an outage, each of the two relays may also claim and release it once.
const PER_ROW_MAX: u64 = 5;
/// The average for rows that can be in flight during a fault. Each publish without a result costs a claim and a release.
/// This allows four of them, and a new leader's claim before the row is sent.
const PER_INTERRUPTED_ROW_MAX: u64 = 10;
/// The average for rows that are postponed. Five claims and releases need ten writes, waking the row one, and sending it
/// two. The rest is for probes, and for the copy and the marker of a poller's row.
const PER_POSTPONED_ROW_MAX: u64 = 16;

/// The writes to a set of rows.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Writes {
    pub rows: u64,
    pub writes: u64,
}

impl Writes {
    /// Counts the writes to the rows that the fault has kept waiting, which an average over all events would hide.
    pub async fn to_waiting_rows(deployment: &Deployment) -> Result<Self> {
        let waiting = &deployment.waiting_events;
        let row_ids: Vec<_> = if deployment.row.pushes_from_queue() {
            // A push from a queue has a row of its own, whose id is the `webhook-id`.
            let calls = deployment.endpoint.calls().into_iter();
            calls.filter(|call| waiting.contains(&call.event_id)).map(|call| call.webhook_id).collect()
        } else {
            waiting.iter().cloned().collect()
        };

        let query = format!("SELECT COUNT(*) FROM row_write WHERE event_id IN ('{}')", row_ids.join("', '"));
        Ok(Self { rows: waiting.len() as u64, writes: deployment.database.number(&query).await? })
    }

    /// Returns the average with one decimal, rounded up.
    pub fn per_row(self) -> String {
        let tenths = (self.writes * 10).div_ceil(self.rows.max(1));
        format!("{}.{}", tenths / 10, tenths % 10)
    }

    /// Checks the average. The lower bound shows that the triggers work. `what` names the rows in the error.
    pub fn check(self, per_row_max: u64, what: &str) -> Result<()> {
        let Self { rows, writes } = self;
        ensure!(
            rows > 0 && (rows..=rows * per_row_max).contains(&writes),
            "the relays wrote {writes} times to {rows} {what}, instead of 1 to {per_row_max} times to each"
        );
        Ok(())
    }
}

/// Returns the limit of the average over the waiting rows.
pub fn per_waiting_row_max(row: Row) -> u64 {
    if postpones_main_type(row) || matches!(row.fault, Fault::HandlerOutage | Fault::LongHandlers) {
        PER_POSTPONED_ROW_MAX
    } else if row.fault.delays_topic() {
        PER_ROW_MAX
    } else {
        PER_INTERRUPTED_ROW_MAX
    }
}

/// Returns the limit of the average over all events.
pub fn per_event_max(row: Row) -> u64 {
    if postpones_main_type(row) { PER_POSTPONED_ROW_MAX } else { PER_ROW_MAX }
}

fn postpones_main_type(row: Row) -> bool {
    matches!(row.fault, Fault::Deployment | Fault::EndpointOutage | Fault::DistantDatabase)
        || row.opens_route_circuit()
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
    fn the_average_must_be_between_one_and_the_limit() {
        let is_accepted = |rows, writes| Writes { rows, writes }.check(5, "rows").is_ok();

        assert!(is_accepted(100, 100) && is_accepted(100, 500));
        assert!(!is_accepted(100, 99) && !is_accepted(100, 501));
        assert!(!is_accepted(0, 0));
    }
}
