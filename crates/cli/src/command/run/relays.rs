//! Runs one relay for each outbox of the config. An outbox that cannot start affects no other, and a reload starts the
//! new outboxes and drains the removed ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::clock::ProcessClock;
use consign::group::RelayGroup;
use consign::metrics::counters;
use consign::partitions::{Partitioned, RelayOutbox};
use consign::relay::RelaySettings;
use consign::reload::{Changes, ReloadTrigger, reload};
use consign::retention::unapplied::UnappliedEvents;
use consign::service::assembly::{Ended, RelaySpec, ServiceSpec, start_service};
use consign::shutdown::{Shutdown, ShutdownTrigger, shutdown};
use consign::wakeup::Wakeup;
use consign_config::parts::service::describe_relay;
use consign_config::parts::store::connect::with_outboxes_of;
use consign_config::parts::store::relayed::{check_relayed, open_relayed};
use consign_config::parts::{Broker, Store};
use consign_config::{Config, OutboxConfig, Sharing};
use consign_core::ports::StoreError;
use consign_dashboard::Dashboard;
use consign_operations::reconcile::continuous::baseline::record_baselines;
use consign_operations::reconcile::continuous::unapplied_events;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::shared_tasks::SharedTasks;
use crate::reload::Reloads;

/// The delay before an outbox that cannot start is checked again doubles within these bounds.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(4);
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The relays of a process. Dropping this starts to drain them.
pub struct Relays<'b> {
    broker: &'b Broker,
    dashboard: Arc<Dashboard>,
    clock: ProcessClock,
    group: Arc<RelayGroup>,
    unapplied: Arc<UnappliedEvents>,
    config: Arc<Config>,
    store: Store,
    /// The relays of the config's outboxes, by name.
    handles: BTreeMap<String, RelayControl>,
    /// Each task returns the name of its outbox. A removed outbox stays here until it has drained.
    tasks: JoinSet<anyhow::Result<String>>,
    /// The removed outboxes that have not drained yet.
    removed: BTreeMap<String, RelayOutbox>,
    shared: Option<SharedTasks>,
}

/// Controls the relay of one outbox. Dropping it starts to drain the relay.
pub struct RelayControl {
    pub outbox: RelayOutbox,
    pub wakeup: Wakeup,
    reload: ReloadTrigger,
    _shutdown: ShutdownTrigger,
}

impl<'b> Relays<'b> {
    /// Starts the relays. The outbox `checked` has passed its check already.
    pub fn start(
        config: &Arc<Config>,
        store: Store,
        checked: &(String, RelayOutbox),
        broker: &'b Broker,
        dashboard: &Arc<Dashboard>,
        clock: ProcessClock,
    ) -> anyhow::Result<Self> {
        let mut relays = Self {
            broker,
            dashboard: Arc::clone(dashboard),
            clock,
            group: Arc::default(),
            unapplied: Arc::new(unapplied_events(config, &store.home)),
            config: Arc::clone(config),
            store,
            handles: BTreeMap::new(),
            tasks: JoinSet::new(),
            removed: BTreeMap::new(),
            shared: None,
        };
        relays.start_missing(Some(checked))?;
        Ok(relays)
    }

