//! The required topics and consumer groups. `apply` creates missing topics, and `check` compares them.
//!
//! An existing topic is never changed: more partitions would move most keys, and so reorder their events.

mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use rdkafka::admin::{NewTopic, ResourceSpecifier, TopicReplication};
use rdkafka::consumer::Consumer;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::metadata::Metadata;

use super::KafkaError;
use super::admin::{Admin, AdminSession, all_done, cluster};
use super::inspect::partitions;
use rules::{FoundPartition, FoundTopic, ResourceSettings};

/// The topics and consumer groups that an application needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub topics: Vec<Topic>,
    /// Kafka creates a group when its first consumer joins, so groups are only checked.
    pub groups: Vec<Group>,
}

/// A topic, as `apply` creates it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Topic {
    pub name: String,
    pub partitions: u32,
    /// The replication factor. From 3 on, `apply` sets `min.insync.replicas=2`.
    pub replicas: u16,
    /// Whether Kafka may drop all but the last record of each key.
    pub compacted: bool,
}

/// A consumer group and the topic that it reads.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Group {
    pub name: String,
    pub topic: String,
    /// How long the group's consumers keep their markers, or `None` if nothing purges them.
    pub markers_kept: Option<Duration>,
    /// The topics of this cluster to which the group's consumers publish dead letters.
    pub dead_letter_topics: Vec<String>,
}

impl Topic {
    /// Returns a topic without compaction.
    pub fn new(name: impl Into<String>, partitions: u32, replicas: u16) -> Self {
        Self { name: name.into(), partitions, replicas, compacted: false }
    }

    fn to_create(&self) -> NewTopic<'_> {
        let partitions = i32::try_from(self.partitions).unwrap_or(i32::MAX);
        let topic = NewTopic::new(&self.name, partitions, TopicReplication::Fixed(self.replicas.into()))
            .set("cleanup.policy", if self.compacted { "compact" } else { "delete" })
            .set("unclean.leader.election.enable", "false");
        match self.replicas {
            // With two replicas, a `min.insync.replicas` of 1 risks records, and 2 stops publishing during a
            // restart. Leave that choice to the cluster's default.
            2 => topic,
            replicas => topic.set("min.insync.replicas", if replicas >= 3 { "2" } else { "1" }),
        }
    }
}

impl Group {
    /// Returns a group whose markers are kept for ever.
    pub fn new(name: impl Into<String>, topic: impl Into<String>) -> Self {
        Self { name: name.into(), topic: topic.into(), markers_kept: None, dead_letter_topics: Vec::new() }
    }
}

impl Admin {
    /// Returns the topic as it exists, or else with 6 partitions and as many replicas, up to 3, as there are brokers.
    pub async fn topic_or_default(&self, name: &str) -> Result<Topic, KafkaError> {
        let name = name.to_owned();
        let described = self.run("", move |session| {
            let metadata = session.metadata(Some(&name))?;
            let (partitions, replicas) = match partitions(&metadata)?.len() {
                0 => (6, metadata.brokers().len().min(3)),
                count => (count, metadata.topics()[0].partitions()[0].replicas().len()),
            };
            Ok(Topic::new(
                name,
                partitions.try_into().unwrap_or(u32::MAX),
                replicas.try_into().unwrap_or(u16::MAX),
            ))
        });
        Ok(described.await?)
    }
}

/// Returns the `max.message.bytes` of those topics that exist, and whose settings the user may read.
pub async fn topic_size_limits(admin: &Admin, topics: Vec<String>) -> BTreeMap<String, usize> {
    let reading = admin.run("", move |session| {
        let wanted: Vec<_> = topics.iter().map(|name| ResourceSpecifier::Topic(name)).collect();
        let described =
            session.administer(async |client, options| client.describe_configs(&wanted, options).await)?;
        let limits = topics.iter().zip(described).filter_map(|(name, resource)| {
            let limit = resource.ok()?.get("max.message.bytes")?.value.as_ref()?.parse().ok()?;
            Some((name.clone(), limit))
        });
        Ok(limits.collect())
    });
    reading.await.unwrap_or_default()
}

impl Topology {
    /// Creates the missing topics, waits for their leaders, and returns their number. It is safe to repeat.
    ///
    /// # Errors
    /// The cluster is unreachable or refuses a topic, or a topic exists with another number of partitions.
    pub async fn apply(&self, admin: &Admin) -> Result<usize, KafkaError> {
        let topics = self.topics.clone();
        let created = admin.run("", move |session| {
            let mut missing = Vec::new();
            let mut differing = None;
            for topic in &topics {
                match partitions(&session.metadata(Some(&topic.name))?)?.len() {
                    0 => missing.push(topic.to_create()),
                    found => differing = differing.or(rules::partition_count(topic, found)),
                }
            }
            if !missing.is_empty() {
                let results =
                    session.administer(async |client, options| client.create_topics(&missing, options).await);
                all_done("topic", results?, Code::TopicAlreadyExists)?;
            }
            for topic in &missing {
                // A leader answers only some time after the controller has created the topic.
                session.request(|timeout| {
                    session.consumer.fetch_watermarks(topic.name, topic.num_partitions - 1, timeout)
                })?;
            }
            differing.map_or(Ok(missing.len()), Err)
        });
        Ok(created.await?)
    }

