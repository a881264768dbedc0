//! `consign health`: queries a running process, for container images and scripts without an HTTP client.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, bail};
use consign_config::ConfigArguments;
use consign_operations::output::{self, Exit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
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
        let answer = answer.with_context(|| format!("no response from {address}{path}"))?;
        let (head, text) = answer.split_once("\r\n\r\n").unwrap_or_default();
        output::print(text)?;
        if head.split(' ').nth(1) != Some("200") {
            exit = Exit::Failed;
        }
    }
    Ok(exit)
}

/// Replaces a wildcard listen address with the loopback address.
fn connect_address(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen.port())
}

async fn get(address: SocketAddr, path: &str) -> anyhow::Result<String> {
    const ANSWER_BYTES_MAX: u64 = 1 << 20;
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).await?;
    Ok(answer)
}
