//! A scheduled event that becomes due during an outage. Its place is its due time: behind the events that were written
//! before then, and ahead of those that were written later.

use anyhow::{Result, ensure};

use crate::load::scattered_id;
use crate::promises::deployment::Deployment;
use crate::promises::endpoint::JOB_PREFIX;

const AGGREGATE: &str = "expiring-order";
/// The events of the aggregate, in the order in which they must take effect. Each is a job with its own type.
const STEPS: [&str; 4] = ["placed", "paid", "expired", "archived"];
/// Only a delay of more than ten seconds makes an event scheduled.
const DELAY_SECONDS: u64 = 12;

/// Commits `placed`, the scheduled `expired`, and `paid`. They share a statement, so that no stall can delay `paid`
/// beyond the due time.
pub async fn write_before_due_time(deployment: &Deployment) -> Result<()> {
    insert(deployment, &[(0, 0), (2, DELAY_SECONDS), (1, 0)]).await
}

/// Commits `archived`, once `expired` is due.
pub async fn write_after_due_time(deployment: &Deployment) -> Result<()> {
    let waiting = format!(
        "SELECT COUNT(*) FROM outbox_event WHERE aggregate_id = '{AGGREGATE}'
         AND created_at + INTERVAL '{DELAY_SECONDS}' SECOND >= CURRENT_TIMESTAMP(6)"
    );
    deployment.wait_for_count(&waiting, |count| count == 0, "events were younger than the delay").await?;
    insert(deployment, &[(3, 0)]).await
}

pub async fn check_order(deployment: &Deployment) -> Result<()> {
    deployment
        .wait_until_applied(&format!("SELECT event_id FROM outbox_event WHERE aggregate_id = '{AGGREGATE}'"))
        .await?;

    let calls = deployment.endpoint.calls();
    let first_call = |step| calls.iter().position(|call| call.is_accepted && call.event_id == id(step));
    let mut applied: Vec<_> = (0..).map(first_call).zip(STEPS).collect();
    applied.sort_unstable();
    let applied: Vec<_> = applied.into_iter().map(|(_, name)| name).collect();
    ensure!(
        applied == STEPS,
        "the events around a scheduled one took effect as {applied:?}, instead of {STEPS:?}"
    );
    Ok(())
}

/// No event has the number 0.
fn id(step: usize) -> String {
    format!("{JOB_PREFIX}{}", scattered_id(step as u64 + 1))
}

/// Inserts the steps with these indexes and delays in seconds.
async fn insert(deployment: &Deployment, steps: &[(usize, u64)]) -> Result<()> {
    let row = |&(step, delay): &(usize, u64)| {
        format!(
            r#"('{}', '{AGGREGATE}', '{JOB_PREFIX}{}', '{{"number": {}}}', CURRENT_TIMESTAMP(6) + INTERVAL '{delay}' SECOND)"#,
            id(step),
            STEPS[step],
            step + 1
        )
    };
    let rows: Vec<_> = steps.iter().map(row).collect();
    let insert = format!(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, available_at) VALUES {}",
        rows.join(", ")
    );
    Ok(deployment.database.run(&insert).await?)
}
