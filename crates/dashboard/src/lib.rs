//! The HTTP interface of a running process: metrics, health checks and the web dashboard.
//!
//! - State: [`health`] tracks liveness and readiness, [`sampler`] polls databases and brokers so that scrapes
//!   are served from memory, `board` combines the metrics of all processes, and `history` stores them for charts.
//!   `monitor` feeds the metrics and the health checks from the process's relays and consumers, and `stalled` exports
//!   their health as a gauge. `logins` tests a new relay's credentials, and `external` polls external consumers.
//!   `availability` decides whether a database is up, and `pauses` exports operators' pauses. `process` follows
//!   the relays that start and stop.
//! - HTTP: `server` accepts requests, `access` authenticates them, `pages` renders HTML, and `otlp` exports
//!   telemetry. [`client`] sends its requests, and those of `consign health`. [`local_token`] signs users in if the
//!   config names no tokens, and `sign_outs` remembers the ended sessions.
//! - Background work: `schedule` runs reconciliation, `verification` checks new events, and
//!   `bulk` requeues dead letters in steps.
//!
//! This file has [`Dashboard`], the state that those modules share. A long-running command creates one even without
//! `[dashboard]`. It then calls [`Dashboard::listen`], starts the samplers, calls [`Dashboard::join_others`], and
//! ends with [`Dashboard::leave`].
//!
//! The *home* database is that of `[store]`, and a *shard* is another database that holds an outbox. A *place* is a
//! database or broker, by its name in the health checks: `store`, `outbox.NAME` or `destination.NAME`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consign::metrics::Registry;
use consign::metrics::catalog::{BUILD_INFO, STORE_UP};
use consign::shutdown::Shutdown;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::servers::DASHBOARD_CONNECTIONS;
use consign_config::parts::{self, Reach, Store};
use consign_config::{Config, OutboxConfig};
use consign_operations::places::Places;
use consign_operations::reconcile::continuous::report::VerificationReport;
use consign_operations::stuck::Groups;
use consign_store::Database;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

mod access;
mod availability;
mod board;
mod bulk;
pub mod client;
pub mod external;
pub mod health;
mod history;
pub mod local_token;
pub mod logins;
mod monitor;
mod otlp;
mod pages;
mod pauses;
mod process;
mod reply;
pub mod sampler;
mod schedule;
mod server;
mod sign_outs;
mod stalled;
mod verification;

use availability::Availability;
use board::Board;
use health::Health;
use history::ChartHistory;
use schedule::ReconcileSchedule;
pub use server::listen as bind;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The name under which the database of `[store]` is reported.
const HOME: &str = "store";
/// The name of the inbox's sampler. Every other sampler has the name of its database or broker.
const INBOX: &str = "inbox";
/// Timeout for each of the final reports at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The role of this process, which decides the tables that it monitors. It is unrelated to the parts in [`health`].
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// The subcommand: `run`, `relay`, `consume` or `dashboard`.
    pub command: &'static str,
    pub watches_outboxes: bool,
    pub watches_inbox: bool,
}

/// The monitoring state that all tasks of a process share.
pub struct Dashboard {
    pub registry: Registry,
    pub health: Health,
    /// The config with which the process started.
    config: Arc<Config>,
    /// Replaced at each reload. A running request or task keeps the one with which it began.
    deployment: Mutex<Arc<Deployment>>,
    watches_inbox: bool,
    /// Whether the process runs neither relays nor consumers.
    only_observes: bool,
    /// A unique id for this run of the process.
    id: String,
    /// The availability of each database that this process uses.
    stores: Mutex<BTreeMap<String, Availability>>,
    /// Whether every database has been polled once.
    is_sampled: AtomicBool,
    /// The unavailable databases and brokers, with the Unix time at which each outage began.
    outages: Mutex<BTreeMap<String, Duration>>,
    /// The stuck events of each outbox, as the sampler last found them.
    stuck: Mutex<BTreeMap<String, Groups>>,
    board: Board,
    sign_outs: Arc<sign_outs::SignOuts>,
    history: ChartHistory,
    schedule: ReconcileSchedule,
    /// The latest result of continuous verification for each consumer.
    verification: Mutex<Vec<VerificationReport>>,
    /// Set if the process exports to an OpenTelemetry collector.
    collector: OnceLock<otlp::Exporter>,
}

/// The most recently loaded config, with the dashboard's connections to its databases.
struct Deployment {
    config: Arc<Config>,
    store: Arc<OnceCell<Store>>,
    /// Connections for traces, cached once all of them could be opened.
    places: Mutex<Option<Arc<Places>>>,
}

