//! `consign dashboard`: serves pages, metrics and health checks without running a relay or consumers.

use std::sync::Arc;

use consign::clock::ProcessClock;
use consign::partitions::RelayOutbox;
use consign::shutdown::{Shutdown, shutdown};
use consign_config::parts::{self, Broker, Reach};
use consign_config::{Config, ConfigArguments, Environment, RelayConfig};
use consign_dashboard::health::Health;
use consign_dashboard::{Dashboard, Part, sampler};
use consign_operations::output::Exit;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::{signals, supervisor};

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  consign dashboard --config consign.toml\n  consign dashboard --listen \
         127.0.0.1:9186\n\n`run`, `relay` and `consume` serve the same pages if the config has a \
         [dashboard] section. That section also configures authentication.")]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// IP address and port to listen on [default: dashboard.listen, or 127.0.0.1:9185].
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
}

/// Serves until a signal arrives. Starts even if a database is unavailable, which the pages then report.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.load()?;
    let (trigger, shutdown) = shutdown();
    signals::watch(trigger)?;
    serve(Arc::new(config), None, shutdown).await
}

/// Serves on `listener`, or else on the address in the config, until `shutdown`.
pub async fn serve(
    config: Arc<Config>,
    listener: Option<TcpListener>,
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
    match listener {
        Some(listener) => dashboard.serve_on(listener, &mut tasks),
        None => dashboard.listen(&mut tasks).await?,
    }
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
    /// Applies `--listen` as an environment override, so that the address is validated like any config value.
    fn load(&self) -> anyhow::Result<Config> {
        let config = self.config.load()?;
        let usual = || config.dashboard.is_none().then(|| consign_config::LISTEN.to_owned());
        let Some(listen) = self.listen.clone().or_else(usual) else { return Ok(config) };
        let mut environment = Environment::of_process();
        environment.variables.insert("CONSIGN__DASHBOARD__LISTEN".into(), listen);
        Ok(self.config.load_with(&environment)?)
    }
}
