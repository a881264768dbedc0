//! Checks, creates and inspects the topics and groups of one destination. There is no counter, because topics
//! keep consumed messages.

use anyhow::Context;
use consign_core::finding::{Finding, counted};
use consign_core::route::DestinationName;
use consign_rocketmq::admin::Admin;

use super::{Topology, without_name_server};
use crate::admin::{BrokerAdmin, GroupOffsets, Inspector, Lookup, Request};

/// A cluster, and the topics and groups that it must have.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Administration {
    /// The client, or `None` if no name server is known. A proxy alone cannot be administrated.
    pub admin: Option<Admin>,
    pub topology: Topology,
}

impl Administration {
    /// Describes a cluster. Does not connect.
    pub const fn new(admin: Option<Admin>, topology: Topology) -> Self {
        Self { admin, topology }
    }

    fn topic_of(&self, group: &str) -> Option<&str> {
        let known = self.topology.groups.iter().find(|it| it.name == group)?;
        Some(&known.subscriptions.first()?.topic)
    }
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async move {
            Ok(match &self.admin {
                Some(admin) => self.topology.check(admin).await,
                None => vec![without_name_server(name.as_str())],
            })
        })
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
            let applied = self.topology.apply(admin).await?;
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
    fn read_offsets<'a>(&'a self, group: &'a str) -> Request<'a, Option<Vec<GroupOffsets>>> {
        Box::pin(async move {
            let (Some(admin), Some(topic)) = (&self.admin, self.topic_of(group)) else { return Ok(None) };
            let mut offsets = Vec::new();
            for queues in admin.route(topic).await?.map(|route| route.queues).unwrap_or_default() {
                let broker = &queues.broker;
                let master =
                    queues.master.as_ref().with_context(|| format!("broker {broker} has no master"))?;
                for queue in 0..queues.read_queues {
                    let committed = admin.group_offset(master, group, topic, queue).await?;
                    let next = committed.unwrap_or(0).max(admin.first_offset(master, topic, queue).await?);
                    let end = admin.end_offset(master, topic, queue).await?;
                    offsets.push(GroupOffsets {
                        partition: format!("{broker}/{queue}"),
                        next,
                        end,
                        is_committed: committed.is_some(),
                    });
                }
            }
            Ok(Some(offsets))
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
                if let Some(copy) = admin.copies(&broker.address, topic, event_id).await?.last() {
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
