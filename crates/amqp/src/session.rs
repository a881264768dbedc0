//! The protocol state of a connection after the handshake. It does no I/O: the driver reports reads, writes
//! and time, and the session returns the bytes to write and its next deadline.
//!
//! A publish passes through two states. First it waits in [`Output`], where it can still be cancelled as "not
//! sent". Once writing starts, its channel tracks it until the broker confirms it. Its deadline or the end of
//! the channel resolves it in either state. In each case the caller gets one [`Verdict`].
//!
//! The connection's [`SessionPhase`] goes from `Open` through `Closing` to `Ended` if the client closes it. A close
//! by the server, a lost socket, missed heartbeats or a protocol violation leads directly to `Ended`.
//!
//! This file handles the timers and the commands of the client's handles. `incoming` handles the server's frames.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::command::{ChannelKey, ChannelLease, ConnectionCommand, OpenedChannel, PublishRequest};
use crate::error::{ChannelError, ChannelId, CloseReason, ClosedBy};
use crate::frame::{Fatal, Frame, FrameKind};
use crate::method::{self, ServerMethod};
use crate::request::{self, HEARTBEAT};
use crate::verdict::Verdict;

pub(crate) mod channel;
pub(crate) mod content;
pub(crate) mod deadlines;
mod incoming;
pub(crate) mod output;
pub(crate) mod unsettled;

use channel::{ChannelState, Waiter};
use deadlines::Deadlines;
use output::{Output, UnwrittenPublish};

/// Timeout for writing the last frames of a connection that has ended.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionSettings {
    /// Distinguishes this connection from others in a [`ChannelId`].
    pub(crate) incarnation: u64,
    /// Largest frame either side may send, in bytes.
    pub(crate) frame_max: usize,
    pub(crate) channel_max: u16,
    /// The heartbeat interval. Zero disables heartbeats.
    pub(crate) heartbeat: Duration,
}

#[derive(Debug)]
enum SessionPhase {
    Open,
    /// The client sent `connection.close` and waits for the reply until this deadline.
    Closing(Instant),
    /// The connection has ended. Remaining output may be written until this deadline.
    Ended(Instant),
}

// The AMQP reply codes with which the client closes a channel or the connection.
const REPLY_SUCCESS: u16 = 200;
const UNEXPECTED_FRAME: u16 = 505;

const CONGESTED: &str = "an earlier message could not be written before its deadline";

#[derive(Debug)]
pub(crate) struct AmqpSession {
    settings: SessionSettings,
    /// The sender for new channel leases. It is weak so that the session does not keep itself alive.
    handles: mpsc::WeakUnboundedSender<ConnectionCommand>,
    phase: SessionPhase,
    channels: BTreeMap<u16, ChannelState>,
    /// The channel number that was assigned last.
    last_number: u16,
    /// A counter for channels and publishes. Unlike channel numbers, its values are never reused.
    last_serial: u64,
    output: Output,
    /// Whether a publish has expired unwritten since the socket last took a byte. New publishes are refused
    /// meanwhile, unless the output is empty.
    is_congested: bool,
    /// The channels that have pending acks.
    acking: BTreeSet<u16>,
    deadlines: Deadlines,
    /// The broker's reason while it blocks publishing (`connection.blocked`).
    blocked: watch::Sender<Option<String>>,
    /// Set to the reason when the connection ends.
    closed: watch::Sender<Option<CloseReason>>,
    last_read: Instant,
    last_write: Instant,
    /// A reusable buffer for [`Self::on_written`].
    started: Vec<UnwrittenPublish>,
}

impl AmqpSession {
    pub(crate) fn new(
        settings: SessionSettings,
        handles: mpsc::WeakUnboundedSender<ConnectionCommand>,
        blocked: watch::Sender<Option<String>>,
        closed: watch::Sender<Option<CloseReason>>,
        now: Instant,
    ) -> Self {
        Self {
            settings,
            handles,
            phase: SessionPhase::Open,
            channels: BTreeMap::new(),
            last_number: 0,
            last_serial: 0,
            output: Output::default(),
            is_congested: false,
            acking: BTreeSet::new(),
            deadlines: Deadlines::default(),
            blocked,
            closed,
            last_read: now,
            last_write: now,
            started: Vec::new(),
        }
    }

