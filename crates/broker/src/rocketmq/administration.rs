//! Checks, creates and inspects the RocketMQ topics and consumer groups of one destination, for commands such as
//! `doctor`, `status` and `trace`. The checks themselves are in `topology`, and [`crate::rocketmq`] defines
//! RocketMQ's terms.
//!
//! A topic keeps its consumed messages, so there is no `DepthCounter`. Callers compute a group's lag from its
//! offsets. A group in *broadcasting* mode has no lag, because each member keeps its offsets on its own disk.

use anyhow::Context;
use consign_core::finding::{Finding, counted};
use consign_core::route::DestinationName;
use consign_rocketmq::admin::consumers::is_broadcasting;
use consign_rocketmq::admin::{Admin, AdminError};

use super::destination::classic::KeyPlacement;
use super::message_id::derive_message_id;
use super::topology::classic::ClassicTopology;
use super::topology::proxy_route;
use super::{Options, Topology, TopologyError, without_name_server};
use crate::admin::{BrokerAdmin, GroupOffsets, Inspector, Lookup, Request};

/// A cluster, and the topics and groups that it must have.
#[derive(Clone, Debug)]
pub struct Administration {
    /// The client, or `None` if no name server is known. A proxy alone cannot be administrated.
    pub admin: Option<Admin>,
    pub topology: Topology,
    /// Makes the checks test the connection that publishes use, and omit the rules that do not apply to its protocol.
    pub path: Option<PublishPath>,
    /// The groups that external consumers read, for which the checks give other advice.
    pub external_groups: Vec<String>,
}

/// How a destination reaches its brokers.
#[derive(Clone, Debug)]
pub enum PublishPath {
    Proxy(Box<Options>),
    Classic(KeyPlacement),
}

/// Returns whether the cluster is down or starting.
pub fn is_outage(error: &TopologyError) -> bool {
    use AdminError::{Broken, NoBroker, TimedOut, Unreachable};
    matches!(
        error,
        TopologyError::Admin(Unreachable { .. } | TimedOut { .. } | Broken { .. } | NoBroker { .. })
    )
}

impl Administration {
    /// Describes a cluster. Does not connect.
    pub const fn new(admin: Option<Admin>, topology: Topology) -> Self {
        Self { admin, topology, path: None, external_groups: Vec::new() }
    }

    /// Returns the topology of a destination that publishes without a proxy, and `None` for any other.
    fn classic(&self) -> Option<ClassicTopology<'_>> {
        let Some(PublishPath::Classic(placement)) = &self.path else { return None };
        Some(ClassicTopology {
            topology: &self.topology,
            admin: self.admin.as_ref()?,
            placement,
            external_groups: &self.external_groups,
        })
    }

    async fn check(&self, name: &DestinationName) -> Vec<Finding> {
        if let Some(classic) = self.classic() {
            return classic.check().await;
        }
        let mut findings = Vec::new();
        if let Some(PublishPath::Proxy(options)) = &self.path {
            findings.extend(proxy_route::check(options, &self.topology.topics, self.admin.as_ref()).await);
        }
        match &self.admin {
            Some(admin) => {
                findings.extend(self.topology.check(admin, &self.external_groups).await);
            }
            None => findings.push(without_name_server(name.as_str())),
        }
        findings
    }

    fn topic_of(&self, group: &str) -> Option<&str> {
        let known = self.topology.groups.iter().find(|it| it.name == group)?;
        Some(&known.subscriptions.first()?.topic)
    }
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async move { Ok(self.check(name).await) })
    }

    fn preview_errors(&self) -> Request<'_, Vec<Finding>> {
        Box::pin(async {
            let Some(admin) = &self.admin else { return Ok(Vec::new()) };
            Ok(self.topology.errors_if_applied(admin).await?)
        })
    }

    fn apply_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async move {
            let admin = self.admin.as_ref().with_context(|| {
                format!(
                    "destination {name} has no name_servers: add them, or create its topics and groups manually"
                )
            })?;
            let applied = match self.classic() {
                Some(classic) => classic.apply().await?,
                None => self.topology.apply(admin).await?,
            };
            Ok(Some(format!(
                "{} and {} are as configured (newly created: {} and {})",
                counted(self.topology.topics.len(), "topic"),
                counted(self.topology.groups.len(), "group"),
                counted(applied.topics, "topic"),
                counted(applied.groups, "group")
            )))
        })
    }

    fn probe_connection<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            let Some(admin) = &self.admin else { return Ok(None) };
            Ok(admin.masters().await.err().map(|error| error.to_string()))
        })
    }
}

