//! The lag of groups and the position of an event, for `status`, the metrics and `trace`.

use std::time::{Duration, SystemTime};

use consign_broker::kafka::{Admin, LATE, Lag, PartitionLag, Search};
use consign_core::delivery::Position;
use consign_store::diagnostic::counted;
use serde_json::{Value, json};

use super::KafkaConfig;
use crate::broker::{Counter, QueueDepth, Work};

/// The time that an interactive command gives the cluster for each question.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the lag of a destination's groups, and keeps its connections between calls.
pub struct Groups(pub KafkaConfig, pub Admin);

impl Groups {
    async fn lag(&self, group: &str) -> anyhow::Result<Lag> {
        let Some(options) = self.0.group(group) else { return Ok(Lag::default()) };
        Ok(self.1.lag(group, &options.topic).await?)
    }
}

impl Counter for Groups {
    fn count<'a>(&'a mut self, group: &'a str) -> Work<'a, Option<QueueDepth>> {
        Box::pin(async {
            let Lag { partitions, total, .. } = self.lag(group).await?;
            let late = partitions.iter().filter(|lag| lag.is_late).count();
            let lost = partitions.iter().filter_map(PartitionLag::loss).count();
            let numbers =
                QueueDepth { messages: total, consumers: None, partitions: Some([late as u64, lost as u64]) };
            Ok((!partitions.is_empty()).then_some(numbers))
        })
    }
}

impl KafkaConfig {
    pub(super) async fn lag_of(&self, group: &str) -> anyhow::Result<Lag> {
        Groups(self.clone(), self.admin()?.within(TIMEOUT)).lag(group).await
    }

    /// Describes every group. A group that cannot be read has a note instead of numbers.
    pub(super) async fn group_documents(&self) -> anyhow::Result<Vec<Value>> {
        let admin = self.admin()?.within(2 * TIMEOUT);
        // Ask for all groups at once, so that a silent cluster costs only one timeout.
        let tasks = self.groups.iter().cloned().map(|options| {
            let admin = admin.clone();
            tokio::spawn(async move {
                let mut document = match admin.lag(&options.group, &options.topic).await {
                    Ok(lag) if lag.partitions.is_empty() => {
                        json!({ "notes": ["its topic does not exist; run `consign topology apply`"] })
                    }
                    Ok(lag) => lag_document(&lag),
                    Err(error) => json!({ "notes": [format!("its lag cannot be read: {error}")] }),
                };
                (document["group"], document["topic"]) = (options.group.into(), options.topic.into());
                document
            })
        });
        let mut documents = Vec::new();
        for task in tasks.collect::<Vec<_>>() {
            documents.push(task.await?);
        }
        Ok(documents)
    }

    pub(super) async fn search(
        &self,
        topic: &str,
        id: &str,
        sent: SystemTime,
    ) -> anyhow::Result<Result<Position, String>> {
        Ok(match self.admin()?.within(TIMEOUT).find(topic, id, sent).await? {
            Search::Found { partition, offset } => Ok(Position::new(partition, offset)),
            Search::Absent { within } => Err(format!(
                "topic {topic} has no record with this id within {} minutes of the time of sending",
                within.as_secs() / 60
            )),
            Search::GaveUp { records } => {
                Err(format!("the search of topic {topic} gave up after {}", counted(records, "record")))
            }
        })
    }
}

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
