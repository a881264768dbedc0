//! Runs the rounds of continuous verification, and keeps its results for the metrics and the overview.
//!
//! A *round* checks that newly sent events have their consumers' markers, and stores the result in the database.
//! `Verifier` in the crate `operations` does that work. This file schedules it, and restarts it after a reload.

use std::sync::Arc;
use std::time::Duration;

use consign::metrics::catalog::{
    CONSUMER_EXTERNAL, LATE_EVENTS, MATCHED, QUEUE_MISSING, UNAPPLIED, VERIFIED,
};
use consign_config::parts::store::connect::has_shards;
use consign_core::ports::StoreError;
use consign_operations::reconcile::continuous::Verifier;
use consign_operations::reconcile::continuous::problem::VerificationProblemKind;
use consign_operations::reconcile::continuous::report::VerificationReport;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{Dashboard, Deployment, lock, real};

/// How soon the verification follows a reload, and so releases the connections of a removed outbox.
const RELOAD_POLL: Duration = Duration::from_secs(1);
/// Interval for reading the results, which another process may have stored.
const RESULTS_POLL: Duration = Duration::from_secs(15);

/// Runs until the process ends, unless there is no consumer to verify. `neighbours` are the databases of other
/// services, whose consumers are verified too.
pub async fn run_continuously(dashboard: Arc<Dashboard>) {
    let config = &dashboard.config;
    if config.consumers.is_empty()
        && config.direct_consumers().next().is_none()
        && config.neighbours.is_empty()
    {
        return;
    }
    // With outboxes in several databases, the dashboard gets the relays' connections during the start. Wait for
    // those, instead of opening a second set.
    while has_shards(config) && !dashboard.health.has_started() {
        sleep(RELOAD_POLL).await;
    }
    loop {
        let deployment = dashboard.deployment();
        let reloaded = async {
            while Arc::ptr_eq(&deployment, &dashboard.deployment()) {
                sleep(RELOAD_POLL).await;
            }
        };
        tokio::select! {
            () = reloaded => {}
            () = Box::pin(verify_and_export(&dashboard, &deployment)) => sleep(RESULTS_POLL).await,
        }
    }
}

/// Runs the rounds for one version of the config, if it enables them, and reads the stored results. Returns only if
/// the databases cannot be opened.
async fn verify_and_export(dashboard: &Dashboard, deployment: &Deployment) {
    let config = &deployment.config;
    let Ok(store) = deployment.store().await else { return };
    let interval = config.reconcile.verify_every;
    let mut verifier =
        interval.map(|interval| (Verifier::new(config, store, &dashboard.id, interval), interval));

    let mut next_round = Instant::now();
    let mut is_failing = false;
    loop {
        let mut wake_at = Instant::now() + RESULTS_POLL;
        if let Some((verifier, interval)) = &mut verifier {
            if Instant::now() >= next_round {
                next_round = Instant::now() + *interval;
                let error = verifier.run_round().await.err().map(|error| format!("{error:#}"));
                if error.is_some() && !is_failing {
                    tracing::info!(error, "this process cannot store verification results; delivery goes on");
                }
                is_failing = error.is_some();
            }
            wake_at = wake_at.min(next_round);
        }

        if dashboard.is_exported() {
            let (reports, failure) = VerificationReport::read_all(config, &store.home).await;
            // In an outage the gauges keep their values, so that the verified time shows the stall. A state that cannot
            // be parsed concerns only its own consumer.
            if matches!(failure, None | Some(StoreError::Data(_))) {
                export(dashboard, &reports);
            }
            *lock(&dashboard.verification) = reports;
        }
        sleep_until(wake_at).await;
    }
}

/// Sets each consumer's gauges. Its counts stay unknown until a round has checked it.
fn export(dashboard: &Dashboard, reports: &[VerificationReport]) {
    let Dashboard { config, registry, .. } = dashboard;
    for report in reports {
        let consumer = ("consumer", report.consumer.as_str());
        // The module `external` sets these two gauges for this config's external consumers. For the others, set
        // them before `UNAPPLIED`: a lost event pages the operator unless its consumer is already marked as
        // external.
        if !config.consumers.iter().any(|it| it.is_external() && it.consumer.name() == report.consumer) {
            registry.gauge(CONSUMER_EXTERNAL, &[consumer]).set(Some(f64::from(report.is_external)));
            let is_missing = report.checked_at.map(|_| report.missing_queue.is_some());
            registry.gauge(QUEUE_MISSING, &[consumer]).set(is_missing.map(f64::from));
        }
        let checked = report.checked_until;
        // The alert VerificationStalled needs a time, even if no round has ever succeeded.
        let is_failing = report.problems().iter().any(|it| it.kind == VerificationProblemKind::Failing);
        let time = checked.or(is_failing.then_some(Duration::ZERO));
        registry.gauge(VERIFIED, &[consumer]).set(time.map(|time| real(time.as_secs())));
        registry.gauge(MATCHED, &[consumer]).set(checked.map(|_| real(report.matched)));
        registry.gauge(LATE_EVENTS, &[consumer]).set(checked.map(|_| real(report.late_events())));
        for (kind, events) in
            [("missing", report.missing), ("overdue", report.overdue), ("unmatched", report.unmatched)]
        {
            registry.gauge(UNAPPLIED, &[consumer, ("kind", kind)]).set(checked.map(|_| real(events)));
        }
    }
}
