//! The task behind an SQS source. It receives messages, and keeps them hidden from other consumers until they are
//! *settled*: deleted or returned. Deletions and changes of the visibility are *updates*, which it sends in batches.
//!
//! A receive is never cancelled, because SQS would still hide the messages that it gives to the abandoned request.
//! The task therefore outlives its source by up to one long poll, and returns what that poll gets.
//!
//! A received message is *held* under a *ticket*, a number by which its receipt settles it. Until then, the task
//! keeps extending the message's visibility timeout. In a FIFO queue, only the first held message of each group is
//! delivered, and a failed one is retried here instead of being returned.
//!
//! ```text
//! received ─► held and delivered ─┬ acknowledged ─► deleted
//!                                 └ returned ─────► visible again after its delay
//! ```

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::types::MessageSystemAttributeName;
use consign_core::delivery::{Delivery, Message};
use consign_core::ports::SourceFailure;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::SqsReceipt;
use super::requests::{Failures, QueueClient};
use crate::aws::failure::{AwsFailure, AwsFailureKind};
use crate::aws::{BATCH_ENTRIES_MAX, is_fifo, message};

/// The most concurrent receives, which only a backlog reaches. An idle source has one.
const RECEIVES_MAX: usize = 16;
/// The most concurrent requests that delete, and the same for those that change the visibility.
const UPDATES_MAX: usize = 16;
/// How long a deletion waits for a full batch while the consumer holds other messages.
const BUSY_LINGER: Duration = Duration::from_secs(1);
/// How long any other update waits for a full batch.
const SHORT_LINGER: Duration = Duration::from_millis(20);
/// The pause after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long `close` waits for pending receives. A receive that takes longer is waiting on an empty queue.
const RECEIVE_GRACE: Duration = Duration::from_millis(500);
/// How often within one visibility timeout the task looks for messages to extend. A settled message is no longer
/// extended, so its deletion waits for a full batch for at most one such interval.
const CHECKS_PER_TIMEOUT: u32 = 6;
const COMMANDS_PER_WAKE_MAX: usize = 256;

#[derive(Debug)]
pub enum Command {
    Settle(u64, Settlement),
    /// Asks for a signal once everything is settled.
    Close(oneshot::Sender<()>),
}

#[derive(Clone, Copy, Debug)]
pub enum Settlement {
    Delete,
    Return(Duration),
}

/// The limits on messages that were received and are not settled.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub messages: usize,
    pub bytes: usize,
}

/// A message that was received and is not settled.
struct HeldMessage {
    handle: String,
    bytes: usize,
    hidden_until: Instant,
    /// False while an extension is under way, and after SQS has rejected one.
    is_extensible: bool,
    /// For a FIFO queue: the message's group, and a copy to deliver when its turn comes.
    fifo_copy: Option<(String, Message)>,
}

/// An entry of a request that deletes messages or changes their visibility.
struct Update {
    handle: String,
    /// The new visibility timeout. A deletion ignores it.
    hide_for: Duration,
    /// The ticket, if this extends the visibility of a held message.
    extends: Option<u64>,
    /// A failed update is repeated until this time, at which SQS redelivers the message anyway.
    useful_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpdateAction {
    Delete,
    Hide,
}

/// The unsent updates of one [`UpdateAction`].
#[derive(Default)]
struct UpdateQueue {
    updates: VecDeque<Update>,
    /// When to send a batch that is not full.
    due: Option<Instant>,
    paused_until: Option<Instant>,
    /// The number of requests in flight.
    requests: usize,
    error: Option<String>,
}

impl UpdateQueue {
    fn push(&mut self, update: Update, linger: Duration) {
        let due = Instant::now() + linger;
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        self.updates.push_back(update);
    }

    /// Returns when the next batch can be sent, unless it depends on a new update or a response.
    fn next_send(&self, now: Instant) -> Option<Instant> {
        let due = self.due.filter(|_| self.requests < UPDATES_MAX)?;
        let due = if self.updates.len() >= BATCH_ENTRIES_MAX { now } else { due };
        Some(self.paused_until.map_or(due, |until| until.max(due)))
    }

