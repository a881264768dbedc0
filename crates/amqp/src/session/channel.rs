//! The state of one AMQP channel: the calls that await a reply, the publishes that await a confirm, and the
//! deliveries that await an ack.
//!
//! The connection's `AmqpSession` keeps one [`ChannelState`] for each channel, and writes the frames that its methods
//! return. A [`Fatal`] error ends the whole connection, and a [`Violation`] only this channel.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::content::Assembly;
use super::deadlines::Deadlines;
use super::unsettled::Unsettled;
use crate::command::{ChannelKey, MethodCall, MethodReply, ReplySender, Sink};
use crate::confirms::{ConfirmResult, Confirms, Violation};
use crate::error::{ChannelError, ConsumerEnd};
use crate::frame::Fatal;
use crate::method::{DeliveryArguments, MethodId, RawContent, ServerMethod};
use crate::properties::Properties;
use crate::request::{put_ack, requeue_up_to};
use crate::verdict::Verdict;

/// The caller of a publish that awaits its confirm.
#[derive(Debug)]
pub(crate) struct Waiter {
    pub(crate) reply: oneshot::Sender<Verdict>,
    /// The key in [`Deadlines`].
    pub(crate) due: (Instant, u64),
}

/// Marks a channel on which a consumer was started. Deliveries may still arrive after its cancellation.
#[derive(Debug)]
struct ChannelConsumer {
    /// `None` after the consumer was cancelled.
    sink: Option<Sink>,
}

/// A synchronous method that awaits one of the replies in `expects`.
#[derive(Debug)]
struct PendingCall {
    expects: &'static [MethodId],
    reply: ReplySender,
}

/// The result of receiving a delivery.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Delivered {
    /// Passed to the consumer. If the consumer was dropped, the delivery stays unacknowledged until the
    /// channel closes, because a nack would move it behind the backlog on some queues.
    Accepted,
    /// The broker sent more than the prefetch allows.
    Excess,
    /// The delivery tag did not increase.
    OutOfOrder,
}

#[derive(Debug)]
pub(crate) struct ChannelState {
    pub(crate) key: ChannelKey,
    /// Whether the client sent `channel.close`. All other frames are then ignored.
    pub(crate) closing: bool,
    /// Whether the broker accepts publishes (`channel.flow`).
    pub(crate) flowing: bool,
    /// The message that is currently being received.
    pub(crate) content: Option<Assembly>,
    /// The publishes that await a confirm; `None` unless the channel is in confirm mode.
    pub(crate) confirms: Option<Confirms<Waiter>>,
    /// The deliveries that are not acknowledged yet.
    pub(crate) unsettled: Unsettled,
    consuming: Option<ChannelConsumer>,
    calls: VecDeque<PendingCall>,
    end: watch::Sender<Option<ChannelError>>,
}

impl ChannelState {
    pub(crate) fn new(key: ChannelKey) -> (Self, watch::Receiver<Option<ChannelError>>) {
        let (end, ended) = watch::channel(None);
        let state = Self {
            key,
            closing: false,
            flowing: true,
            content: None,
            confirms: None,
            unsettled: Unsettled::default(),
            consuming: None,
            calls: VecDeque::new(),
            end,
        };
        (state, ended)
    }

    /// Registers a call and returns its frame. Replies arrive in call order.
    pub(crate) fn register_call(&mut self, call: MethodCall) -> Bytes {
        if let Some(sink) = call.sink {
            self.consuming = Some(ChannelConsumer { sink: Some(sink) });
        }
        self.calls.push_back(PendingCall { expects: call.expects, reply: call.reply });
        call.frame
    }

    /// Passes a reply to the oldest pending call, which must expect that method.
    pub(crate) fn on_reply(
        &mut self,
        method: ServerMethod,
        content: Option<RawContent>,
    ) -> Result<(), Fatal> {
        let id = method.id();
        match self.calls.pop_front() {
            Some(call) if call.expects.contains(&id) => {
                if id == crate::method::CONFIRM_SELECT_OK {
                    self.confirms = Some(Confirms::new());
                }
                // The caller may have stopped waiting.
                drop(call.reply.send(Ok(MethodReply { method, content })));
                Ok(())
            }
            _ => Err(Fatal::unexpected(format!("unexpected reply method {id}"))),
        }
    }

    /// Handles `basic.ack` (`is_ack`) or `basic.nack`. With `multiple`, it covers all tags up to `tag`.
    pub(crate) fn on_confirm(
        &mut self,
        tag: u64,
        multiple: bool,
        is_ack: bool,
        deadlines: &mut Deadlines,
    ) -> Result<(), Violation> {
        let Some(confirms) = &mut self.confirms else {
            return Err(Violation::UnmatchedConfirm { tag });
        };
        let settle = |waiter: Waiter, settled: ConfirmResult| {
            deadlines.remove(waiter.due);
            let verdict = match settled {
                ConfirmResult::Acked { tag } => Verdict::Acked { tag },
                ConfirmResult::Returned { code, text } => Verdict::Returned { code, text },
                ConfirmResult::Nacked => Verdict::Nacked,
            };
            drop(waiter.reply.send(verdict));
        };
        if is_ack { confirms.on_ack(tag, multiple, settle) } else { confirms.on_nack(tag, multiple, settle) }
    }

