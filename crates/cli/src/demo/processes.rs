//! Starts, kills and restarts the demo's relay and consumer processes.

use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail};
use consign_config::Environment;
use tokio::process::{Child, Command};

use super::orders::Rng;
use super::world::World;
use crate::{platform, signals};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessKind {
    Relay,
    Consumer,
}

impl ProcessKind {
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
        // The constant is "kill" in ASCII. It makes these numbers differ from those of the purchases.
        let mut rng = Rng::new(seed ^ 0x6b69_6c6c);
        let fractions = |rng: &mut Rng| {
            let mut fractions: Vec<f64> = (0..KILLS).map(|_| 0.02 + 0.85 * rng.fraction()).collect();
            // Sort in descending order, so that `pop` returns the earliest kill.
            fractions.sort_by(|a, b| b.total_cmp(a));
            fractions
        };
        Self { relays: fractions(&mut rng), consumers: fractions(&mut rng), rng }
    }

    fn remaining(&mut self, kind: ProcessKind) -> &mut Vec<f64> {
        match kind {
            ProcessKind::Relay => &mut self.relays,
            ProcessKind::Consumer => &mut self.consumers,
        }
    }

    /// Returns whether a kill is due when `fraction` of the work is done.
    pub fn is_kill_due(&mut self, kind: ProcessKind, fraction: f64) -> bool {
        self.remaining(kind).last().is_some_and(|next| fraction >= *next)
    }

    pub fn has_kills_left(&mut self, kind: ProcessKind) -> bool {
        !self.remaining(kind).is_empty()
    }
}

struct DemoProcess {
    kind: ProcessKind,
    child: Child,
    is_kill_sent: bool,
}

pub struct Processes {
    /// Looked up once, because Linux reports a different path after the file is replaced.
    program: PathBuf,
    /// Whether the processes report their metrics to the dashboard.
    reporting: bool,
    running: Vec<DemoProcess>,
    relay_kills: u32,
    consumer_kills: u32,
}

impl Processes {
    pub fn start(world: &World, reporting: bool) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("cannot find this program's own path")?;
        let mut all = Self { program, reporting, running: Vec::new(), relay_kills: 0, consumer_kills: 0 };
        for kind in [ProcessKind::Relay, ProcessKind::Consumer].repeat(PROCESSES_PER_KIND) {
            all.running.push(all.spawn(kind, world)?);
        }
        Ok(all)
    }

    pub fn kills(&self, kind: ProcessKind) -> u32 {
        match kind {
            ProcessKind::Relay => self.relay_kills,
            ProcessKind::Consumer => self.consumer_kills,
        }
    }

    /// Kills a random process of this kind and starts a replacement.
    pub async fn kill(
        &mut self,
        kind: ProcessKind,
        plan: &mut KillPlan,
        world: &World,
    ) -> anyhow::Result<()> {
        plan.remaining(kind).pop();
        let of_kind: Vec<usize> =
            (0..self.running.len()).filter(|index| self.running[*index].kind == kind).collect();
        let chosen = of_kind[plan.rng.index(of_kind.len())];
        self.running[chosen].child.kill().await.context("cannot kill a child process")?;
        self.running[chosen].is_kill_sent = true;
        self.replace_killed(world)
    }

    /// Replaces the processes that the demo or its user killed. Any other exit is an error.
    pub fn replace_killed(&mut self, world: &World) -> anyhow::Result<()> {
        for index in 0..self.running.len() {
            let kind = self.running[index].kind;
            let Some(status) = self.running[index].child.try_wait()? else { continue };
            if !platform::was_killed(status, self.running[index].is_kill_sent) {
                bail!("consign {} exited unexpectedly: {status}\n{}", kind.command(), world.log_tail());
            }
            match kind {
                ProcessKind::Relay => self.relay_kills += 1,
                ProcessKind::Consumer => self.consumer_kills += 1,
            }
            self.running[index] = self.spawn(kind, world)?;
        }
        Ok(())
    }

    /// Asks every child process to drain, and waits for it to exit.
    pub async fn stop_all(&mut self) -> anyhow::Result<()> {
        const DRAIN: Duration = Duration::from_secs(30);
        // Closing its standard input makes a child of the demo shut down.
        self.running.iter_mut().for_each(|process| process.child.stdin = None);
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

    fn spawn(&self, kind: ProcessKind, world: &World) -> anyhow::Result<DemoProcess> {
        let mut command = Command::new(&self.program);
        command.arg(kind.command()).arg("--config").arg(world.config());
        // The user's variables must not redirect the demo to a real database.
        for name in Environment::of_process().variables.keys().filter(|name| name.starts_with("CONSIGN__")) {
            command.env_remove(name);
        }
        // Ctrl-C reaches only the demo, which needs the processes until the backlog is empty.
        platform::detach_from_terminal(&mut command);

        let child = command
            .envs(self.reporting.then_some(("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")))
            // The pipe closes however the demo ends, even with SIGKILL, so no process outlives the demo.
            .env(signals::STOP_WITH_STDIN, "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(File::options().create(true).append(true).open(world.log())?)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start consign {}", kind.command()))?;
        Ok(DemoProcess { kind, child, is_kill_sent: false })
    }
}