    /// Applies each reloaded config until `stop`, and then waits until all relays have drained.
    pub async fn run(mut self, mut reloads: Reloads, mut stop: Shutdown) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                () = stop.requested() => break,
                Ok(()) = reloads.changed() => {
                    let config = reloads.borrow_and_update().clone();
                    self.reload(config).await?;
                }
                Some(ended) = self.tasks.join_next() => {
                    let name = ended.context("a relay panicked")??;
                    // An outbox whose config has changed already has a new relay, and must keep its metrics.
                    let removed = self.removed.remove(&name).filter(|_| !self.handles.contains_key(&name));
                    if let Some(outbox) = removed {
                        self.dashboard.forget_outbox(&name);
                        tokio::spawn(warn_of_unsent_events(name, outbox));
                    }
                }
            }
        }
        self.handles.clear();
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a relay panicked")??;
        }
        self.stop_shared_tasks().await
    }

    /// `config` is the last one that was accepted, if any.
    async fn reload(&mut self, config: Option<Config>) -> anyhow::Result<()> {
        // The tables may have been migrated, even if the config was rejected.
        self.handles.values().for_each(|handle| handle.outbox.look_again());
        let Some(config) = config.map(Arc::new) else { return Ok(()) };
        if config.written == self.config.written {
            return Ok(());
        }

        let kept = self.config.written.outboxes_shared_with(&config.written);
        self.stop_shared_tasks().await?;
        match with_outboxes_of(&self.store, &config, &kept).await {
            Ok(store) => {
                // Verification must note what a new outbox has already sent, before its relay starts.
                if kept.len() < config.outboxes.len() {
                    record_baselines(&config, &store).await;
                }
                self.store = store;
                self.config = config;
                self.drain_others(&kept);
                for (name, handle) in &self.handles {
                    let routes = self.config.routes.of_outbox(name);
                    handle.reload.give(Changes { settings: settings(&self.config), routes });
                }
            }
            Err(error) => tracing::error!(
                error = %format_args!("{error:#}"),
                "cannot open the database of a new outbox; the relays keep the old config"
            ),
        }

        self.start_missing(None)
    }

    /// Starts to drain the relays that are not in `kept`, by dropping their handles.
    fn drain_others(&mut self, kept: &BTreeSet<String>) {
        for (name, handle) in self.handles.extract_if(.., |name, _| !kept.contains(name)) {
            self.removed.insert(name, handle.outbox);
        }
    }

    /// Starts a relay for each outbox that has none, and the tasks that all relays share.
    fn start_missing(&mut self, checked: Option<&(String, RelayOutbox)>) -> anyhow::Result<()> {
        let config = Arc::clone(&self.config);
        let sharing = Sharing::of(&config);
        self.group.configure(sharing.names_outboxes, sharing.held_bytes);
        self.dashboard.set_outboxes(&config, &self.store);
        let mut starting = Vec::new();
        for outbox in &config.outboxes {
            if !self.handles.contains_key(&outbox.name) {
                let checked =
                    checked.filter(|(name, _)| *name == outbox.name).map(|(_, opened)| opened.clone());
                starting.push(self.prepare(outbox, checked)?);
            }
        }
        // The wake-up address is bound before the first claim, so that a failure leaves no rows leased.
        self.shared = Some(SharedTasks::start(&config, &self.store, &self.handles, &self.dashboard)?);
        for relay in starting {
            self.tasks.spawn(relay.run());
        }
        Ok(())
    }

    /// Builds the relay of one outbox and stores its handle. The caller spawns it.
    fn prepare(
        &mut self,
        outbox: &OutboxConfig,
        checked: Option<RelayOutbox>,
    ) -> anyhow::Result<UnstartedRelay> {
        let Self { config, store, .. } = self;
        let is_checked = checked.is_some();
        let opened = checked.map_or_else(|| open_relayed(store, config, outbox), Ok)?;
        let mut spec = describe_relay(self.broker, config, store, outbox, opened.clone());
        spec.group = Arc::clone(&self.group);
        spec.unapplied = Some(Arc::clone(&self.unapplied));
        spec.options.settings = settings(config);
        // Shared tasks do these.
        spec.options.purges_attempts = false;
        spec.listen_channel = None;
        let (reload, changes) = reload();
        spec.reload = changes;
        let (trigger, stop) = shutdown();
        let handle = RelayControl { outbox: opened, wakeup: spec.wakeup.clone(), reload, _shutdown: trigger };
        self.handles.insert(outbox.name.clone(), handle);
        self.dashboard.report_start(&outbox.name, (!is_checked).then_some("is starting"));
        Ok(UnstartedRelay {
            spec,
            is_checked,
            outbox: outbox.clone(),
            config: Arc::clone(config),
            dashboard: Arc::clone(&self.dashboard),
            clock: self.clock,
            stop,
        })
    }

    async fn stop_shared_tasks(&mut self) -> anyhow::Result<()> {
        match self.shared.take() {
            Some(shared) => shared.stop().await,
            None => Ok(()),
        }
    }
}

