//! The shared Redis server, and private servers that a test may stop or break.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

pub use consign_testkit::servers::environment as variable;
use consign_testkit::servers::services;
use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;
use tempfile::TempDir;

use crate::operations::PATIENCE;

/// Returns the URL of the shared server. A test may only change keys under its own prefix.
pub fn shared() -> String {
    variable("CONSIGN_TEST_REDIS_URL")
}

/// Opens a connection that bypasses the filter.
pub async fn connect(url: &str) -> MultiplexedConnection {
    let client = redis::Client::open(url).unwrap();
    // The client's default timeouts (0.5 s for a response, 1 s to connect) are too short for a busy machine.
    let limit = Some(PATIENCE);
    let settings = AsyncConnectionConfig::new().set_connection_timeout(limit).set_response_timeout(limit);
    let connected = client.get_multiplexed_async_connection_with_config(&settings).await;
    connected.unwrap_or_else(|error| panic!("{url}: {error}"))
}

pub async fn keys(connection: &mut MultiplexedConnection, prefix: &str) -> Vec<Vec<u8>> {
    redis::cmd("KEYS").arg(format!("{prefix}:*")).query_async(connection).await.unwrap()
}

/// An empty Redis server that belongs to one test and is stopped when dropped.
pub struct PrivateServer {
    folder: TempDir,
    programs: PathBuf,
    ports: Ports,
}

impl PrivateServer {
    /// The offsets of Redis's plain and TLS ports from the port base.
    const OFFSETS: [u16; 2] = [79, 479];

    pub fn start() -> Self {
        // The server's account can access this directory, and the unpacked programs are already there.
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

    /// Runs `cargo xtask services ACTION redis` for this server.
    pub fn control(&self, action: &str) {
        self.run(action).unwrap();
    }

    fn run(&self, action: &str) -> std::io::Result<String> {
        let variables = [
            ("CONSIGN_SERVICES_DIR", self.folder.path().to_str().unwrap()),
            ("CONSIGN_SERVICES_PROGRAMS", self.programs.to_str().unwrap()),
            ("CONSIGN_SERVICES_PORT_BASE", &self.ports.base.to_string()),
        ];
        services(&[action, "redis"], &variables)
    }
}

impl Drop for PrivateServer {
    fn drop(&mut self) {
        if let Err(error) = self.run("down") {
            eprintln!("{error}");
        }
    }
}

/// A range of ports that is reserved until this value is dropped.
struct Ports {
    base: u16,
    _lock: File,
}

impl Ports {
    /// Lies above the ports of the shared servers and below the ephemeral ports.
    const FIRST_BASE: u16 = 24_000;
    const STEP: u16 = 100;
    const RANGES: u16 = 80;

    /// Reserves a port base. A file lock excludes concurrent test programs, because the ports stay free until the server
    /// starts.
    fn take(services: &Path) -> Self {
        let locks = services.join("lock");
        std::fs::create_dir_all(&locks).unwrap();
        for range in 0..Self::RANGES {
            let base = Self::FIRST_BASE + range * Self::STEP;
            let lock = File::create(locks.join(format!("ports-{base}"))).unwrap();
            let is_free = |offset: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, base + offset)).is_ok();
            if lock.try_lock().is_ok() && PrivateServer::OFFSETS.into_iter().all(is_free) {
                return Self { base, _lock: lock };
            }
        }
        panic!("no free ports for a private server");
    }
}
