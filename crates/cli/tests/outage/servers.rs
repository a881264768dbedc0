//! Gives one test at a time control over the servers, and restores them afterwards even if the test fails.

use std::sync::atomic::{AtomicBool, Ordering};

use consign_testkit::servers::services;
use tokio::sync::{Mutex, MutexGuard};

use crate::RABBITMQ;

/// A second RocketMQ proxy, in cluster mode.
pub const FURTHER_PROXY: &str = "rocketmqproxy";

static EXCLUSIVE: Mutex<()> = Mutex::const_new(());

/// Whether the memory alarm may be on. Initially true, because a killed test run may have left it on.
static ALARMED: AtomicBool = AtomicBool::new(true);
const CLEAR_ALARM: [&str; 5] = ["ctl", RABBITMQ, "set_vm_memory_high_watermark", "absolute", "1GiB"];

/// The exclusive right to break servers. Acquire it before creating a deployment, so that it is dropped last.
pub struct ServerGuard {
    /// The servers to bring back up after the test.
    shared: &'static [&'static str],
    /// A server to stop after the test.
    temporary: Option<&'static str>,
    _lock: MutexGuard<'static, ()>,
}

impl ServerGuard {
    /// Waits for exclusive access and makes sure that the servers are up.
    pub async fn acquire(shared: &'static [&'static str]) -> Self {
        let guard = Self { shared, temporary: None, _lock: EXCLUSIVE.lock().await };
        // A killed test run may have left servers down.
        guard.restore();
        guard
    }

    /// Starts a server for this test only.
    pub fn start_temporary(&mut self, name: &'static str) {
        self.control(&["up", name]);
        self.temporary = Some(name);
    }

    /// Runs `cargo xtask services` with these arguments; it must succeed.
    #[expect(clippy::unused_self, reason = "only the test that holds the guard may control the servers")]
    pub fn control(&self, arguments: &[&str]) {
        services(arguments, &[]).unwrap();
    }

    /// Like [`ServerGuard::control`], without blocking the test's other tasks.
    pub async fn control_async(&self, arguments: &[&'static str]) {
        let words = arguments.to_vec();
        let run = tokio::task::spawn_blocking(move || services(&words, &[]));
        run.await.unwrap().unwrap();
    }

    /// Raises a memory alarm, which makes the broker block publishers.
    pub fn raise_memory_alarm(&self) {
        ALARMED.store(true, Ordering::Relaxed);
        self.control(&["ctl", RABBITMQ, "set_vm_memory_high_watermark", "0.0000001"]);
    }

    pub fn clear_memory_alarm(&self) {
        self.control(&CLEAR_ALARM);
    }

    /// `up` resumes a frozen server, starts a stopped server, and does nothing to a healthy one.
    fn restore(&self) {
        Self::control_or_log(&[&["up"], self.shared].concat());
        if self.shared.contains(&RABBITMQ) && ALARMED.swap(false, Ordering::Relaxed) {
            Self::control_or_log(&CLEAR_ALARM);
        }
    }

    fn control_or_log(arguments: &[&str]) {
        if let Err(error) = services(arguments, &[]) {
            eprintln!("{error}");
        }
    }
}

impl Drop for ServerGuard {
    fn drop(&mut self) {
        self.restore();
        if let Some(temporary) = self.temporary {
            Self::control_or_log(&["down", temporary]);
        }
    }
}
