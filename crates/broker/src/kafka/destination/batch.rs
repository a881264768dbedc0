//! Runs one `publish_batch` call of the Kafka destination, until each of its records has an outcome.
//!
//! ```text
//! unsent ─ librdkafka takes it ─► sent ─ delivery report, no leader, or deadline ─► outcome
//! ```
//!
//! A record stays unsent while its topic is looked up, or while the producer takes no records. It gets its outcome
//! without being sent if it is invalid, if its partition is unavailable, or at the deadline.
//!
//! Kafka fails all records that it received together if one of them is invalid. Such records become unsent once
//! more, and are then sent in [`PublishMode::Quarantine`]: each alone, so that only the invalid one fails. The
//! relay could isolate them too, but it would stop all other publishes meanwhile, and a consumer that publishes a
//! dead letter has no relay.
//!
//! While a record is unsent or is being sent again, later calls wait with their records for that topic
//! ([`super::holds`]).

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{PublishMode, Readiness, ReportOutcome};
use consign_failpoint as failpoint;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::message::OwnedHeaders;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::holds::BatchPlace;
use super::outcome::{self, RecordStage, refused};
use super::producers::{DeliveryReport, DeliveryTicket};
use super::record::{OutgoingRecord, cloud_event_headers};
use super::topics::SendPermit;
use super::{DestinationOptions, KafkaDestination};

/// How often the records that wait for their result are checked for a partition without a leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long records wait for room in the producer's queue before they try again.
const QUEUE_WAIT: Duration = Duration::from_millis(10);
const TOO_LATE: &str = "the publish deadline passed before the record was sent";

/// A publish that has no outcome yet.
struct UnfinishedPublish {
    publish: Publish,
    mode: PublishMode,
    stage: RecordStage,
    /// The CloudEvents headers, until the first try to send the record takes them.
    headers: Option<OwnedHeaders>,
}

impl UnfinishedPublish {
    /// Builds the headers in advance, because that is most of the work for a record. The records of a batch then
    /// reach the producer close together, and share a request. A record that misses that request must wait for its
    /// response, and librdkafka busy-polls meanwhile. Debezium's few headers are built later, with the rest of the
    /// record.
    fn new(publish: Publish, mode: PublishMode, options: &DestinationOptions) -> Self {
        let headers = options.debezium.is_none().then(|| cloud_event_headers(&publish.event, options));
        Self { publish, mode, stage: RecordStage::Unsent, headers }
    }
}

/// The result of one try to pass a record to the producer.
enum SendAttempt {
    Sent,
    Finished(Outcome),
    /// The supervisor thread (`producers.rs`) must first look up the topic.
    AwaitsTopic,
    /// The producer's queue is full, or the producer is being replaced.
    AwaitsRoom,
    /// An earlier record for the same topic is still waiting.
    AwaitsEarlier,
}

pub(super) struct RecordBatch<'a, 'r> {
    destination: &'a KafkaDestination,
    report: &'a mut ReportOutcome<'r>,
    /// The publishes by their index. `None` once the outcome is reported.
    unfinished: Vec<Option<UnfinishedPublish>>,
    unfinished_count: usize,
    /// The indexes of the records that the producer has yet to take, in order.
    unsent: Vec<usize>,
    /// The indexes of the records that were sent again one by one, and may still be unfinished.
    resent: Vec<usize>,
    /// This batch's position among the running batches. Through it, the batch waits for the topics that earlier
    /// ones hold, and learns of the keys that have failed ahead of it.
    place: BatchPlace<'a>,
    deadline: Instant,
    /// A missing topic counts as missing only if it was looked up after this time.
    lookups_valid_from: std::time::Instant,
    /// Also changes after each lookup of a topic.
    readiness: watch::Receiver<Readiness>,
    sender: mpsc::UnboundedSender<DeliveryReport>,
    deliveries: mpsc::UnboundedReceiver<DeliveryReport>,
}

