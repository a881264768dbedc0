//! Tracks the messages that a source has received and not yet settled. This state machine does no I/O: it
//! takes the time and the broker's responses, and returns the calls to make.
//!
//! ```text
//! received ─► (Waiting) ─► Ready ─► Delivered ─► Settling ─► removed
//!                            ▲          │ failed, in an ordered group
//!                            └─ Paused ◄┘
//! ```
//!
//! To *settle* a message is to acknowledge, dead-letter or return it. `driver.rs` makes the calls.
//!
//! **Invisible time** is the period for which the broker hides a received message from other consumers. It
//! starts on the broker at some point between the receive request and its response. A message is therefore
//! *certainly held* until request time + duration, and *certainly expired* after response time + duration.
//! An expired message is removed, and the broker redelivers it.
//!
//! **Extensions** are rare, not a heartbeat. Each writes a record on the broker, may be ignored
//! (apache/rocketmq#9583) or rejected under load (apache/rocketmq#9515), and a later expiry counts as an
//! attempt (apache/rocketmq-clients#951). So an extension is requested late, doubles the duration, and is
//! limited to a few times. The new handle replaces the old one only when the broker responds OK.
//!
//! **Order.** An *ordered group* is a consumer group that keeps the order of each *message group*, the messages
//! with one ordering key. There, a message is delivered only after its predecessor is settled.
//! A failed message keeps its position and is retried locally. When a message returns to the broker,
//! its successors are released too, because the broker redelivers all of them.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::time::Monotonic;

mod visibility;

use visibility::Visibility;

#[cfg(test)]
mod tests;

/// Initial delay before an unanswered settlement is retried. The delay doubles with each attempt.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// Maximum attempts to return a message. After that, it is redelivered when its invisible time expires.
const RETURN_TRIES: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct TrackerLimits {
    /// Maximum number of unsettled messages.
    pub prefetch: usize,
    pub invisible: Duration,
    /// Whether the messages of one message group are delivered one at a time.
    pub ordered: bool,
}

/// Identifies one received message within the tracker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct MessageTicket(u64);

/// A received message. `H` is the broker's receipt handle, which every call about the message needs.
#[derive(Debug)]
pub(super) struct ArrivedMessage<H> {
    pub message: Message,
    /// The ordering key: the message group, or the queue if the message has no group.
    pub group: String,
    pub handle: H,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disposition {
    Ack,
    /// Move the message to the group's dead-letter topic.
    DeadLetter,
    /// Redeliver the message after approximately this delay.
    Return(Duration),
    /// Redeliver an unprocessed message now. This counts as an attempt only in an ordered group.
    Release,
}

impl Disposition {
    fn redelivers(self) -> bool {
        match self {
            Self::Return(_) | Self::Release => true,
            Self::Ack | Self::DeadLetter => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HandleRequest {
    Settle(Disposition),
    /// Keep the message invisible for this duration from now.
    Extend(Duration),
}

/// A call to make to the broker. The handle is returned with the answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HandleCall<H> {
    pub ticket: MessageTicket,
    pub handle: H,
    pub request: HandleRequest,
    /// The delivery attempt, starting at 1.
    pub attempt: u32,
}

/// The result of a call. The variants that leave a usable handle return it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum HandleAnswer<H> {
    Done,
    /// The invisible time was extended, and only the new handle is valid.
    Extended(H),
    /// The handle has expired, so another consumer may have the message.
    Expired,
    /// A permanent failure.
    Refused(H),
    /// A temporary failure: not sent, not answered, or rejected for now.
    Retry(H),
}

/// The handle has expired, and the broker will redeliver the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HandleExpired;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessageStage {
    /// Blocked by an earlier message of its message group.
    Waiting,
    Ready,
    /// Being processed by the consumer.
    Delivered,
    /// Failed in an ordered group, and due for a local retry at this time.
    Paused(Monotonic),
    /// The result is decided, but the broker has not confirmed it yet.
    Settling {
        settlement: Disposition,
        tries: u32,
        not_before: Monotonic,
    },
}

#[derive(Debug)]
struct TrackedMessage<H> {
    stage: MessageStage,
    /// `None` while a call is using the handle.
    handle: Option<H>,
    /// Taken on delivery, except in an ordered group, which keeps it for local retries.
    message: Option<Message>,
    attempt: u32,
    group: String,
    visibility: Visibility,
}

#[derive(Debug)]
pub(super) struct Tracker<H> {
    limits: TrackerLimits,
    entries: HashMap<MessageTicket, TrackedMessage<H>>,
    /// Prefetch slots reserved for pending receives.
    reserved: usize,
    next_ticket: u64,
    ready: VecDeque<MessageTicket>,
    /// The messages of each message group in order. Used only in an ordered group.
    message_groups: HashMap<String, VecDeque<MessageTicket>>,
    /// Messages that may need a call to the broker.
    call_candidates: VecDeque<MessageTicket>,
    /// When to check each message again. Outdated timers have no effect.
    timers: BTreeSet<(Monotonic, MessageTicket)>,
    /// Set when a ready message expired and the consumer has not requested one since. Receiving pauses,
    /// because each further expiry would use up a delivery attempt.
    demand_paused: bool,
    stopped: bool,
}

impl<H> Tracker<H> {
    pub fn new(limits: TrackerLimits) -> Self {
        Self {
            limits,
            entries: HashMap::new(),
            reserved: 0,
            next_ticket: 0,
            ready: VecDeque::new(),
            message_groups: HashMap::new(),
            call_candidates: VecDeque::new(),
            timers: BTreeSet::new(),
            demand_paused: false,
            stopped: false,
        }
    }

