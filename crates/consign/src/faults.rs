//! Logs problems with the tables while a relay or consumer runs, such as unclaimable rows, a missing index, or a
//! column that rejects a status. Operators would otherwise not run `consign doctor` until an event is missed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use tokio::time::Instant;

use crate::shutdown::Shutdown;

const CHECK_EVERY: Duration = Duration::from_mins(10);
const LOG_EVERY: Duration = Duration::from_hours(1);

/// Runs `check` every ten minutes until shutdown, and logs each finding for `outbox` at most once an hour.
pub async fn report<F>(outbox: &str, check: impl Fn() -> F, stop: Shutdown)
where
    F: Future<Output = Result<Vec<Finding>, StoreError>>,
{
    log_findings(Some(outbox), None, check, stop).await;
}

/// Like [`report`], for the statements of a consumer.
pub async fn report_of_consumer<F>(consumer: &str, check: impl Fn() -> F, stop: Shutdown)
where
    F: Future<Output = Result<Vec<Finding>, StoreError>>,
{
    log_findings(None, Some(consumer), check, stop).await;
}

async fn log_findings<F>(
    outbox: Option<&str>,
    consumer: Option<&str>,
    check: impl Fn() -> F,
    mut stop: Shutdown,
) where
    F: Future<Output = Result<Vec<Finding>, StoreError>>,
{
    let mut last_logged = BTreeMap::new();
    loop {
        match check().await {
            Ok(faults) => {
                for Finding { severity, subject, text, fix, .. } in
                    due(&mut last_logged, faults, Instant::now())
                {
                    match severity {
                        Severity::Error => tracing::error!(outbox, consumer, subject, fix, "{text}"),
                        Severity::Warning | Severity::Fine => {
                            tracing::warn!(outbox, consumer, subject, fix, "{text}");
                        }
                    }
                }
            }
            // Relays and consumers already log that the database is unavailable.
            Err(error) => tracing::debug!(outbox, consumer, %error, "cannot check the tables for problems"),
        }

        if tokio::time::timeout(CHECK_EVERY, stop.requested()).await.is_ok() {
            return;
        }
    }
}

/// Returns the findings to log now. A finding that disappears and comes back is logged again at once.
fn due(
    last_logged: &mut BTreeMap<(&'static str, String), Instant>,
    faults: Vec<Finding>,
    now: Instant,
) -> Vec<Finding> {
    let key = |fault: &Finding| (fault.code, fault.subject.clone());
    last_logged.retain(|known, at| {
        now.duration_since(*at) < LOG_EVERY && faults.iter().any(|fault| key(fault) == *known)
    });
    let is_new = |fault: &Finding| match last_logged.entry(key(fault)) {
        Entry::Vacant(place) => {
            place.insert(now);
            true
        }
        Entry::Occupied(_) => false,
    };
    faults.into_iter().filter(is_new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_logged_hourly_and_immediately_when_it_returns() {
        let fault = |rows: u32| vec![Finding::error("c", "outbox_event.status", format!("{rows} rows"), "")];
        let mut last_logged = BTreeMap::new();
        let start = Instant::now();
        let mut logged =
            |minutes: u64, faults| due(&mut last_logged, faults, start + Duration::from_mins(minutes)).len();

        assert_eq!(
            [logged(0, fault(1)), logged(10, fault(2)), logged(50, fault(3)), logged(60, fault(4))],
            [1, 0, 0, 1]
        );
        assert_eq!([logged(70, Vec::new()), logged(80, fault(1))], [0, 1]);
    }
}
