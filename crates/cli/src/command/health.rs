//! `consign health`: queries a running process, for container images and scripts without an HTTP client.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, bail};
use consign_config::ConfigArguments;
use consign_dashboard::client::get;
use consign_operations::output::{self, Exit};
use tokio::time::timeout;

/// Timeout for each probe. The process responds from memory, so a short timeout is enough.
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign health --config consign.toml\n\nExits with 0 if the process that runs with \
         this config is alive and ready, and with 1 otherwise."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let Some(dashboard) = &config.dashboard else {
        bail!(
            "the config has no [dashboard] section, so the process serves no health checks: add the section \
             and restart the process"
        );
    };
    let address = connect_address(dashboard.listen);
    let mut exit = Exit::Fine;
    for path in ["/healthz", "/readyz"] {
        let request = timeout(TIMEOUT, get(address, path));
        let answer = request.await.context("the request timed out").and_then(|answer| answer);
        let (status, text) = answer.with_context(|| format!("no response from {address}{path}"))?;
        output::print(&text)?;
        if status != 200 {
            exit = Exit::Failed;
        }
    }
    Ok(exit)
}

/// Replaces a wildcard listen address with the loopback address.
pub fn connect_address(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen.port())
}
