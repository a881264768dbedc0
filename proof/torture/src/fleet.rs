//! The relay and consumer processes that a round injects faults into.

use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use consign_testkit::process::{Process, Signal, isolated};
use consign_testkit::waiting::{QUICKLY, poll};
use serde::Serialize;

use crate::collector::unix_time;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Relay,
    Consumer,
}

impl Role {
    fn command(self) -> &'static str {
        match self {
            Self::Relay => "relay",
            Self::Consumer => "consume",
        }
    }
}

/// How relays share the outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    Competing,
    /// The mode, the table and the queue that `consign init` plans for a new outbox.
    Exclusive,
    Ordered,
    /// Exclusive mode, with producers that write Debezium's table.
    AppendOnly,
    /// The same with a column `sent_at`, so that the table keeps its rows.
    SourceTable,
    /// Competing relays with an outbox for each tenant. Its only fault adds and removes outboxes, on RabbitMQ.
    Tenants,
}

impl Mode {
    pub fn has_leader(self) -> bool {
        self == Self::Exclusive || self.has_source_table()
    }

    pub fn has_source_table(self) -> bool {
        matches!(self, Self::AppendOnly | Self::SourceTable)
    }

    /// Adapts a query of `outbox_event`, so that it also finds the events of the source table or of the tenants.
    pub fn query(self, sql: &str) -> String {
        if self.has_source_table() || self == Self::Tenants {
            sql.replace("outbox_event", "all_events")
        } else {
            sql.into()
        }
    }
}

/// The paths of the program and its configs.
#[derive(Clone, Debug)]
pub struct Paths {
    pub program: PathBuf,
    pub relay_config: PathBuf,
    pub consumer_config: PathBuf,
    /// The folder for log files.
    pub folder: PathBuf,
    /// The URL to which relays export their spans, if the round records them.
    pub collector_url: Option<String>,
}

/// What distinguishes one process from the others. Its replacements inherit it.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// Replaces the fleet's program.
    pub program: Option<PathBuf>,
    /// Replaces the role's command.
    pub command: Option<&'static str>,
    pub variables: Vec<(&'static str, String)>,
}

/// All processes of a round. Dropping the fleet kills them.
pub struct Fleet {
    pub paths: Paths,
    slots: Vec<Slot>,
    starts: u64,
    kills: u64,
    /// The Unix times at which a relay was killed, or aborted at a failpoint.
    pub relay_crashes: Vec<Duration>,
    /// A description of each unexpected process exit.
    pub exits: Vec<String>,
}

struct Slot {
    role: Role,
    host: Host,
    process: Process,
    name: String,
}

impl Slot {
    /// Describes an unexpected exit, including the last log line.
    fn describe_exit(&self, status: ExitStatus) -> String {
        let log = self.process.log();
        let last = log.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("(empty log)");
        format!("{}: {status}: {last}", self.role.command())
    }
}

impl Fleet {
    pub fn start(paths: Paths, relays: usize, consumers: usize) -> Result<Self> {
        let mut fleet = Self {
            paths,
            slots: Vec::new(),
            starts: 0,
            kills: 0,
            relay_crashes: Vec::new(),
            exits: Vec::new(),
        };
        let relays = std::iter::repeat_n(Role::Relay, relays);
        for role in relays.chain(std::iter::repeat_n(Role::Consumer, consumers)) {
            fleet.add(role)?;
        }
        Ok(fleet)
    }

    pub fn add(&mut self, role: Role) -> Result<()> {
        self.add_on(role, Host::default())
    }

    pub fn add_on(&mut self, role: Role, host: Host) -> Result<()> {
        let slot = self.spawn(role, host, None)?;
        self.slots.push(slot);
        Ok(())
    }

    /// Removes a slot. The later slots move down by one.
    pub fn remove(&mut self, slot: usize) {
        self.slots.remove(slot);
    }

    /// Starts a new process in a slot whose process has exited.
    pub fn restart(&mut self, slot: usize) -> Result<()> {
        self.slots[slot] = self.spawn(self.slots[slot].role, self.slots[slot].host.clone(), None)?;
        Ok(())
    }

