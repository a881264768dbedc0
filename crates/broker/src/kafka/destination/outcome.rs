//! Converts librdkafka's result for a record to an [`Outcome`] for the relay. The outcome of a failure depends on
//! what the error is about ([`ErrorScope`]), and on whether the record may have reached a broker ([`RecordStage`]).
//!
//! A failure of only one partition or topic concerns a [`Part::Partition`]. The relay then counts no attempt
//! for the event, and keeps publishing the others.

use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use rdkafka::error::RDKafkaErrorCode as Code;

/// Whether librdkafka took the record. Once it has, no error proves that the record was not stored, because an
/// earlier attempt of the client may have stored it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordStage {
    Unsent,
    Sent,
}

/// What an error code is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorScope {
    /// A record of the batch, which the broker would never store.
    Record,
    MissingTopic,
    Partition,
    DeniedTopic,
    DeniedCluster,
    /// The producer, which is being replaced or has lost its sequence numbers.
    Producer,
    /// Unknown. It counts against the event, so that a poison message cannot pass for an outage.
    Other,
}

/// Returns the subject of a code, and an explanation for operators.
pub(super) fn classify(code: Code) -> (ErrorScope, &'static str) {
    match code {
        Code::MessageSizeTooLarge | Code::MessageBatchTooLarge | Code::InvalidMessageSize => (
            ErrorScope::Record,
            "the record is too large; raise the topic's max.message.bytes and the destination's \
             message_bytes_max, or shrink the event",
        ),
        Code::InvalidRecord | Code::InvalidMessage => (
            ErrorScope::Record,
            "the broker rejected the record; a compacted topic needs a key, so set the event's aggregate id",
        ),
        // The producer sets the timestamp at each attempt, so the event is not the cause.
        Code::InvalidTimestamp => {
            (ErrorScope::Partition, "the broker rejected the record's timestamp; correct this host's clock")
        }
        Code::InvalidTopic => {
            (ErrorScope::Record, "clients may not write to this topic; correct the route's key")
        }
        Code::UnknownTopic | Code::UnknownTopicOrPartition | Code::UnknownTopicId => {
            (ErrorScope::MissingTopic, "the topic does not exist; run `consign topology apply`")
        }
        Code::NotEnoughReplicas | Code::NotEnoughReplicasAfterAppend | Code::ISRInsufficient => {
            (ErrorScope::Partition, "fewer replicas are in sync than min.insync.replicas requires")
        }
        Code::LeaderNotAvailable
        | Code::NotLeaderForPartition
        | Code::UnknownPartition
        | Code::ReplicaNotAvailable
        | Code::BrokerNotAvailable
        | Code::FencedLeaderEpoch
        | Code::UnknownLeaderEpoch
        | Code::KafkaStorageError => (ErrorScope::Partition, "the partition has no working leader"),
        Code::MessageTimedOut
        | Code::TimedOutQueue
        | Code::OperationTimedOut
        | Code::RequestTimedOut
        | Code::BrokerTransportFailure
        | Code::NetworkException => {
            (ErrorScope::Partition, "the partition's leader did not confirm a record")
        }
        // Kafka also gives this answer for a missing topic that the user may not describe.
        Code::TopicAuthorizationFailed => (
            ErrorScope::DeniedTopic,
            "the user may not write to the topic; check its name, and grant Write and Describe on it",
        ),
        Code::ClusterAuthorizationFailed => {
            (ErrorScope::DeniedCluster, "the user may not write to the topic; grant Write and Describe on it")
        }
        Code::Fatal
        | Code::PurgeQueue
        | Code::PurgeInflight
        | Code::BrokerDestroy
        | Code::DestroyBroker
        | Code::Retry
        | Code::OutOfOrderSequenceNumber
        | Code::UnknownProducerId
        | Code::InvalidProducerEpoch => (ErrorScope::Producer, "the producer was reset"),
        _ => (ErrorScope::Other, "the record failed for an unexpected reason; see the broker's log"),
    }
}

/// Returns true if one record can cause this error for its whole batch.
pub(super) fn is_batch_error(code: Code) -> bool {
    matches!(classify(code).0, ErrorScope::Record | ErrorScope::Other)
}

pub(super) fn describe(code: Code, topic: &str) -> String {
    format!("topic {topic}: {} ({code:?})", classify(code).1)
}

/// Returns the outcome of a failed record. If a sent record fails with a [batch error](is_batch_error), the caller
/// must first send it again alone, because another record may be the cause.
pub(super) fn outcome_of_failure(code: Code, topic: &str, stage: RecordStage) -> Outcome {
    let reason = describe(code, topic);
    match (classify(code).0, stage) {
        (ErrorScope::Record, _) | (ErrorScope::Other, RecordStage::Unsent) => Outcome::Rejected { reason },
        (ErrorScope::MissingTopic, RecordStage::Unsent) => {
            Outcome::Unroutable { code: Code::UnknownTopicOrPartition as u16, text: reason }
        }
        (ErrorScope::Partition, RecordStage::Unsent) | (ErrorScope::DeniedTopic, _) => {
            partition_refused(reason)
        }
        (ErrorScope::DeniedCluster, _) | (ErrorScope::Producer, RecordStage::Unsent) => refused(reason),
        (ErrorScope::Partition | ErrorScope::MissingTopic, RecordStage::Sent) => {
            Outcome::Unknown(UnknownReason::PartitionFailed(reason))
        }
        (ErrorScope::Producer, RecordStage::Sent) => Outcome::Unknown(UnknownReason::ConnectionLost(reason)),
        (ErrorScope::Other, RecordStage::Sent) => Outcome::Unknown(UnknownReason::Inconclusive(reason)),
    }
}

/// Returns the outcome of a record that librdkafka reports as delivered.
///
/// A report without an offset is no proof. librdkafka infers it from the success of a later batch
/// (`rd_kafka_dr_implicit_ack`), but a broker accepts any sequence number from a producer that is new to it.
pub(super) fn outcome_of_delivery(topic: &str, partition: i32, offset: i64) -> Outcome {
    if offset < 0 {
        let cause = format!("topic {topic}: the leader returned no offset");
        return Outcome::Unknown(UnknownReason::PartitionFailed(cause));
    }
    Outcome::Confirmed(Proof::Appended { partition, offset })
}

/// Given the `outcome` of a record, returns the outcome for the later, unsent records with the same key, which must
/// not overtake its retry. Returns `None` if they may be sent.
pub(super) fn outcome_behind(outcome: &Outcome) -> Option<Outcome> {
    match outcome {
        Outcome::Refused { .. } | Outcome::PartRefused { .. } | Outcome::Unroutable { .. } => {
            Some(outcome.clone())
        }
        Outcome::Unknown(_) => {
            Some(partition_refused("an earlier record of the key was not confirmed".into()))
        }
        Outcome::Confirmed(_)
        | Outcome::Rejected { .. }
        | Outcome::Declined { .. }
        | Outcome::Doubtful { .. }
        | Outcome::Failed(_) => None,
    }
}

pub(super) fn refused(reason: impl Into<String>) -> Outcome {
    Outcome::Refused { reason: reason.into(), retry_after: None }
}

const fn partition_refused(cause: String) -> Outcome {
    Outcome::PartRefused { part: Part::Partition, cause }
}
