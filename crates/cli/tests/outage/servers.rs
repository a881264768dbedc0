//! Gives one test at a time control over the servers, and restores them afterwards even if the test fails.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_testkit::postgres::TestDatabase;
use consign_testkit::servers::services;
use tokio::sync::{Mutex, MutexGuard};
use toml::Table;

use crate::harness::rocketmq::{Cluster, Site};
use crate::harness::{Broker, World};
use crate::inbox::REDIS;
use crate::rocketmq::ROCKETMQ;
use crate::{MYSQL, RABBITMQ};

/// A second RocketMQ proxy, in cluster mode.
pub const FURTHER_PROXY: &str = "rocketmqproxy";

/// A RocketMQ server whose disk flushes time out. It has no message index, does not create groups automatically, and
/// requires authentication.
pub const STRICT_ROCKETMQ: &str = "rocketmqflush";

static EXCLUSIVE: Mutex<()> = Mutex::const_new(());

/// A test's fixture, plus the exclusive right to break the servers.
pub struct Scene<Place = World> {
    // The field order matters: restore the servers, clean up the fixture, then let the next test start.
    _servers: Servers,
    pub place: Place,
    _lock: MutexGuard<'static, ()>,
}

impl Scene<Site> {
    /// Sets up the RocketMQ example, with changes to its config.
    pub async fn over_rocketmq(change: impl FnOnce(&mut Table)) -> Self {
        let (servers, lock) = Servers::acquire(&[MYSQL, ROCKETMQ]).await;
        Self::prepared(Site::changed(change).await, servers, lock)
    }

    /// Sets up the example on [`STRICT_ROCKETMQ`]. That server stays up for later tests, because it takes 30 seconds to
    /// start.
    pub async fn over_strict_rocketmq(change: impl FnOnce(&mut Table)) -> Self {
        let (servers, lock) = Servers::acquire(&[MYSQL, STRICT_ROCKETMQ]).await;
        let strict = |key| setting(STRICT_ROCKETMQ, key);
        let cluster = Cluster { url: strict("URL"), name_server: strict("NAMESRV") };
        Self::prepared(Site::on(&cluster, change).await, servers, lock)
    }

    /// Sets up the example and starts [`FURTHER_PROXY`] for this test only. Also returns that proxy's URL.
    pub async fn behind_two_proxies(change: impl FnOnce(&mut Table)) -> (Self, String) {
        let (servers, lock) = Servers::acquire(&[MYSQL, ROCKETMQ]).await;
        let servers = servers.with_temporary(FURTHER_PROXY);
        (Self::prepared(Site::changed(change).await, servers, lock), setting(FURTHER_PROXY, "URL"))
    }

    fn prepared(place: Site, servers: Servers, lock: MutexGuard<'static, ()>) -> Self {
        place.prepare();
        Self { _servers: servers, place, _lock: lock }
    }
}

impl Scene<TestDatabase> {
    /// Sets up an empty database on PostgreSQL.
    pub async fn on_postgres() -> Self {
        let (servers, lock) = Servers::acquire(&["postgres"]).await;
        Self { _servers: servers, place: TestDatabase::new().await, _lock: lock }
    }
}

impl Scene {
    /// Sets up a migrated database and RabbitMQ 4.
    pub async fn set() -> Self {
        let (servers, lock) = Servers::acquire(&[MYSQL, RABBITMQ, REDIS]).await;
        let world = World::migrated_on(Broker::RabbitMq4).await;
        Self { _servers: servers, place: world, _lock: lock }
    }

    /// Raises a memory alarm, which makes the broker block publishers.
    pub fn alarm(&self) {
        ALARMED.store(true, Ordering::Relaxed);
        self.control(&["ctl", RABBITMQ, "set_vm_memory_high_watermark", "0.0000001"]);
    }

    /// Ends the memory alarm.
    pub fn calm(&self) {
        self.control(&CLEAR_ALARM);
    }

    /// Retries a purchase until it is committed. After an error, it first checks whether the commit succeeded anyway.
    pub async fn buy(&self, order: u32) {
        const PAUSE: Duration = Duration::from_millis(50);
        while self.place.purchase(order).await.is_err() {
            let bought = "SELECT COUNT(*) FROM purchase_order WHERE id = ?";
            let found: i64 = loop {
                match sqlx::query_scalar(bought).bind(order).fetch_one(&self.place.pool).await {
                    Ok(found) => break found,
                    Err(_) => tokio::time::sleep(PAUSE).await,
                }
            };
            if found == 1 {
                return;
            }
        }
    }
}

impl<Place> Scene<Place> {
    /// Runs `cargo xtask services` with these arguments; it must succeed.
    #[expect(clippy::unused_self, reason = "only the test that holds the scene may control the servers")]
    pub fn control(&self, arguments: &[&str]) {
        services(arguments, &[]).unwrap();
    }

    /// Like [`Scene::control`], without blocking the test's other tasks.
    pub async fn control_aside(&self, arguments: &[&'static str]) {
        let words = arguments.to_vec();
        let run = tokio::task::spawn_blocking(move || services(&words, &[]));
        run.await.unwrap().unwrap();
    }
}

/// Whether the memory alarm may be on. Initially true, because a killed test run may have left it on.
static ALARMED: AtomicBool = AtomicBool::new(true);
const CLEAR_ALARM: [&str; 5] = ["ctl", RABBITMQ, "set_vm_memory_high_watermark", "absolute", "1GiB"];

/// Returns the value of `CONSIGN_TEST_<NAME>_<KEY>` that `cargo xtask services urls` prints.
pub fn setting(name: &str, key: &str) -> String {
    let urls = services(&["urls", name], &[]).unwrap();
    let variable = format!("CONSIGN_TEST_{}_{key}=", name.to_uppercase());
    let line = urls.lines().find_map(|line| line.strip_prefix(&variable));
    line.unwrap_or_else(|| panic!("{key} of {name} is not in {urls}")).to_owned()
}

/// The servers that a test may break.
struct Servers {
    /// The servers to bring back up after the test.
    shared: &'static [&'static str],
    /// A server to stop after the test.
    temporary: Option<&'static str>,
}

impl Servers {
    /// Waits for exclusive access and makes sure that the servers are up.
    async fn acquire(shared: &'static [&'static str]) -> (Self, MutexGuard<'static, ()>) {
        let lock = EXCLUSIVE.lock().await;
        let servers = Self { shared, temporary: None };
        // A killed test run may have left servers down.
        servers.restore();
        (servers, lock)
    }

    fn with_temporary(self, name: &'static str) -> Self {
        services(&["up", name], &[]).unwrap();
        Self { temporary: Some(name), ..self }
    }

    /// `up` resumes a frozen server, starts a stopped server, and does nothing to a healthy one.
    fn restore(&self) {
        Self::try_to(&[&["up"], self.shared].concat());
        if self.shared.contains(&RABBITMQ) && ALARMED.swap(false, Ordering::Relaxed) {
            Self::try_to(&CLEAR_ALARM);
        }
    }

    fn try_to(arguments: &[&str]) {
        if let Err(error) = services(arguments, &[]) {
            eprintln!("{error}");
        }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        self.restore();
        if let Some(temporary) = self.temporary {
            Self::try_to(&["down", temporary]);
        }
    }
}