impl Deployment {
    fn new(config: Arc<Config>, store: Arc<OnceCell<Store>>) -> Self {
        Self { config, store, places: Mutex::default() }
    }

    /// Returns the connections, opening them on first use. They are separate from those of relays and consumers, unless
    /// [`internal::share_connections`] or [`internal::set_outboxes`] has supplied them.
    async fn store(&self) -> anyhow::Result<&Store> {
        let open = || async {
            let mut config = Config::clone(&self.config);
            config.store.connections = DASHBOARD_CONNECTIONS;
            parts::open_store_to(&config, Reach::Nothing).await
        };
        Box::pin(self.store.get_or_try_init(open)).await
    }

    /// Returns the connections to use with the reloaded `config`. If either config has shards, the set of databases
    /// may have changed, so the result is an empty cell that is opened on first use.
    fn store_for(&self, config: &Config) -> Arc<OnceCell<Store>> {
        if has_shards(&self.config) || has_shards(config) { Arc::default() } else { Arc::clone(&self.store) }
    }
}

impl Dashboard {
    pub fn new(config: &Arc<Config>, part: Part, shutdown: Shutdown) -> Self {
        let registry = Registry::default();
        registry.gauge(BUILD_INFO, &[("version", VERSION)]).set(Some(1.0));
        external::mark_consumers(config, &registry);
        let home = part.watches_inbox.then(|| {
            let mut home = Availability::new(registry.gauge(STORE_UP, &[("store", HOME)]));
            home.set_samplers([INBOX]);
            (HOME.to_owned(), home)
        });

        let dashboard = Self {
            stores: Mutex::new(home.into_iter().collect()),
            is_sampled: false.into(),
            registry,
            health: Health::new(shutdown),
            config: Arc::clone(config),
            deployment: Mutex::new(Arc::new(Deployment::new(Arc::clone(config), Arc::default()))),
            watches_inbox: part.watches_inbox,
            only_observes: part.command == "dashboard",
            id: uuid::Uuid::new_v4().to_string(),
            outages: Mutex::default(),
            stuck: Mutex::default(),
            board: Board::new(&process_name(), part.command),
            sign_outs: Arc::default(),
            history: ChartHistory::default(),
            schedule: ReconcileSchedule::default(),
            verification: Mutex::default(),
            collector: OnceLock::new(),
        };
        if part.watches_outboxes {
            dashboard.watch_outboxes(&config.outboxes);
        }
        dashboard
    }

    /// Tracks the availability of the databases of `outboxes`. A database that neither they nor the inbox use any
    /// longer loses its gauge, its outage and its readiness problem.
    fn watch_outboxes(&self, outboxes: &[OutboxConfig]) {
        let outboxes: BTreeMap<_, _> = outboxes.iter().map(|it| (it.name.clone(), store_of(it))).collect();
        let mut stores = lock(&self.stores);
        for store in outboxes.values() {
            let gauge = || self.registry.gauge(STORE_UP, &[("store", store)]);
            stores.entry(store.clone()).or_insert_with(|| Availability::new(gauge()));
        }
        for (store, availability) in stores.iter_mut() {
            let of_inbox = (store == HOME && self.watches_inbox).then_some(INBOX);
            let of_outboxes = outboxes.values().any(|it| it == store).then_some(store.as_str());
            availability.set_samplers(of_inbox.into_iter().chain(of_outboxes));
        }
        for (store, _) in stores.extract_if(.., |_, it| !it.has_samplers()) {
            self.registry.remove("store", &store);
            lock(&self.outages).remove(&store);
            self.health.report(&store, None);
        }
        self.health.set_outboxes(outboxes, self.watches_inbox.then_some(HOME));
    }

    /// Starts the HTTP server and the OTLP exporter, if configured. Fails if either address is unusable.
    pub async fn listen(self: &Arc<Self>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
        if let Some(settings) = &self.config.dashboard {
            self.serve_on(server::listen(settings.listen).await?, tasks);
        }
        otlp::start(self, tasks).await
    }

    /// Starts only the OTLP exporter, if configured.
    pub async fn start_exporter(self: &Arc<Self>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
        otlp::start(self, tasks).await
    }

    /// Starts the HTTP server on a listener that is already bound, if the config has a `[dashboard]`.
    pub fn serve_on(self: &Arc<Self>, listener: tokio::net::TcpListener, tasks: &mut JoinSet<()>) {
        if let Some(settings) = &self.config.dashboard {
            tasks.spawn(server::accept_connections(
                listener,
                pages::Site::new(Arc::clone(self), settings.clone()),
            ));
            tasks.spawn(board::count(Arc::clone(self)));
        }
    }