    fn take_batch(&mut self, now: Instant) -> Option<Vec<Update>> {
        self.next_send(now).filter(|at| *at <= now)?;
        let batch = self.updates.drain(..self.updates.len().min(BATCH_ENTRIES_MAX)).collect();
        self.due = self.due.filter(|_| !self.updates.is_empty());
        Some(batch)
    }

    fn is_finished(&self) -> bool {
        self.updates.is_empty() && self.requests == 0
    }
}

enum SqsResponse {
    Received {
        requested_messages: usize,
        result: Result<Vec<aws_sdk_sqs::types::Message>, AwsFailure>,
    },
    Updated {
        action: UpdateAction,
        updates: Vec<Update>,
        started: Instant,
        result: Result<Failures, AwsFailure>,
    },
}

pub struct Driver {
    client: Arc<QueueClient>,
    limits: Limits,
    deliveries: mpsc::UnboundedSender<Delivery<SqsReceipt>>,
    commands: mpsc::UnboundedSender<Command>,
    failure: SourceFailure,
    requests: JoinSet<SqsResponse>,
    held: HashMap<u64, HeldMessage>,
    held_bytes: usize,
    last_ticket: u64,
    /// The held tickets of each FIFO group, in order. Only the first one is delivered.
    groups: HashMap<String, VecDeque<u64>>,
    /// The failed FIFO messages, and when to deliver them again.
    retries: Vec<(Instant, u64)>,
    receives: Receives,
    deletions: UpdateQueue,
    visibility_changes: UpdateQueue,
    next_extension: Instant,
    /// The caller of `close`, and the end of its [`RECEIVE_GRACE`].
    closing: Option<(oneshot::Sender<()>, Instant)>,
}

#[derive(Default)]
struct Receives {
    pending: usize,
    /// The number of messages that the pending receives asked for.
    requested_messages: usize,
    /// How many receives beyond the first may be pending. Full responses raise it, and others lower it.
    extra_concurrency: usize,
    /// The size of the largest message in the last response, as an estimate for the next.
    message_bytes: usize,
    paused_until: Option<Instant>,
    error: Option<String>,
}

impl Driver {
    pub fn new(
        client: QueueClient,
        limits: Limits,
        deliveries: mpsc::UnboundedSender<Delivery<SqsReceipt>>,
        commands: mpsc::UnboundedSender<Command>,
        failure: SourceFailure,
    ) -> Self {
        Self {
            client: Arc::new(client),
            limits,
            deliveries,
            commands,
            failure,
            requests: JoinSet::new(),
            held: HashMap::new(),
            held_bytes: 0,
            last_ticket: 0,
            groups: HashMap::new(),
            retries: Vec::new(),
            receives: Receives::default(),
            deletions: UpdateQueue::default(),
            visibility_changes: UpdateQueue::default(),
            next_extension: Instant::now(),
            closing: None,
        }
    }

    /// Runs until the source has stopped, all messages are settled, and no request is pending.
    pub async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let mut arrived = Vec::new();
        loop {
            let now = Instant::now();
            let is_stopped = self.deliveries.is_closed();
            self.deliver_retries(now, is_stopped);
            self.extend_visibility(now);
            self.send_updates(UpdateAction::Delete, now);
            self.send_updates(UpdateAction::Hide, now);

            if !is_stopped {
                self.start_receives(now);
            } else if self.held.is_empty()
                && self.deletions.is_finished()
                && self.visibility_changes.is_finished()
            {
                if self.receives.pending == 0 {
                    return;
                }
                // Only long polls remain. After the grace period, drop the sender, which lets `close` return.
                self.closing.take_if(|(_, grace_end)| *grace_end <= now);
            }

            let wake = self.next_wake(now);
            tokio::select! {
                _ = commands.recv_many(&mut arrived, COMMANDS_PER_WAKE_MAX) => {
                    arrived.drain(..).for_each(|it| self.handle_command(it));
                }
                Some(response) = self.requests.join_next() => {
                    self.handle_response(response.expect("a request neither panics nor is aborted"));
                }
                () = self.deliveries.closed(), if !is_stopped => {}
                () = sleep_until(wake) => {}
            }
        }
    }

