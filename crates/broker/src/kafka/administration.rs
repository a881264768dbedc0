//! Implements the traits of [`crate::admin`] for Kafka, for commands such as `doctor`, `status` and `trace`. The
//! requests are made by [`Admin`] and [`Topology`]. What the traits call a queue is a consumer group here, and its
//! depth is the group's lag.

use std::time::{Duration, Instant, SystemTime};

use consign_core::delivery::Position;
use consign_core::finding::{Finding, Severity, counted};
use consign_core::route::DestinationName;
use consign_socket::lookup;
use serde_json::{Value, json};

use super::{Admin, DebeziumFormat, KafkaError, LATE, Lag, PartitionLag, Search, Topology};
use crate::admin::{BrokerAdmin, Depth, DepthCounter, GroupOffsets, Inspector, Lookup, Request};

/// Maximum number of topics whose last record `doctor` reads.
const TOPICS_MAX: usize = 20;
const DELETE_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A cluster, and the topics and groups that it must have.
#[derive(Clone, Debug)]
pub struct Administration {
    pub admin: Admin,
    pub topology: Topology,
}

impl Administration {
    /// Describes a cluster. Does not connect.
    pub const fn new(admin: Admin, topology: Topology) -> Self {
        Self { admin, topology }
    }

    /// Compares `format` with the last record of each topic that is in the topology or starts with a prefix.
    pub async fn check_debezium_records(
        &self,
        name: &DestinationName,
        format: &DebeziumFormat,
        prefixes: &[String],
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        let topics = match self.admin.list_topics().await {
            Ok(topics) => topics,
            Err(failure) => {
                let text = format!("cannot list the topics to check their Debezium format: {}", failure.text);
                return vec![Finding { text, ..failure }];
            }
        };

        let is_used = |topic: &&String| {
            self.topology.topics.iter().any(|declared| declared.name == **topic)
                || prefixes.iter().any(|prefix| topic.starts_with(prefix))
        };
        for topic in topics.iter().filter(is_used).take(TOPICS_MAX) {
            // A relay's account may lack Read. Records without the header `id` are not from an outbox router.
            let last = self.admin.last_record(topic).await.ok().flatten();
            let Some(record) = last.filter(|it| it.last_header("id").is_some()) else { continue };
            findings.extend(format.differences(&record).into_iter().map(|(difference, fix)| {
                Finding::error(
                    "debezium-format",
                    format!("topic {topic:?}"),
                    format!("the last record has another format: {difference}"),
                    format!(
                        "{fix} in debezium of [destination.{name}]; this error ends with consign's first record"
                    ),
                )
            }));
        }
        findings
    }

    /// Deletes the topic and the group that are both called `name`. A group keeps a killed member until its
    /// session has expired, so its deletion is retried until `timeout`.
    pub async fn delete_topic_and_group(&self, name: &str, timeout: Duration) -> Result<(), KafkaError> {
        let deadline = Instant::now() + timeout;
        self.admin.delete_topic(name).await?;
        loop {
            match self.admin.delete_group(name).await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(DELETE_RETRY_DELAY).await,
                result => return result,
            }
        }
    }

    /// Returns a client with the timeout of a trace.
    fn tracing_admin(&self) -> Admin {
        self.admin.clone().within(lookup::trace_timeout())
    }

    /// Returns the group's lag in its topic. A group that is not in the topology has no partitions.
    async fn read_lag(&self, admin: &Admin, group: &str) -> Result<Lag, KafkaError> {
        match self.topology.groups.iter().find(|it| it.name == group) {
            Some(known) => admin.lag(group, &known.topic).await,
            None => Ok(Lag::default()),
        }
    }
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async { Ok(self.topology.check(&self.admin).await) })
    }

    fn apply_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            let created = counted(self.topology.apply(&self.admin).await?, "topic");
            Ok(Some(format!("{created} created, {} in all", self.topology.topics.len())))
        })
    }

    fn probe_connection<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            let findings = Topology::default().check(&self.admin).await;
            Ok(findings.into_iter().find(|it| it.severity == Severity::Error).map(|finding| finding.text))
        })
    }
}

impl Inspector for Administration {
    fn delivers_in_order(&self) -> bool {
        true
    }

    fn read_offsets<'a>(&'a self, group: &'a str) -> Request<'a, Option<Vec<GroupOffsets>>> {
        Box::pin(async {
            let offsets = |lag: &PartitionLag| GroupOffsets {
                partition: lag.partition.to_string(),
                // An offset beyond the end belongs to a former topic of this name.
                next: if lag.next() > lag.end { lag.first } else { lag.next() }.unsigned_abs(),
                end: lag.end.unsigned_abs(),
                is_committed: lag.committed.is_some(),
            };
            Ok(Some(self.read_lag(&self.admin, group).await?.partitions.iter().map(offsets).collect()))
        })
    }

