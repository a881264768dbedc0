//! RocketMQ, found by `CONSIGN_TEST_ROCKETMQ_URL` (a proxy in local mode), `CONSIGN_TEST_ROCKETMQPROXY_URL` (one in cluster mode) and
//! `CONSIGN_TEST_ROCKETMQ_NAMESRV` (host:port of the name server).

mod attempts;
mod consumer;
mod destination;
mod fixture;
mod misconfiguration;
mod suite;
mod topology;

use std::time::Duration;

use consign_broker::rocketmq::{Admin, AdminOptions, Options};

/// The two kinds of proxies: they keep groups, clients and routes in different ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// Proxy and broker in one process.
    Local,
    /// A process by itself, as several share a cluster. A proxy is that unless told otherwise.
    Cluster,
}

impl Mode {
    /// How to reach the proxy.
    fn options(self) -> Options {
        let variable = match self {
            Self::Local => "CONSIGN_TEST_ROCKETMQ_URL",
            Self::Cluster => "CONSIGN_TEST_ROCKETMQPROXY_URL",
        };
        let url = std::env::var(variable)
            .unwrap_or_else(|_| panic!("{variable} is not set: run the tests with cargo xtask test"));
        let options = url.parse().unwrap_or_else(|error| panic!("{variable}: {error}"));
        // A route that comes late refuses a publish, and a poll that is given up costs its messages an attempt.
        Options { request_timeout: Duration::from_secs(20), ..options }
    }
}

/// How to administrate the test cluster.
fn admin() -> Admin {
    const VARIABLE: &str = "CONSIGN_TEST_ROCKETMQ_NAMESRV";
    let name_server = std::env::var(VARIABLE)
        .unwrap_or_else(|_| panic!("{VARIABLE} is not set: run the tests with cargo xtask test"));
    let options = AdminOptions::new(&name_server).unwrap_or_else(|error| panic!("{VARIABLE}: {error}"));
    Admin::new(AdminOptions { deadline: Duration::from_mins(1), ..options })
}

/// A name nobody else uses.
fn unique(what: &str) -> String {
    let mut bits = [0; 8];
    getrandom::fill(&mut bits).unwrap();
    format!("consign-test-{what}-{:016x}", u64::from_le_bytes(bits))
}
