//! The required topics and consumer groups. `apply` creates them and `check` compares them, using the
//! remoting protocol of the name servers and brokers.
//!
//! Existing objects are never changed, because a topic's type determines which messages it accepts, and its
//! number of queues affects ordering.
//!
//! Each *master*, the node of a broker that takes writes, has its own copy of the topics and groups, so both
//! operations visit every master. `apply` creates a group in three steps: it adds the group as disabled, sets its
//! start offsets (`starts`), and enables it once all masters have them. An interrupted `apply` can thus be
//! repeated.

#[cfg(test)]
mod advice;
mod check_back;
pub(super) mod classic;
mod clocks;
mod durability;
mod groups;
mod proxies;
pub(super) mod proxy_route;
pub(super) mod starts;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consign_core::finding::Finding;
use consign_rocketmq::admin::{Admin, AdminError, Broker, GroupConfig, TopicConfig};
use consign_rocketmq::{Subscription, TopicKind};

/// The topics, consumer groups and transaction settings that an application needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub topics: Vec<Topic>,
    /// The consumer groups.
    pub groups: Vec<Group>,
    /// The requirements on transaction checks, or `None` if no transactional messages are sent.
    pub transactions: Option<Transactions>,
}

/// A topic, which must exist on every master of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// The type of message that the topic accepts.
    pub kind: TopicKind,
    /// The number of read queues and of write queues on each master.
    pub queues: u32,
}

/// A consumer group, which must exist on every master of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub name: String,
    /// Whether the messages of one message group are delivered one at a time.
    pub ordered: bool,
    /// The number of redeliveries before a message goes to the group's dead-letter topic.
    pub retries: u32,
    /// The topics and filters that the group consumes.
    pub subscriptions: Vec<Subscription>,
}

/// The application's requirements on the broker's transaction checks (check-back).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transactions {
    /// The maximum duration of a local transaction.
    pub longest: Duration,
    /// The delay before the broker's first check, if messages specify one.
    pub first_check_after: Option<Duration>,
    /// The period after a local transaction during which a missing message is sent again.
    pub send_again: Duration,
}

/// The changes that `apply` made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The number of topics created, summed over all masters.
    pub topics: usize,
    /// The number of groups created, summed over all masters.
    pub groups: usize,
    /// The number of queues in which a group's start offset was set.
    pub starts: usize,
}

/// An error while applying a topology. Earlier changes remain, and it is safe to apply again.
#[derive(Debug, thiserror::Error)]
pub enum TopologyError {
    /// A call to a name server or broker failed.
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// A topic or group exists with different settings. All missing objects were still created.
    #[error(
        "{subject} on broker {broker} has a different {argument}: the topology has {wanted}, the broker has \
         {found}; run `consign topology check` to see the fix"
    )]
    Differs {
        /// The object, such as `topic "points"` or `group "points"`.
        subject: String,
        /// The name of the broker.
        broker: String,
        /// The argument that differs.
        argument: &'static str,
        /// The value in the topology.
        wanted: String,
        /// The value on the broker.
        found: String,
    },
}

/// A setting whose value in the topology (`wanted`) is not that on the broker (`found`).
struct SettingDifference {
    argument: &'static str,
    wanted: String,
    found: String,
}

/// The progress of one `apply` through the masters.
#[derive(Default)]
struct Setup {
    /// The groups that start at the end of their topics, because no master has them yet. A group that an
    /// interrupted `apply` left disabled still counts as new.
    new_groups: BTreeSet<String>,
    /// The groups to enable once all masters have their offsets, each with its master's address.
    unfinished: Vec<(String, GroupConfig)>,
    applied: Applied,
    /// The first difference in an existing topic or group.
    differing: Option<TopologyError>,
}

impl Setup {
    async fn begin(groups: &[Group], admin: &Admin, masters: &[Broker]) -> Result<Self, AdminError> {
        let mut new_groups: BTreeSet<String> = groups.iter().map(|group| group.name.clone()).collect();
        for broker in masters {
            if !new_groups.is_empty() {
                let existing = admin.groups(&broker.address).await?;
                new_groups.retain(|name| !existing.get(name).is_some_and(starts::is_finished));
            }
        }
        Ok(Self { new_groups, ..Self::default() })
    }

    /// Enables the created groups, and then fails if an existing object differs from the topology.
    async fn finish(self, admin: &Admin) -> Result<Applied, TopologyError> {
        for (address, group) in &self.unfinished {
            admin.put_group(address, group).await?;
        }
        self.differing.map_or(Ok(self.applied), Err)
    }
}

