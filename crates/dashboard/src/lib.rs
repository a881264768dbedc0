//! What a running process tells over HTTP: metrics and health from memory, and pages on which people look and decide.
//!
//! - *What is known*: [`health`]; [`sampler`], which asks databases and brokers so that nobody who asks the process does; `board`,
//!   the numbers of all processes.
//! - *Who asks*: `server` takes requests, `access` says whose they are, `pages` answers people, `otlp` tells a collector.
//! - *What goes on beside*: `schedule` reconciles, `bulk` requeues step by step.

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
mod otlp;
mod pages;
mod reply;
pub mod sampler;
mod schedule;
mod server;

use board::Board;
use health::Health;
use schedule::Schedule;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The database of `[store]`.
const HOME: &str = "store";
/// Pages, board and schedule have so many connections to a database, and never those of relays or consumers.
const CONNECTIONS: u32 = 2;
/// How long the end of a process waits for others to be told.
const FAREWELL: Duration = Duration::from_secs(2);

/// What a process is among the others.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// As it was started: `run`, `relay`, `consume` or `dashboard`.
    pub command: &'static str,
    pub watches_outboxes: bool,
    pub watches_inbox: bool,
}

/// What is known, shared by everybody who adds to it.
pub struct Dashboard {
    /// What is counted and measured.
    pub registry: Registry,
    /// What turns, and what is not ready.
    pub health: Health,
    config: Arc<Config>,
    /// The config of the last reload, whose routes decide which events have none.
    latest: Mutex<Arc<Config>>,
    /// This life of this process.
    id: String,
    /// The databases that this process works on, and whether they answer.
    stores: BTreeMap<String, Arc<Gauge>>,
    /// The databases and brokers that do not answer, and the Unix time since which they have not.
    away: Mutex<BTreeMap<String, Duration>>,
    /// The stuck events of each outbox, as the sampler last found them.
    stuck: Mutex<BTreeMap<String, Groups>>,
    store: OnceCell<Store>,
    board: Board,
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
            id: uuid::Uuid::new_v4().to_string(),
            away: Mutex::default(),
            stuck: Mutex::default(),
            store: OnceCell::new(),
            board: Board::new(&process_name(), part.command),
            schedule: Schedule::default(),
            collector: OnceLock::new(),
        }
    }

    /// Begins to answer where the config says, and to tell the collector that the environment names.
    ///
    /// # Errors
    /// The address is taken, or the collector's cannot be used.
    pub async fn listen(self: &Arc<Self>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
        if let Some(settings) = &self.config.dashboard {
            let listener = server::listen(settings.listen).await?;
            tasks.spawn(server::answer(listener, pages::Site::new(Arc::clone(self), settings.clone())));
            tasks.spawn(board::count(Arc::clone(self)));
        }
        otlp::start(self, tasks).await
    }

    /// Takes the config that the process has reloaded.
    pub fn reloaded(&self, config: &Config) {
        *lock(&self.latest) = Arc::new(config.clone());
    }

    fn latest_config(&self) -> Arc<Config> {
        Arc::clone(&lock(&self.latest))
    }

    /// Whether anybody can learn what the sampler finds.
    pub fn is_heard(&self) -> bool {
        self.collector.get().is_some() || self.config.dashboard.is_some()
    }

    /// Begins what processes do together through their database: telling their numbers, and reconciling in turns.
    pub fn join_others(self: &Arc<Self>, tasks: &mut JoinSet<()>) {
        if self.config.dashboard.is_some() {
            tasks.spawn(board::exchange(Arc::clone(self)));
        }
        if self.is_heard() || self.config.reconcile.every.is_some() {
            tasks.spawn(schedule::keep(Arc::clone(self)));
        }
    }

    /// Tells the other processes and the collector of the end. Who is not told finds out a little later.
    pub async fn leave(&self) {
        let _ = tokio::time::timeout(FAREWELL, board::leave(self)).await;
        let _ = tokio::time::timeout(FAREWELL, otlp::flush(self)).await;
    }

    /// No database answers yet.
    pub fn stores_are_away(&self) {
        self.stores.keys().for_each(|store| self.tell_of(store, false));
    }

    /// Whether every database was asked once: before that, half of the numbers would be missing.
    fn is_sampled(&self) -> bool {
        self.stores.values().all(|up| up.get().is_some())
    }

    /// Whether a database or a broker answered.
    fn tell_of(&self, place: &str, answered: bool) {
        self.stores.get(place).iter().for_each(|up| up.set(Some(f64::from(answered))));
        self.health.tell(place, (!answered).then_some("is away"));
        if answered {
            lock(&self.away).remove(place);
        } else {
            lock(&self.away).entry(place.to_owned()).or_insert_with(unix_time);
        }
    }

    /// The databases, on connections of the dashboard's own.
    async fn store(&self) -> anyhow::Result<&Store> {
        let open = || async {
            let mut config = Config::clone(&self.config);
            config.store.connections = CONNECTIONS;
            parts::open_store_to(&config, Reach::Nothing).await
        };
        Box::pin(self.store.get_or_try_init(open)).await
    }
}

/// What people find this process by. Those of one config have everything else in common.
fn process_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}[{}]", host.trim(), std::process::id())
}

/// The database of an outbox, as the config names it.
fn store_of(outbox: &OutboxConfig) -> String {
    if outbox.database.is_some() { format!("outbox.{}", outbox.name) } else { HOME.to_owned() }
}

#[expect(
    clippy::disallowed_methods,
    reason = "people, cookies and collectors need dates; nothing about an event is decided by it"
)]
fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[expect(clippy::cast_precision_loss, reason = "nobody counts beyond 2^53")]
const fn real(count: u64) -> f64 {
    count as f64
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
