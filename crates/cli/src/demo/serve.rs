//! `consign demo --serve`: steady traffic, failures and the dashboard, until a signal arrives.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use consign::shutdown::{Shutdown, shutdown};
use consign_config::{Config, Environment, LISTEN};
use consign_operations::output;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::orders::{OrderService, Purchases};
use super::processes::{KillPlan, ProcessKind, Processes};
use super::world::World;
use super::{Arguments, DRAIN_TIMEOUT};
use crate::command::dashboard::sign_in;
use crate::{command, platform, signals};

const EVENT_INTERVAL: Duration = Duration::from_millis(200);
/// After this many events, the demo kills a process and purges old orders.
const ROUND_EVENTS: u64 = 150;
/// The demo has no real data, and its link should last as long as it runs.
const LINK_LIFETIME: Duration = Duration::from_hours(7 * 24);
const LOG_BYTES_MAX: u64 = 1 << 20;

/// Parses `--listen`. The demo prints its sign-in link also to a pipe or a log, so other machines must not reach it.
pub fn parse_loopback_address(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse().ok().filter(|address: &SocketAddr| address.ip().is_loopback());
    address.ok_or(
        "the demo's dashboard is only for this machine: use a loopback IP address and a port, such as 127.0.0.1:8080",
    )
}

/// Takes the port and handles signals. This comes first, so that a taken port or an early Ctrl-C leaves no files.
pub async fn prepare(address: Option<SocketAddr>) -> anyhow::Result<(TcpListener, Shutdown)> {
    let (trigger, stop) = shutdown();
    signals::watch_between_steps(trigger)?;
    let wanted = address.unwrap_or(LISTEN.parse()?);
    let listener = match TcpListener::bind(wanted).await {
        Err(_) if address.is_none() => TcpListener::bind((wanted.ip(), 0)).await,
        bound => bound,
    };
    let advice = || format!("cannot listen on {wanted} (give --listen another port, or 0 for a free one)");
    Ok((listener.with_context(advice)?, stop))
}

/// Runs until a signal arrives, and then waits for an empty backlog. Returns `false` if that times out.
pub async fn run(
    arguments: &Arguments,
    (listener, stop): (TcpListener, Shutdown),
    world: &World,
    processes: &mut Processes,
) -> anyhow::Result<bool> {
    let address = listener.local_addr()?;
    let path = world.config();
    let variables = [("CONSIGN__DASHBOARD__LISTEN".into(), address.to_string())].into();
    let config = Arc::new(Config::load(&path, &Environment { variables })?);

    let settings = config.dashboard.as_ref().context("the demo's config has no [dashboard] section")?;
    let token_file =
        settings.local_token.as_ref().context("the demo's config has access rules of its own")?;
    let link = sign_in::format_link(settings, address, &sign_in::ensure_token(token_file)?, LINK_LIFETIME);

    let export = platform::export_command("CONSIGN_CONFIG", &path);
    let introduction = format!(
        "The demo is running. It produces five events a second, and kills a process every 30 seconds.\n\
         Some events are duplicates or conflicts, some are retried, and a few become dead letters.\n\n\
         Dashboard: {link}\n\n\
         Try these commands in another terminal:\n  {export}\n  consign status\n  \
         consign dead list\n  consign trace order:1:paid\n\n\
         Press Ctrl-C to stop the demo and check that no event was lost.\n\n"
    );
    if arguments.json {
        eprint!("{introduction}");
    } else {
        output::print(introduction)?;
    }

    // The dashboard gets a shutdown that is never requested, so it serves until the backlog is empty.
    let (_serving, end) = shutdown();
    let dashboard = Box::pin(command::dashboard::serve(config, listener, end));
    let traffic = async {
        produce(arguments, world, processes, stop).await?;
        let drained = drain(world, processes).await?;
        purge(world, arguments.events).await.map(|()| drained)
    };
    tokio::select! {
        Err(error) = dashboard => Err(error.context("the dashboard failed")),
        drained = traffic => drained,
    }
}

/// Commits one event per interval until `stop`. Each round kills a relay or a consumer, in turn.
async fn produce(
    arguments: &Arguments,
    world: &World,
    processes: &mut Processes,
    mut stop: Shutdown,
) -> anyhow::Result<()> {
    let mut service = OrderService::open(world).await?;
    let mut purchases = Purchases::new(arguments.seed, true);
    let mut plan = KillPlan::new(arguments.seed);
    let until = arguments.seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    while timeout(EVENT_INTERVAL, stop.requested()).await.is_err()
        && until.is_none_or(|end| Instant::now() < end)
    {
        purchases.next(&mut service).await?;
        processes.replace_killed(world)?;
        if purchases.produced().is_multiple_of(5) {
            open_accounts(world, false).await?;
        }
        if purchases.produced().is_multiple_of(ROUND_EVENTS) {
            let is_even = purchases.produced().is_multiple_of(2 * ROUND_EVENTS);
            processes
                .kill(if is_even { ProcessKind::Consumer } else { ProcessKind::Relay }, &mut plan, world)
                .await?;
            purge(world, arguments.events).await?;
        }
    }
    Ok(())
}

async fn drain(world: &World, processes: &mut Processes) -> anyhow::Result<bool> {
    output::print_note("Waiting for the relays and consumers to finish.");
    open_accounts(world, true).await?;
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    while Instant::now() < deadline {
        processes.replace_killed(world)?;
        if world.counts().await?.is_drained() {
            return Ok(true);
        }
        sleep(EVENT_INTERVAL).await;
    }
    Ok(false)
}

/// Opens the accounts of new users whose orders have already failed, so that retries succeed. With `all`, opens every
/// account.
async fn open_accounts(world: &World, all: bool) -> anyhow::Result<()> {
    sqlx::query(include_str!("open_accounts.sql")).bind(all).execute(world.connection()).await?;
    Ok(())
}

/// Bounds the demo's disk space.
async fn purge(world: &World, orders_kept: u32) -> anyhow::Result<()> {
    let mut transaction = world.connection().begin_with("BEGIN IMMEDIATE").await?;
    sqlx::query(include_str!("purge.sql")).bind(orders_kept).execute(&mut *transaction).await?;
    transaction.commit().await?;
    let log = std::fs::File::options().write(true).open(world.log())?;
    if log.metadata()?.len() > LOG_BYTES_MAX {
        log.set_len(0)?;
    }
    Ok(())
}
