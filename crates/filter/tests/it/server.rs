//! The shared Redis server, and private servers that a test may break.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;
use tempfile::TempDir;

use crate::operations::PATIENCE;

pub fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set: run the tests with cargo xtask test"))
}

/// Returns the URL of the shared server. A test may change only keys under its own prefix.
pub fn shared() -> String {
    variable("CONSIGN_TEST_REDIS_URL")
}

pub async fn connect(url: &str) -> MultiplexedConnection {
    let client = redis::Client::open(url).unwrap();
    // The redis crate's default timeouts (0.5 s per reply, 1 s to connect) are too short here.
    let limit = Some(PATIENCE);
    let settings = AsyncConnectionConfig::new().set_connection_timeout(limit).set_response_timeout(limit);
    let connected = client.get_multiplexed_async_connection_with_config(&settings).await;
    connected.unwrap_or_else(|error| panic!("{url}: {error}"))
}

pub async fn keys(connection: &mut MultiplexedConnection, prefix: &str) -> Vec<Vec<u8>> {
    redis::cmd("KEYS").arg(format!("{prefix}:*")).query_async(connection).await.unwrap()
}

/// An empty Redis server for one test. It stops when dropped.
pub struct PrivateServer {
    folder: TempDir,
    programs: PathBuf,
    ports: Ports,
}

impl PrivateServer {
    /// The offsets of Redis's plain and TLS ports from the base port.
    const OFFSETS: [u16; 2] = [79, 479];

    pub fn start() -> Self {
        // The server's system account can access this directory, which also holds the unpacked binaries.
        let services = PathBuf::from(variable("CONSIGN_SERVICES_DIR"));
        let folder = tempfile::Builder::new().prefix("redis-").tempdir_in(&services).unwrap();
        let server = Self { folder, programs: services.join("prog"), ports: Ports::take(&services) };
        server.control("up");
        server
    }

    pub fn url(&self) -> String {
        format!("redis://{}/", self.address())
    }

    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports.base + Self::OFFSETS[0]).into()
    }

    /// Runs `cargo xtask services ACTION redis` on this server, and panics if that fails.
    pub fn control(&self, action: &str) {
        if let Err(error) = self.run(action) {
            panic!("services {action} redis: {error}");
        }
    }

    fn run(&self, action: &str) -> Result<(), String> {
        let output = Command::new(variable("CONSIGN_XTASK"))
            .args(["services", action, "redis"])
            .env("CONSIGN_SERVICES_DIR", self.folder.path() as &Path)
            .env("CONSIGN_SERVICES_PROGRAMS", &self.programs)
            .env("CONSIGN_SERVICES_PORT_BASE", self.ports.base.to_string())
            .stdin(Stdio::null())
            .output()
            .map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr)))
    }
}

impl Drop for PrivateServer {
    fn drop(&mut self) {
        if let Err(error) = self.run("down") {
            eprintln!("services down redis: {error}");
        }
    }
}

/// A range of ports that is reserved until this value is dropped.
struct Ports {
    base: u16,
    _lock: File,
}

impl Ports {
    /// Above the shared servers' ports and below the ephemeral port range.
    const FIRST_BASE: u16 = 24_000;
    const STEP: u16 = 100;
    const PLACES: u16 = 80;

    /// Reserves a free base port. Concurrent test processes coordinate through lock files, because a port
    /// still looks free until its server has started.
    fn take(services: &Path) -> Self {
        let locks = services.join("lock");
        std::fs::create_dir_all(&locks).unwrap();
        for place in 0..Self::PLACES {
            let base = Self::FIRST_BASE + place * Self::STEP;
            let lock = File::create(locks.join(format!("ports-{base}"))).unwrap();
            let is_free = |offset: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, base + offset)).is_ok();
            if lock.try_lock().is_ok() && PrivateServer::OFFSETS.into_iter().all(is_free) {
                return Self { base, _lock: lock };
            }
        }
        panic!("no free ports for a private server");
    }
}
