//! The catalogue of faults.
//!
//! - [`process`]: crashes, freezes and terminates relays and consumers
//! - [`server`]: kills, restarts and freezes the database and RabbitMQ, or makes them reject writes
//! - [`kafka`]: kills and freezes the nodes of a Kafka cluster
//! - [`network`]: disturbs the connections between processes and servers
//! - [`reload`]: adds and removes outboxes while the relays run

mod kafka;
mod network;
mod process;
mod reload;
mod server;

use anyhow::Result;
use serde::Serialize;

use crate::database::Kind;
use crate::fleet::{Mode, Role};
use crate::servers::{Broker, MYSQL, POSTGRES, RABBITMQ};
use crate::stage::Stage;
use kafka::Target;
use network::NetworkFault;

/// A fault that can be injected during a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL for one process.
    Kill(Role),
    /// SIGKILL for random processes in quick succession.
    Storm,
    /// A process aborts at the named failpoint.
    Point(&'static str),
    /// SIGTERM. The process must shut down gracefully and exit with code 0.
    Terminate(Role),
    /// SIGSTOP for longer than a lease, then SIGCONT.
    Freeze(Role),
    /// SIGKILL for a server, then a restart.
    KillServer(&'static str),
    /// A clean shutdown of a server, then a restart.
    RestartServer(&'static str),
    /// SIGSTOP for every process of a server, then SIGCONT.
    FreezeServer(&'static str),
    /// SIGKILL for PostgreSQL, whose synchronous replica then takes its place.
    PromoteReplica,
    /// The database closes all client connections.
    KillConnections,
    /// The database rejects all writes.
    ReadOnly,
    /// Another transaction locks the rows that are being published.
    LockedRows,
    /// The broker raises its memory alarm.
    MemoryAlarm,
    /// The broker raises its disk alarm.
    DiskAlarm,
    /// The broker closes every connection.
    CloseConnections,
    /// SIGKILL for the node that leads the quorum queue, then a restart.
    KillLeader,
    /// SIGSTOP for the node that leads the quorum queue, then SIGCONT.
    FreezeLeader,
    /// The database's disk fills up.
    FillDisk,
    /// A network fault between processes and a server.
    Network(NetworkFault),
    /// SIGKILL for Kafka nodes, then a restart.
    KillNodes(Target),
    /// SIGSTOP for Kafka nodes, then SIGCONT.
    FreezeNodes(Target),
    /// More consumers join the group, and then the old ones leave it.
    ReplaceConsumers,
    /// Outboxes are added and removed with SIGHUP, and some relays are killed during their reload.
    ReloadOutboxes,
}

/// The server setup that a fault needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Setup {
    /// One database server, and one RabbitMQ node or three Kafka nodes.
    Usual,
    /// Three RabbitMQ nodes.
    Cluster,
    /// A Kafka topic that has only as many replicas as a write needs.
    TwoReplicas,
    /// A database on a small file system of its own.
    SmallDisk,
}

impl Setup {
    pub const ALL: [Self; 4] = [Self::Usual, Self::Cluster, Self::TwoReplicas, Self::SmallDisk];
}

/// A fault and its name.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The name used by `--only` and in reports.
    pub name: &'static str,
    pub fault: Fault,
}

/// Returns the faults of `--short`: every failpoint, and a kill of each process and server. Exclusive mode
/// gets one crash, one shutdown and one freeze, because every takeover waits for a lease. On PostgreSQL it
/// also gets a kill of the server and a failover. Append-only mode gets the crash after a receipt, and a source
/// table one between a confirm and its marker.
/// On Kafka, every mode also loses a partition leader.
pub fn short(mode: Mode) -> Vec<Entry> {
    let is_short = |entry: &Entry| match mode {
        Mode::Competing | Mode::Ordered => {
            matches!(entry.fault, Fault::Point(_) | Fault::Kill(_) | Fault::KillServer(_))
        }
        Mode::Exclusive => matches!(
            entry.fault,
            Fault::Point("settle.after_update_before_commit")
                | Fault::Terminate(Role::Relay)
                | Fault::Freeze(Role::Relay)
                | Fault::KillServer(POSTGRES)
                | Fault::PromoteReplica
        ),
        Mode::AppendOnly => entry.fault == Fault::Point("receipt.after_commit"),
        Mode::SourceTable => entry.fault == Fault::Point("publish.after_outcome"),
        Mode::Tenants => entry.fault == Fault::ReloadOutboxes,
    };
    FAULTS
        .iter()
        .filter(|entry| is_short(entry) || entry.fault == Fault::KillNodes(Target::Leader))
        .copied()
        .collect()
}

const fn entry(name: &'static str, fault: Fault) -> Entry {
    Entry { name, fault }
}

const fn point(name: &'static str) -> Entry {
    Entry { name, fault: Fault::Point(name) }
}

pub const FAULTS: &[Entry] = &[
    point("claim.before_begin"),
    point("claim.after_select"),
    point("claim.before_commit"),
    point("claim.after_commit"),
    point("publish.before_first_byte"),
    point("publish.before_confirm"),
    point("publish.after_outcome"),
    point("settle.before_update"),
    point("settle.after_update_before_commit"),
    point("settle.after_commit"),
    point("receipt.after_commit"),
    point("receipt.after_delete"),
    point("sweep.mid_batch"),
    point("sweep.after_commit"),
    point("consume.before_commit"),
    point("consume.after_commit"),
    point("consume.after_ack"),
    entry("kill-relay", Fault::Kill(Role::Relay)),
    entry("kill-consumer", Fault::Kill(Role::Consumer)),
    entry("storm", Fault::Storm),
    entry("terminate-relay", Fault::Terminate(Role::Relay)),
    entry("terminate-consumer", Fault::Terminate(Role::Consumer)),
    entry("freeze-relay", Fault::Freeze(Role::Relay)),
    entry("freeze-consumer", Fault::Freeze(Role::Consumer)),
    entry("reload-outboxes", Fault::ReloadOutboxes),
    entry("kill-mysql", Fault::KillServer(MYSQL)),
    entry("restart-mysql", Fault::RestartServer(MYSQL)),
    entry("freeze-mysql", Fault::FreezeServer(MYSQL)),
    entry("kill-postgres", Fault::KillServer(POSTGRES)),
    entry("restart-postgres", Fault::RestartServer(POSTGRES)),
    entry("freeze-postgres", Fault::FreezeServer(POSTGRES)),
    entry("promote-replica", Fault::PromoteReplica),
    entry("kill-connections", Fault::KillConnections),
    entry("read-only", Fault::ReadOnly),
    entry("locked-rows", Fault::LockedRows),
    entry("kill-rabbitmq", Fault::KillServer(RABBITMQ)),
    entry("restart-rabbitmq", Fault::RestartServer(RABBITMQ)),
    entry("freeze-rabbitmq", Fault::FreezeServer(RABBITMQ)),
    entry("memory-alarm", Fault::MemoryAlarm),
    entry("disk-alarm", Fault::DiskAlarm),
    entry("close-connections", Fault::CloseConnections),
    entry("kill-leader", Fault::KillLeader),
    entry("freeze-leader", Fault::FreezeLeader),
    entry("kill-partition-leader", Fault::KillNodes(Target::Leader)),
    entry("freeze-partition-leader", Fault::FreezeNodes(Target::Leader)),
    entry("kill-coordinator", Fault::KillNodes(Target::Coordinator)),
    entry("freeze-coordinator", Fault::FreezeNodes(Target::Coordinator)),
    entry("kill-two-nodes", Fault::KillNodes(Target::TwoNodes)),
    entry("too-few-replicas", Fault::KillNodes(Target::Replica)),
    entry("replace-consumers", Fault::ReplaceConsumers),
    entry("disk-full", Fault::FillDisk),
    entry("store-reset", Fault::Network(NetworkFault::StoreReset)),
    entry("store-half-open", Fault::Network(NetworkFault::StoreHalfOpen)),
    entry("store-answers-lost", Fault::Network(NetworkFault::StoreAnswersLost)),
    entry("store-delay", Fault::Network(NetworkFault::StoreDelay)),
    entry("broker-reset", Fault::Network(NetworkFault::BrokerReset)),
    entry("broker-cut-in-frame", Fault::Network(NetworkFault::BrokerCutInFrame)),
    entry("broker-half-open", Fault::Network(NetworkFault::BrokerHalfOpen)),
    entry("confirms-lost", Fault::Network(NetworkFault::ConfirmsLost)),
    entry("confirms-late", Fault::Network(NetworkFault::ConfirmsLate)),
    entry("broker-slow", Fault::Network(NetworkFault::BrokerSlow)),
    entry("acks-lost", Fault::Network(NetworkFault::AcksLost)),
    entry("inbox-answers-lost", Fault::Network(NetworkFault::InboxAnswersLost)),
];

impl Fault {
    pub fn place(self) -> Setup {
        match self {
            Self::KillLeader | Self::FreezeLeader => Setup::Cluster,
            Self::KillNodes(Target::Replica) => Setup::TwoReplicas,
            Self::FillDisk => Setup::SmallDisk,
            _ => Setup::Usual,
        }
    }

    pub fn applies_to(self, database: Kind, broker: Broker, mode: Mode) -> bool {
        match self {
            Self::ReloadOutboxes => mode == Mode::Tenants && broker == Broker::Rabbitmq,
            _ if mode == Mode::Tenants => false,
            Self::Point(name) if name.starts_with("receipt.") => {
                mode == Mode::AppendOnly && database == Kind::Mysql
            }
            Self::KillServer(name) | Self::RestartServer(name) | Self::FreezeServer(name) => {
                (name == RABBITMQ && broker == Broker::Rabbitmq) || name == database.server()
            }
            Self::PromoteReplica => database == Kind::Postgres,
            Self::MemoryAlarm
            | Self::DiskAlarm
            | Self::CloseConnections
            | Self::KillLeader
            | Self::FreezeLeader => broker == Broker::Rabbitmq,
            // Kafka's clients connect to the nodes directly.
            Self::Network(fault) => fault.is_of_database() || broker != Broker::Kafka,
            Self::KillNodes(_) | Self::FreezeNodes(_) | Self::ReplaceConsumers => broker == Broker::Kafka,
            _ => true,
        }
    }

    /// Returns whether the broker may refuse a message during this fault, and accept the next one. RabbitMQ does so
    /// while a queue stops or changes its leader, and Kafka while a partition has too few replicas.
    pub fn causes_refusals(self) -> bool {
        matches!(
            self,
            Self::RestartServer(RABBITMQ)
                | Self::KillLeader
                | Self::FreezeLeader
                | Self::KillNodes(Target::Replica)
        )
    }

    /// Injects the fault and then removes it. Does not wait for the system to catch up.
    pub async fn inject(self, stage: &mut Stage) -> Result<()> {
        match self {
            Self::Kill(role) => process::kill(stage, role).await,
            Self::Storm => process::storm(stage).await,
            Self::Point(name) => process::crash(stage, name).await,
            Self::Terminate(role) => process::terminate(stage, role).await,
            Self::Freeze(role) => process::freeze(stage, role).await,
            Self::KillServer(name) => server::kill(stage, name).await,
            Self::RestartServer(name) => server::restart(stage, name).await,
            Self::FreezeServer(name) => server::freeze(stage, name).await,
            Self::PromoteReplica => server::promote_replica(stage).await,
            Self::KillConnections => server::kill_connections(stage).await,
            Self::ReadOnly => server::read_only(stage).await,
            Self::LockedRows => server::locked_rows(stage).await,
            Self::MemoryAlarm => server::memory_alarm(stage).await,
            Self::DiskAlarm => server::disk_alarm(stage).await,
            Self::CloseConnections => server::close_connections(stage).await,
            Self::KillLeader => server::kill_leader(stage).await,
            Self::FreezeLeader => server::freeze_leader(stage).await,
            Self::FillDisk => server::fill_disk(stage).await,
            Self::Network(trouble) => network::inject(stage, trouble).await,
            Self::KillNodes(target) => kafka::inject(stage, "kill", target).await,
            Self::FreezeNodes(target) => kafka::inject(stage, "pause", target).await,
            Self::ReplaceConsumers => process::replace_consumers(stage).await,
            Self::ReloadOutboxes => reload::change_outboxes(stage).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_failpoint_of_the_program_is_a_fault() {
        let faults: BTreeSet<&str> = FAULTS
            .iter()
            .filter_map(|entry| if let Fault::Point(name) = entry.fault { Some(name) } else { None })
            .collect();

        assert_eq!(
            faults,
            consign_failpoint::POINTS.into_iter().chain(consign_failpoint::RECEIPT_POINTS).collect()
        );
    }

    #[test]
    fn no_two_faults_share_a_name() {
        let names: BTreeSet<&str> = FAULTS.iter().map(|entry| entry.name).collect();

        assert_eq!(names.len(), FAULTS.len());
    }
}
