//! A generated config with many outboxes and an embedded queue, and the `consign` processes that use it.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_config::{ConnectionUrl, Database};
use consign_dashboard::client;
use consign_operations::output::Progress;
use serde_json::Value;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use super::queue_file::QueueFile;
use super::server::Server;
use crate::relay_process::{RelayProcess, competing_unless_stated, on_store};

/// How long a command may run, and how long a relay may take to start or to stop.
const PATIENCE: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Followed by a database's number, names the variable with its URL, which may contain a password.
const URL_VARIABLE: &str = "CONSIGN_BENCH_URL_";

/// Where the outboxes are. They are numbered from 1, and database 1 is also that of `[store]`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    DatabasePerOutbox,
    SchemaPerOutbox,
}

pub(super) struct Deployment<'s> {
    server: &'s Server,
    layout: Layout,
    outboxes: u32,
    /// The URL of `[store]` for the processes that start from now on.
    pub(super) store_url: ConnectionUrl,
    /// Further sections for the configs of those processes.
    sections: &'static str,
    /// Holds the queue file.
    folder: TempDir,
}

/// Events to insert into one outbox.
#[derive(Clone, Copy)]
pub(super) struct Events<'a> {
    pub(super) count: u32,
    pub(super) payload_bytes: u32,
    /// An SQL expression for the time at which they are due.
    pub(super) due: &'a str,
}

impl<'s> Deployment<'s> {
    /// Creates the databases, schemas, tables and the queue.
    pub(super) async fn create(server: &'s Server, layout: Layout, outboxes: u32) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let deployment = Self { server, layout, outboxes, store_url: server.url(1), sections: "", folder };
        match layout {
            Layout::DatabasePerOutbox => server.create_databases(outboxes).await?,
            Layout::SchemaPerOutbox => {
                server.create_databases(1).await?;
                let schemas: Vec<_> = (1..=outboxes).map(|it| format!("CREATE SCHEMA tenant_{it}")).collect();
                let mut connection = server.connect(1).await?;
                sqlx::raw_sql(AssertSqlSafe(schemas.join(";"))).execute(&mut connection).await?;
                connection.close().await?;
            }
        }
        let mut progress = Progress::start();
        progress.show(format!("creating the tables of {outboxes} outboxes"));
        for (name, arguments) in [("migrate", &[][..]), ("topology", &["apply"])] {
            let Output { status, stderr, .. } = deployment.run(name, arguments).await?;
            ensure!(status.success(), "consign {name} failed: {}", String::from_utf8_lossy(&stderr).trim());
        }
        Ok(deployment)
    }

    /// Declares a consumer, so that relays also run continuous verification. No process runs that consumer.
    pub(super) async fn declare_consumer(&mut self) -> anyhow::Result<()> {
        self.sections = "[[consumer]]\nname = \"idle\"\nsource = \"queue\"\nqueue = \"events\"\nkey = \"{event_id}\"\n\
                         statement = [{ sql = \"DELETE FROM never_consumed\" }]\n";
        let Output { status, stderr, .. } = self.run("migrate", &[]).await?;
        ensure!(status.success(), "consign migrate failed: {}", String::from_utf8_lossy(&stderr).trim());
        Ok(())
    }

    pub(super) async fn queue(&self) -> anyhow::Result<QueueFile> {
        QueueFile::open(&self.queue_path()).await
    }

