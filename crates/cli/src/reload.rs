//! Reloads outboxes, routes, retry policies, relay limits and table schemas on SIGHUP, and the credentials of
//! HTTP providers also when their files change.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::supervisor;
use consign_config::parts::Providers;
use consign_config::{Config, ConfigArguments, Difference, Written};
use consign_dashboard::Dashboard;

const SECRET_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Holds the last accepted config. Also notifies on a rejected reload, as tables may have been migrated.
pub type Reloads = watch::Receiver<Option<Config>>;

/// Passes the credentials of each reloaded config to the HTTP providers.
pub async fn rotate_credentials(providers: Providers, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            providers.rotate(config);
        }
    }
}

pub async fn reconfigure_dashboard(dashboard: Arc<Dashboard>, mut reloads: Reloads) {
    while reloads.changed().await.is_ok() {
        if let Some(config) = &*reloads.borrow_and_update() {
            dashboard.reloaded(config);
        }
    }
}

/// Spawns a task that reloads the config on SIGHUP.
pub fn reload_on_sighup(arguments: ConfigArguments, running: &Config) -> anyhow::Result<Reloads> {
    let (reloaded, reloads) = watch::channel(None);
    let mut hangup = signal(SignalKind::hangup()).context("cannot watch for SIGHUP")?;
    let mut running = running.written.clone();
    let mut secrets = SecretFiles::read(&arguments.config, &running);
    tokio::spawn(async move {
        loop {
            tokio::select! {
                Some(()) = hangup.recv() => {}
                () = secrets.changed() => {
                    if let Some(config) = with_new_secrets(&arguments, &running) {
                        reloaded.send_replace(Some(config));
                    }
                    continue;
                }
            }
            supervisor::report_reloading();
            match reload(&arguments, &running) {
                Ok((config, changes)) => {
                    if changes.is_empty() {
                        tracing::info!("reloaded: nothing changed");
                    } else {
                        tracing::info!("reloaded: {}", changes.join(", "));
                    }
                    running = config.written.clone();
                    secrets = SecretFiles::read(&arguments.config, &running);
                    reloaded.send_replace(Some(config));
                }
                Err(error) => {
                    // Keep the config, but notify the receivers, so that they read the table schemas again.
                    reloaded.send_modify(|_| ());
                    tracing::error!(
                        error = %format_args!("{error:#}"),
                        "reload rejected; keeping the old config"
                    );
                }
            }
            supervisor::report_reloaded();
        }
    });
    Ok(reloads)
}

/// The secret files of HTTP providers, each with its content if it is readable.
struct SecretFiles(Vec<(PathBuf, Option<Vec<u8>>)>);

impl SecretFiles {
    fn read(config: &Path, written: &Written) -> Self {
        let folder = config.parent().unwrap_or(Path::new(""));
        let files = written.provider_secret_files().into_iter().map(|file| folder.join(file));
        // A pipe can be read only once.
        Self(
            files
                .filter(|file| file.is_file())
                .map(|file| (file.clone(), std::fs::read(file).ok()))
                .collect(),
        )
    }

    /// Polls the files until the content of one has changed.
    async fn changed(&mut self) {
        if self.0.is_empty() {
            return std::future::pending().await;
        }
        let mut has_changed = false;
        while !has_changed {
            tokio::time::sleep(SECRET_CHECK_INTERVAL).await;
            for (file, known) in &mut self.0 {
                let content = std::fs::read(file).ok();
                has_changed |= content != *known;
                *known = content;
            }
        }
    }
}

/// Loads the config again, unless it has edits that no operator has asked to apply.
fn with_new_secrets(arguments: &ConfigArguments, running: &Written) -> Option<Config> {
    let reason = match reload(arguments, running) {
        Ok((config, changes)) if changes.is_empty() => return Some(config),
        Ok(_) => "the config has changed too; send SIGHUP to apply both".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    tracing::warn!(
        reason,
        "a secret file of an HTTP destination has changed, but the old secret stays in use"
    );
    None
}

/// Loads the config, and lists its changes. Fails if one of them needs a restart.
fn reload(arguments: &ConfigArguments, running: &Written) -> anyhow::Result<(Config, Vec<String>)> {
    let config = arguments.load()?;
    match running.difference(&config.written) {
        Difference::Changeable(changes) => Ok((config, changes)),
        Difference::NeedsRestart(keys) => {
            bail!("{} cannot change while the process runs: restart it to apply the change", keys.join(", "))
        }
    }
}
