//! The HTTP interface of a running process: metrics, health checks and the web dashboard.
//!
//! - State: [`health`] tracks liveness and readiness, [`sampler`] polls databases and brokers so that scrapes
//!   are served from memory, `board` combines the metrics of all processes, and `history` stores them for charts.
//!   `monitor` feeds the metrics and the health checks from the process's relays and consumers.
//! - HTTP: `server` accepts requests, `access` authenticates them, `pages` renders HTML, and `otlp` exports
//!   telemetry.
//! - Background work: `schedule` runs reconciliation, and `bulk` requeues dead letters in steps.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consign::metrics::catalog::{BUILD_INFO, STORE_UP};
use consign::metrics::{Gauge, Registry};
use consign::shutdown::Shutdown;
use consign_config::parts::{self, Reach, Store};
use consign_config::{Config, OutboxConfig};
use consign_operations::stuck::Groups;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

mod access;
mod board;
mod bulk;
pub mod health;
mod history;
mod monitor;
mod otlp;
mod pages;
mod pauses;
mod reply;
pub mod sampler;
mod schedule;
mod server;

use board::Board;
use health::Health;
use history::History;
use schedule::Schedule;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The name under which the database of `[store]` is reported.
const HOME: &str = "store";
/// Size of the dashboard's pool per database, which is separate from the pools of relays and consumers.
const CONNECTIONS: u32 = 2;
/// Timeout for each of the final reports at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The role of this process.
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
    config: Arc<Config>,
    /// The most recently loaded config, whose routes determine which events are unrouted.
    latest: Mutex<Arc<Config>>,
    watches_inbox: bool,
    /// A unique id for this run of the process.
    id: String,
    /// The availability gauge of each database that this process uses.
    stores: BTreeMap<String, Arc<Gauge>>,
    /// The unavailable databases and brokers, with the Unix time at which each outage began.
    outages: Mutex<BTreeMap<String, Duration>>,
    /// For each database, the error of one of the sampler's queries that fail although it is available.
    failed_polls: Mutex<BTreeMap<String, Option<String>>>,
    /// The stuck events of each outbox, as the sampler last found them.
    stuck: Mutex<BTreeMap<String, Groups>>,
    store: OnceCell<Store>,
    board: Board,
    history: History,
    schedule: Schedule,
    collector: OnceLock<otlp::Exporter>,
}

impl Dashboard {
    pub fn new(config: &Arc<Config>, part: Part, shutdown: Shutdown) -> Self {
        let registry = Registry::default();
        registry.gauge(BUILD_INFO, &[("version", VERSION)]).set(Some(1.0));
        let relayed = config.outboxes.iter().filter(|_| part.watches_outboxes).map(store_of);
        let stores = relayed.chain(part.watches_inbox.then(|| HOME.to_owned()));
        let stores = stores.map(|store| {
            let up = registry.gauge(STORE_UP, &[("store", &store)]);
            (store, up)
        });
        Self {
            stores: stores.collect(),
            registry,
            health: Health::new(shutdown),
            config: Arc::clone(config),
            latest: Mutex::new(Arc::clone(config)),
            watches_inbox: part.watches_inbox,
            id: uuid::Uuid::new_v4().to_string(),
            outages: Mutex::default(),
            failed_polls: Mutex::default(),
            stuck: Mutex::default(),
            store: OnceCell::new(),
            board: Board::new(&process_name(), part.command),
            history: History::default(),
            schedule: Schedule::default(),
            collector: OnceLock::new(),
        }
    }

    /// Starts the HTTP server and the OTLP exporter, if configured. Fails if either address is unusable.
    pub async fn listen(self: &Arc<Self>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
        if let Some(settings) = &self.config.dashboard {
            self.serve_on(server::listen(settings.listen).await?, tasks);
        }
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
        *lock(&self.latest) = Arc::new(config.clone());
    }

    fn latest_config(&self) -> Arc<Config> {
        Arc::clone(&lock(&self.latest))
    }

    /// Returns whether the sampler's results are exposed, over HTTP or OTLP.
    pub fn is_exported(&self) -> bool {
        self.collector.get().is_some() || self.config.dashboard.is_some()
    }

    /// Starts the tasks that coordinate with other processes: sharing metrics and history, and reconciling.
    pub fn join_others(self: &Arc<Self>, tasks: &mut JoinSet<()>) {
        tasks.spawn(history::record_periodically(Arc::clone(self)));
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

    pub fn mark_stores_unavailable(&self) {
        self.stores.keys().for_each(|store| self.set_available(store, false));
    }

    /// Returns whether every database has been polled once. Until then, the metrics are incomplete.
    fn is_sampled(&self) -> bool {
        self.stores.values().all(|up| up.get().is_some())
    }

    /// Records whether the database or broker `place` answered, in its gauge, the readiness and the outages.
    fn set_available(&self, place: &str, answered: bool) {
        self.stores.get(place).iter().for_each(|up| up.set(Some(f64::from(answered))));
        self.health.report(place, (!answered).then_some("is unavailable"));
        if answered {
            lock(&self.outages).remove(place);
        } else {
            lock(&self.outages).entry(place.to_owned()).or_insert_with(unix_time);
        }
    }

    /// Returns the dashboard's own database connections, opening them on first use.
    async fn store(&self) -> anyhow::Result<&Store> {
        let open = || async {
            let mut config = Config::clone(&self.config);
            config.store.connections = CONNECTIONS;
            parts::open_store_to(&config, Reach::Nothing).await
        };
        Box::pin(self.store.get_or_try_init(open)).await
    }
}

/// Returns `host[pid]`, which is all that distinguishes processes with the same config.
fn process_name() -> String {
    format!("{}[{}]", rustix::system::uname().nodename().to_string_lossy(), std::process::id())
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

#[expect(clippy::cast_precision_loss, reason = "counts stay below 2^53")]
const fn real(count: u64) -> f64 {
    count as f64
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