    /// Returns the number of free prefetch slots, which is 0 while receiving is stopped or paused.
    fn free_slots(&self) -> usize {
        if self.stopped || self.demand_paused {
            return 0;
        }
        self.limits.prefetch.saturating_sub(self.entries.len() + self.reserved)
    }

    /// Records that the consumer is waiting for a message. Returns true if that resumes receiving.
    pub fn record_demand(&mut self) -> bool {
        std::mem::replace(&mut self.demand_paused, false)
    }

    /// Reserves up to `wanted` slots for a receive, and returns the number reserved.
    pub fn reserve(&mut self, wanted: usize) -> usize {
        let slots = wanted.min(self.free_slots());
        self.reserved += slots;
        slots
    }

    /// Records the result of a receive that reserved `slots` and was sent at `requested`.
    pub fn received(
        &mut self,
        slots: usize,
        arrivals: Vec<ArrivedMessage<H>>,
        requested: Monotonic,
        now: Monotonic,
    ) {
        self.reserved -= slots;
        for arrival in arrivals {
            self.hold(arrival, Visibility::new(requested, now, self.limits.invisible), now);
        }
    }

    /// Starts tracking a message. It is ready at once, unless an earlier message of its message group is
    /// unsettled.
    fn hold(&mut self, arrival: ArrivedMessage<H>, visibility: Visibility, now: Monotonic) {
        let ticket = MessageTicket(self.next_ticket);
        self.next_ticket += 1;
        let ArrivedMessage { message, group, handle } = arrival;
        let mut first = true;
        if self.limits.ordered {
            let queue = self.message_groups.entry(group.clone()).or_default();
            first = queue.is_empty();
            queue.push_back(ticket);
        }
        let stage = if first { MessageStage::Ready } else { MessageStage::Waiting };
        let attempt = message.delivery_count;
        let entry = TrackedMessage {
            stage,
            handle: Some(handle),
            message: Some(message),
            attempt,
            group,
            visibility,
        };
        self.entries.insert(ticket, entry);
        if first {
            self.ready.push_back(ticket);
        }
        self.schedule_timers(ticket);
        if self.stopped {
            self.release(ticket, now);
        }
    }