/// No command of this config shows the events of a removed outbox, so the log must.
async fn warn_of_unsent_events(name: String, outbox: RelayOutbox) {
    const COUNTED_MAX: u32 = 100_000;
    let counting = async {
        let unsent = outbox.table().unsent().await?;
        let source = if let RelayOutbox::Exclusive(led) = &outbox { led.source_outbox() } else { None };
        let waiting = match source {
            Some(source) => source.intake().status(COUNTED_MAX).await?.waiting,
            None => 0,
        };
        Ok::<_, StoreError>(unsent.new + unsent.sending + unsent.dead + waiting)
    };
    match counting.await {
        Ok(0) => {}
        Ok(events) => tracing::warn!(
            outbox = name,
            events,
            "the outbox was removed from the config, but has unsent events; they stay in its table until you add it again"
        ),
        Err(error) => {
            tracing::info!(outbox = name, %error, "cannot count the unsent events of the removed outbox");
        }
    }
}

/// Returns the settings of each relay's engine.
fn settings(config: &Config) -> RelaySettings {
    let mut settings = config.relay.settings.clone();
    settings.poll_max = Sharing::of(config).own_poll_max.unwrap_or(settings.poll_max);
    settings
}

/// A relay that has not started yet.
struct UnstartedRelay {
    spec: RelaySpec,
    is_checked: bool,
    outbox: OutboxConfig,
    config: Arc<Config>,
    dashboard: Arc<Dashboard>,
    clock: ProcessClock,
    stop: Shutdown,
}

impl UnstartedRelay {
    /// Runs the relay until it has drained, and returns the name of its outbox.
    async fn run(mut self) -> anyhow::Result<String> {
        let mut stop = self.stop.clone();
        if !self.is_checked {
            self.spec.outbox = tokio::select! {
                checked = Box::pin(check_until_usable(&self.config, &self.outbox, &self.spec.outbox, &self.dashboard)) => checked,
                () = stop.requested() => return Ok(self.outbox.name),
            };
        }
        let mut spec = ServiceSpec::new(self.clock, self.dashboard);
        spec.relays.push(self.spec);
        let mut service = start_service(spec, self.stop).await?;
        while let Some(ended) = service.join_next_in_order().await {
            if let Ended::Relay(outbox, totals) = ended? {
                tracing::info!(outbox, totals = counters(&totals), "relay drained");
            }
        }
        Ok(self.outbox.name)
    }
}

async fn check_until_usable(
    config: &Config,
    outbox: &OutboxConfig,
    opened: &RelayOutbox,
    dashboard: &Dashboard,
) -> RelayOutbox {
    let name = &outbox.name;
    let mut delay = RETRY_MIN;
    let mut last_logged = None::<Instant>;

    loop {
        match check_relayed(config, outbox, opened.clone()).await {
            Ok(checked) => {
                if last_logged.is_some() {
                    tracing::info!(outbox = name, "the outbox is available");
                }
                dashboard.report_start(name, None);
                return checked;
            }
            Err(error) if last_logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) => {
                last_logged = Some(Instant::now());
                let is_unavailable = consign::opening::is_unavailable(&*error);
                let reason = if is_unavailable {
                    "cannot start while its database is unavailable"
                } else {
                    "cannot start; run `consign doctor`"
                };
                dashboard.report_start(name, Some(reason));
                if is_unavailable {
                    tracing::warn!(
                        outbox = name, %error,
                        "the outbox's database is unavailable; its events will wait while the other outboxes are \
                         relayed"
                    );
                } else {
                    tracing::error!(
                        outbox = name, %error,
                        "the outbox cannot be relayed, and is checked again until it can; the other outboxes are not \
                         affected"
                    );
                }
            }
            Err(_) => {}
        }

        opened.look_again();
        sleep(delay).await;
        delay = (2 * delay).min(RETRY_MAX);
    }
}
