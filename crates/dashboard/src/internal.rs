//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! The command line calls these functions to keep its [`Dashboard`] up to date while relays start, stop and reload.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use consign::internal::{ConsumerActivity, remove_series};
use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::servers::DASHBOARD_CONNECTIONS;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use crate::{Dashboard, Deployment, lock, otlp};

/// Like [`Dashboard::listen`], but goes on without the HTTP server if another process has its port.
pub async fn listen_if_free(dashboard: &Arc<Dashboard>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
    match dashboard.listen(tasks).await {
        Err(error) if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::AddrInUse) => {
            tracing::info!("running without the dashboard, because another process has its port");
            otlp::start(dashboard, tasks).await
        }
        result => result,
    }
}

/// Tells the dashboard which outboxes the process relays. If they are in several databases, the dashboard shares
/// the connections of `store` instead of opening its own, so that the process stays within its connection limit for
/// each server.
pub fn set_outboxes(dashboard: &Dashboard, config: &Arc<Config>, store: &Store) {
    let mut deployment = lock(&dashboard.deployment);
    let store = if has_shards(config) {
        Arc::new(OnceCell::from(store.clone()))
    } else {
        deployment.store_for(config)
    };
    *deployment = Arc::new(Deployment::new(Arc::clone(config), store));
    drop(deployment);
    dashboard.watch_outboxes(&config.outboxes);
}

/// Tells the dashboard that the process relays no outbox, so that the metrics do not wait for a poll of one.
pub fn clear_outboxes(dashboard: &Dashboard) {
    dashboard.watch_outboxes(&[]);
    // A scrape while the process was starting may have set `consign_stalled` for the configured outboxes.
    for outbox in &dashboard.config.outboxes {
        forget_outbox(dashboard, &outbox.name);
    }
}

/// Records why the relay of an outbox has not started, or `None` once it has.
pub fn report_start(dashboard: &Dashboard, outbox: &str, problem: Option<&'static str>) {
    dashboard.health.report(&format!("relay of {outbox}"), problem);
}

/// Removes the metrics and the problems of an outbox that is no longer relayed.
pub fn forget_outbox(dashboard: &Dashboard, outbox: &str) {
    remove_series(&dashboard.registry, "outbox", outbox);
    lock(&dashboard.stuck).remove(outbox);
    dashboard.health.forget_outbox(outbox);
}

/// Returns the activity of each consumer that has started, by its name.
pub fn consumer_activity(dashboard: &Dashboard) -> BTreeMap<String, ConsumerActivity> {
    let activity =
        |name: &str| Some((name.to_owned(), ConsumerActivity::of(&*dashboard.health.observer(name)?)));
    dashboard.config.own_consumers().filter_map(|it| activity(it.consumer.name())).collect()
}

/// Lets the dashboard use the idle connections of `store`. It keeps its own permits, so a slow page delays no relay.
pub fn share_connections(dashboard: &Dashboard, store: &Store) {
    if let Some(home) = consign_store::driver::database::with_own_permits(&store.home, DASHBOARD_CONNECTIONS)
    {
        let mut store = store.clone();
        store.home = home;

        let mut deployment = lock(&dashboard.deployment);
        *deployment =
            Arc::new(Deployment::new(Arc::clone(&deployment.config), Arc::new(OnceCell::from(store))));
    }
}