    /// Returns the next message to deliver, skipping expired ones.
    pub fn next(&mut self, now: Monotonic) -> Option<(MessageTicket, Message)> {
        while let Some(ticket) = self.ready.pop_front() {
            let ordered = self.limits.ordered;
            let Some(entry) = self.entries.get_mut(&ticket) else { continue };
            if entry.stage != MessageStage::Ready {
                continue;
            }
            if entry.visibility.certainly_held(now) {
                let message = if ordered { entry.message.clone() } else { entry.message.take() };
                entry.stage = MessageStage::Delivered;
                return Some((ticket, message.expect("a ready message has not been delivered yet")));
            }
            self.abandon(ticket, now);
        }
        None
    }

    /// Records the result of a delivery, to be sent to the broker later. Fails if the handle has expired.
    pub fn settle(
        &mut self,
        ticket: MessageTicket,
        settlement: Disposition,
        now: Monotonic,
    ) -> Result<(), HandleExpired> {
        let entry = self
            .entries
            .get_mut(&ticket)
            .filter(|entry| entry.stage == MessageStage::Delivered)
            .ok_or(HandleExpired)?;
        if entry.visibility.certainly_expired(now) {
            if settlement.redelivers() {
                self.abandon(ticket, now);
            } else {
                self.remove(ticket);
            }
            return Err(HandleExpired);
        }

        match settlement {
            // A stopped consumer returns unprocessed messages without a delay. Failed messages have a delay.
            Disposition::Return(Duration::ZERO) if self.stopped => {
                self.begin_settling(ticket, Disposition::Release, now);
            }
            Disposition::Return(delay) if self.limits.ordered && !self.stopped => {
                entry.attempt = entry.attempt.saturating_add(1);
                if let Some(message) = &mut entry.message {
                    message.delivery_count = entry.attempt;
                    message.redelivered = true;
                }
                let until = now.plus(delay);
                entry.stage = MessageStage::Paused(until);
                self.timers.insert((until, ticket));
            }
            Disposition::Return(_) | Disposition::Release | Disposition::Ack | Disposition::DeadLetter => {
                self.begin_settling(ticket, settlement, now);
            }
        }
        Ok(())
    }

    /// Stops receiving and delivering, and releases all messages that the consumer is not processing.
    pub fn stop(&mut self, now: Monotonic) {
        self.stopped = true;
        let mut unprocessed: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| {
                !matches!(entry.stage, MessageStage::Delivered | MessageStage::Settling { .. })
            })
            .map(|(ticket, _)| *ticket)
            .collect();
        unprocessed.sort_unstable();
        for ticket in unprocessed {
            self.release(ticket, now);
        }
    }

    /// Returns whether no message is tracked and no receive is pending.
    pub fn idle(&self) -> bool {
        self.entries.is_empty() && self.reserved == 0
    }

    pub fn any_delivered(&self) -> bool {
        self.entries.values().any(|entry| entry.stage == MessageStage::Delivered)
    }

    /// Handles the timers that are due. The calls that they require wait for [`Tracker::calls`].
    pub fn run_timers(&mut self, now: Monotonic) {
        while let Some(&(due, ticket)) = self.timers.first() {
            if due > now {
                break;
            }
            self.timers.pop_first();
            self.on_timer(ticket, now);
        }
    }

    /// Runs the timers, and returns up to `limit` calls to make.
    pub fn calls(&mut self, limit: usize, now: Monotonic) -> Vec<HandleCall<H>> {
        self.run_timers(now);
        let mut calls = Vec::new();
        while calls.len() < limit
            && let Some(ticket) = self.call_candidates.pop_front()
        {
            calls.extend(self.call(ticket, now));
        }
        calls
    }