    /// Stores a reloaded config, for the sampler and the doctor page.
    pub fn reloaded(&self, config: &Config) {
        let mut deployment = lock(&self.deployment);
        let store = deployment.store_for(config);
        *deployment = Arc::new(Deployment::new(Arc::new(config.clone()), store));
    }

    fn deployment(&self) -> Arc<Deployment> {
        Arc::clone(&lock(&self.deployment))
    }

    fn latest_config(&self) -> Arc<Config> {
        Arc::clone(&self.deployment().config)
    }

    /// Returns whether the sampler's results are exposed, over HTTP or OTLP.
    pub fn is_exported(&self) -> bool {
        self.collector.get().is_some() || self.config.dashboard.is_some()
    }

    /// Starts the tasks that coordinate with other processes: sharing metrics and history, and reconciling.
    pub fn join_others(self: &Arc<Self>, tasks: &mut JoinSet<()>) {
        tasks.spawn(history::record_periodically(Arc::clone(self)));
        tasks.spawn(verification::run_continuously(Arc::clone(self)));
        if self.config.dashboard.is_some() {
            tasks.spawn(board::exchange_reports(Arc::clone(self)));
        }
        if self.is_exported() || self.config.reconcile.every.is_some() {
            tasks.spawn(schedule::run_periodically(Arc::clone(self)));
        }
    }

    /// Deregisters this process and flushes history and telemetry. If that fails, the registration soon expires.
    pub async fn leave(&self) {
        let reports = futures_util::future::join(board::deregister_process(self), history::flush(self));
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, reports).await;
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, otlp::flush(self)).await;
    }

    /// Reports an outage of every database. It is for a process that cannot connect at its start, and so has no
    /// samplers yet.
    pub fn mark_stores_unavailable(&self) {
        for (store, availability) in lock(&self.stores).iter_mut() {
            availability.record_outage();
            self.report_availability(store, false);
        }
    }

    /// Returns whether every database has been polled once. Until then, the metrics are incomplete.
    fn is_sampled(&self) -> bool {
        // A database that a reload adds must not interrupt the metrics of the others.
        let is_complete = lock(&self.stores).values().all(Availability::is_known);
        self.is_sampled.fetch_or(is_complete, Ordering::Relaxed) || is_complete
    }

    /// Records whether the database or broker `place` answered the polls of one sampler.
    fn record_poll(&self, place: &str, sampler: &str, answered: bool) {
        // The lock keeps the reports of two samplers in their order.
        let mut stores = lock(&self.stores);
        // A broker is not in `stores`. It has only one sampler, whose answer decides.
        let is_available = stores.get_mut(place).map_or(Some(answered), |it| it.record(sampler, answered));
        if let Some(is_available) = is_available {
            self.report_availability(place, is_available);
        }
        drop(stores);
    }

    /// Updates the readiness and the outages.
    fn report_availability(&self, place: &str, is_available: bool) {
        // A broker that only external consumers read is polled just for their metrics.
        let is_needed = place
            .strip_prefix("destination.")
            .is_none_or(|broker| self.config.own_consumers().any(|it| it.source.as_str() == broker));
        self.health.report(place, (is_needed && !is_available).then_some("is unavailable"));
        if is_available {
            lock(&self.outages).remove(place);
        } else {
            lock(&self.outages).entry(place.to_owned()).or_insert_with(unix_time);
        }
    }

    /// Returns the database of `[store]`.
    async fn home(&self) -> anyhow::Result<Database> {
        Ok(self.deployment().store().await?.home.clone())
    }
}

/// Returns `host[pid]`, which is all that distinguishes processes with the same config.
fn process_name() -> String {
    #[cfg(unix)]
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    #[cfg(windows)]
    let host = std::env::var("COMPUTERNAME").unwrap_or_default();
    format!("{host}[{}]", std::process::id())
}

/// Returns the config's name for the database of an outbox.
fn store_of(outbox: &OutboxConfig) -> String {
    if outbox.database.is_some() { format!("outbox.{}", outbox.name) } else { HOME.to_owned() }
}

#[expect(
    clippy::disallowed_methods,
    reason = "pages, cookies and telemetry need the wall clock; it never affects the handling of an event"
)]
fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Converts a count to the value of a gauge.
#[expect(clippy::cast_precision_loss, reason = "counts stay below 2^53")]
const fn real(count: u64) -> f64 {
    count as f64
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
