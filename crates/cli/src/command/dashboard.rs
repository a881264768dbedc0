//! `consign dashboard`: serves pages, metrics and health checks without running a relay or consumers.

use std::io::{IsTerminal, stdout};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::clock::ProcessClock;
use consign::partitions::RelayOutbox;
use consign::shutdown::{Shutdown, shutdown};
use consign_config::parts::{self, Broker, Reach};
use consign_config::{Config, ConfigArguments, DashboardConfig, Environment, RelayConfig, Token};
use consign_dashboard::health::Health;
use consign_dashboard::{Dashboard, Part, local_token, sampler};
use consign_operations::output::{self, Exit};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::health::connect_address;
use crate::{signals, supervisor};

pub mod sign_in;

/// How long a printed link can be used to sign in.
const LINK_MINUTES: u64 = 15;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign dashboard --config consign.toml\n  consign dashboard --listen \
         127.0.0.1:9186\n\n`run`, `relay` and `consume` serve the same pages if the config has a \
         [dashboard] section.\n\nUnless that section has tokens or a proxy, this command prints a link that signs \
         in. If a process with this config already serves the pages, it prints the link to that process, and exits.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// IP address and port to listen on [default: dashboard.listen, or 127.0.0.1:9185].
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// Print the sign-in link even if the output is not a terminal. Keep that output out of logs.
    #[arg(long)]
    print_link: bool,
}

/// Serves until a signal arrives. Starts even if a database is unavailable, which the pages then report.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let (mut config, has_address) = arguments.load()?;
    let (trigger, shutdown) = shutdown();
    signals::watch(trigger)?;

    let settings = config.dashboard.as_mut().context("the config has no [dashboard] section")?;
    // The output of a service goes to a log, whose readers must not be able to sign in.
    let prints_link = arguments.print_link || stdout().is_terminal();
    let own = if prints_link { open_token(settings)? } else { None };

    let listener = match (consign_dashboard::bind(settings.listen).await, &own) {
        (Ok(listener), _) => listener,
        (Err(_), Some(own))
            if local_token::is_accepted_at(connect_address(settings.listen), &own.token).await =>
        {
            output::print_note("A running process of this config serves the dashboard.");
            print_link(settings, settings.listen, &own.token)?;
            return Ok(Exit::Fine);
        }
        // A worker's token is temporary, so its first dashboard accepts no later link.
        (Err(_), Some(_)) if !has_address => {
            output::print_note(format_args!(
                "{} is in use, so this process takes a free port.",
                settings.listen
            ));
            settings.listen.set_port(0);
            consign_dashboard::bind(settings.listen).await?
        }
        (Err(error), None) if settings.local_token.is_some() => {
            return Err(error.context("to sign in to a running process, use a terminal or --print-link"));
        }
        (Err(error), _) => return Err(error),
    };
    if let Some(own) = &own {
        print_link(settings, listener.local_addr()?, &own.token)?;
    } else if settings.local_token.is_some() {
        tracing::info!("for a link that signs in, run this command in a terminal, or with --print-link");
    }

    serve(Arc::new(config), listener, shutdown).await
}

struct LocalToken {
    token: Token,
    /// Holds the token's file, if that is not beside the config.
    _temporary: Option<TempDir>,
}

/// Returns the local token, unless the config has its own access rules. If the config's directory is read-only, only
/// this process gets the token.
fn open_token(settings: &mut DashboardConfig) -> anyhow::Result<Option<LocalToken>> {
    let Some(file) = &mut settings.local_token else { return Ok(None) };
    let error = match sign_in::ensure_token(file) {
        Ok(token) => return Ok(Some(LocalToken { token, _temporary: None })),
        Err(error) => error,
    };

    output::print_note(format_args!(
        "{error:#}. Only this process will accept the link, so it needs its own --listen."
    ));
    let folder = tempfile::tempdir().context("cannot create a temporary token: set token in [dashboard]")?;
    *file = folder.path().join("dashboard.token");
    Ok(Some(LocalToken { token: sign_in::ensure_token(file)?, _temporary: Some(folder) }))
}

fn print_link(settings: &DashboardConfig, address: SocketAddr, token: &Token) -> std::io::Result<()> {
    let link = sign_in::format_link(settings, address, token, Duration::from_mins(LINK_MINUTES));
    output::print(format!("Open this link within {LINK_MINUTES} minutes to sign in:\n{link}\n"))
}

/// Serves on `listener` until `shutdown`.
pub async fn serve(
    config: Arc<Config>,
    listener: TcpListener,
    mut shutdown: Shutdown,
) -> anyhow::Result<Exit> {
    let part =
        Part { command: "dashboard", watches_outboxes: config.produces(), watches_inbox: config.consumes() };
    let dashboard = Arc::new(Dashboard::new(&config, part, shutdown.clone()));
    // `Reach::Nothing` requires no database to be reachable yet.
    let store = parts::open_store_to(&config, Reach::Nothing).await?;
    if part.watches_outboxes {
        dashboard.set_outboxes(&config, &store);
    }

    let mut tasks = JoinSet::new();
    dashboard.serve_on(listener, &mut tasks);
    dashboard.start_exporter(&mut tasks).await?;
    if supervisor::expects_notifications() {
        tasks.spawn(supervisor::report_health(Arc::clone(&dashboard), shutdown.clone()));
    }

    // Open the outboxes as a relay would, but only to poll their metrics.
    let RelayConfig { settings, partitions, name, .. } = &config.relay;
    let mut outboxes = Vec::new();
    for outbox in config.outboxes.iter().filter(|_| part.watches_outboxes) {
        outboxes.push((
            outbox.name.clone(),
            RelayOutbox::new(store.outbox(outbox)?, settings.order, *partitions, name),
        ));
    }
    let inbox = part.watches_inbox.then(|| store.inbox(&config)).transpose()?;
    sampler::poll_stores(&config, &outboxes, inbox.as_ref(), &dashboard, &mut tasks);

    let broker = Box::pin(Broker::open(&config, ProcessClock::start())).await?;
    sampler::poll_brokers(&config, &broker, &dashboard, &mut tasks)?;
    sampler::poll_other_queues(&broker, &dashboard, &mut tasks)?;
    consign_dashboard::external::poll_external_queues(&broker, &dashboard, &mut tasks)?;
    dashboard.follow_pauses(&store, part, &mut tasks);
    dashboard.join_others(&mut tasks);

    // Clear the problem "starting", so that the process can become ready.
    dashboard.health.report(Health::PROCESS, None);
    shutdown.requested().await;
    dashboard.leave().await;
    Ok(Exit::Fine)
}

impl Arguments {
    /// Applies `--listen` as an environment override, so that the address is validated like any config value. Also
    /// returns whether the user has chosen an address.
    fn load(&self) -> anyhow::Result<(Config, bool)> {
        let config = self.config.load()?;
        let has_address = self.listen.is_some() || config.dashboard.is_some();
        let usual = || config.dashboard.is_none().then(|| consign_config::LISTEN.to_owned());
        let Some(listen) = self.listen.clone().or_else(usual) else { return Ok((config, has_address)) };
        let mut environment = Environment::of_process();
        environment.variables.insert("CONSIGN__DASHBOARD__LISTEN".into(), listen);
        Ok((self.config.load_with(&environment)?, has_address))
    }
}
