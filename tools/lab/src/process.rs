//! One process run of a side. If it crashes at the failure point, the lab starts another.

use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::database::{Database, Transaction};
use super::queue::QueueClient;
use super::record::{Action, Actor, Step};
use super::sandbox::Sandbox;
use super::scenario::Scenario;

/// The environment variable that passes the [`Sandbox`] to a child process.
pub const SANDBOX: &str = "CONSIGN_LAB_PLACE";
/// The user who receives the points.
pub const USER: i64 = 7;
/// The default amount of an order.
pub const AMOUNT: i64 = 100;

/// The implementation that a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Side {
    /// Hand-written code with a common flaw.
    Naive,
    /// The equivalent code with consign.
    Consign,
}

impl Side {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Naive => "naive",
            Self::Consign => "consign",
        }
    }
}

/// The arguments of the hidden `consign lab-process` command, which only the lab calls.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The scenario to run.
    #[arg(long)]
    scenario: Scenario,
    /// The implementation to run.
    #[arg(long)]
    side: Side,
    /// Number of this process run, starting at 1.
    #[arg(long)]
    number: u32,
}

/// The payload of an `OrderPaid` message.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Paid {
    pub order_id: i64,
    pub user_id: i64,
    pub amount: i64,
    #[serde(default)]
    pub version: i64,
}

impl Paid {
    /// Returns version 1 of an order with the default user and amount.
    pub const fn order(order_id: i64) -> Self {
        Self { order_id, user_id: USER, amount: AMOUNT, version: 1 }
    }

    pub fn read(body: &[u8]) -> anyhow::Result<Self> {
        serde_json::from_slice(body).context("a message in the queue is not one of the lab's payments")
    }

    pub fn body(self) -> String {
        serde_json::to_string(&self).expect("a payment always serializes")
    }

    /// Returns the business key.
    pub fn key(self) -> String {
        format!("order:{}:paid", self.order_id)
    }
}

/// The context of one process run.
#[derive(Clone)]
pub struct Process {
    /// Number of this run, starting at 1.
    pub number: u32,
    pub sandbox: Sandbox,
    pub database: Database,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<()> {
    #[cfg(feature = "mutants")]
    disable_safeguard()?;
    let sandbox = std::env::var(SANDBOX).with_context(|| {
        format!("{SANDBOX} is not set: this command is internal, run `consign lab` instead")
    })?;
    let sandbox: Sandbox =
        serde_json::from_str(&sandbox).with_context(|| format!("cannot parse {SANDBOX}"))?;
    let database = Database::open(&sandbox.store).await?;
    let process = Process { number: arguments.number, sandbox, database };
    arguments.scenario.run(arguments.side, &process).await
}

/// Disables the safeguard named in `CONSIGN_LAB_WITHOUT`, for `cargo xtask mutants`.
#[cfg(feature = "mutants")]
fn disable_safeguard() -> anyhow::Result<()> {
    use consign_core::safeguard::{Safeguard, remove_for_good};

    let Ok(name) = std::env::var("CONSIGN_LAB_WITHOUT") else { return Ok(()) };
    let guard = Safeguard::ALL.iter().find(|guard| guard.name() == name);
    remove_for_good(*guard.with_context(|| format!("unknown safeguard {name:?}"))?);
    Ok(())
}

impl Process {
    /// Returns true in the first run, which is the one that crashes.
    pub const fn first(&self) -> bool {
        self.number == 1
    }

    /// Adds a step to the timeline.
    #[expect(clippy::unused_self, reason = "only a process run may record steps")]
    pub fn record(&self, actor: Actor, action: Action, order: impl Into<Option<i64>>) {
        Step { actor, action, order: order.into() }.record();
    }

    /// Aborts the process in the first run, without running destructors, closing connections or flushing.
    pub fn crash(&self, actor: Actor) {
        self.crash_in_runs(actor, 1);
    }

    /// Aborts the process in each of the first `runs` runs.
    pub fn crash_in_runs(&self, actor: Actor, runs: u32) {
        if self.number <= runs {
            Step { actor, action: Action::Crashed, order: None }.record_and_abort();
        }
    }

    /// Waits until a query returns a nonzero number.
    pub async fn until(&self, sql: &'static str) -> anyhow::Result<()> {
        const TIMEOUT: Duration = Duration::from_secs(30);
        let deadline = Instant::now() + TIMEOUT;
        while self.database.number(sql, &[]).await? == 0 {
            anyhow::ensure!(
                Instant::now() < deadline,
                "this query still returned 0 after {TIMEOUT:?}: {sql}"
            );
            tokio::time::sleep(Duration::from_millis(15)).await;
        }
        Ok(())
    }

    /// Opens the queue client for naive code.
    pub async fn queue(&self) -> anyhow::Result<QueueClient> {
        self.queue_through(None).await
    }

    /// Opens the queue client, optionally through a local proxy port.
    pub async fn queue_through(&self, proxy_port: Option<u16>) -> anyhow::Result<QueueClient> {
        QueueClient::open(&self.sandbox, &self.database, proxy_port).await
    }
}

pub async fn insert_order(tx: &mut Transaction, paid: Paid) -> anyhow::Result<()> {
    let sql = "INSERT INTO purchase_order (id, user_id, amount, version, status) VALUES (?, ?, ?, ?, 'PAID')";
    let values = [paid.order_id, paid.user_id, paid.amount, paid.version].map(Into::into);
    tx.execute(sql, &values).await.map(drop)
}

pub async fn award(tx: &mut Transaction, paid: Paid) -> anyhow::Result<()> {
    let values = [paid.amount.into(), paid.user_id.into()];
    let rows = tx.execute("UPDATE points_account SET points = points + ? WHERE user_id = ?", &values).await?;
    anyhow::ensure!(rows == 1, "user {} has no account", paid.user_id);
    let sql = "INSERT INTO points_entry (order_id, user_id, amount) VALUES (?, ?, ?)";
    tx.execute(sql, &[paid.order_id, paid.user_id, paid.amount].map(Into::into)).await.map(drop)
}