    fn next_wake(&self, now: Instant) -> Instant {
        let pauses = [self.receives.paused_until, self.closing.as_ref().map(|(_, grace_end)| *grace_end)];
        (pauses.into_iter().flatten().filter(|at| *at > now))
            .chain(self.deletions.next_send(now))
            .chain(self.visibility_changes.next_send(now))
            .chain(self.retries.iter().map(|(at, _)| *at))
            .fold(self.next_extension, Instant::min)
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Settle(ticket, settlement) => self.settle(ticket, settlement),
            Command::Close(settled) => self.closing = Some((settled, Instant::now() + RECEIVE_GRACE)),
        }
    }

    fn handle_response(&mut self, response: SqsResponse) {
        match response {
            SqsResponse::Received { requested_messages, result } => {
                self.finish_receive(requested_messages, result);
            }
            SqsResponse::Updated { action, updates, started, result } => {
                self.finish_updates(action, updates, started, &result);
            }
        }
        let error = [&self.receives.error, &self.deletions.error, &self.visibility_changes.error]
            .into_iter()
            .flatten()
            .next();
        if let Some(error) = error.filter(|_| self.failure.get().is_none()) {
            tracing::warn!("{error}");
        }
        self.failure.set(error.cloned());
    }

    /// Starts as many receives as the concurrency allows. The limits also count what pending receives may return.
    fn start_receives(&mut self, now: Instant) {
        let Limits { messages, bytes } = self.limits;
        // While SQS takes no deletions, more messages would only become duplicates.
        let are_deletions_behind = self.deletions.updates.len() > messages + BATCH_ENTRIES_MAX;
        if are_deletions_behind || self.receives.paused_until.is_some_and(|until| until > now) {
            return;
        }
        while self.receives.pending <= self.receives.extra_concurrency {
            let Receives { requested_messages, message_bytes, .. } = self.receives;
            let count = messages.saturating_sub(self.held.len() + requested_messages).min(BATCH_ENTRIES_MAX);
            // Wait until there is room for a batch, because a request for one message costs the same.
            let has_room = count >= messages.div_ceil(2).min(BATCH_ENTRIES_MAX);
            if !has_room || self.held_bytes + requested_messages * message_bytes >= bytes.max(1) {
                return;
            }
            self.receives.pending += 1;
            self.receives.requested_messages += count;
            let client = Arc::clone(&self.client);
            self.requests.spawn(async move {
                SqsResponse::Received { requested_messages: count, result: client.receive(count).await }
            });
        }
    }

    fn finish_receive(
        &mut self,
        requested_messages: usize,
        result: Result<Vec<aws_sdk_sqs::types::Message>, AwsFailure>,
    ) {
        let receives = &mut self.receives;
        receives.pending -= 1;
        receives.requested_messages -= requested_messages;
        receives.error = result
            .as_ref()
            .err()
            .map(|failure| format!("cannot read queue {:?}: {failure}", self.client.queue.name));
        receives.paused_until = result.is_err().then(|| Instant::now() + RETRY_DELAY);
        let messages = result.unwrap_or_default();
        receives.extra_concurrency = if messages.len() == requested_messages {
            (receives.extra_concurrency + 1).min(RECEIVES_MAX - 1)
        } else {
            receives.extra_concurrency / 2
        };
        receives.message_bytes = 0;
        for message in messages {
            self.hold(message);
        }
    }

    fn hold(&mut self, mut received: aws_sdk_sqs::types::Message) {
        let Some(handle) = received.receipt_handle.take() else { return };
        let queue = &self.client.queue;
        let group = is_fifo(&queue.name).then(|| {
            let group =
                received.attributes().and_then(|all| all.get(&MessageSystemAttributeName::MessageGroupId));
            group.cloned().unwrap_or_default()
        });
        let message = message::decode(&queue.name, received);
        let bytes = message.body.len()
            + message.headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        self.held_bytes += bytes;
        self.receives.message_bytes = self.receives.message_bytes.max(bytes);
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        let fifo_copy = group.clone().map(|group| (group, message.clone()));
        let hidden_until = Instant::now() + queue.visibility;
        self.held.insert(ticket, HeldMessage { handle, bytes, hidden_until, is_extensible: true, fifo_copy });
        let is_next = group.is_none_or(|group| {
            let tickets = self.groups.entry(group).or_default();
            tickets.push_back(ticket);
            tickets.len() == 1
        });
        if is_next {
            self.deliver(ticket, message);
        }
    }

    /// If the source has stopped, this drops the receipt, which returns the message.
    fn deliver(&self, ticket: u64, message: Message) {
        let is_fifo = is_fifo(&self.client.queue.name);
        let receipt = SqsReceipt { ticket, is_fifo, commands: Some(self.commands.clone()) };
        let _ = self.deliveries.send(Delivery { message, receipt });
    }

    fn deliver_copy(&self, ticket: u64) {
        if let Some((_, message)) = self.held.get(&ticket).and_then(|held| held.fifo_copy.as_ref()) {
            self.deliver(ticket, message.clone());
        }
    }

    fn deliver_retries(&mut self, now: Instant, is_stopped: bool) {
        let due: Vec<_> = self.retries.extract_if(.., |(at, _)| is_stopped || *at <= now).collect();
        for (_, ticket) in due {
            self.deliver_copy(ticket);
        }
    }

    fn settle(&mut self, ticket: u64, settlement: Settlement) {
        // A FIFO message is retried here. Returning it would also raise the receive count of the rest of its
        // group, and a redrive policy would then dead-letter messages that never failed.
        if let Settlement::Return(delay) = settlement
            && !self.deliveries.is_closed()
            && let Some((_, message)) = self.held.get_mut(&ticket).and_then(|held| held.fifo_copy.as_mut())
        {
            message.redelivered = true;
            message.delivery_count = message.delivery_count.saturating_add(1);
            self.retries.push((Instant::now() + delay, ticket));
            return;
        }

        let Some(HeldMessage { handle, bytes, hidden_until, fifo_copy, .. }) = self.held.remove(&ticket)
        else {
            return;
        };
        self.held_bytes -= bytes;
        let is_ordered = fifo_copy.is_some();
        let ends_group = fifo_copy.is_some_and(|(group, _)| self.advance_group(&group));

        let update = |hide_for| Update { handle, hide_for, extends: None, useful_until: hidden_until };
        match settlement {
            // The source has stopped. A delay would block the whole group for the next consumer.
            Settlement::Return(_) if is_ordered => {
                self.visibility_changes.push(update(Duration::ZERO), SHORT_LINGER);
            }
            Settlement::Return(delay) => self.visibility_changes.push(update(delay), SHORT_LINGER),
            // SQS withholds the rest of a group until its received messages are deleted.
            Settlement::Delete if ends_group || self.held.is_empty() || self.deliveries.is_closed() => {
                self.deletions.push(update(Duration::ZERO), SHORT_LINGER);
            }
            Settlement::Delete => {
                self.deletions.push(
                    update(Duration::ZERO),
                    BUSY_LINGER.min(self.client.queue.visibility / CHECKS_PER_TIMEOUT),
                );
            }
        }
    }

    /// Delivers the next message of a group whose first one is settled. Returns true if there is none.
    fn advance_group(&mut self, group: &str) -> bool {
        let next = self.groups.get_mut(group).and_then(|tickets| {
            tickets.pop_front();
            tickets.front().copied()
        });
        match next {
            Some(ticket) => self.deliver_copy(ticket),
            None => drop(self.groups.remove(group)),
        }
        next.is_none()
    }

    /// Renews the visibility timeouts that are half over. That leaves time for two more tries.
    fn extend_visibility(&mut self, now: Instant) {
        if now < self.next_extension {
            return;
        }
        let visibility = self.client.queue.visibility;
        self.next_extension = now + visibility / CHECKS_PER_TIMEOUT;
        for (ticket, held) in &mut self.held {
            if held.is_extensible && held.hidden_until <= now + visibility / 2 {
                held.is_extensible = false;
                let update = Update {
                    handle: held.handle.clone(),
                    hide_for: visibility,
                    extends: Some(*ticket),
                    useful_until: now,
                };
                self.visibility_changes.push(update, Duration::ZERO);
            }
        }
    }

    fn update_queue(&mut self, action: UpdateAction) -> &mut UpdateQueue {
        match action {
            UpdateAction::Delete => &mut self.deletions,
            UpdateAction::Hide => &mut self.visibility_changes,
        }
    }

    fn send_updates(&mut self, action: UpdateAction, now: Instant) {
        while let Some(mut updates) = self.update_queue(action).take_batch(now) {
            updates.retain(|update| update.extends.is_none_or(|ticket| self.held.contains_key(&ticket)));
            if updates.is_empty() {
                continue;
            }
            self.update_queue(action).requests += 1;
            let client = Arc::clone(&self.client);
            self.requests.spawn(async move {
                let entries = updates.iter().map(|update| (update.handle.clone(), update.hide_for));
                let result = match action {
                    UpdateAction::Delete => client.delete(entries.map(|(handle, _)| handle).collect()).await,
                    UpdateAction::Hide => client.hide(entries.collect()).await,
                };
                SqsResponse::Updated { action, updates, started: now, result }
            });
        }
    }

    /// Handles the response to a batch of updates: records the extensions, and queues settlements again that failed
    /// temporarily.
    fn finish_updates(
        &mut self,
        action: UpdateAction,
        updates: Vec<Update>,
        started: Instant,
        result: &Result<Failures, AwsFailure>,
    ) {
        let now = Instant::now();
        let verb = match action {
            UpdateAction::Delete => "delete messages",
            UpdateAction::Hide => "change the visibility of messages",
        };
        let name = &self.client.queue.name;

        // Report only a missing permission, which may affect updates alone. An outage also fails the receives, and
        // those continue, so they notice when it ends.
        let denial = result.as_ref().err().filter(|failure| failure.kind == AwsFailureKind::Denied);
        let error = denial.map(|failure| format!("cannot {verb} in queue {name:?}: {failure}"));
        let update_queue = self.update_queue(action);
        update_queue.requests -= 1;
        update_queue.paused_until = result.is_err().then(|| now + RETRY_DELAY);
        update_queue.error = error;

        for (index, update) in updates.into_iter().enumerate() {
            let failure = match result {
                Ok(failures) => {
                    failures.iter().find(|(failed, _)| *failed == index).map(|(_, failure)| failure)
                }
                Err(failure) => Some(failure),
            };

            // A failed extension is not queued again here, because `extend_visibility` repeats it.
            if let Some(ticket) = update.extends {
                if let Some(held) = self.held.get_mut(&ticket) {
                    held.is_extensible = failure.is_none_or(AwsFailure::is_transient);
                    if failure.is_none() {
                        held.hidden_until = started + update.hide_for;
                    }
                }
            } else if failure.is_some_and(AwsFailure::is_transient) && now < update.useful_until {
                let update_queue = self.update_queue(action);
                update_queue.paused_until = Some(now + RETRY_DELAY);
                update_queue.push(update, Duration::ZERO);
            } else if let Some(failure) = failure {
                tracing::debug!(
                    "cannot {verb} in queue {:?}, so SQS will redeliver one: {failure}",
                    self.client.queue.name
                );
            }
        }
    }
}
