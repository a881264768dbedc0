//! The requests of a source: receive, delete, and change the visibility.

use std::time::Duration;

use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry, Message,
    MessageSystemAttributeName,
};
use tokio::sync::OnceCell;

use crate::aws::Queue;
use crate::aws::connection::{AwsClient, REQUEST_TIMEOUT, request};
use crate::aws::failure::AwsFailure;

/// The longest wait that SQS allows, and so the cheapest.
const LONG_POLL: Duration = Duration::from_secs(20);
/// The longest visibility timeout that SQS allows, in seconds.
const VISIBILITY_MAX: i32 = 12 * 60 * 60;

/// The failed entries of a batch, by their index.
pub type Failures = Vec<(usize, AwsFailure)>;

#[derive(Debug)]
pub struct QueueClient {
    client: AwsClient,
    pub queue: Queue,
    url: OnceCell<String>,
}

impl QueueClient {
    pub fn new(client: AwsClient, mut queue: Queue) -> Self {
        queue.visibility = queue.visibility.max(Duration::from_secs(1));
        Self { client, queue, url: OnceCell::new() }
    }

    async fn url(&self) -> Result<&String, AwsFailure> {
        self.url.get_or_try_init(|| self.client.queue_url(&self.queue.name)).await
    }

    pub async fn receive(&self, count: usize) -> Result<Vec<Message>, AwsFailure> {
        let receive = (self.client.sqs.receive_message().queue_url(self.url().await?))
            .max_number_of_messages(count.try_into().unwrap_or(1))
            .wait_time_seconds(seconds(LONG_POLL))
            .visibility_timeout(seconds(self.queue.visibility))
            .message_attribute_names("All")
            .message_system_attribute_names(MessageSystemAttributeName::All);
        Ok(request(LONG_POLL + REQUEST_TIMEOUT, receive.send()).await?.messages.unwrap_or_default())
    }

    pub async fn delete(&self, handles: Vec<String>) -> Result<Failures, AwsFailure> {
        let mut batch = self.client.sqs.delete_message_batch().queue_url(self.url().await?);
        for (index, handle) in handles.into_iter().enumerate() {
            let entry =
                DeleteMessageBatchRequestEntry::builder().id(index.to_string()).receipt_handle(handle);
            batch = batch.entries(entry.build().expect("every required field is set"));
        }
        Ok(failures(request(REQUEST_TIMEOUT, batch.send()).await?.failed()))
    }

    /// Hides each message for its duration, counted from now.
    pub async fn hide(&self, handles: Vec<(String, Duration)>) -> Result<Failures, AwsFailure> {
        let mut batch = self.client.sqs.change_message_visibility_batch().queue_url(self.url().await?);
        for (index, (handle, duration)) in handles.into_iter().enumerate() {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder()
                .id(index.to_string())
                .receipt_handle(handle)
                .visibility_timeout(seconds(duration));
            batch = batch.entries(entry.build().expect("every required field is set"));
        }
        Ok(failures(request(REQUEST_TIMEOUT, batch.send()).await?.failed()))
    }
}

fn failures(failed: &[aws_sdk_sqs::types::BatchResultErrorEntry]) -> Failures {
    let indexed = failed.iter().filter_map(|entry| {
        Some((entry.id.parse().ok()?, AwsFailure::of_code(&entry.code, entry.message(), entry.sender_fault)))
    });
    indexed.collect()
}

/// Rounds up, so that a short delay does not become none.
fn seconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis().div_ceil(1000)).unwrap_or(i32::MAX).min(VISIBILITY_MAX)
}