impl Inspector for Administration {
    /// Returns `None` if the lag cannot be known, and an empty list if the group or its topic does not exist.
    fn read_offsets<'a>(&'a self, group: &'a str) -> Request<'a, Option<Vec<GroupOffsets>>> {
        Box::pin(async move {
            let (Some(admin), Some(topic)) = (&self.admin, self.topic_of(group)) else { return Ok(None) };
            let mut offsets = Vec::new();
            let mut group_may_exist = false;
            for queues in admin.route(topic).await?.map(|route| route.queues).unwrap_or_default() {
                let broker = &queues.broker;
                let master =
                    queues.master.as_ref().with_context(|| format!("broker {broker} has no master"))?;
                if is_broadcasting(admin, master, group).await? {
                    return Ok(None);
                }

                for queue in 0..queues.read_queues {
                    let committed = admin.group_offset(master, group, topic, queue).await?;
                    // RocketMQ 4 can answer 0 for a group that does not exist.
                    group_may_exist |= committed.is_some_and(|offset| offset > 0);
                    let next = committed.unwrap_or(0).max(admin.first_offset(master, topic, queue).await?);
                    let end = admin.end_offset(master, topic, queue).await?;
                    offsets.push(GroupOffsets {
                        partition: format!("{broker}/{queue}"),
                        next,
                        end,
                        is_committed: committed.is_some(),
                    });
                }

                // Read the list of groups only if no offset has proved the group, because the list can be long. The
                // account may lack the right to read it, so an error does not mean that the group is missing.
                group_may_exist = group_may_exist || !matches!(admin.group(master, group).await, Ok(None));
            }
            Ok(Some(if group_may_exist { offsets } else { Vec::new() }))
        })
    }

    fn find_event<'a>(&'a self, group: &'a str, event_id: &'a str) -> Request<'a, Lookup> {
        Box::pin(async move {
            let (Some(admin), Some(topic)) = (&self.admin, self.topic_of(group)) else {
                return Ok(Lookup::Unknown(
                    "the cluster cannot be queried, because the config has no name_servers",
                ));
            };

            for broker in admin.masters().await? {
                if is_broadcasting(admin, &broker.address, group).await? {
                    return Ok(Lookup::Unknown(
                        "the group is in broadcasting mode, so the broker does not know its offsets",
                    ));
                }

                // The message id is the event id or is derived from it, as the sender's `message_ids` says. Try
                // both, because that setting may be in another config, or may have changed since.
                let mut copies = admin.copies(&broker.address, topic, event_id).await?;
                if copies.is_empty() {
                    copies = admin.copies(&broker.address, topic, &derive_message_id(event_id)).await?;
                }
                if let Some(copy) = copies.last() {
                    let queue = copy.queue_id;
                    let offset = copy.queue_offset;
                    let next = admin.group_offset(&broker.address, group, topic, queue).await?;
                    let is_passed = next.is_some_and(|next| next > offset);
                    return Ok(Lookup::Stored { unit: "queue", queue, offset, is_passed });
                }
            }

            Ok(Lookup::Unknown(
                "the cluster finds no message with this id: the message was deleted, or ids are not indexed",
            ))
        })
    }
}