    /// Handles a message that the broker could not route. Its message id identifies the publish.
    pub(crate) fn on_return(&mut self, code: u16, text: &str, content: &RawContent) -> Result<(), Violation> {
        let message_id = Properties::message_id_of(&content.properties).ok().flatten();
        match (&mut self.confirms, message_id) {
            (Some(confirms), Some(message_id)) => confirms.on_return(&message_id, code, text),
            _ => Err(Violation::UnmatchedReturn),
        }
    }

    pub(crate) fn deliver(
        &mut self,
        origin: DeliveryArguments,
        content: RawContent,
    ) -> Result<Delivered, Fatal> {
        let Some(consuming) = &self.consuming else {
            return Err(Fatal::unexpected("a delivery on a channel without a consumer"));
        };
        let unsettled_before = self.unsettled.open();
        if !self.unsettled.deliver(origin.tag.get(), content.body.len()) {
            return Ok(Delivered::OutOfOrder);
        }
        if let Some(sink) = &consuming.sink {
            if unsettled_before >= usize::from(sink.prefetch) {
                return Ok(Delivered::Excess);
            }
            drop(sink.deliveries.send((origin, content)));
        }
        Ok(Delivered::Accepted)
    }

    /// Returns whether the consumer has reached its byte limit.
    pub(crate) fn is_full(&self) -> bool {
        let sink = self.consuming.as_ref().and_then(|consuming| consuming.sink.as_ref());
        sink.is_some_and(|sink| self.unsettled.bytes() >= sink.bytes_max)
    }

    /// Returns whether a call or publish awaits a reply from the server.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.calls.is_empty() || self.confirms.as_ref().is_some_and(|confirms| confirms.in_flight() > 0)
    }

    /// Rejects the deliveries with these `tags`. Returns the frames of the pending acks, followed by `frame`, the
    /// encoded nack or reject, if any of those deliveries is still unsettled.
    pub(crate) fn give_back(&mut self, tags: RangeInclusive<u64>, frame: &[u8]) -> Bytes {
        let mut frames = BytesMut::new();
        let acks = |tag, multiple| put_ack(&mut frames, self.key.number, tag, multiple);
        if self.unsettled.give_back(tags, acks) {
            frames.extend_from_slice(frame);
        }
        frames.freeze()
    }

    /// Returns the frames of the pending acks, followed by one nack that requeues all other deliveries.
    pub(crate) fn requeue_all(&mut self) -> Bytes {
        let Some(last) = self.unsettled.last_open() else { return self.take_acks() };
        self.give_back(0..=last, &requeue_up_to(self.key.number, last))
    }

    pub(crate) fn take_acks(&mut self) -> Bytes {
        let mut frames = BytesMut::new();
        self.unsettled.take_acks(|tag, multiple| put_ack(&mut frames, self.key.number, tag, multiple));
        frames.freeze()
    }

    /// Ends the consumer, because the server has cancelled it.
    pub(crate) fn on_cancel(&mut self) {
        if let Some(sink) = self.consuming.as_mut().and_then(|consuming| consuming.sink.take()) {
            // If both sides cancel at once, keep the first reason.
            let _ = sink.end.set(ConsumerEnd::CancelledByServer);
        }
    }

    /// Fails all pending calls and outstanding publishes. The caller must fail the unwritten publishes.
    pub(crate) fn end(&mut self, reason: &ChannelError, deadlines: &mut Deadlines) {
        self.end.send_if_modified(|end| {
            let first = end.is_none();
            if first {
                *end = Some(reason.clone());
            }
            first
        });
        for call in self.calls.drain(..) {
            drop(call.reply.send(Err(reason.clone())));
        }
        // Dropping the sender ends the consumer's wait for deliveries.
        self.consuming = None;
        self.content = None;
        if let Some(confirms) = self.confirms.take() {
            let in_flight = confirms.in_flight();
            for waiter in confirms.on_close() {
                deadlines.remove(waiter.due);
                drop(waiter.reply.send(verdict_on_close(reason, in_flight)));
            }
        }
    }
}

/// Returns the verdict for a publish that was outstanding when its channel closed.
fn verdict_on_close(reason: &ChannelError, in_flight: usize) -> Verdict {
    match reason {
        ChannelError::Closed { code, text } => {
            Verdict::ChannelClosed { code: *code, text: text.clone(), in_flight }
        }
        ChannelError::ConnectionLost(reason) => {
            Verdict::ConnectionLost { reason: reason.to_string(), in_flight }
        }
        // This error never closes a channel. If it did, the outcome would be unknown too.
        ChannelError::Invalid(text) => Verdict::ChannelClosed { code: 0, text: text.clone(), in_flight },
    }
}
