//! The background tasks that serve several relays. They are replaced whenever a reload changes the config.
//!
//! They receive wake-ups and PostgreSQL notifications, poll idle outboxes, purge the attempt log, spread the
//! leaderships over the processes, and sample metrics. Sharing them saves connections and queries in a process with
//! many outboxes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::group::leaders::{LedOutbox, share_leaderships};
use consign::partitions::RelayOutbox;
use consign::retention::RetentionPeriods;
use consign::retention::reported::ReportedPurge;
use consign::service::StartError;
use consign::shutdown::{Shutdown, ShutdownTrigger, shutdown};
use consign::wakeup::{self, Wakeup};
use consign_config::Sharing;
use consign_config::parts::Store;
use consign_config::parts::store::outboxes_by_database;
use consign_config::parts::store::servers::login_key;
use consign_config::{Config, OutboxConfig};
use consign_dashboard::{Dashboard, sampler};
use consign_store::Database;
use consign_store::outbox::relay::idle::{WatchedTable, watch_idle_tables};
use tokio::task::JoinSet;

use super::ProcessRole;
use super::relays::RelayControl;

/// How often the outboxes of one database are polled together.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// The interval is at least this long for each database, which bounds the queries of a process.
const WATCH_INTERVAL_PER_DATABASE: Duration = Duration::from_millis(5);

pub struct SharedTasks {
    trigger: ShutdownTrigger,
    stop: Shutdown,
    /// The tasks that end at `stop`.
    tasks: JoinSet<()>,
    /// The tasks that only read or announce, and are aborted.
    readers: JoinSet<()>,
}

impl SharedTasks {
    /// Fails if the wake-up address cannot be opened.
    pub fn start(
        config: &Config,
        store: &Store,
        handles: &BTreeMap<String, RelayControl>,
        dashboard: &Arc<Dashboard>,
    ) -> anyhow::Result<Self> {
        let (trigger, stop) = shutdown();
        let mut shared = Self { trigger, stop, tasks: JoinSet::new(), readers: JoinSet::new() };
        if let Some(address) = config.relay.wakeup.clone() {
            let wakeups = handles.iter().map(|(name, handle)| (name.clone(), handle.wakeup.clone()));
            let listening = wakeup::listen(address, wakeups.collect(), shared.stop.clone());
            shared.tasks.spawn(listening.map_err(|error| StartError::Wakeup(error.to_string()))?);
        }

        let databases = outboxes_by_database(store, config);
        let interval = (WATCH_INTERVAL_PER_DATABASE * u32::try_from(databases.len())?)
            .max(WATCH_INTERVAL)
            .max(config.relay.settings.poll_min);
        let polls_together = Sharing::of(config).own_poll_max.is_some();

        // For each login, the database to listen on and the wake-ups that its notifications trigger. Databases that
        // differ only in their schema have the same login, and get the same notifications.
        let mut listeners = BTreeMap::new();
        for (database, outboxes) in databases {
            let relays: Vec<&RelayControl> = outboxes.iter().map(|outbox| &handles[&outbox.name]).collect();
            shared.purge_attempts(config, store, outboxes[0], relays[0]);
            let key = login_key(outboxes[0].database.as_ref().unwrap_or(&config.store.database));
            let (_, wakeups) = listeners.entry(key).or_insert((database, Vec::new()));
            if polls_together {
                wakeups.push(shared.poll_together(&relays, interval));
            } else {
                wakeups.extend(relays.iter().map(|handle| handle.wakeup.clone()));
            }
        }

        if let Some(channel) = config.relay.listen_channel.clone() {
            for (database, wakeups) in listeners.into_values() {
                shared.readers.spawn(listen(database, channel.clone(), wakeups));
            }
        }

        shared.share_leaderships(store, handles);
        if super::needs_samples(dashboard) {
            let opened = |outbox: &OutboxConfig| (outbox.name.clone(), handles[&outbox.name].outbox.clone());
            let outboxes: Vec<_> = config.outboxes.iter().map(opened).collect();
            dashboard.follow_pauses(store, ProcessRole::Relay.part(config), &mut shared.readers);
            sampler::poll_stores(config, &outboxes, None, dashboard, &mut shared.readers);
        }
        Ok(shared)
    }

    pub async fn stop(mut self) -> anyhow::Result<()> {
        self.trigger.request();
        self.readers.shutdown().await;
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a background task of the relays panicked")?;
        }
        Ok(())
    }

    /// Spawns the purge of a database's attempt log. Its outboxes share that log, so any of them can be passed.
    fn purge_attempts(
        &mut self,
        config: &Config,
        store: &Store,
        outbox: &OutboxConfig,
        handle: &RelayControl,
    ) {
        let purge = ReportedPurge {
            name: outbox.name.clone(),
            table: handle.outbox.table().clone(),
            periods: RetentionPeriods { sent: None, attempts: Some(config.attempts.retention) },
            unapplied: None,
            home: store.home.clone(),
            is_shard: outbox.database.is_some(),
        };
        self.tasks.spawn(purge.run(self.stop.clone()));
    }

    /// Spawns a task that polls the outboxes of one database together, and wakes the relays that have work. Waking
    /// the returned [`Wakeup`] makes the task poll at once.
    fn poll_together(&mut self, handles: &[&RelayControl], interval: Duration) -> Wakeup {
        let watched = |RelayControl { outbox, wakeup, .. }: &&RelayControl| {
            let wakeup = wakeup.clone();
            let source = if let RelayOutbox::Exclusive(led) = outbox { led.source_outbox() } else { None };
            WatchedTable::new(outbox.table(), source, move || wakeup.wake())
        };
        let tables: Vec<WatchedTable> = handles.iter().map(watched).collect();
        let notified = Wakeup::default();
        let result = notified.clone();
        self.readers
            .spawn(async move { match watch_idle_tables(&tables, interval, || notified.woken()).await {} });
        result
    }

    fn share_leaderships(&mut self, store: &Store, handles: &BTreeMap<String, RelayControl>) {
        let led = handles.iter().filter_map(|(name, RelayControl { outbox, wakeup, .. })| {
            let RelayOutbox::Exclusive(outbox) = outbox else { return None };
            Some(LedOutbox { name: name.clone(), outbox: outbox.clone(), wakeup: wakeup.clone() })
        });
        let led: Vec<LedOutbox> = led.collect();
        if led.len() > 1 {
            let home = store.home.clone();
            self.readers.spawn(async move { match share_leaderships(&home, &led).await {} });
        }
    }
}

/// Passes each notification on `channel` to all of `wakeups`.
async fn listen(database: Database, channel: String, wakeups: Vec<Wakeup>) {
    if let Database::Postgres(database) = database {
        match database.listen(&channel, || wakeups.iter().for_each(Wakeup::wake)).await {}
    }
}
