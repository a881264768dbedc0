//! Runs `consign` commands as child processes with a generated config.

use std::fmt::Write;
use std::process::Stdio;

use anyhow::{Context, bail, ensure};
use consign_config::scratch::Scratch;
use consign_config::{Config, Database};
use tokio::process::{Child, Command};

use crate::queue::Queue;

/// The benchmark-specific parts of a relay's config.
#[derive(Clone, Copy, Debug)]
pub struct Task<'a> {
    pub table: &'a str,
    /// Additional lines for `[relay]`.
    pub relay: &'a str,
}

/// A running relay process, which is killed on drop.
pub struct RelayProcess {
    child: Child,
    /// Keeps the config file alive.
    _folder: tempfile::TempDir,
}

impl RelayProcess {
    pub fn start(config: &Config, queue: &Queue, task: Task<'_>) -> anyhow::Result<Self> {
        let (command, folder) = program("relay", config, queue, task, "")?;
        Self::spawn(command, folder)
    }

    /// Starts a relay with the configured `[store]` and these additional config sections.
    pub fn with_sections(config: &Config, sections: &str) -> anyhow::Result<Self> {
        let (mut command, folder) = on_store("relay", config, sections)?;
        command.env("CONSIGN_LOG", "off");
        Self::spawn(command, folder)
    }

    pub fn spawn(mut command: Command, folder: tempfile::TempDir) -> anyhow::Result<Self> {
        let child = command.stdout(Stdio::null()).spawn().context("cannot start a relay process")?;
        Ok(Self { child, _folder: folder })
    }

    pub fn id(&self) -> anyhow::Result<u32> {
        self.child.id().context("the relay process has exited")
    }

    /// Waits for the process to exit and returns that as an error.
    pub async fn ended(&mut self) -> anyhow::Error {
        self.child.wait().await.map_or_else(Into::into, |status| {
            anyhow::anyhow!("the relay process exited unexpectedly: {status}")
        })
    }

    /// Fails if the process has exited.
    pub fn check(&mut self) -> anyhow::Result<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => bail!("the relay process exited unexpectedly: {status}"),
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(mut self) -> anyhow::Result<()> {
        self.child.kill().await.context("cannot kill a relay process")
    }

    pub async fn stop(mut self) -> anyhow::Result<()> {
        let id = self.child.id().context("the relay process has already exited")?;
        Command::new("kill").args(["-TERM", &id.to_string()]).status().await?;
        ensure!(
            self.child.wait().await?.success(),
            "the relay process did not shut down cleanly after SIGTERM"
        );
        Ok(())
    }
}

/// Builds the command `consign <name>` for a task. The returned directory holds its config file.
pub fn program(
    name: &str,
    config: &Config,
    queue: &Queue,
    task: Task<'_>,
    sections: &str,
) -> anyhow::Result<(Command, tempfile::TempDir)> {
    let Task { table, relay } = task;
    let relay = competing_unless_stated(relay);
    let outbox =
        format!("[[outbox]]\nname = \"{}\"\ntable = \"{table}\"\n[relay]\n{relay}\n", queue.scratch.name);
    let sections = outbox + &numbers(config) + &queue.sections() + sections;
    let (mut command, folder) = on_store(name, config, &sections)?;
    command.env(Scratch::URL, &queue.scratch.url);
    Ok((command, folder))
}

/// Builds the command `consign <name>` for the configured store. URLs are passed in the environment because
/// they may contain passwords.
pub fn on_store(name: &str, config: &Config, sections: &str) -> anyhow::Result<(Command, tempfile::TempDir)> {
    let (url, secret, time_zone) = match &config.store.database {
        Database::Server { url, time_zone } => {
            ("${CONSIGN_BENCH_STORE_URL}".into(), url.expose(), time_zone.clone())
        }
        Database::Sqlite { path } => (format!("sqlite:{}", path.display()), String::new(), None),
    };
    let mut text = format!("[store]\nurl = {}\n", toml::Value::String(url));
    if let Some(time_zone) = time_zone {
        let _ = writeln!(text, "time_zone = {}", toml::Value::String(time_zone));
    }

    let folder = tempfile::tempdir()?;
    let file = folder.path().join("consign.toml");
    std::fs::write(&file, text + sections)?;

    let mut command = Command::new(std::env::current_exe()?);
    // Overrides of the benchmark's config do not apply to the generated one.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("CONSIGN__")) {
        command.env_remove(name);
    }
    command
        .args([name, "--config"])
        .arg(&file)
        .env("CONSIGN_BENCH_STORE_URL", secret)
        .env("CONSIGN_LOG", "error")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    Ok((command, folder))
}

/// Adds competing mode to lines for `[relay]` that state none. The figures must not depend on the user's broker, as the
/// default mode does.
pub fn competing_unless_stated(lines: &str) -> String {
    if lines.contains("mode = ") { lines.into() } else { format!("{lines}\nmode = \"competing\"") }
}

/// Returns the configured limits and timeouts as lines for `[relay]`.
pub fn numbers(config: &Config) -> String {
    let mut text = String::new();
    let relay = &config.relay.settings;
    for (key, value) in [
        ("batch_rows", u128::from(relay.batch_rows)),
        ("batch_bytes", relay.batch_bytes as u128),
        ("window", relay.window as u128),
        ("window_bytes", relay.window_bytes as u128),
        ("held_rows", relay.held_rows as u128),
        ("held_bytes", relay.held_bytes as u128),
        ("lease_seconds", relay.lease.as_secs().into()),
        ("publish_deadline_seconds", relay.publish.deadline.as_secs().into()),
        ("margin_seconds", relay.publish.margin.as_secs().into()),
        ("poll_min_milliseconds", relay.poll_min.as_millis()),
        ("poll_max_milliseconds", relay.poll_max.as_millis()),
        ("settle_linger_milliseconds", relay.settle_linger.as_millis()),
    ] {
        let _ = writeln!(text, "{key} = {value}");
    }
    text
}

/// Returns the peak resident memory of a process in MiB, or `None` if it has exited.
pub fn peak_mib(id: u32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let kib: f64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kib / 1024.0)
}