/// Returns the warning for a destination that has no name server and therefore cannot be checked.
pub fn without_name_server(destination: &str) -> Finding {
    Finding::warning(
        "broker-not-visible",
        destination,
        "no name server is configured, so topics, groups, durability and transaction check settings are not \
         checked",
        "set name_servers to host:9876 of the cluster's name servers",
    )
}

impl Topology {
    /// Creates missing topics and groups on every master. Where a group has no offset in a queue, sets one;
    /// otherwise the group could skip messages sent before its first receive. A new group starts at the current end.
    /// An existing group gets no offset in a queue of which only some messages have expired: [`check`](Self::check) reports
    /// that, and [`RocketMqSource::join`](super::RocketMqSource::join) waits for an operator.
    ///
    /// # Errors
    /// The cluster is unreachable, rejects a call, or has a topic or group with different settings.
    pub async fn apply(&self, admin: &Admin) -> Result<Applied, TopologyError> {
        let masters = admin.masters().await?;
        let mut setup = Setup::begin(&self.groups, admin, &masters).await?;
        for broker in &masters {
            self.apply_to(admin, broker, &mut setup).await?;
            proxies::create_sync_group(admin, broker).await?;
        }
        setup.finish(admin).await
    }

    /// Creates what one master lacks.
    async fn apply_to(&self, admin: &Admin, broker: &Broker, setup: &mut Setup) -> Result<(), AdminError> {
        let applied = &mut setup.applied;
        let mut differing = setup.differing.take();
        for topic in &self.topics {
            if let Some(found) = admin.topic(&broker.address, &topic.name).await? {
                differing = differing.or(differs("topic", &topic.name, broker, topic.differences(&found)));
            } else {
                admin.put_topic(&broker.address, &topic.config()).await?;
                applied.topics += 1;
            }
        }
        for group in &self.groups {
            if let Some(found) = admin.group(&broker.address, &group.name).await?.filter(starts::is_finished)
            {
                differing = differing.or(differs("group", &group.name, broker, group.differences(&found)));
            } else {
                admin.put_group(&broker.address, &starts::unfinished(group)).await?;
                setup.unfinished.push((broker.address.clone(), group.config()));
                applied.groups += 1;
            }
            let is_new = setup.new_groups.contains(&group.name);
            applied.starts += starts::record(group, is_new, admin, broker).await?;
        }
        setup.differing = differing;
        Ok(())
    }

    /// Returns an error finding wherever a master is configured to reject the message type of a topic that
    /// [`apply`](Self::apply) would create. Changes nothing. Fails if the cluster is unreachable.
    pub async fn errors_if_applied(&self, admin: &Admin) -> Result<Vec<Finding>, TopologyError> {
        let mut errors = Vec::new();
        if self.transactions.is_none() && self.topics.iter().all(|topic| topic.kind != TopicKind::Delay) {
            return Ok(errors);
        }
        for broker in admin.masters().await? {
            let settings = admin.settings(&broker.address).await?;
            let runtime = admin.runtime(&broker.address).await?;
            errors.extend(topics::delays(&self.topics, &broker.name, &settings, runtime));
            errors.extend(self.transactions.and_then(|_| check_back::rejection(&broker.name, &settings)));
        }
        Ok(errors)
    }

    /// Compares the topology with every master, without changing anything. Also checks durability, the broker
    /// version, automatic group creation, transaction check settings and the groups' start offsets.
    ///
    /// A missing group gets other advice if it is among the `external_groups`, which external consumers read.
    pub async fn check(&self, admin: &Admin, external_groups: &[String]) -> Vec<Finding> {
        let mut findings = Vec::new();
        let masters = match admin.masters().await {
            Ok(masters) => masters,
            Err(error) => return vec![unreachable(&admin.options().name_servers.join(";"), &error)],
        };

        let mut existing = BTreeSet::new();
        for broker in &masters {
            match self.check_broker(admin, broker, external_groups, &mut findings).await {
                Ok(groups) => existing.extend(groups),
                Err(error) => findings.push(unreachable(&broker.name, &error)),
            }
        }

        for group in self.groups.iter().filter(|group| existing.contains(&group.name)) {
            match groups::check_members(group, admin, &masters).await {
                Ok(found) => findings.extend(found),
                Err(error) => findings.push(unreachable(&format!("group {:?}", group.name), &error)),
            }
        }
        if let Err(error) = topics::check_routes(self, admin, &mut findings).await {
            findings.push(unreachable(&admin.options().name_servers.join(";"), &error));
        }

        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }

