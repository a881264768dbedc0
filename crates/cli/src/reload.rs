//! SIGHUP: routes, retry policies and the relay's limits are read again while everything runs, and tables looked at.

use std::sync::Arc;

use anyhow::{Context, bail};
use consign::reload::{Changes, ReloadTrigger};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::supervisor;
use consign_config::parts::Providers;
use consign_config::{Config, ConfigArguments, Difference, Written};
use consign_dashboard::Dashboard;

/// Changes with each SIGHUP, since an operator may have migrated the tables; holds the last config that was taken.
pub type Reloads = watch::Receiver<Option<Config>>;

/// Gives providers the credentials of each config that is taken.
pub async fn rotate(providers: Providers, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            providers.rotate(config);
        }
    }
}

/// Gives the dashboard each config that is taken.
pub async fn reconfigure(dashboard: Arc<Dashboard>, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            dashboard.reloaded(config);
        }
    }
}

/// Watches for SIGHUP in a task of its own and gives the relays what changed since `running`.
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
                    tracing::error!(error = %format_args!("{error:#}"), "reload refused, the old config goes on");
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
            bail!("{} cannot change while it runs: restart to change that", keys.join(", "))
        }
    }
}
