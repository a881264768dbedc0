//! `consign run --until-idle`: runs until the config has no unfinished work.
//!
//! RabbitMQ does not count a message that is on its way to a consumer, so a running process can only *seem* idle. The
//! process therefore stops, which finishes or returns all its messages, and then checks again. If that check finds work,
//! the process starts another *round*.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::shutdown;
use consign_config::Config;
use consign_config::parts::Store;
use consign_dashboard::Dashboard;
use consign_operations::age;
use consign_operations::idle::IdleCheck;
use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Exit};
use futures_util::FutureExt;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::worker::is_starter;
use super::{Controls, ProcessRole, run_parts};

/// The pause between checks is a tenth of the round's duration so far, within these bounds. A short run then ends promptly.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// `None` until the databases are open.
type SharedCheck = Mutex<Option<IdleCheck>>;

pub(super) async fn run(config: &Arc<Config>, controls: Controls, timeout: Duration) -> anyhow::Result<Exit> {
    let Controls { shutdown: mut signal, reloads, worker } = controls;
    let deadline = Instant::now() + timeout;
    let mut check = SharedCheck::default();
    let mut dead_lettered = BTreeMap::new();

    loop {
        let (stop, shutdown) = shutdown();
        let dashboard = Arc::new(Dashboard::new(config, ProcessRole::Both.part(config), shutdown.clone()));
        let mut monitoring = JoinSet::new();
        dashboard.listen_if_free(&mut monitoring).await?;

        let start_check = async |store: &Store| {
            let mut check = check.lock().await;
            if check.is_none() {
                let started = IdleCheck::start(Arc::clone(config), store.clone()).await;
                // An application's test runs with its production config, but without the other services.
                *check = Some(if is_starter() { started.ignoring_other_services() } else { started });
            }
        };

        let controls = Controls { shutdown, reloads: reloads.clone(), worker: worker.clone() };
        let mut deliveries_at_stop = None;
        let stopping = async {
            tokio::select! {
                deliveries = until_seems_idle(config, &check, &dashboard) => deliveries_at_stop = Some(deliveries),
                () = sleep_until(deadline) => {}
                () = signal.requested() => {}
            }
            stop.request();
            std::future::pending().await
        };

        let exit = tokio::select! {
            exit = Box::pin(run_parts(config, ProcessRole::Both, controls, &dashboard, monitoring, start_check)) => exit?,
            never = Box::pin(stopping) => never,
        };
        if exit != Exit::Fine {
            return Ok(exit);
        }

        let Some(check) = check.get_mut() else { return report_no_answer(config) };
        for (consumer, activity) in dashboard.consumer_activity() {
            *dead_lettered.entry(consumer).or_default() += activity.dead;
        }

        let mut reasons = check.find_unfinished_work().await;
        // The broker may not count a message yet that a consumer has just returned.
        if reasons.is_empty() && deliveries_at_stop != Some(count_deliveries(&dashboard)) {
            reasons.push("the run ended before it could confirm that no message is in flight".into());
        }

        // The summary is printed only with reasons. If no work is left, those can only be the dead letters added
        // below.
        let summary = if reasons.is_empty() {
            "not every event succeeded".into()
        } else if signal.requested().now_or_never().is_some() {
            "not idle when the signal arrived".into()
        } else if Instant::now() >= deadline {
            format!("not idle after {}", age::shown(timeout))
        } else {
            tracing::info!(reason = reasons[0], "found more work after the shutdown; starting again");
            continue;
        };
        reasons.extend(check.find_new_dead_letters(&dead_lettered).await);
        return report(&summary, &reasons);
    }
}

/// Waits for two checks in a row that find no work, with no delivery between them. Returns the number of deliveries.
///
/// Without consumers, no message can be on its way. One such check then suffices if the relay has been seen to work.
async fn until_seems_idle(config: &Config, check: &SharedCheck, dashboard: &Dashboard) -> u64 {
    let round_began = Instant::now();
    let mut deliveries_when_idle = None;
    let mut has_seen_work = false;
    loop {
        let began = Instant::now();
        let mut found_no_work = false;
        if let Some(check) = &mut *check.lock().await {
            found_no_work = check.find_unfinished_work().await.is_empty();
            has_seen_work |= !found_no_work;
        }

        let is_idle = found_no_work && dashboard.consumer_activity().values().all(|it| !it.is_busy);
        let deliveries = count_deliveries(dashboard);
        if is_idle && (deliveries_when_idle == Some(deliveries) || has_seen_work && !config.consumes()) {
            return deliveries;
        }
        deliveries_when_idle = is_idle.then_some(deliveries);

        let pause =
            if is_idle { PAUSE_MAX } else { (round_began.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX) };
        // Slow checks leave half of the time to the relays and consumers.
        sleep(began.elapsed().max(pause)).await;
    }
}

fn count_deliveries(dashboard: &Dashboard) -> u64 {
    dashboard.consumer_activity().values().map(|activity| activity.deliveries).sum()
}

pub(super) fn report_no_answer(config: &Config) -> anyhow::Result<Exit> {
    let servers = if config.setup.on_start { "a broker or the database" } else { "the database" };
    report("not idle", &[format!("{servers} did not answer")])
}

fn report(summary: &str, reasons: &[String]) -> anyhow::Result<Exit> {
    if reasons.is_empty() {
        output::print("idle: nothing is due, in flight, queued or parked\n")?;
        return Ok(Exit::Fine);
    }
    let lines = reasons.iter().map(|reason| output::printable(reason)).collect::<Vec<_>>().join("\n  ");
    let advice = with_config_flag("see `consign status`, `consign dead list` and `consign conflicts list`");
    output::print(format_args!("{summary}:\n  {lines}\n{advice}\n"))?;
    Ok(Exit::Findings)
}