    /// Checks one broker and returns the names of its groups.
    async fn check_broker(
        &self,
        admin: &Admin,
        broker: &Broker,
        external_groups: &[String],
        findings: &mut Vec<Finding>,
    ) -> Result<Vec<String>, AdminError> {
        let settings = admin.settings(&broker.address).await?;
        let runtime = admin.runtime(&broker.address).await?;
        findings.extend(durability::judge(&broker.name, &settings, runtime));
        if let Some(transactions) = &self.transactions {
            findings.extend(check_back::judge(&broker.name, &settings, transactions));
            findings.extend(clocks::check(self, admin, broker).await?);
        }
        let existing = self.compare_with(admin, broker, external_groups, findings).await?;
        findings.extend(proxies::check(admin, broker, &settings, &existing).await?);
        findings.extend(topics::delays(&self.topics, &broker.name, &settings, runtime));
        Ok(existing.into_keys().collect())
    }

    /// Compares the topics and groups with those of one broker, and returns all of its groups.
    async fn compare_with(
        &self,
        admin: &Admin,
        broker: &Broker,
        external_groups: &[String],
        findings: &mut Vec<Finding>,
    ) -> Result<BTreeMap<String, GroupConfig>, AdminError> {
        for topic in &self.topics {
            let found = admin.topic(&broker.address, &topic.name).await?;
            findings.extend(topics::compare(topic, broker, found.as_ref()));
        }
        let existing = admin.groups(&broker.address).await?;
        for group in &self.groups {
            let found = existing.get(&group.name).filter(|found| starts::is_finished(found));
            findings.extend(groups::compare(group, broker, found, external_groups));
            if found.is_some() {
                findings.extend(starts::check(group, admin, broker).await?);
                findings.extend(groups::check_dead_letters(group, admin, broker).await?);
            }
        }
        Ok(existing)
    }
}

impl Topic {
    fn config(&self) -> TopicConfig {
        TopicConfig::new(self.name.as_str(), &self.kind, self.queues)
    }

    fn differences(&self, found: &TopicConfig) -> Vec<SettingDifference> {
        let queues = |argument, found: u32| SettingDifference {
            argument,
            wanted: self.queues.to_string(),
            found: found.to_string(),
        };
        let mut differences = Vec::new();
        if found.kind() != self.kind {
            differences.push(SettingDifference {
                argument: "message.type",
                wanted: self.kind.to_string(),
                found: found.kind().to_string(),
            });
        }
        if found.write_queues != self.queues {
            differences.push(queues("number of write queues", found.write_queues));
        }
        if found.read_queues != self.queues {
            differences.push(queues("number of read queues", found.read_queues));
        }
        differences
    }
}

impl Group {
    /// Returns an error for each master or proxy where members have a different subscription, which loses
    /// messages, and a warning if members cannot be listed. Fails if the cluster is unreachable.
    pub async fn check_members(&self, admin: &Admin) -> Result<Vec<Finding>, AdminError> {
        groups::check_members(self, admin, &admin.masters().await?).await
    }

    fn config(&self) -> GroupConfig {
        GroupConfig::new(self.name.as_str(), self.ordered, self.retries)
    }

    fn differences(&self, found: &GroupConfig) -> Vec<SettingDifference> {
        let mut differences = Vec::new();
        if found.ordered != self.ordered {
            differences.push(SettingDifference {
                argument: "consumeMessageOrderly",
                wanted: self.ordered.to_string(),
                found: found.ordered.to_string(),
            });
        }
        if found.retries != self.retries {
            differences.push(SettingDifference {
                argument: "retryMaxTimes",
                wanted: self.retries.to_string(),
                found: found.retries.to_string(),
            });
        }
        differences
    }
}

fn differs(
    what: &str,
    name: &str,
    broker: &Broker,
    differences: Vec<SettingDifference>,
) -> Option<TopologyError> {
    let SettingDifference { argument, wanted, found } = differences.into_iter().next()?;
    Some(TopologyError::Differs {
        subject: format!("{what} {name:?}"),
        broker: broker.name.clone(),
        argument,
        wanted,
        found,
    })
}

fn unreachable(subject: &str, error: &AdminError) -> Finding {
    Finding::error(
        "broker-unreachable",
        subject,
        error.to_string(),
        "start the name server and brokers, or correct name_servers and the credentials",
    )
}