    /// Returns the time at which [`Tracker::run_timers`] must run again at the latest.
    pub fn next_deadline(&self) -> Option<Monotonic> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Records the answer to a call that was sent at `sent`.
    pub fn answered(
        &mut self,
        ticket: MessageTicket,
        request: HandleRequest,
        answer: HandleAnswer<H>,
        sent: Monotonic,
        now: Monotonic,
    ) {
        match request {
            HandleRequest::Settle(settlement) => {
                self.handle_settlement_answer(ticket, settlement, answer, now);
            }
            HandleRequest::Extend(duration) => {
                self.handle_extension_answer(ticket, duration, answer, sent, now);
            }
        }
    }

    /// Handles the answer to a settlement: forgets the message, or schedules another try.
    fn handle_settlement_answer(
        &mut self,
        ticket: MessageTicket,
        requested: Disposition,
        answer: HandleAnswer<H>,
        now: Monotonic,
    ) {
        let Some(entry) = self.entries.get_mut(&ticket) else { return };
        let MessageStage::Settling { settlement, tries, not_before } = &mut entry.stage else { return };
        let handle = match answer {
            // The dead letter is already recorded in the database, so a plain acknowledgement is enough.
            HandleAnswer::Refused(handle) if requested == Disposition::DeadLetter => {
                *settlement = Disposition::Ack;
                handle
            }
            HandleAnswer::Done
            | HandleAnswer::Expired
            | HandleAnswer::Extended(_)
            | HandleAnswer::Refused(_) => {
                return self.remove(ticket);
            }
            HandleAnswer::Retry(handle) => handle,
        };
        entry.handle = Some(handle);

        let pause = RETRY_DELAY_MIN.saturating_mul(1 << (*tries).min(5)).min(RETRY_DELAY_MAX);
        *tries += 1;
        *not_before = now.plus(pause);
        let due = *not_before;
        let tries = *tries;

        let exhausted = requested.redelivers() && tries >= RETURN_TRIES;
        if exhausted || entry.visibility.certainly_expired(due) {
            return self.remove(ticket);
        }
        self.timers.insert((due, ticket));
    }

    /// Handles the answer to an extension.
    fn handle_extension_answer(
        &mut self,
        ticket: MessageTicket,
        duration: Duration,
        answer: HandleAnswer<H>,
        sent: Monotonic,
        now: Monotonic,
    ) {
        let Some(entry) = self.entries.get_mut(&ticket) else { return };
        match answer {
            HandleAnswer::Extended(handle) => {
                entry.handle = Some(handle);
                entry.visibility.extend(sent, now, duration);
            }
            HandleAnswer::Refused(handle) | HandleAnswer::Retry(handle) => {
                entry.handle = Some(handle);
                entry.visibility.not_extended(now);
            }
            HandleAnswer::Expired | HandleAnswer::Done => entry.visibility.expire(now),
        }
        // A settlement may have been waiting for the handle, so the message is queued for a call too.
        self.schedule_timers(ticket);
        self.call_candidates.push_back(ticket);
    }

    fn schedule_timers(&mut self, ticket: MessageTicket) {
        let Some(entry) = self.entries.get(&ticket) else { return };
        self.timers.extend(entry.visibility.moments().map(|moment| (moment, ticket)));
    }

    /// Handles a message's timer, which may be outdated.
    fn on_timer(&mut self, ticket: MessageTicket, now: Monotonic) {
        let Some(entry) = self.entries.get_mut(&ticket) else { return };
        match entry.stage {
            MessageStage::Settling { .. } => return self.call_candidates.push_back(ticket),
            MessageStage::Paused(until) if until <= now => {
                entry.stage = MessageStage::Ready;
                self.ready.push_back(ticket);
            }
            MessageStage::Delivered
            | MessageStage::Paused(_)
            | MessageStage::Ready
            | MessageStage::Waiting => {}
        }
        let entry = &self.entries[&ticket];
        if entry.stage != MessageStage::Delivered && !entry.visibility.certainly_held(now) {
            self.demand_paused |= entry.stage == MessageStage::Ready;
            return self.abandon(ticket, now);
        }
        if entry.visibility.wants_extension(now) {
            self.call_candidates.push_back(ticket);
        }
    }

