//! Tests against RocketMQ. They need `CONSIGN_TEST_ROCKETMQ_URL` (a proxy in local mode),
//! `CONSIGN_TEST_ROCKETMQPROXY_URL` (a proxy in cluster mode) and `CONSIGN_TEST_ROCKETMQ_NAMESRV` (the name server's
//! host:port).

mod attempts;
mod classic;
mod consumer;
mod destination;
mod fixture;
mod misconfiguration;
mod starts;
mod suite;
mod topology;

use std::time::Duration;

use consign_broker::rocketmq::{Admin, AdminOptions, Options};
use consign_testkit::random::unique;
use consign_testkit::servers::{environment, parsed};

/// The mode of a RocketMQ proxy. The modes track groups, clients and routes differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// The proxy runs inside the broker process.
    Local,
    /// The proxy is a separate process, and several proxies can share a cluster. This is RocketMQ's default.
    Cluster,
}

impl Mode {
    fn options(self) -> Options {
        let variable = match self {
            Self::Local => "CONSIGN_TEST_ROCKETMQ_URL",
            Self::Cluster => "CONSIGN_TEST_ROCKETMQPROXY_URL",
        };
        // The timeout is long because a late route fails a publish, and a timed-out poll uses up a delivery attempt.
        Options { request_timeout: Duration::from_secs(20), ..parsed(variable) }
    }
}

fn admin() -> Admin {
    let options = AdminOptions::new(&environment("CONSIGN_TEST_ROCKETMQ_NAMESRV")).unwrap();
    Admin::new(AdminOptions { deadline: Duration::from_mins(1), ..options })
}
