//! The consumers' queue, modelled on RabbitMQ. A channel holds each delivered message until it is
//! acknowledged, and a redelivered message carries a flag and a count.

use std::collections::VecDeque;
use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness};

use crate::broker::{confirmed, refused, returned, timed_out};
use crate::options::Fault;

use super::shared::{Alarm, Shared, State};
use super::situations::Met;

/// The state of a message in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Ready,
    /// Delivered on a channel of this process and not yet acknowledged.
    Held {
        process: usize,
        channel: u64,
    },
    /// Requeued, or its channel closed, and not yet ready for redelivery.
    Returning,
    /// Acknowledged.
    Acknowledged,
}

#[derive(Clone, Copy, Debug)]
struct QueuedMessage {
    fact: usize,
    stage: Stage,
    deliveries: u32,
}

#[derive(Debug, Default)]
pub struct Deliveries {
    copies: Vec<QueuedMessage>,
    ready: VecDeque<usize>,
    /// The current channel of each process.
    channels: Vec<u64>,
    /// Maximum number of unacknowledged messages per channel.
    pub prefetch: usize,
    /// Whether the queue counts deliveries or only sets the redelivered flag.
    pub counts: bool,
    /// Whether each stream is a FIFO group, of which only the oldest message is delivered.
    pub has_groups: bool,
    /// Number of messages that are scheduled but have not arrived.
    pub to_come: usize,
    /// The highest message index delivered so far.
    latest: usize,
    /// Facts that the dead-letter destination accepted.
    pub dead_letters: Vec<usize>,
}

/// The receipt with which a worker acknowledges or requeues one delivery.
#[derive(Debug)]
pub struct SimReceipt {
    shared: Shared,
    process: usize,
    channel: u64,
    copy: usize,
    is_grouped: bool,
}

impl Deliveries {
    pub fn new(processes: usize) -> Self {
        Self { channels: vec![0; processes], prefetch: 1, counts: true, ..Self::default() }
    }

    /// Returns true if every message is acknowledged and no more will arrive.
    pub fn is_empty(&self) -> bool {
        self.to_come == 0 && self.copies.iter().all(|copy| copy.stage == Stage::Acknowledged)
    }

    /// Returns true if the fact has arrived at least once.
    pub fn arrived(&self, fact: usize) -> bool {
        self.copies.iter().any(|copy| copy.fact == fact)
    }

    /// Returns the facts that the process has received and not acknowledged.
    pub fn held_by(&self, process: usize) -> Vec<usize> {
        let held = |copy: &&QueuedMessage| matches!(copy.stage, Stage::Held { process: holder, .. } if holder == process);
        self.copies.iter().filter(held).map(|copy| copy.fact).collect()
    }

    fn holds(&self, process: usize, channel: u64, copy: usize) -> bool {
        self.copies[copy].stage == Stage::Held { process, channel }
    }
}

impl State {
    /// Adds a message with this fact to the queue.
    pub fn arrive(&mut self, fact: usize) {
        self.log.note(crate::trace::Actor::Broker(0), "a message arrives", Some(fact), 0);
        self.deliveries.copies.push(QueuedMessage { fact, stage: Stage::Ready, deliveries: 0 });
        self.make_ready(self.deliveries.copies.len() - 1, false);
    }

    /// Makes a requeued message ready for redelivery.
    pub fn come_back(&mut self, copy: usize) {
        if self.deliveries.copies[copy].stage == Stage::Returning {
            self.make_ready(copy, true);
        }
    }

    fn make_ready(&mut self, copy: usize, again: bool) {
        self.deliveries.copies[copy].stage = Stage::Ready;
        let ready = self.deliveries.ready.len();
        if self.inject(Fault::Reordering, 40) {
            let at = self.draw.index(ready + 1);
            self.deliveries.ready.insert(at, copy);
        } else if again {
            self.deliveries.ready.push_front(copy);
        } else {
            self.deliveries.ready.push_back(copy);
        }
        for process in 0..self.processes.len() {
            self.turn_soon(process);
        }
    }

    /// Replaces the channel of a process and requeues its unacknowledged messages.
    pub fn replace_channel(&mut self, process: usize) {
        self.deliveries.channels[process] += 1;
        for copy in 0..self.deliveries.copies.len() {
            if matches!(self.deliveries.copies[copy].stage, Stage::Held { process: holder, .. } if holder == process)
            {
                self.requeue(copy, Duration::ZERO);
            }
        }
        self.turn_soon(process);
    }

    /// Returns true unless an earlier message of its FIFO group is still in the queue.
    fn is_deliverable(&self, copy: usize) -> bool {
        let Deliveries { copies, has_groups, .. } = &self.deliveries;
        let stream = |message: &QueuedMessage| self.facts[message.fact].stream;
        let blocks = |earlier: &QueuedMessage| {
            earlier.stage != Stage::Acknowledged && stream(earlier) == stream(&copies[copy])
        };
        !has_groups || !copies[..copy].iter().any(blocks)
    }