impl<'a, 'r> RecordBatch<'a, 'r> {
    pub(super) fn new(
        destination: &'a KafkaDestination,
        mode: PublishMode,
        publishes: Vec<Publish>,
        report: &'a mut ReportOutcome<'r>,
    ) -> Self {
        let deadline = publishes.iter().map(|publish| publish.deadline).min().unwrap_or_default();
        let options = &destination.shared.options;
        let unfinished: Vec<_> = publishes
            .into_iter()
            .map(|publish| Some(UnfinishedPublish::new(publish, mode, options)))
            .collect();
        let (sender, deliveries) = mpsc::unbounded_channel();
        Self {
            destination,
            report,
            unfinished_count: unfinished.len(),
            unsent: (0..unfinished.len()).collect(),
            resent: Vec::new(),
            place: destination.holds.join(),
            unfinished,
            deadline: destination.origin + deadline.since_origin(),
            lookups_valid_from: std::time::Instant::now(),
            readiness: destination.readiness.clone(),
            sender,
            deliveries,
        }
    }

    pub(super) async fn run(mut self) {
        let mut leader_check = Instant::now() + LEADER_CHECK_INTERVAL;
        let mut deliveries = Vec::new();
        loop {
            let is_queue_full = self.send_unsent();
            if self.unfinished_count == 0 {
                return;
            }
            self.hold_topics();

            let retry = if is_queue_full { Instant::now() + QUEUE_WAIT } else { self.deadline };
            let wake = self.deadline.min(leader_check).min(retry);
            tokio::select! {
                biased;
                _ = self.deliveries.recv_many(&mut deliveries, usize::MAX) => {
                    deliveries.drain(..).for_each(|delivery| self.handle_delivery(delivery));
                }
                Ok(()) = self.readiness.changed(), if !self.unsent.is_empty() => {}
                () = self.place.released(), if !self.unsent.is_empty() => {}
                () = sleep_until(wake) => {
                    if wake == self.deadline {
                        self.fail_sent(|_, _| Some(Code::MessageTimedOut));
                    } else if wake == leader_check {
                        // Give up early, or records without a leader would use up the relay's limit on publishes in
                        // flight.
                        self.fail_sent(undeliverable_reason);
                        leader_check = Instant::now() + LEADER_CHECK_INTERVAL;
                    }
                }
            }
        }
    }

    /// Passes the unsent records to the producer, or reports why they are not sent. Returns true if the producer's
    /// queue is full.
    fn send_unsent(&mut self) -> bool {
        if self.unsent.is_empty() {
            return false;
        }

        let unavailable = match &*self.readiness.borrow_and_update() {
            Readiness::Unavailable(reason) => Some(reason.clone()),
            Readiness::Accepting => None,
        };
        let is_past_deadline = self.deadline <= Instant::now();
        let mut is_queue_full = false;
        let mut held_topics = self.place.held_by_earlier();

        self.unsent.sort_unstable();
        for index in std::mem::take(&mut self.unsent) {
            let attempt = if is_queue_full {
                SendAttempt::AwaitsRoom
            } else if !is_past_deadline && self.topic(index).is_some_and(|topic| held_topics.contains(topic))
            {
                SendAttempt::AwaitsEarlier
            } else {
                self.send(index, unavailable.as_deref(), is_past_deadline)
            };

            match attempt {
                // The failpoint simulates a crash between sending and the broker's response.
                SendAttempt::Sent => failpoint::pass("publish.before_confirm"),
                SendAttempt::Finished(outcome) => self.finish(index, outcome),
                SendAttempt::AwaitsTopic => {
                    self.destination.supervisor.unpark();
                    held_topics.extend(self.topic(index).map(str::to_owned));
                    self.unsent.push(index);
                }
                SendAttempt::AwaitsRoom => {
                    is_queue_full = true;
                    self.unsent.push(index);
                }
                SendAttempt::AwaitsEarlier => self.unsent.push(index),
            }
        }
        is_queue_full
    }

    /// Returns the topic of a record that has no outcome yet.
    fn topic(&self, index: usize) -> Option<&str> {
        self.unfinished[index].as_ref().map(|unfinished| unfinished.publish.route.key.as_str())
    }

    /// Makes later batches wait with the topics for which this batch has unsent or resent records.
    fn hold_topics(&mut self) {
        let waiting = self.unsent.iter().chain(&self.resent);
        let topics: BTreeSet<&str> = waiting.filter_map(|index| self.topic(*index)).collect();
        let topics = topics.into_iter().map(str::to_owned).collect();
        self.place.hold(topics);
    }

