//! An outage of a known length, and the checks of the events that were written during it.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep_until};

use super::{BACKLOG, PROGRESS_EVENTS, SickNode, among, events, record_waiting, wait_for_progress};
use crate::collector::unix_time;
use crate::load::SECOND_ID_PREFIX;
use crate::promises::deployment::Deployment;

/// In an outage of at least this length, unaffected events from its first third must be sent before it ends.
const LONG_OUTAGE: Duration = Duration::from_secs(29);

/// An outage is checked afterwards, from the times at which the rows were marked, so that a slow query cannot prolong it.
pub struct Outage {
    length: Duration,
    /// The numbers of the events that were written during the outage.
    written: Range<u64>,
    /// Those from its first third, which include the backlog.
    pub early: Range<u64>,
    /// A Unix time.
    ended: Duration,
}

impl Outage {
    /// Waits while a fault that has just begun lasts.
    pub async fn pass(deployment: &mut Deployment, length: Duration) -> Self {
        let began = Instant::now();
        let first = deployment.load.next_number();
        let backlog = if length >= LONG_OUTAGE { BACKLOG } else { PROGRESS_EVENTS };
        deployment.load.write_at_once(backlog, &mut deployment.random).await;

        sleep_until(began + length / 3).await;
        let early = first..deployment.load.next_number();

        sleep_until(began + length).await;
        Self::ending_now(length, first..deployment.load.next_number(), early)
    }

    pub fn ending_now(length: Duration, written: Range<u64>, early: Range<u64>) -> Self {
        Self { length, written, early, ended: unix_time() }
    }

    /// Waits for the recovery. Checks that the affected events had to wait, and that the others did not.
    pub async fn check(&self, deployment: &mut Deployment, sick: Option<&SickNode>) -> Result<()> {
        let length = self.length;
        let affected = sick.map_or("TRUE", |sick| &sick.own_keys);
        record_waiting(deployment, "", &format!("{} AND {affected}", among(&self.early))).await?;
        wait_for_progress(deployment, &format!("after an outage of {length:?}")).await?;

        let stopped = events(deployment, "", &format!("{} AND {affected}", among(&self.written)));
        let sent = self.count_sent(deployment, &stopped, "<").await?;
        ensure!(
            sent == 0,
            "{sent} events were sent during an outage of {length:?} that should have stopped them"
        );
        if length < LONG_OUTAGE {
            return Ok(());
        }

        let second_route =
            deployment.row.has_second_route().then_some((SECOND_ID_PREFIX, "TRUE", "the second route"));
        let other_nodes = sick.map(|sick| ("", sick.other_keys.as_str(), "healthy nodes"));
        for (prefix, keys, owner) in second_route.into_iter().chain(other_nodes) {
            self.record_healthy_waits(deployment, prefix, keys).await?;

            let early = events(deployment, prefix, &format!("{} AND {keys}", among(&self.early)));
            let sent = self.count_sent(deployment, &early, "<").await?;
            let held = self.count_sent(deployment, &early, ">=").await?;
            ensure!(
                held == 0 && sent > 0,
                "events of {owner} did not keep moving: of those from the first third of an outage of {length:?}, \
                 {sent} were sent and {held} waited until its end"
            );
        }
        Ok(())
    }

    /// Counts the `events` whose `sent_at` satisfies a comparison with the end of the outage.
    async fn count_sent(&self, deployment: &Deployment, events: &str, comparison: &str) -> Result<u64> {
        let sent_at = deployment.database.kind().unix_micros("sent_at");
        let query =
            format!("SELECT COUNT(*) FROM {events} AND {sent_at} {comparison} {}", self.ended.as_micros());
        deployment.database.number(&query).await
    }

    /// Records the times from INSERT to SENT for the unaffected events of the outage.
    pub async fn record_healthy_waits(
        &self,
        deployment: &mut Deployment,
        id_prefix: &str,
        keys: &str,
    ) -> Result<()> {
        let [sent_at, created_at] =
            ["sent_at", "created_at"].map(|name| deployment.database.kind().unix_micros(name));
        let healthy = events(deployment, id_prefix, &format!("{} AND {keys}", among(&self.written)));
        let query =
            format!("SELECT GREATEST({sent_at} - {created_at}, 0) FROM {healthy} AND sent_at IS NOT NULL");

        for micros in deployment.database.column(&query).await? {
            deployment.healthy_waits.push(Duration::from_micros(micros.parse()?));
        }
        Ok(())
    }
}
