//! Gathers concurrent publishes into batch requests, and gives each publish the result of its own entry.
//!
//! Each SQS queue or SNS topic has at most one *open* batch. The batch is *closed*, and sent by a task of its own,
//! when it is full or `linger` after its first message.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_sdk_sqs::error::BuildError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::aws::connection::{AwsClient, request};
use crate::aws::failure::{AwsFailure, AwsFailureKind};
use crate::aws::message::{DATA_TYPE, Outgoing};
use crate::aws::{BATCH_ENTRIES_MAX, Service};

type EntryResult = Result<(), AwsFailure>;

#[derive(Debug)]
pub struct Batches {
    client: AwsClient,
    linger: Duration,
    bytes_max: usize,
    /// The batch that is being filled, for each queue URL or topic ARN.
    open: Mutex<HashMap<Arc<str>, OpenBatch>>,
}

#[derive(Debug)]
struct OpenBatch {
    entries: Vec<BatchEntry>,
    bytes: usize,
    due: Instant,
}

#[derive(Debug)]
struct BatchEntry {
    message: Outgoing,
    deadline: Instant,
    result: oneshot::Sender<EntryResult>,
}

impl Batches {
    pub fn new(client: AwsClient, linger: Duration, bytes_max: usize) -> Self {
        Self { client, linger, bytes_max, open: Mutex::default() }
    }

    /// Adds a message to its batch, which is sent when it is full or has lingered.
    pub fn add(
        self: &Arc<Self>,
        address: &Arc<str>,
        message: Outgoing,
        deadline: Instant,
    ) -> oneshot::Receiver<EntryResult> {
        let (result, receiver) = oneshot::channel();
        let size = message.size();
        let mut open = self.lock();
        if open.get(address).is_some_and(|batch| batch.bytes + size > self.bytes_max) {
            self.close(&mut open, address);
        }
        let batch = open.entry(Arc::clone(address)).or_insert_with(|| {
            let due = Instant::now() + self.linger;
            tokio::spawn(Arc::clone(self).close_at(Arc::clone(address), due));
            OpenBatch { entries: Vec::with_capacity(BATCH_ENTRIES_MAX), bytes: 0, due }
        });
        batch.bytes += size;
        batch.entries.push(BatchEntry { message, deadline, result });
        if batch.entries.len() == BATCH_ENTRIES_MAX {
            self.close(&mut open, address);
        }
        receiver
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Arc<str>, OpenBatch>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn close_at(self: Arc<Self>, address: Arc<str>, due: Instant) {
        tokio::time::sleep_until(due).await;
        let mut open = self.lock();
        // A later batch has a timer of its own.
        if open.get(&address).is_some_and(|batch| batch.due <= due) {
            self.close(&mut open, &address);
        }
    }

    fn close(self: &Arc<Self>, open: &mut HashMap<Arc<str>, OpenBatch>, address: &Arc<str>) {
        if let Some(batch) = open.remove(address) {
            self.spawn_send(Arc::clone(address), batch.entries);
        }
    }

    fn spawn_send(self: &Arc<Self>, address: Arc<str>, entries: Vec<BatchEntry>) {
        tokio::spawn(Arc::clone(self).send(address, entries));
    }

    async fn send(self: Arc<Self>, address: Arc<str>, mut entries: Vec<BatchEntry>) {
        // After its deadline, an event may belong to another relay.
        let now = Instant::now();
        entries.retain(|entry| entry.deadline > now && !entry.result.is_closed());
        let Some(limit) = entries.iter().map(|entry| entry.deadline - now).max() else { return };
        let response = match self.client.options.service {
            Service::Sqs => self.send_to_queue(&address, &entries, limit).await,
            Service::Sns => self.send_to_topic(&address, &entries, limit).await,
        };
        // The failpoint simulates a crash between sending and the service's response.
        consign_failpoint::pass("publish.before_confirm");
        let is_shared = entries.len() > 1;
        for (index, entry) in entries.into_iter().enumerate() {
            let result = match &response {
                // One entry, or the sum of the sizes, can invalidate a whole request.
                Err(failure) if failure.kind == AwsFailureKind::Invalid && is_shared => {
                    self.spawn_send(Arc::clone(&address), vec![entry]);
                    continue;
                }
                Err(failure) => Err(failure.clone()),
                Ok(results) => results.get(&index.to_string()).cloned().unwrap_or_else(|| {
                    Err(AwsFailure::new(AwsFailureKind::Server, "the response does not mention the message"))
                }),
            };
            let _ = entry.result.send(result);
        }
    }
}

/// The result of each entry, by its index in decimal. A response with status 200 can contain failures.
type EntryResults = HashMap<String, EntryResult>;

/// Builds the entries of a request. Each SDK crate has its own types, with the same fields.
macro_rules! build_entries {
    ($entries:expr, $sdk:ident :: $entry:ident, $body:ident) => {{
        let build = |(index, BatchEntry { message, .. }): (usize, &BatchEntry)| -> Result<_, BuildError> {
            let mut entry = $sdk::types::$entry::builder()
                .id(index.to_string())
                .$body(&message.body)
                .set_message_group_id(message.group_id.clone())
                .set_message_deduplication_id(message.deduplication_id.clone());
            for (name, value) in &message.attributes {
                let value =
                    $sdk::types::MessageAttributeValue::builder().data_type(DATA_TYPE).string_value(value);
                entry = entry.message_attributes(name, value.build()?);
            }
            entry.build()
        };
        let built: Result<Vec<_>, _> = $entries.iter().enumerate().map(build).collect();
        built.expect("every required field is set")
    }};
}

impl Batches {
    async fn send_to_queue(
        &self,
        url: &str,
        entries: &[BatchEntry],
        limit: Duration,
    ) -> Result<EntryResults, AwsFailure> {
        let entries = build_entries!(entries, aws_sdk_sqs::SendMessageBatchRequestEntry, message_body);
        let batch = self.client.sqs.send_message_batch().queue_url(url).set_entries(Some(entries));
        let response = request(limit, batch.send()).await?;
        let stored = response.successful.into_iter().map(|entry| (entry.id, Ok(())));
        let failed = response.failed.into_iter().map(|entry| {
            (entry.id, Err(AwsFailure::of_code(&entry.code, entry.message.as_deref(), entry.sender_fault)))
        });
        Ok(stored.chain(failed).collect())
    }

    async fn send_to_topic(
        &self,
        arn: &str,
        entries: &[BatchEntry],
        limit: Duration,
    ) -> Result<EntryResults, AwsFailure> {
        let entries = build_entries!(entries, aws_sdk_sns::PublishBatchRequestEntry, message);
        let batch =
            self.client.sns.publish_batch().topic_arn(arn).set_publish_batch_request_entries(Some(entries));
        let response = request(limit, batch.send()).await?;
        let stored = response.successful.into_iter().flatten().filter_map(|entry| Some((entry.id?, Ok(()))));
        let failed = response.failed.into_iter().flatten().map(|entry| {
            (entry.id, Err(AwsFailure::of_code(&entry.code, entry.message.as_deref(), entry.sender_fault)))
        });
        Ok(stored.chain(failed).collect())
    }
}