    /// Returns the call that a message needs now, if any, and moves its handle into that call.
    fn call(&mut self, ticket: MessageTicket, now: Monotonic) -> Option<HandleCall<H>> {
        let entry = self.entries.get_mut(&ticket)?;
        let request = match entry.stage {
            MessageStage::Settling { not_before, .. } if not_before > now => return None,
            MessageStage::Settling { settlement, .. } => HandleRequest::Settle(settlement),
            _ if entry.visibility.wants_extension(now) => HandleRequest::Extend(entry.visibility.extension()),
            _ => return None,
        };
        let attempt = entry.attempt;
        let Some(handle) = entry.handle.take() else {
            // A pending extension has the handle. Its answer requeues this call, or the message expires.
            if entry.visibility.certainly_expired(now) && matches!(request, HandleRequest::Settle(_)) {
                self.remove(ticket);
            }
            return None;
        };
        Some(HandleCall { ticket, handle, request, attempt })
    }

    /// Queues the settlement, and unblocks the group's next message unless this one will be redelivered.
    fn begin_settling(&mut self, ticket: MessageTicket, settlement: Disposition, now: Monotonic) {
        if settlement.redelivers() {
            self.release_successors(ticket, now);
        }
        self.leave_group(ticket);
        if let Some(entry) = self.entries.get_mut(&ticket) {
            entry.message = None;
            entry.stage = MessageStage::Settling { settlement, tries: 0, not_before: now };
            self.call_candidates.push_back(ticket);
        }
    }

    /// Queues the immediate return of an unprocessed message to the broker. Does not release its successors.
    fn release(&mut self, ticket: MessageTicket, now: Monotonic) {
        self.leave_group(ticket);
        if let Some(entry) = self.entries.get_mut(&ticket) {
            entry.message = None;
            entry.stage =
                MessageStage::Settling { settlement: Disposition::Release, tries: 0, not_before: now };
            self.call_candidates.push_back(ticket);
        }
    }

    /// Drops an unfinished message, which the broker will redeliver.
    fn abandon(&mut self, ticket: MessageTicket, now: Monotonic) {
        self.release_successors(ticket, now);
        self.remove(ticket);
    }

    /// Releases the successors of an unfinished message so that they cannot overtake it. Messages received
    /// after it expired are kept, because its redelivery precedes them.
    fn release_successors(&mut self, ticket: MessageTicket, now: Monotonic) {
        let Some(entry) = self.entries.get(&ticket) else { return };
        let Some(queue) = self.message_groups.get(&entry.group) else { return };
        let expires = entry.visibility.held_until();
        let successors: Vec<_> = queue
            .iter()
            .skip_while(|other| **other != ticket)
            .skip(1)
            .copied()
            .filter(|other| self.entries[other].visibility.received() < expires)
            .collect();
        for other in successors {
            self.release(other, now);
        }
    }

    fn remove(&mut self, ticket: MessageTicket) {
        self.leave_group(ticket);
        self.entries.remove(&ticket);
    }

    /// Removes a message from its message group and makes the next one ready.
    fn leave_group(&mut self, ticket: MessageTicket) {
        let Some(entry) = self.entries.get(&ticket) else { return };
        let Some(queue) = self.message_groups.get_mut(&entry.group) else { return };
        queue.retain(|other| *other != ticket);
        let Some(first) = queue.front().copied() else {
            self.message_groups.remove(&entry.group);
            return;
        };
        if let Some(next) = self.entries.get_mut(&first)
            && next.stage == MessageStage::Waiting
        {
            next.stage = MessageStage::Ready;
            self.ready.push_back(first);
        }
    }
}
