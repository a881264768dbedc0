//! Reloads outboxes, routes, retry policies, relay limits and table schemas on SIGHUP or `consign reload`, and the
//! credentials of HTTP providers also when their files change.

#[cfg(unix)]
mod requests;
#[cfg(unix)]
pub mod socket;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use tokio::sync::watch;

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

/// Spawns a task that reloads the config on SIGHUP, and on each request at the reload socket.
#[cfg(unix)]
pub fn reload_on_request(arguments: ConfigArguments, running: &Config) -> anyhow::Result<Reloads> {
    let (reloader, reloads) = Reloader::new(arguments, running);
    requests::serve(reloader)?;
    Ok(reloads)
}

/// Spawns a task that only follows the secret files, because Windows has no way to request a reload.
#[cfg(windows)]
#[expect(clippy::unnecessary_wraps, reason = "the function can fail on Unix")]
pub fn reload_on_request(arguments: ConfigArguments, running: &Config) -> anyhow::Result<Reloads> {
    let (mut reloader, reloads) = Reloader::new(arguments, running);
    tokio::spawn(async move {
        loop {
            reloader.secrets.changed().await;
            reloader.apply_new_secrets();
        }
    });
    Ok(reloads)
}

struct Reloader {
    arguments: ConfigArguments,
    /// The last accepted config.
    running: Written,
    secrets: SecretFiles,
    reloaded: watch::Sender<Option<Config>>,
}

impl Reloader {
    fn new(arguments: ConfigArguments, running: &Config) -> (Self, Reloads) {
        let (reloaded, reloads) = watch::channel(None);
        let secrets = SecretFiles::read(arguments.file(), &running.written);
        (Self { arguments, running: running.written.clone(), secrets, reloaded }, reloads)
    }

    fn apply_new_secrets(&self) {
        if let Some(config) = with_new_secrets(&self.arguments, &self.running) {
            self.reloaded.send_replace(Some(config));
        }
    }
}

/// The secret files of HTTP providers, each with its content if it is readable.
struct SecretFiles(Vec<(PathBuf, Option<Vec<u8>>)>);

impl SecretFiles {
    fn read(config: &Path, written: &Written) -> Self {
        let folder = config.parent().unwrap_or(Path::new(""));
        let files = written.provider_secret_files().iter().map(|file| folder.join(file));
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
    let reason = match load_changes(arguments, running) {
        Ok((config, changes)) if changes.is_empty() => return Some(config),
        Ok(_) => "the config has changed too; send SIGHUP to apply both".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    tracing::warn!(
        reason,
        "a secret file of an HTTP destination has changed or is gone, but the old secret stays in use"
    );
    None
}

/// Loads the config, and lists its changes. Fails if one of them needs a restart.
fn load_changes(arguments: &ConfigArguments, running: &Written) -> anyhow::Result<(Config, Vec<String>)> {
    let config = arguments.load()?;
    match running.difference(&config.written) {
        Difference::Changeable(changes) => Ok((config, changes)),
        Difference::NeedsRestart(keys) => {
            bail!("{} cannot change while the process runs: restart it to apply the change", keys.join(", "))
        }
    }
}