    fn create_counter(&self) -> Option<Box<dyn DepthCounter>> {
        Some(Box::new(self.clone()))
    }

    /// A group that cannot be read has a note instead of numbers.
    fn describe_groups(&self) -> Request<'_, Vec<Value>> {
        Box::pin(async {
            // Ask for all groups at once, so that a silent cluster costs only one timeout.
            let tasks = self.topology.groups.iter().cloned().map(|group| {
                let admin = self.admin.clone();
                tokio::spawn(async move {
                    let mut document = match admin.lag(&group.name, &group.topic).await {
                        Ok(lag) if lag.partitions.is_empty() => {
                            json!({ "notes": ["its topic does not exist; run `consign topology apply`"] })
                        }
                        Ok(lag) => lag_document(&lag),
                        Err(error) => json!({ "notes": [format!("its lag cannot be read: {error}")] }),
                    };
                    document["group"] = group.name.into();
                    document["topic"] = group.topic.into();
                    document
                })
            });
            let tasks: Vec<_> = tasks.collect();
            let mut documents = Vec::new();
            for task in tasks {
                documents.push(task.await?);
            }
            Ok(documents)
        })
    }

    fn find_event<'a>(&'a self, group: &'a str, _: &'a str) -> Request<'a, Lookup> {
        Box::pin(async {
            let lag = self.read_lag(&self.tracing_admin(), group).await?;
            Ok(if lag.partitions.is_empty() { Lookup::Hidden } else { Lookup::Lag(lag.total) })
        })
    }

    fn locate_event<'a>(
        &'a self,
        topic: &'a str,
        event_id: &'a str,
        sent: SystemTime,
    ) -> Request<'a, Option<Result<Position, String>>> {
        Box::pin(async move {
            Ok(Some(match self.tracing_admin().find(topic, event_id, sent).await? {
                Search::Found { partition, offset } => Ok(Position::new(partition, offset)),
                Search::Absent { within } => Err(format!(
                    "topic {topic} has no record with this id within {} minutes of the time of sending",
                    within.as_secs() / 60
                )),
                Search::GaveUp { records } => {
                    Err(format!("the search of topic {topic} gave up after {}", counted(records, "record")))
                }
            }))
        })
    }

    fn has_passed<'a>(&'a self, group: &'a str, position: Position) -> Request<'a, bool> {
        Box::pin(async move {
            let partitions = self.read_lag(&self.tracing_admin(), group).await?.partitions;
            Ok(partitions
                .iter()
                .any(|lag| lag.partition == position.partition && lag.committed > Some(position.offset)))
        })
    }
}

impl DepthCounter for Administration {
    fn read_depth<'a>(&'a mut self, group: &'a str) -> Request<'a, Option<Depth>> {
        Box::pin(async {
            let Lag { partitions, total, .. } = self.read_lag(&self.admin, group).await?;
            let late = partitions.iter().filter(|lag| lag.is_late).count();
            let lost = partitions.iter().filter_map(PartitionLag::loss).count();
            let depth = Depth { partitions: Some([late as u64, lost as u64]), ..Depth::new(total) };
            Ok((!partitions.is_empty()).then_some(depth))
        })
    }
}

/// Formats a group's lag for `consign status`, with notes on lost records and on partitions whose next record
/// has waited for longer than `LATE`.
fn lag_document(Lag { partitions, total, .. }: &Lag) -> Value {
    let losses = partitions.iter().filter_map(PartitionLag::loss);
    let mut notes: Vec<String> =
        losses.map(|loss| format!("{loss}; `consign skip --lost` accepts the loss")).collect();
    if let late @ 1.. = partitions.iter().filter(|lag| lag.is_late).count() {
        notes.push(format!(
            "in {}, the next record is more than {} s old; if the committed offset does not move, start a consumer, \
             or use `consign skip` if that record kills it",
            counted(late, "partition"),
            LATE.as_secs()
        ));
    }
    let documents = partitions.iter().map(|lag| {
        json!({
            "partition": lag.partition, "committed": lag.committed, "first": lag.first, "end": lag.end,
            "lag": lag.lag(), "lost": lag.lost(), "late": lag.is_late, "outside": lag.loss().is_some(),
        })
    });
    let lost: u64 = partitions.iter().map(PartitionLag::lost).sum();
    json!({ "lag": total, "lost": lost, "partitions": documents.collect::<Vec<_>>(), "notes": notes })
}