    fn spawn(&mut self, role: Role, host: Host, failpoint: Option<&str>) -> Result<Slot> {
        self.starts += 1;
        let config = match role {
            Role::Relay => &self.paths.relay_config,
            Role::Consumer => &self.paths.consumer_config,
        };
        let name = format!("{}-{}", role.command(), self.starts);
        let log = self.paths.folder.join(format!("{name}.log"));
        let program = host.program.as_ref().unwrap_or(&self.paths.program);
        let mut command = isolated(program);
        command
            .arg(host.command.unwrap_or(role.command()))
            .arg("--config")
            .arg(config)
            .env("CONSIGN__RELAY__NAME", &name);
        command.envs(crate::sqs::CLIENT_VARIABLES).envs(host.variables.iter().cloned());
        if let (Role::Relay, Some(url)) = (role, &self.paths.collector_url) {
            command.env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url);
        }
        if let Some(point) = failpoint {
            command.env("CONSIGN_FAILPOINTS", point);
        }
        let started = Process::spawn(&mut command, log);
        let process = started.with_context(|| format!("cannot start {}", program.display()))?;
        Ok(Slot { role, host, process, name })
    }

    pub fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns the output of the process in a slot so far.
    pub fn log(&self, slot: usize) -> String {
        self.slots[slot].process.log()
    }

    /// Returns the slots of the processes with this role.
    pub fn slots(&self, role: Role) -> Vec<usize> {
        (0..self.slots.len()).filter(|&slot| self.slots[slot].role == role).collect()
    }

    /// Returns the slot of the relay with this name. A relay's name starts with the name that it was given at startup.
    pub fn slot_of(&self, relay: &str) -> Option<usize> {
        self.slots.iter().position(|slot| relay.starts_with(&format!("{}-", slot.name)))
    }

    /// Returns the number of processes that were killed by a signal or at a failpoint.
    pub fn kills(&self) -> u64 {
        self.kills
    }

    fn record_kill(&mut self, role: Role) {
        self.kills += 1;
        if role == Role::Relay {
            self.relay_crashes.push(unix_time());
        }
    }

    /// Kills the process in a slot and starts a replacement, which aborts at `failpoint` if one is given.
    pub fn replace(&mut self, slot: usize, failpoint: Option<&str>) -> Result<()> {
        let role = self.slots[slot].role;
        let old = &mut self.slots[slot];
        let status = old.process.kill().context("cannot kill a process")?;
        if status.signal() == Some(Signal::KILL.as_raw()) {
            self.record_kill(role);
        } else {
            self.exits.push(old.describe_exit(status));
        }
        self.slots[slot] = self.spawn(role, self.slots[slot].host.clone(), failpoint)?;
        Ok(())
    }

    /// Returns whether the process in a slot logs that it is running before `deadline`.
    pub async fn came_up(&self, slot: usize, deadline: Duration) -> Result<bool> {
        let running = async || self.log(slot).contains(" running ").then_some(());
        Ok(poll(deadline, 2 * QUICKLY, running).await.is_some())
    }

    pub fn signal(&self, slot: usize, signal: Signal) -> Result<()> {
        Ok(self.slots[slot].process.signal(signal)?)
    }

    /// Waits for the process in a slot to exit. Returns `None` if it is still running at `deadline`.
    pub async fn ended(&mut self, slot: usize, deadline: Duration) -> Option<ExitStatus> {
        self.slots[slot].process.exit_within(deadline).await
    }

    /// Waits for a process to abort at its failpoint, and starts a replacement. Returns whether it exited in time.
    pub async fn aborted(&mut self, slot: usize, deadline: Duration) -> Result<bool> {
        let Some(status) = self.ended(slot, deadline).await else { return Ok(false) };
        if status.signal() != Some(Signal::ABORT.as_raw()) {
            bail!("the process exited without reaching its failpoint: {status}");
        }
        self.record_kill(self.slots[slot].role);
        self.restart(slot)?;
        Ok(true)
    }

    /// Kills all processes without restarting them.
    pub fn stop(&mut self) -> Result<()> {
        self.tend()?;
        self.slots.clear();
        Ok(())
    }

    /// Records and restarts processes that exited unexpectedly, as a supervisor would.
    pub fn tend(&mut self) -> Result<()> {
        for slot in 0..self.slots.len() {
            if let Some(status) = self.slots[slot].process.status() {
                self.exits.push(self.slots[slot].describe_exit(status));
                self.restart(slot)?;
            }
        }
        Ok(())
    }
}
