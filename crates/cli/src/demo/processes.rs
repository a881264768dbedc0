//! Starts, kills and restarts the demo's relay and consumer processes.

use std::fs::File;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use tokio::process::{Child, Command};

use super::orders::Rng;
use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Relay,
    Consumer,
}

impl Kind {
    fn command(self) -> &'static str {
        match self {
            Self::Relay => "relay",
            Self::Consumer => "consume",
        }
    }
}

/// Number of concurrent processes of each kind.
const PROCESSES_PER_KIND: usize = 2;
/// Number of kills per kind.
const KILLS: usize = 4;

/// The fractions of the total work at which processes are killed.
#[derive(Debug)]
pub struct KillPlan {
    relays: Vec<f64>,
    consumers: Vec<f64>,
    rng: Rng,
}

impl KillPlan {
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x6b69_6c6c);
        let fractions = |rng: &mut Rng| {
            let mut fractions: Vec<f64> = (0..KILLS).map(|_| 0.02 + 0.85 * rng.fraction()).collect();
            // Sort in descending order, so that `pop` returns the earliest kill.
            fractions.sort_by(|a, b| b.total_cmp(a));
            fractions
        };
        Self { relays: fractions(&mut rng), consumers: fractions(&mut rng), rng }
    }

    fn of(&mut self, kind: Kind) -> &mut Vec<f64> {
        match kind {
            Kind::Relay => &mut self.relays,
            Kind::Consumer => &mut self.consumers,
        }
    }

    /// Returns whether a kill is due when `fraction` of the work is done.
    pub fn due(&mut self, kind: Kind, fraction: f64) -> bool {
        self.of(kind).last().is_some_and(|next| fraction >= *next)
    }

    pub fn remaining(&mut self, kind: Kind) -> bool {
        !self.of(kind).is_empty()
    }
}

struct Running {
    kind: Kind,
    child: Child,
}

pub struct Processes {
    running: Vec<Running>,
    relay_kills: u32,
    consumer_kills: u32,
}

impl Processes {
    pub fn start(world: &World) -> anyhow::Result<Self> {
        let mut running = Vec::new();
        for kind in [Kind::Relay, Kind::Consumer] {
            for _ in 0..PROCESSES_PER_KIND {
                running.push(Running { kind, child: spawn(kind, world)? });
            }
        }
        Ok(Self { running, relay_kills: 0, consumer_kills: 0 })
    }

    pub fn kills(&self, kind: Kind) -> u32 {
        match kind {
            Kind::Relay => self.relay_kills,
            Kind::Consumer => self.consumer_kills,
        }
    }

    /// Kills a random process of this kind with SIGKILL and starts a replacement.
    pub async fn kill(&mut self, kind: Kind, plan: &mut KillPlan, world: &World) -> anyhow::Result<()> {
        plan.of(kind).pop();
        let of_kind: Vec<usize> =
            (0..self.running.len()).filter(|index| self.running[*index].kind == kind).collect();
        let chosen = of_kind[plan.rng.index(of_kind.len())];
        let process = &mut self.running[chosen];
        if process.child.try_wait()?.is_none() {
            process.child.kill().await.context("cannot kill a child process")?;
            match kind {
                Kind::Relay => self.relay_kills += 1,
                Kind::Consumer => self.consumer_kills += 1,
            }
        }
        self.running[chosen].child = spawn(kind, world)?;
        Ok(())
    }

    /// Fails if a child process has exited without being killed.
    pub fn ensure_running(&mut self, world: &World) -> anyhow::Result<()> {
        for process in &mut self.running {
            if let Some(status) = process.child.try_wait()? {
                let tail = world.log_tail();
                anyhow::bail!("consign {} exited unexpectedly: {status}\n{tail}", process.kind.command());
            }
        }
        Ok(())
    }

    /// Sends SIGTERM to every child process and waits for it to exit.
    pub async fn stop_all(&mut self) -> anyhow::Result<()> {
        const DRAIN: Duration = Duration::from_secs(30);
        for process in &self.running {
            if let Some(id) = process.child.id() {
                let status = Command::new("kill").args(["-TERM", &id.to_string()]).status().await?;
                anyhow::ensure!(status.success(), "cannot send SIGTERM to a child process");
            }
        }
        for process in &mut self.running {
            let status = tokio::time::timeout(DRAIN, process.child.wait()).await.with_context(|| {
                format!("consign {} did not shut down within 30 s", process.kind.command())
            })??;
            anyhow::ensure!(status.success(), "consign {} ended with {status}", process.kind.command());
        }
        Ok(())
    }

    pub async fn kill_all(&mut self) {
        for process in &mut self.running {
            // An error means that the process has already exited.
            let _ = process.child.kill().await;
        }
    }
}

fn spawn(kind: Kind, world: &World) -> anyhow::Result<Child> {
    let program = std::env::current_exe().context("cannot find this program's own path")?;
    let log = File::options().create(true).append(true).open(world.log())?;
    Command::new(program)
        .arg(kind.command())
        .arg("--config")
        .arg(match kind {
            Kind::Relay => world.relay_config(),
            Kind::Consumer => world.consumer_config(),
        })
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start consign {}", kind.command()))
}
