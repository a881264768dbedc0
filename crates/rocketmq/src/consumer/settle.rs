//! Acknowledges, postpones, releases and dead-letters deliveries.
//!
//! The broker redelivers a message when its *invisible duration* ends, so to postpone or release a delivery is to
//! change that duration. Each call consumes the delivery's [`Handle`], and returns it in [`HandleKept`] after a
//! failure. A call goes to the proxy that made the delivery, or to another proxy of its broker if it cannot be
//! sent.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::received::DeliveryOrigin;
use super::{Consumer, Handle};
use crate::error::CallError;
use crate::generated::messages::{
    AckMessageEntry, AckMessageRequest, AckMessageResultEntry, ChangeInvisibleDurationRequest,
    ForwardMessageToDeadLetterQueueRequest,
};
use crate::message::duration;
use crate::options::Address;
use crate::status::check;
use crate::transport::Unary;

/// Minimum age of a handle before its invisible duration is changed. Exceeds 1 ms even with clock rounding.
const CHANGE_AFTER: Duration = Duration::from_millis(2);

/// An unconfirmed operation on a delivery, with the handle for a retry. After `INVALID_RECEIPT_HANDLE`, the
/// handle is useless: the invisible duration has ended and another consumer may have the message.
#[derive(Debug, thiserror::Error)]
#[error("the broker did not confirm the operation on message {}: {error}", handle.message_id())]
pub struct HandleKept {
    pub handle: Handle,
    /// The error from the call.
    pub error: CallError,
}

impl Consumer {
    pub async fn ack(&self, handle: Handle, deadline: Instant) -> Result<(), HandleKept> {
        let mut acked = self.ack_many(vec![handle], deadline).await;
        acked.pop().expect("one handle has one result")
    }

    /// Acknowledges deliveries with one concurrent call per topic and proxy, and returns the results in input
    /// order. Acknowledgements are not durable: a broker may redeliver after a crash.
    pub async fn ack_many(&self, handles: Vec<Handle>, deadline: Instant) -> Vec<Result<(), HandleKept>> {
        let mut results: Vec<Option<Result<(), CallError>>> = handles.iter().map(|_| None).collect();
        let mut batches: HashMap<&DeliveryOrigin, Vec<usize>> = HashMap::new();
        for (index, handle) in handles.iter().enumerate() {
            batches.entry(&*handle.origin).or_default().push(index);
        }
        let calls = batches.into_values().map(|indexes| {
            let handles: Vec<&Handle> = indexes.iter().map(|index| &handles[*index]).collect();
            async move { (indexes, self.ack_batch(handles, deadline).await) }
        });
        for (indexes, batch) in futures_util::future::join_all(calls).await {
            for (index, result) in indexes.into_iter().zip(batch) {
                results[index] = Some(result);
            }
        }
        let settled = handles.into_iter().zip(results).map(|(handle, result)| match result {
            Some(Ok(())) => Ok(()),
            Some(Err(error)) => Err(HandleKept { handle, error }),
            None => Err(HandleKept {
                handle,
                error: CallError::unknown("the response has no entry for this receipt handle"),
            }),
        });
        settled.collect()
    }

    /// Acknowledges deliveries of one topic that came from one broker.
    async fn ack_batch(&self, handles: Vec<&Handle>, deadline: Instant) -> Vec<Result<(), CallError>> {
        let Some(first) = handles.first() else { return Vec::new() };
        let entries = handles.iter().map(|handle| AckMessageEntry {
            message_id: handle.message_id.clone(),
            receipt_handle: handle.receipt.clone(),
            lite_topic: None,
        });
        let request = AckMessageRequest {
            group: Some(self.inner.group.clone()),
            topic: Some(first.origin.topic.clone()),
            entries: entries.collect(),
        };

        let response = match self.call(&first.origin.addresses, request, deadline).await {
            Ok(response) => response,
            Err(error) => return vec![Err(error); handles.len()],
        };
        if response.entries.is_empty() {
            // Without entries, even an OK status does not confirm any handle.
            let error = check(response.status.as_ref()).err();
            let error = error.unwrap_or_else(|| CallError::unknown("the response has no entries"));
            return vec![Err(error); handles.len()];
        }

        let entries: BTreeMap<&str, &AckMessageResultEntry> =
            response.entries.iter().map(|entry| (entry.receipt_handle.as_str(), entry)).collect();
        let results = handles.iter().map(|handle| match entries.get(handle.receipt.as_str()) {
            Some(entry) => check(entry.status.as_ref()),
            None => Err(CallError::unknown("the response has no entry for this receipt handle")),
        });
        results.collect()
    }