    /// Compares the topology with the cluster, without changing anything. Errors come first.
    pub async fn check(&self, admin: &Admin) -> Vec<Finding> {
        let topology = self.clone();
        let (mut findings, topics) = match admin.run("", move |session| topology.check_topics(session)).await
        {
            Ok(checked) => checked,
            Err(finding) => return vec![finding],
        };
        for group in &self.groups {
            let Some(found) = topics.get(&group.topic) else { continue };
            findings.extend(rules::group(group, found, &topics));
            if found.partitions.iter().all(|partition| partition.has_leader) {
                let topic = group.topic.clone();
                let near_retention_age = found.near_retention();
                match admin.run(&group.name, move |session| session.lag(&topic, near_retention_age)).await {
                    Ok(lags) => findings.extend(rules::offsets(group, &lags)),
                    Err(finding) => {
                        findings.push(Finding { subject: format!("group {:?}", group.name), ..finding });
                    }
                }
            }
        }
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }

    /// Returns the findings about the cluster and its topics, and the topics that exist.
    fn check_topics(
        &self,
        session: &AdminSession,
    ) -> Result<(Vec<Finding>, BTreeMap<String, FoundTopic>), Finding> {
        // Check the declared topics, and the topics and dead-letter topics of the groups.
        let read = self.groups.iter().flat_map(|group| group.dead_letter_topics.iter().chain([&group.topic]));
        let names: BTreeSet<&str> =
            self.topics.iter().map(|topic| &topic.name).chain(read).map(String::as_str).collect();
        let brokers = session.metadata(names.first().copied())?;
        for broker in brokers.brokers() {
            check_address(broker.host(), u16::try_from(broker.port()).unwrap_or(0), session.remaining())?;
        }

        let mut findings = Vec::new();
        let mut topics = BTreeMap::new();
        for name in names {
            let metadata = session.metadata(Some(name))?;
            match partitions(&metadata) {
                Ok(ids) if ids.is_empty() => {
                    findings.push(rules::missing_topic_finding(name, self.topic(name).is_some()));
                }
                Ok(_) => drop(topics.insert(name.to_owned(), read_metadata(&metadata))),
                Err(denied) => findings.push(denied),
            }
        }

        // Read the settings of all existing topics and of one broker in a single request.
        let broker = brokers.brokers().first().map(|broker| ResourceSpecifier::Broker(broker.id()));
        let wanted: Vec<_> = topics.keys().map(|name| ResourceSpecifier::Topic(name)).chain(broker).collect();
        let described =
            session.administer(async |client, options| client.describe_configs(&wanted, options).await);
        let described = match described {
            Err(unsupported) if session.connect.uses_token() => {
                findings.push(Finding { severity: Severity::Warning, ..unsupported });
                return Ok((findings, topics));
            }
            described => described?,
        };

        // The answers are in the order of the request. A resource that the user may not describe has no entries.
        let mut settings = described.into_iter().map(|resource| {
            let entries = resource.into_iter().flat_map(|resource| resource.entries);
            entries.filter_map(|entry| Some((entry.name, entry.value?))).collect::<ResourceSettings>()
        });
        for (name, found) in &mut topics {
            found.settings = settings.next().unwrap_or_default();
            findings.extend(rules::topic(name, self.topic(name), found));
        }
        findings.extend(rules::broker(
            &cluster(&session.connect),
            brokers.brokers().len(),
            &settings.next().unwrap_or_default(),
        ));
        Ok((findings, topics))
    }

    fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }
}

fn read_metadata(metadata: &Metadata) -> FoundTopic {
    let partitions =
        metadata.topics().iter().flat_map(rdkafka::metadata::MetadataTopic::partitions).map(|partition| {
            FoundPartition {
                id: partition.id(),
                has_leader: partition.leader() >= 0,
                replicas: partition.replicas().len(),
                in_sync: partition.isr().len(),
            }
        });
    FoundTopic { partitions: partitions.collect(), settings: ResourceSettings::new() }
}

/// Connects to the address that a broker advertises. Clients use the URL only to learn these addresses.
fn check_address(host: &str, port: u16, timeout: Duration) -> Result<(), Finding> {
    let connects = |address| TcpStream::connect_timeout(&address, timeout).is_ok();
    if (host, port).to_socket_addrs().is_ok_and(|mut addresses| addresses.any(connects)) {
        return Ok(());
    }
    let text = "the cluster advertises this address, but it accepts no connection from here";
    let fix = "start that broker, or set its advertised.listeners to an address that this machine can reach";
    Err(Finding::error("broker-address", format!("broker {host}:{port}"), text, fix))
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_advertised_address_must_accept_connections() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let ports = [consign_testkit::servers::closed_port(), listener.local_addr().unwrap().port()];

        let checked = ports.map(|port| super::check_address("127.0.0.1", port, crate::kafka::LATE).is_ok());

        assert_eq!(checked, [false, true]);
    }
}
