//! Runs reconciliation on a schedule or on request, in one process at a time.
//!
//! A *check* is one comparison of `consign reconcile`. It is *due* if its last recorded run, by any process, is
//! older than the configured interval. The Reconcile page can also request all checks. A process runs checks only
//! while it holds a lease in the database. The metrics come from the recorded runs, so every process exports the
//! same results.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::ensure;
use consign::metrics::catalog::{DISCREPANCIES, RECONCILE_INTERVAL, RECONCILED};
use consign::metrics::counters;
use consign_operations::reconcile::{self, Checked, Options, Reconciler};
use consign_store::Database;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::{Dashboard, lock, real, unix_time};

/// The subject in `consign_process` whose lease holder may reconcile.
const LEASE_SUBJECT: &str = "reconcile";
const LEASE: Duration = Duration::from_mins(1);
/// Interval for reading the history and renewing the lease.
const POLL_INTERVAL: Duration = Duration::from_secs(15);

/// Lets the pages request a reconciliation and see its state.
#[derive(Default)]
pub struct ReconcileSchedule {
    request: Notify,
    state: Mutex<RunState>,
}

/// The state of reconciliation in this process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RunState {
    #[default]
    Idle,
    /// Holds the latest progress line.
    Running(String),
    /// Holds the error of the last run.
    Failed(String),
}

impl ReconcileSchedule {
    /// Requests a run of all checks, unless one is in progress.
    pub fn request_run(&self) {
        let mut state = lock(&self.state);
        if !matches!(*state, RunState::Running(_)) {
            *state = RunState::Running(String::new());
            self.request.notify_one();
        }
    }

    pub fn state(&self) -> RunState {
        lock(&self.state).clone()
    }
}

/// Keeps the metrics of all checks up to date, and runs the checks that are due.
pub async fn run_periodically(dashboard: Arc<Dashboard>) {
    let schedule = &dashboard.schedule;
    let every = dashboard.config.reconcile.every;
    let mut checks = reconcile::checks(&dashboard.latest_config());
    let mut is_requested = false;
    // A run that cannot be recorded stays due, so `last_run` keeps it from being repeated immediately.
    let mut last_run = None::<Instant>;

    loop {
        let due = export_results_and_find_due(&dashboard, &checks).await;
        let has_interval_passed = every.is_some_and(|every| last_run.is_none_or(|at| at.elapsed() >= every));
        // If the recorded runs cannot be read, try a run anyway, so that the error reaches the log and the page.
        if is_requested || has_interval_passed && !due.is_ok_and(|due| due.is_empty()) {
            checks = reconcile::checks(&dashboard.latest_config());
            let state = match Box::pin(run_with_lease(&dashboard, &checks, is_requested, &mut last_run)).await
            {
                Ok(()) => RunState::Idle,
                Err(error) => RunState::Failed(format!("{error:#}")),
            };
            if let RunState::Failed(error) = &state
                && state != schedule.state()
            {
                tracing::warn!(error, "reconciliation failed");
            }
            *lock(&schedule.state) = state;
        }

        is_requested = timeout(POLL_INTERVAL, schedule.request.notified()).await.is_ok();
    }
}

/// Updates the metrics from the history, and returns the checks that are due.
async fn export_results_and_find_due(
    dashboard: &Dashboard,
    checks: &[String],
) -> anyhow::Result<Vec<String>> {
    let home = &dashboard.home().await?;
    let every = dashboard.config.reconcile.every;
    let mut due = Vec::new();
    for name in checks {
        let own = ("check", name.as_str());
        let complete = home.last_complete_run(name).await?;
        let counts = complete.as_ref().and_then(|run| run.outcome.as_ref().ok());
        let found = counts.map(|counts| [counts.missing, counts.extra, counts.different]);
        for (index, kind) in ["missing", "extra", "different"].into_iter().enumerate() {
            dashboard
                .registry
                .gauge(DISCREPANCIES, &[own, ("kind", kind)])
                .set(found.map(|found| real(found[index])));
        }

        let finished = complete.map_or(0, |run| unix_time().saturating_sub(run.age).as_secs());
        dashboard.registry.gauge(RECONCILED, &[own]).set(Some(real(finished)));
        dashboard.registry.gauge(RECONCILE_INTERVAL, &[own]).set(every.map(|every| every.as_secs_f64()));

        if let Some(every) = every
            && home.runs(name, 1).await?.iter().all(|run| run.age >= every)
        {
            due.push(name.clone());
        }
    }
    Ok(due)
}

/// Takes the lease, and runs all `checks` if an operator requested it, or else those that are due. Sets
/// `last_run` if any ran. If another process holds the lease, only a requested run is an error.
async fn run_with_lease(
    dashboard: &Dashboard,
    checks: &[String],
    is_requested: bool,
    last_run: &mut Option<Instant>,
) -> anyhow::Result<()> {
    let home = &dashboard.home().await?;
    if !home.hold(LEASE_SUBJECT, &dashboard.id, "", LEASE).await? {
        ensure!(!is_requested, "another process is reconciling; its results will appear here");
        return Ok(());
    }
    // The previous lease holder may have just run these checks.
    let chosen =
        if is_requested { checks.to_vec() } else { export_results_and_find_due(dashboard, checks).await? };
    let mut ended = Ok(());
    if !chosen.is_empty() {
        ended = tokio::select! {
            ended = run(dashboard, home, chosen) => ended,
            () = renew_lease(dashboard, home) => Err(anyhow::anyhow!("another process has taken over the reconciliation lease")),
        };
        *last_run = Some(Instant::now());
    }
    // Release the lease, and update the metrics with the new results.
    home.hold(LEASE_SUBJECT, &dashboard.id, "", Duration::ZERO).await?;
    export_results_and_find_due(dashboard, checks).await?;
    ended
}

/// Renews the lease until another process holds it. Ignores errors, as concurrent runs only waste time.
async fn renew_lease(dashboard: &Dashboard, home: &Database) {
    loop {
        sleep(POLL_INTERVAL).await;
        if home.hold(LEASE_SUBJECT, &dashboard.id, "", LEASE).await == Ok(false) {
            return;
        }
    }
}

/// Runs the checks, records them in `home`, and logs their results.
async fn run(dashboard: &Dashboard, home: &Database, checks: Vec<String>) -> anyhow::Result<()> {
    let on_progress = |line| *lock(&dashboard.schedule.state) = RunState::Running(line);
    let config = dashboard.latest_config();
    let reconciler =
        Reconciler::open(&config, Options { checks, ..Options::of(&dashboard.config) }, &on_progress).await;
    for Checked { name: check, outcome } in reconciler.run(home).await? {
        match outcome.map(|outcome| outcome.counts) {
            Ok(counts) if counts.discrepancies() == 0 => {
                tracing::info!(check, counts = counters(&counts), "reconciled");
            }
            Ok(counts) => {
                tracing::warn!(
                    check,
                    counts = counters(&counts),
                    "the check found discrepancies: run `consign reconcile` to list them"
                );
            }
            Err(error) => tracing::warn!(check, error, "the check failed"),
        }
    }
    Ok(())
}