    /// Inserts events into an outbox through a connection to its database. Call it once per outbox.
    pub(super) async fn insert(
        &self,
        connection: &mut PgConnection,
        outbox: u32,
        Events { count, payload_bytes, due }: Events<'_>,
    ) -> anyhow::Result<()> {
        let padding = payload_bytes.saturating_sub(r#"{"note":""}"#.len().try_into()?);
        let insert = format!(
            r#"INSERT INTO {} (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
               SELECT 'tenant-{outbox}-' || number, number, 'OrderPaid',
                      ('{{"note":"' || repeat('x', {padding}) || '"}}')::json, 'NEW', {due}, now()
               FROM generate_series(1, {count}) AS number"#,
            self.table(&outbox.to_string())
        );
        let inserted = sqlx::raw_sql(AssertSqlSafe(insert)).execute(connection).await;
        inserted.map(drop).with_context(|| format!("cannot insert events into outbox {outbox}"))
    }

    pub(super) fn table(&self, outbox: &str) -> String {
        match self.layout {
            Layout::DatabasePerOutbox => "outbox_event".into(),
            Layout::SchemaPerOutbox => format!("tenant_{outbox}.outbox_event"),
        }
    }

    /// Starts a relay with a dashboard and these lines in `[relay]`.
    pub(super) fn start_relay(&self, settings: &str) -> anyhow::Result<Relay> {
        let dashboard = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let settings = competing_unless_stated(settings);
        let sections = format!("[relay]\n{settings}\n[dashboard]\nlisten = \"{dashboard}\"\n");
        let (command, folder) = self.command("relay", &sections)?;
        Ok(Relay { process: RelayProcess::spawn(command, folder)?, dashboard })
    }

    /// Returns the document of `consign status`, whose exit code also reflects warnings.
    pub(super) async fn status(&self) -> anyhow::Result<Value> {
        let Output { stdout, stderr, .. } = self.run("status", &["--json"]).await?;
        serde_json::from_slice(&stdout)
            .with_context(|| format!("consign status failed: {}", String::from_utf8_lossy(&stderr).trim()))
    }

    async fn run(&self, name: &str, arguments: &[&str]) -> anyhow::Result<Output> {
        // One setup needs the index of exclusive mode, and none that of ordered mode.
        let sections = if name == "migrate" { "[relay]\nmode = \"exclusive\"\n" } else { "" };
        let (mut command, _folder) = self.command(name, sections)?;
        let output = timeout(PATIENCE, command.args(arguments).output()).await;
        Ok(output.with_context(|| format!("consign {name} did not finish within five minutes"))??)
    }

    fn command(&self, name: &str, further_sections: &str) -> anyhow::Result<(Command, TempDir)> {
        let place = match self.layout {
            Layout::DatabasePerOutbox => format!("url = \"${{{URL_VARIABLE}{{each}}}}\""),
            Layout::SchemaPerOutbox => format!("table = \"{}\"", self.table("{each}")),
        };
        let sections = format!(
            "[[outbox]]\neach = \"1..{}\"\nname = \"tenant-{{each}}\"\n{place}\n\
             [destination.queue]\ntype = \"embedded\"\npath = {}\n\
             queue = [{{ name = \"events\", bindings = [\"events\"] }}]\n\
             [[route]]\nevent_type = \"*\"\ndestination = \"queue\"\nkey = \"events\"\n{further_sections}{}",
            self.outboxes,
            toml::Value::String(self.queue_path().display().to_string()),
            self.sections,
        );
        let mut config = self.server.config.clone();
        config.store.database = Database::Server { url: self.store_url.clone(), time_zone: None };
        let (mut command, folder) = on_store(name, &config, &sections)?;
        if self.layout == Layout::DatabasePerOutbox {
            let variable = |number| (format!("{URL_VARIABLE}{number}"), self.server.url(number).expose());
            command.envs((1..=self.outboxes).map(variable));
        }
        Ok((command, folder))
    }

    fn queue_path(&self) -> PathBuf {
        self.folder.path().join("queue.db")
    }
}

/// A relay process, which is killed on drop.
pub(super) struct Relay {
    pub(super) process: RelayProcess,
    dashboard: SocketAddr,
}

impl Relay {
    /// Waits until the relay serves all outboxes.
    pub(super) async fn until_ready(&mut self) -> anyhow::Result<()> {
        let began = Instant::now();
        let mut progress = Progress::start();
        loop {
            self.process.check()?;
            let response = timeout(PATIENCE, client::get(self.dashboard, "/readyz")).await?;
            let answer = response.map_or_else(|error| error.to_string(), |(_, body)| body);
            // A relay that serves only some outboxes lists the others after this word.
            if answer.trim() == "ready" {
                return Ok(());
            }
            let problem = answer.lines().find(|line| *line != "ready").unwrap_or_default();
            ensure!(began.elapsed() < PATIENCE, "the relay is not ready after five minutes: {problem}");
            progress.update(|| format!("waiting for the relay: {problem}"));
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn stop(self) -> anyhow::Result<()> {
        timeout(PATIENCE, self.process.stop()).await.context("the relay did not stop within five minutes")?
    }
}