    fn requeue(&mut self, copy: usize, delay: Duration) {
        self.deliveries.copies[copy].stage = Stage::Returning;
        let delay = delay + self.span(30);
        self.schedule(delay, Alarm::Return(copy));
    }
}

/// Returns the next delivery for a process, unless its prefetch limit is reached.
pub fn next_delivery(shared: &Shared, process: usize) -> Option<Delivery<SimReceipt>> {
    let mut state = shared.state();
    let held = state.deliveries.held_by(process).len();
    if held >= state.deliveries.prefetch {
        return None;
    }

    let next = state.deliveries.ready.iter().position(|copy| state.is_deliverable(*copy))?;
    let copy = state.deliveries.ready.remove(next)?;
    let channel = state.deliveries.channels[process];
    let latest = state.deliveries.latest;
    state.deliveries.latest = latest.max(copy);

    let carried = &mut state.deliveries.copies[copy];
    carried.stage = Stage::Held { process, channel };
    let fact = carried.fact;
    let before = carried.deliveries;
    carried.deliveries += 1;
    state.log.met.meet_if(before > 0 && copy < latest, Met::ReorderedOnRedelivery);

    let mut message = state.facts[fact].message(fact);
    state.date(fact, &mut message);
    message.redelivered = before > 0;
    if state.deliveries.counts {
        message.delivery_count = before + 1;
    }

    state.running = (process, state.running.1);
    state.note("is delivered", Some(fact), u64::from(before));
    state.has(Some(fact));
    let receipt = SimReceipt {
        shared: shared.clone(),
        process,
        channel,
        copy,
        is_grouped: state.deliveries.has_groups,
    };
    Some(Delivery { message, receipt })
}

impl SimReceipt {
    /// Returns the fact to acknowledge or requeue. Fails if the channel was replaced.
    fn begin(&self, what: &'static str) -> Result<usize, ReceiptLost> {
        let mut state = self.shared.state();
        if state.deliveries.channels[self.process] != self.channel {
            state.log.met.meet(Met::AckOnReplacedChannel);
            return Err(ReceiptLost("the channel was replaced".into()));
        }
        let fact = state.deliveries.copies[self.copy].fact;
        state.note(what, Some(fact), 0);
        if !state.deliveries.holds(self.process, self.channel, self.copy) {
            state.log.violate("I21", Some(fact), "a delivery was acknowledged or requeued twice".into());
        }
        Ok(fact)
    }
}

impl Receipt for SimReceipt {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        let fact = self.begin("is acknowledged")?;
        self.shared.state().check_gone(Some(fact), "a delivery was acknowledged");
        self.shared.trip().await;
        let mut state = self.shared.state();
        if !state.deliveries.holds(self.process, self.channel, self.copy) {
            // The channel closed after the acknowledgement was written.
            state.lost_acks.push(fact);
            return Ok(());
        }
        if state.inject(Fault::LostAcks, 8) {
            state.note("acknowledgement is lost", Some(fact), 0);
            state.lost_acks.push(fact);
            state.replace_channel(self.process);
            return Ok(());
        }
        state.deliveries.copies[self.copy].stage = Stage::Acknowledged;
        // Any process may take the group's next message.
        let woken = if self.is_grouped { 0..state.processes.len() } else { self.process..self.process + 1 };
        woken.for_each(|process| state.turn_soon(process));
        Ok(())
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.begin("is requeued")?;
        self.shared.trip().await;
        let mut state = self.shared.state();
        if state.deliveries.holds(self.process, self.channel, self.copy) {
            state.requeue(self.copy, delay);
        }
        Ok(())
    }

    fn stays_with_broker(&self) -> bool {
        self.is_grouped
    }

    fn retries_locally(&self) -> bool {
        self.is_grouped
    }
}

/// The dead-letter destination.
#[derive(Debug)]
pub struct SimDeadLetters(pub Shared);

impl Destination for SimDeadLetters {
    async fn publish(&self, _: PublishMode, publish: Publish) -> Outcome {
        self.0.trip().await;
        let outcome = {
            let mut state = self.0.state();
            let fact = state.fact_of(Some(publish.event.id.as_str()));
            let roll = if state.inject(Fault::DeadLetterFailures, 35) { 1 + state.draw.below(4) } else { 0 };
            if roll < 2 {
                state.note("dead letter is accepted", fact, roll);
                state.check_dead(fact);
                state.deliveries.dead_letters.extend(fact);
            }
            state.log.met.meet_if(roll == 1, Met::DeadLetterProofLost);
            match roll {
                0 => confirmed(),
                1 | 2 => timed_out(),
                3 => refused(None),
                _ => returned(),
            }
        };
        self.0.trip().await;
        outcome
    }

    async fn readiness_after(&self, _: &Readiness) -> Readiness {
        std::future::pending().await
    }
}
