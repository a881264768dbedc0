//! Answers SIGHUP and `consign reload`, which exist only on Unix.

use anyhow::Context;
use consign_config::parts::store::connect::check_new_outboxes;
use tokio::signal::unix::{SignalKind, signal};

use super::socket::{Rejected, ReloadListener, ReloadVerdict};
use super::{Reloader, SecretFiles, load_changes};
use crate::supervisor;

/// Spawns the task that handles requests and changed secret files, one at a time.
pub(super) fn serve(mut reloader: Reloader) -> anyhow::Result<()> {
    let mut hangup = signal(SignalKind::hangup()).context("cannot watch for SIGHUP")?;
    let listener = ReloadListener::from_environment()?;

    tokio::spawn(async move {
        loop {
            let next_client = async { Some(listener.as_ref()?.accept().await) };
            tokio::select! {
                Some(()) = hangup.recv() => {
                    supervisor::report_reloading();
                    // A signal has no answer, so only the log and the unit's status show the verdict.
                    let _ = reloader.reload().await;
                    supervisor::report_reloaded();
                }
                // systemd gets no notification here, because the exit code of `consign reload` ends its reload job.
                Some(mut client) = next_client => {
                    if client.requests_reload().await {
                        let verdict = reloader.reload().await;
                        client.answer(&verdict).await;
                    }
                }
                () = reloader.secrets.changed() => reloader.apply_new_secrets(),
            }
        }
    });
    Ok(())
}

impl Reloader {
    /// Reloads the config, and reports the verdict in the log and in the unit's status.
    async fn reload(&mut self) -> ReloadVerdict {
        match self.replace_config().await {
            Ok(changes) => {
                let changes =
                    if changes.is_empty() { "nothing changed".to_owned() } else { changes.join(", ") };
                tracing::info!("reloaded: {changes}");
                supervisor::show_reload_rejection(None);
                Ok(changes)
            }
            Err(error) => {
                // Keep the config, but notify the receivers, so that they read the table schemas again.
                self.reloaded.send_modify(|_| ());
                let reason = format!("{error:#}");
                tracing::error!(error = %reason, "reload rejected; keeping the old config");
                supervisor::show_reload_rejection(Some(reason.clone()));
                Err(Rejected { reason })
            }
        }
    }

    async fn replace_config(&mut self) -> anyhow::Result<Vec<String>> {
        let (config, changes) = load_changes(&self.arguments, &self.running)?;
        check_new_outboxes(&self.running, &config).await?;
        self.secrets = SecretFiles::read(self.arguments.file(), &config.written);
        self.running = config.written.clone();
        self.reloaded.send_replace(Some(config));
        Ok(changes)
    }
}