    pub(crate) fn frame_max(&self) -> usize {
        self.settings.frame_max
    }

    pub(crate) fn output(&self) -> &Output {
        &self.output
    }

    pub(crate) fn is_reading(&self) -> bool {
        !matches!(self.phase, SessionPhase::Ended(_))
    }

    /// Returns whether reading should pause: a consumer has reached its byte limit and no reply is awaited.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self.phase, SessionPhase::Open)
            && self.channels.values().any(ChannelState::is_full)
            && !self.channels.values().any(ChannelState::is_waiting)
    }

    /// Returns whether the connection has ended and its output is written or has timed out.
    pub(crate) fn is_over(&self, now: Instant) -> bool {
        matches!(self.phase, SessionPhase::Ended(deadline) if self.output.is_empty() || deadline <= now)
    }

    /// Returns the time at which [`on_time`](Self::on_time) must be called next.
    pub(crate) fn next_wake(&self) -> Option<Instant> {
        let phase = match self.phase {
            SessionPhase::Open => None,
            SessionPhase::Closing(deadline) | SessionPhase::Ended(deadline) => Some(deadline),
        };
        let heartbeat = self.settings.heartbeat;
        let uses_heartbeats = !heartbeat.is_zero() && self.is_reading();
        let server_timeout = uses_heartbeats.then(|| self.last_read + heartbeat * 2);
        // Pending output makes a heartbeat unnecessary, because any write counts as one.
        let next_heartbeat =
            (uses_heartbeats && self.output.is_empty()).then(|| self.last_write + heartbeat / 2);
        [phase, server_timeout, next_heartbeat, self.deadlines.first()].into_iter().flatten().min()
    }

    /// Handles publish deadlines, the close timeout and heartbeats.
    pub(crate) fn on_time(&mut self, now: Instant) {
        self.expire_publishes(now);
        match self.phase {
            SessionPhase::Closing(deadline) if deadline <= now => {
                self.finish(requested_close("the server did not answer the close in time"), now);
            }
            _ => {}
        }
        let heartbeat = self.settings.heartbeat;
        if heartbeat.is_zero() || !self.is_reading() {
            return;
        }
        if self.is_full() {
            // Reading is paused, so the server's heartbeats are waiting in the socket.
            self.last_read = now;
        }
        if self.last_read + heartbeat * 2 <= now {
            let seconds = (heartbeat * 2).as_secs();
            let text = format!("the server missed two heartbeats ({seconds} s without data)");
            self.finish(CloseReason { code: 0, text, by: ClosedBy::Network }, now);
        } else if self.output.is_empty() && self.last_write + heartbeat / 2 <= now {
            self.output.push(Bytes::from_static(HEARTBEAT));
        }
    }

    /// Resolves the overdue publishes: a written one as timed out, and an unwritten one as not sent. The publishes
    /// behind an unwritten one would overtake its retry, so they are not sent either.
    fn expire_publishes(&mut self, now: Instant) {
        let mut unwritten = BTreeSet::new();
        let blocked = self.blocked.borrow().is_some();
        let mut stuck_channel = None;
        while let Some((serial, due)) = self.deadlines.pop_expired(now) {
            // A publish gets its delivery tag when its writing starts.
            let Some(tag) = due.tag else {
                unwritten.insert(serial);
                continue;
            };

            let Some(channel) = self.channels.get_mut(&due.channel) else { continue };
            let blocked = blocked || !channel.flowing;
            let Some(confirms) = &mut channel.confirms else { continue };
            if let Some(waiter) = confirms.on_deadline(tag) {
                drop(waiter.reply.send(Verdict::TimedOut { blocked }));
            }
            // A channel with too many timed-out publishes is stuck, and is closed below.
            if let Err(violation) = confirms.check_tombstones() {
                stuck_channel = Some((due.channel, violation));
            }
        }

        if let Some(first) = unwritten.first() {
            let reason = "the deadline passed before the message could be written";
            self.refuse_queued(reason, |queued| unwritten.contains(&queued.serial()));
            self.refuse_queued(CONGESTED, |queued| queued.serial() > *first);
            self.is_congested = true;
        }
        if let Some((number, violation)) = stuck_channel {
            self.abort_channel(number, &violation.to_string());
        }
    }

    /// Records that the socket took `written` bytes. Each publish that has thereby started now awaits its
    /// confirm.
    pub(crate) fn on_written(&mut self, written: usize, now: Instant) {
        self.last_write = now;
        self.is_congested = false;
        let mut started = std::mem::take(&mut self.started);
        self.output.advance(written, &mut started);
        for UnwrittenPublish { key, message_id, due, reply } in started.drain(..) {
            // If the channel has closed, its unwritten publishes were already cancelled.
            let channel = self.channels.get_mut(&key.number).filter(|channel| channel.key == key);
            if let Some(confirms) = channel.and_then(|channel| channel.confirms.as_mut()) {
                let tag = confirms.register(message_id, Waiter { reply, due });
                self.deadlines.mark_written(due, tag);
            }
        }
        self.started = started;
    }

    pub(crate) fn on_read(&mut self, now: Instant) {
        self.last_read = now;
    }

    /// Handles the loss of the socket.
    pub(crate) fn on_lost(&mut self, text: String, now: Instant) {
        match self.phase {
            SessionPhase::Open => self.finish(CloseReason { code: 0, text, by: ClosedBy::Network }, now),
            SessionPhase::Closing(_) => {
                self.finish(requested_close("closed without a reply from the server"), now);
            }
            SessionPhase::Ended(_) => {}
        }
        self.output.clear_all();
    }

    /// Starts a graceful close, on request or because all handles were dropped.
    pub(crate) fn start_close(&mut self, deadline: Instant) {
        if matches!(self.phase, SessionPhase::Open) {
            self.refuse_queued("the connection is being closed", |_| true);
            self.flush_acks();
            self.output.push(request::close(0, method::CONNECTION_CLOSE, REPLY_SUCCESS, "bye"));
            self.phase = SessionPhase::Closing(deadline);
        }
    }

    pub(crate) fn on_command(&mut self, command: ConnectionCommand, now: Instant) {
        if !matches!(self.phase, SessionPhase::Open) {
            // The connection is closing, so the server would not process further commands.
            self.refuse_command(command);
            return;
        }

        match command {
            ConnectionCommand::OpenChannel { reply } => self.open_channel(reply),
            ConnectionCommand::Call(call) => {
                // If the channel is closed, drop the call. The caller gets the reason from its lease.
                let number = call.key.number;
                if let Some(frame) =
                    self.live_channel_mut(call.key).map(|channel| channel.register_call(call))
                {
                    self.send(number, frame);
                }
            }
            ConnectionCommand::Publish(publish) => self.publish(publish, now),
            ConnectionCommand::Ack { key, tag } => {
                if self.live_channel_mut(key).is_some_and(|channel| channel.unsettled.ack(tag)) {
                    self.acking.insert(key.number);
                }
            }
            ConnectionCommand::Nack { key, tags, frame } => {
                if let Some(frames) =
                    self.live_channel_mut(key).map(|channel| channel.give_back(tags, &frame))
                {
                    self.output.push(frames);
                }
            }
            ConnectionCommand::RequeueAll { key } => {
                if let Some(frames) = self.live_channel_mut(key).map(ChannelState::requeue_all) {
                    self.output.push(frames);
                }
            }
            ConnectionCommand::Send { key, frame } => {
                if self.live_channel_mut(key).is_some() {
                    self.send(key.number, frame);
                }
            }
            ConnectionCommand::CloseChannel { key } => {
                if self.live_channel_mut(key).is_some() {
                    self.close_channel(key.number, REPLY_SUCCESS, "closed by the client");
                }
            }
            ConnectionCommand::Close { deadline } => self.start_close(deadline),
        }
    }

    /// Fails a command that arrived after the connection started closing.
    pub(crate) fn refuse_command(&self, command: ConnectionCommand) {
        let reason = self.closed.borrow().clone();
        let reason = reason.unwrap_or_else(|| requested_close("the connection is being closed"));
        match command {
            ConnectionCommand::OpenChannel { reply } => {
                drop(reply.send(Err(ChannelError::ConnectionLost(reason))));
            }
            ConnectionCommand::Call(call) => drop(call.reply.send(Err(ChannelError::ConnectionLost(reason)))),
            ConnectionCommand::Publish(publish) => {
                drop(publish.reply.send(Verdict::unavailable(format!("connection ended: {reason}"))));
            }
            ConnectionCommand::Ack { .. }
            | ConnectionCommand::Nack { .. }
            | ConnectionCommand::RequeueAll { .. }
            | ConnectionCommand::Send { .. }
            | ConnectionCommand::CloseChannel { .. }
            | ConnectionCommand::Close { .. } => {}
        }
    }

    /// Moves pending acks to the output. Call it only when the socket is writable, to combine more acks.
    pub(crate) fn flush_acks(&mut self) {
        while let Some(number) = self.acking.pop_first() {
            self.flush_acks_of(number);
        }
    }

    fn flush_acks_of(&mut self, number: u16) {
        if let Some(channel) = self.channels.get_mut(&number) {
            self.output.push(channel.take_acks());
        }
    }

    /// Queues a frame after the channel's pending acks, so that the broker sees them in call order.
    fn send(&mut self, number: u16, frame: Bytes) {
        self.flush_acks_of(number);
        self.output.push(frame);
    }

    /// Sends `channel.open`, and replies at once with a [`ChannelLease`]: the handle that owns the channel, and
    /// closes it when dropped. The caller then waits on `opened` for the server's answer.
    fn open_channel(&mut self, reply: oneshot::Sender<Result<OpenedChannel, ChannelError>>) {
        let Some(commands) = self.handles.upgrade() else { return };
        let Some(number) = self.free_number() else {
            let text = format!("all {} channels of the connection are in use", self.settings.channel_max);
            drop(reply.send(Err(ChannelError::Invalid(text))));
            return;
        };
        self.last_number = number;
        self.last_serial += 1;
        let key = ChannelKey { number, serial: self.last_serial };
        let (mut state, end) = ChannelState::new(key);
        let (opened_sender, opened) = oneshot::channel();
        let call = crate::command::MethodCall {
            key,
            frame: request::fixed_method(number, method::CHANNEL_OPEN, &[0]),
            expects: &[method::CHANNEL_OPEN_OK],
            sink: None,
            reply: opened_sender,
        };
        self.output.push(state.register_call(call));
        self.channels.insert(number, state);
        let id = ChannelId { incarnation: self.settings.incarnation, number };
        let lease = ChannelLease { id, key, frame_max: self.settings.frame_max, commands, end };
        // If the caller stopped waiting, the lease is dropped here, which closes the channel.
        drop(reply.send(Ok(OpenedChannel { lease, opened })));
    }

    /// Returns the next free channel number, rotating so that numbers are reused as late as possible.
    fn free_number(&self) -> Option<u16> {
        let after = (self.last_number..self.settings.channel_max).map(|number| number + 1);
        let before = 1..=self.last_number;
        after.chain(before).find(|number| !self.channels.contains_key(number))
    }

    /// Returns the channel, unless it is closing or its number now belongs to a newer channel.
    fn live_channel_mut(&mut self, key: ChannelKey) -> Option<&mut ChannelState> {
        self.channels.get_mut(&key.number).filter(|channel| channel.key == key && !channel.closing)
    }

    fn publish(&mut self, publish: PublishRequest, now: Instant) {
        let PublishRequest { key, frames, message_id, deadline, reply } = publish;
        let blocked = self.blocked.borrow().as_ref().map(|reason| blocked_text(reason));
        self.is_congested &= !self.output.is_empty();
        let is_congested = self.is_congested;
        let refusal = match self.live_channel_mut(key) {
            None => Some("the channel is closed".to_owned()),
            Some(channel) if channel.confirms.is_none() => {
                Some("the channel is not in confirm mode".to_owned())
            }
            Some(_) if blocked.is_some() => blocked,
            Some(channel) if !channel.flowing => Some(FLOW_STOPPED.to_owned()),
            Some(_) if is_congested => Some(CONGESTED.to_owned()),
            Some(_) if deadline <= now => Some("the deadline has already passed".to_owned()),
            Some(_) => None,
        };
        if let Some(refusal) = refusal {
            drop(reply.send(Verdict::unavailable(refusal)));
            return;
        }
        self.last_serial += 1;
        let due = (deadline, self.last_serial);
        self.deadlines.insert(due, key.number);
        self.output.push_publish(frames, UnwrittenPublish { key, message_id, due, reply });
    }

    /// Fails the unwritten publishes that match `unwanted` as not sent.
    fn refuse_queued(&mut self, reason: &str, unwanted: impl Fn(&UnwrittenPublish) -> bool) {
        for queued in self.output.cancel_unwritten(unwanted) {
            self.deadlines.remove(queued.due);
            drop(queued.reply.send(Verdict::unavailable(reason)));
        }
    }

    /// Fails everything that is pending on a channel, and sends `channel.close`. The channel's number stays
    /// in use until the server confirms the close.
    fn close_channel(&mut self, number: u16, code: u16, text: &str) {
        self.flush_acks_of(number);
        self.end_channel(number, &ChannelError::Closed { code, text: text.to_owned() });
        if let Some(channel) = self.channels.get_mut(&number) {
            channel.closing = true;
            self.output.push(request::close(number, method::CHANNEL_CLOSE, code, text));
        }
    }

    /// Closes a channel after a protocol violation. The outcome of its outstanding publishes is unknown.
    fn abort_channel(&mut self, number: u16, text: &str) {
        self.close_channel(number, UNEXPECTED_FRAME, &format!("the client aborted the channel: {text}"));
    }

    /// Fails the unwritten and unconfirmed publishes and the pending calls of a channel, without sending
    /// anything.
    fn end_channel(&mut self, number: u16, reason: &ChannelError) {
        self.refuse_queued(&reason.to_string(), |queued| queued.key.number == number);
        if let Some(channel) = self.channels.get_mut(&number) {
            channel.end(reason, &mut self.deadlines);
        }
    }

    /// Ends the connection after a protocol violation, and sends the reason to the server.
    pub(crate) fn fail(&mut self, fatal: Fatal, now: Instant) {
        let Fatal { code, text } = fatal;
        let close = request::close(0, method::CONNECTION_CLOSE, code, &text);
        let text = format!("AMQP protocol error: {text}");
        self.finish(CloseReason { code, text, by: ClosedBy::Client }, now);
        self.output.push(close);
    }

    /// Ends the connection, and fails everything that is pending on it.
    fn finish(&mut self, reason: CloseReason, now: Instant) {
        if matches!(self.phase, SessionPhase::Ended(_)) {
            return;
        }
        self.phase = SessionPhase::Ended(now + FINAL_WRITE_TIMEOUT);
        self.closed.send_replace(Some(reason.clone()));
        self.refuse_queued(&format!("connection ended: {reason}"), |_| true);
        self.output.clear_unwritten();
        let reason = ChannelError::ConnectionLost(reason);
        for channel in self.channels.values_mut() {
            channel.end(&reason, &mut self.deadlines);
        }
        self.channels.clear();
    }
}