    /// Tries to send one record. `unavailable` is the reason why the destination takes no records, if it has one.
    fn send(&mut self, index: usize, unavailable: Option<&str>, is_past_deadline: bool) -> SendAttempt {
        let shared = &self.destination.shared;
        let unfinished = self.unfinished[index].as_mut().expect("an unsent record has no outcome yet");
        let mut record = match OutgoingRecord::new(
            &unfinished.publish.event,
            &unfinished.publish.route.key,
            &shared.options,
        ) {
            Ok(record) => record,
            Err(reason) => return SendAttempt::Finished(Outcome::Rejected { reason }),
        };
        if let Some(reason) = unavailable {
            return SendAttempt::Finished(refused(reason));
        }
        if let Some(outcome) = self.place.failure_ahead(&unfinished.publish) {
            return SendAttempt::Finished(outcome);
        }

        // There is no access to the producers while the supervisor expires their records and replaces them.
        let Some(intake) = shared.intake() else {
            return if is_past_deadline {
                SendAttempt::Finished(refused(TOO_LATE))
            } else {
                SendAttempt::AwaitsRoom
            };
        };
        let SendPermit { partition, probe } = match shared.topics.admit(&record, self.lookups_valid_from) {
            None if is_past_deadline => {
                return SendAttempt::Finished(refused(
                    "the cluster did not describe the topic before the publish deadline",
                ));
            }
            None => return SendAttempt::AwaitsTopic,
            Some(Err(outcome)) => return SendAttempt::Finished(outcome),
            Some(Ok(_)) if is_past_deadline => return SendAttempt::Finished(refused(TOO_LATE)),
            Some(Ok(admitted)) => admitted,
        };
        record.partition = partition;

        let headers = unfinished.headers.take().unwrap_or_else(|| record.headers(&shared.options));
        let ticket = DeliveryTicket { index, batch: self.sender.clone(), probe };
        match intake.enqueue(unfinished.mode, &record, headers, ticket) {
            Ok(()) => {
                unfinished.stage = RecordStage::Sent;
                SendAttempt::Sent
            }
            Err(Code::QueueFull) => SendAttempt::AwaitsRoom,
            Err(code) => {
                SendAttempt::Finished(outcome::outcome_of_failure(code, record.topic, RecordStage::Unsent))
            }
        }
    }

    fn handle_delivery(&mut self, DeliveryReport { index, result }: DeliveryReport) {
        // The record may have been given up for lack of a leader.
        let Some(unfinished) = &mut self.unfinished[index] else { return };
        let topic = &unfinished.publish.route.key;
        let outcome = match result {
            Ok((partition, offset)) => outcome::outcome_of_delivery(topic, partition, offset),
            Err(code) if unfinished.mode == PublishMode::Window && outcome::is_batch_error(code) => {
                unfinished.mode = PublishMode::Quarantine;
                unfinished.stage = RecordStage::Unsent;
                self.lookups_valid_from = std::time::Instant::now();
                self.resent.push(index);
                return self.unsent.push(index);
            }
            Err(code) => outcome::outcome_of_failure(code, topic, RecordStage::Sent),
        };
        self.finish(index, outcome);
    }

    /// Stops waiting for the sent records for which `error_of` returns an error.
    fn fail_sent(&mut self, error_of: impl Fn(&KafkaDestination, &Publish) -> Option<Code>) {
        for index in 0..self.unfinished.len() {
            if let Some(UnfinishedPublish { publish, stage: RecordStage::Sent, .. }) = &self.unfinished[index]
                && let Some(code) = error_of(self.destination, publish)
            {
                let outcome = outcome::outcome_of_failure(code, &publish.route.key, RecordStage::Sent);
                self.finish(index, outcome);
            }
        }
    }

    /// Reports an outcome. If the unsent records with the same key could overtake this record's retry, they fail
    /// too.
    fn finish(&mut self, index: usize, outcome: Outcome) {
        if let Some(unfinished) = self.unfinished[index].take()
            && let Some(behind) = outcome::outcome_behind(&outcome)
        {
            self.place.fail_behind(&unfinished.publish, &behind);
        }
        self.unfinished_count -= 1;
        (self.report)(index, outcome);
    }
}

fn undeliverable_reason(destination: &KafkaDestination, publish: &Publish) -> Option<Code> {
    let shared = &destination.shared;
    shared
        .topics
        .undeliverable_reason(&OutgoingRecord::new(&publish.event, &publish.route.key, &shared.options).ok()?)
}