    /// Hides a delivery for `invisible` from now and returns its new handle. Unless the server responds with
    /// OK, the error contains the old handle (apache/rocketmq#9515).
    ///
    /// Do not extend in a loop. The broker counts each change as a delivery and moves the message to the
    /// group's retry topic when the duration ends (apache/rocketmq-clients#951).
    ///
    /// Waits until the handle is 2 ms old. A broker keys deliveries by topic, group, queue, offset and
    /// *millisecond* (`PopReviveService` in apache/rocketmq 5.5.0). Within the same millisecond,
    /// acknowledging the old record also cancels the new one, and the message is never redelivered.
    pub async fn change_invisible(
        &self,
        handle: Handle,
        invisible: Duration,
        deadline: Instant,
    ) -> Result<Handle, HandleKept> {
        let request = ChangeInvisibleDurationRequest {
            invisible_duration: Some(duration(invisible)),
            ..<_>::default()
        };
        self.change(handle, request, deadline).await
    }

    /// Releases an unprocessed delivery for immediate redelivery, without counting it as an attempt. Ordered
    /// groups and brokers before 5.5 still count it. Waits like [`Self::change_invisible`].
    pub async fn release(&self, handle: Handle, deadline: Instant) -> Result<(), HandleKept> {
        let request = ChangeInvisibleDurationRequest {
            invisible_duration: Some(duration(Duration::ZERO)),
            suspend: Some(true),
            ..<_>::default()
        };
        self.change(handle, request, deadline).await.map(drop)
    }

    /// Adds the handle's fields to the request `change`, sends it, and returns the handle that is valid afterwards.
    async fn change(
        &self,
        handle: Handle,
        change: ChangeInvisibleDurationRequest,
        deadline: Instant,
    ) -> Result<Handle, HandleKept> {
        sleep_until(handle.received_at + CHANGE_AFTER).await;
        let request = ChangeInvisibleDurationRequest {
            group: Some(self.inner.group.clone()),
            topic: Some(handle.origin.topic.clone()),
            receipt_handle: handle.receipt.clone(),
            message_id: handle.message_id.clone(),
            ..change
        };
        let changed = self.call(&handle.origin.addresses, request, deadline).await.and_then(|response| {
            check(response.status.as_ref())?;
            Ok(response.receipt_handle)
        });
        match changed {
            // The protocol says "Server may generate a new receipt handle". Otherwise the old one stays
            // valid.
            Ok(receipt) if receipt.is_empty() => Ok(handle),
            Ok(receipt) => Ok(Handle { receipt, received_at: Instant::now(), ..handle }),
            Err(error) => Err(HandleKept { handle, error }),
        }
    }

    /// Moves a message to the dead-letter topic of the group and acknowledges it. `delivery_attempt` and
    /// `max_attempts` are for the broker's records.
    pub async fn forward_to_dead_letter(
        &self,
        handle: Handle,
        delivery_attempt: u32,
        max_attempts: u32,
        deadline: Instant,
    ) -> Result<(), HandleKept> {
        let request = ForwardMessageToDeadLetterQueueRequest {
            group: Some(self.inner.group.clone()),
            topic: Some(handle.origin.topic.clone()),
            receipt_handle: handle.receipt.clone(),
            message_id: handle.message_id.clone(),
            delivery_attempt: i32::try_from(delivery_attempt).unwrap_or(i32::MAX),
            max_delivery_attempts: i32::try_from(max_attempts).unwrap_or(i32::MAX),
            lite_topic: None,
        };
        let answer = self.call(&handle.origin.addresses, request, deadline).await;
        match answer.and_then(|response| check(response.status.as_ref())) {
            Ok(()) => Ok(()),
            Err(error) => Err(HandleKept { handle, error }),
        }
    }

    /// Calls the first proxy that accepts a connection.
    async fn call<Q: Unary + Clone>(
        &self,
        addresses: &[Address],
        request: Q,
        deadline: Instant,
    ) -> Result<Q::Response, CallError> {
        let shared = self.inner.session.shared();
        let mut failure = CallError::not_sent("the receipt handle has no proxy address");
        for link in addresses.iter().map(|address| shared.link(address)) {
            match link.call(request.clone(), deadline).await {
                Err(error @ CallError::NotSent { .. }) => failure = error,
                answered => return answered,
            }
        }
        Err(failure)
    }
}