const FLOW_STOPPED: &str = "the broker paused publishing on this channel (channel.flow)";

fn blocked_text(reason: &str) -> String {
    format!("the broker blocks publishing: {reason}")
}

fn requested_close(text: &str) -> CloseReason {
    CloseReason { code: REPLY_SUCCESS, text: text.to_owned(), by: ClosedBy::Client }
}

impl AmqpSession {
    /// Processes one frame. Frames must be passed in the order received.
    pub(crate) fn on_frame(&mut self, frame: &Frame, now: Instant) -> Result<(), Fatal> {
        match (frame.kind, frame.channel) {
            (FrameKind::Heartbeat, 0) => Ok(()),
            (FrameKind::Heartbeat, _) => Err(Fatal::unexpected("a heartbeat on a channel")),
            (FrameKind::Method, channel) => {
                let method =
                    ServerMethod::decode(&frame.payload).map_err(|error| Fatal::syntax(error.to_string()))?;
                if channel == 0 {
                    self.on_connection_method(method, now)
                } else {
                    self.on_method(channel, method)
                }
            }
            (FrameKind::Header | FrameKind::Body, 0) => Err(Fatal::unexpected("a message on channel 0")),
            (FrameKind::Header | FrameKind::Body, channel) => self.on_content(channel, frame),
        }
    }
}

#[cfg(test)]
mod tests;
