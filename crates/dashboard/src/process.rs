//! Keeps the [`Dashboard`] of a process up to date while its relays start, stop and reload.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use consign::metrics::consumed::ConsumerActivity;
use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::servers::DASHBOARD_CONNECTIONS;
use consign_store::driver::database::with_own_permits;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use crate::{Dashboard, Deployment, lock, otlp};

impl Dashboard {
    /// Like [`Self::listen`], but goes on without the HTTP server if another process has its port.
    pub async fn listen_if_free(self: &Arc<Self>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
        match self.listen(tasks).await {
            Err(error) if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::AddrInUse) => {
                tracing::info!("running without the dashboard, because another process has its port");
                otlp::start(self, tasks).await
            }
            result => result,
        }
    }

    /// Records which outboxes the process relays. If they are in several databases, the dashboard shares
    /// the connections of `store` instead of opening its own, so that the process stays within its connection limit for
    /// each server.
    pub fn set_outboxes(&self, config: &Arc<Config>, store: &Store) {
        let mut deployment = lock(&self.deployment);
        let store = if has_shards(config) {
            Arc::new(OnceCell::from(store.clone()))
        } else {
            deployment.store_for(config)
        };
        *deployment = Arc::new(Deployment::new(Arc::clone(config), store));
        drop(deployment);
        self.watch_outboxes(&config.outboxes);
    }

    /// Records that the process relays no outbox, so that the metrics do not wait for a poll of one.
    pub fn clear_outboxes(&self) {
        self.watch_outboxes(&[]);
        // A scrape while the process was starting may have set `consign_stalled` for the configured outboxes.
        for outbox in &self.config.outboxes {
            self.forget_outbox(&outbox.name);
        }
    }

    /// Records why the relay of an outbox has not started, or `None` once it has.
    pub fn report_start(&self, outbox: &str, problem: Option<&'static str>) {
        self.health.report(&format!("relay of {outbox}"), problem);
    }

    /// Removes the metrics and the problems of an outbox that is no longer relayed.
    pub fn forget_outbox(&self, outbox: &str) {
        self.registry.remove("outbox", outbox);
        lock(&self.stuck).remove(outbox);
        self.health.forget_outbox(outbox);
    }

    /// Returns the activity of each consumer that has started, by its name.
    pub fn consumer_activity(&self) -> BTreeMap<String, ConsumerActivity> {
        let activity = |name: &str| Some((name.to_owned(), self.health.observer(name)?.activity()));
        self.config.own_consumers().filter_map(|it| activity(it.consumer.name())).collect()
    }

    /// Lets the dashboard use the idle connections of `store`. It keeps its own permits, so a slow page delays no relay.
    pub fn share_connections(&self, store: &Store) {
        if let Some(home) = with_own_permits(&store.home, DASHBOARD_CONNECTIONS) {
            let mut store = store.clone();
            store.home = home;

            let mut deployment = lock(&self.deployment);
            *deployment =
                Arc::new(Deployment::new(Arc::clone(&deployment.config), Arc::new(OnceCell::from(store))));
        }
    }
}
