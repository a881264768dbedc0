//! Reloads routes, retry policies, relay limits and table schemas on SIGHUP.

use std::sync::Arc;

use anyhow::{Context, bail};
use consign::reload::{Changes, ReloadTrigger};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::supervisor;
use consign_config::parts::Providers;
use consign_config::{Config, ConfigArguments, Difference, Written};
use consign_dashboard::Dashboard;

/// Holds the last accepted config. Also notifies on a rejected reload, as tables may have been migrated.
pub type Reloads = watch::Receiver<Option<Config>>;

/// Passes the credentials of each reloaded config to the HTTP providers.
pub async fn rotate(providers: Providers, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            providers.rotate(config);
        }
    }
}

pub async fn reconfigure(dashboard: Arc<Dashboard>, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            dashboard.reloaded(config);
        }
    }
}

/// Spawns a task that reloads the config on SIGHUP and sends the changes to the relays.
pub fn watch(
    arguments: ConfigArguments,
    running: &Config,
    trigger: ReloadTrigger,
) -> anyhow::Result<Reloads> {
    let (migrated, tables) = watch::channel(None);
    let mut hangup = signal(SignalKind::hangup()).context("cannot watch for SIGHUP")?;
    let mut running = running.written.clone();
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            supervisor::reloading();

            match reload(&arguments, &running) {
                Ok((config, changes)) => {
                    if changes.is_empty() {
                        tracing::info!("reloaded: nothing changed");
                    } else {
                        tracing::info!("reloaded: {}", changes.join(", "));
                        trigger.give(Changes {
                            settings: config.relay.settings.clone(),
                            routes: config.routes.clone(),
                        });
                    }
                    running = config.written.clone();
                    migrated.send_replace(Some(config));
                }
                Err(error) => {
                    migrated.send_modify(|_| ());
                    tracing::error!(
                        error = %format_args!("{error:#}"),
                        "reload rejected; keeping the old config"
                    );
                }
            }
            supervisor::reloaded();
        }
    });
    Ok(tables)
}

fn reload(arguments: &ConfigArguments, running: &Written) -> anyhow::Result<(Config, Vec<String>)> {
    let config = arguments.load()?;
    match running.difference(&config.written) {
        Difference::Changeable(changes) => Ok((config, changes)),
        Difference::NeedsRestart(keys) => {
            bail!("{} cannot change while the process runs: restart it to apply the change", keys.join(", "))
        }
    }
}
