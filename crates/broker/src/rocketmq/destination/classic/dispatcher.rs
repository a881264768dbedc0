//! The task behind a RocketMQ destination without a proxy. It assigns each event to a queue by its *key*, the hash of
//! its aggregate id. Each queue has at most one request in flight, which keeps the order. There is no linger time: the
//! events that arrive during a request form the next batch.
//!
//! ```text
//! arrival ─► (unrouted) ─► waiting for its queue ─► in a request ─► outcome
//! ```
//!
//! A *route* is a name server's list of a topic's brokers and queues, and a *master* is the node of a broker that
//! takes writes. An event is refused without a request if an earlier event of its key has failed ([`KeyHolds`]), or if
//! its master is *paused* after a failure, and takes only an occasional event as a probe ([`MasterPauses`]). After a
//! broker's failure, an event that need not keep its queue moves to another broker.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use consign_core::outcome::Outcome;
use consign_core::ports::Readiness;
use consign_rocketmq::classic::send::Queue;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::ClassicConnector;
use super::cluster::Cluster;
use super::holds::KeyHolds;
use super::outcome::{is_broker_failure, postponed};
use super::pauses::MasterPauses;
use super::request::{ClassicRequest, FinishedRequest, QueuedEvent};
use crate::rocketmq::StoredStatus;

const BATCH_MESSAGES_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 512 * 1024;

pub(super) struct ClassicDispatcher {
    cluster: Cluster,
    readiness: watch::Sender<Readiness>,
    /// The statuses of reduced durability that count as a confirmation.
    accepted: Arc<[StoredStatus]>,
    batch_bytes_max: usize,
    /// The events that wait for the first route of their topic.
    unrouted: HashMap<String, Vec<QueuedEvent>>,
    /// The events that wait for each queue. A queue has an entry while it has a request in flight or is `startable`.
    waiting: HashMap<Queue, VecDeque<QueuedEvent>>,
    /// The queues that can start a request.
    startable: Vec<Queue>,
    holds: KeyHolds,
    pauses: MasterPauses,
    /// Counts the calls of `publish_batch`, so that `holds` can compare the order of two events.
    arrivals: u64,
    requests: JoinSet<FinishedRequest>,
}

impl ClassicDispatcher {
    pub fn new(connector: &ClassicConnector) -> Self {
        let cluster = Cluster::new(connector);
        Self {
            readiness: watch::Sender::new(cluster.readiness()),
            cluster,
            accepted: connector.options.accepted.as_slice().into(),
            // The broker applies `maxMessageSize` to a whole batch.
            batch_bytes_max: connector.options.body_bytes_max.min(BATCH_BYTES_MAX),
            unrouted: HashMap::new(),
            waiting: HashMap::new(),
            startable: Vec::new(),
            holds: KeyHolds::default(),
            pauses: MasterPauses::default(),
            arrivals: 0,
            requests: JoinSet::new(),
        }
    }

    pub fn watch_readiness(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    pub async fn run(mut self, mut arrivals: mpsc::UnboundedReceiver<Vec<QueuedEvent>>) {
        loop {
            tokio::select! {
                Some(events) = arrivals.recv() => self.accept(events),
                Some(Ok(finished)) = self.requests.join_next() => self.finish(finished),
                lookup = self.cluster.next_change() => {
                    if let Some((topic, routed)) = lookup {
                        self.resume(&topic, routed);
                    }
                    self.readiness.send_replace(self.cluster.readiness());
                    self.holds.remove_expired();
                }
            }
            while let Ok(events) = arrivals.try_recv() {
                self.accept(events);
            }
            while let Some(queue) = self.startable.pop() {
                self.start_request(queue);
            }
        }
    }

    fn accept(&mut self, mut events: Vec<QueuedEvent>) {
        self.arrivals += 1;
        for event in &mut events {
            event.arrival = self.arrivals;
        }
        self.assign(events);
    }

    /// Puts each event in line for its queue or for its topic's route, or reports why it is refused.
    fn assign(&mut self, events: Vec<QueuedEvent>) {
        for event in events {
            if !self.cluster.has_route(&event.topic) {
                self.cluster.look_up(&event.topic);
                self.unrouted.entry(event.topic.clone()).or_default().push(event);
                continue;
            }
            if !self.holds.admit(&event) {
                continue;
            }
            if let Some(queue) = self.cluster.select_queue(&event.topic, event.key) {
                self.enqueue(queue, event);
            } else {
                self.cluster.expire(&event.topic);
                let reason = format!("topic {} has no writable queue: run `consign doctor`", event.topic);
                self.holds.report(event, postponed(&reason));
            }
        }
    }

    fn enqueue(&mut self, queue: Queue, event: QueuedEvent) {
        if let Err(refusal) = self.pauses.admit(&queue.broker, event.deadline) {
            return self.report_or_move(&queue, event, refusal);
        }
        let entry = self.waiting.entry(queue);
        if let Entry::Vacant(vacant) = &entry {
            self.startable.push(vacant.key().clone());
        }
        entry.or_default().push_back(event);
    }

    /// Reports an event's outcome in `queue`, unless that broker has failed and the event may try another one.
    fn report_or_move(&mut self, queue: &Queue, mut event: QueuedEvent, outcome: Outcome) {
        if is_broker_failure(&outcome) && event.deadline > Instant::now() {
            event.failed_brokers.push(queue.broker.clone());
            if let Some(other) = self.cluster.select_other_queue(&event) {
                event.may_be_stored |= matches!(outcome, Outcome::Unknown(_));
                return self.enqueue(other, event);
            }
        }
        self.holds.report(event, outcome);
    }

    /// Assigns or fails the events that have waited for the lookup of this topic's route.
    fn resume(&mut self, topic: &str, routed: Result<(), Outcome>) {
        let events = self.unrouted.remove(topic).unwrap_or_default();
        match routed {
            Ok(()) => self.assign(events),
            Err(outcome) => {
                for event in events {
                    self.holds.report(event, outcome.clone());
                }
            }
        }
    }

    fn start_request(&mut self, queue: Queue) {
        let batch = self.waiting.get_mut(&queue).map(|waiting| take_batch(waiting, self.batch_bytes_max));
        let Some(batch) = batch.filter(|batch| !batch.is_empty()) else {
            self.waiting.remove(&queue);
            return;
        };
        let request = ClassicRequest {
            link: self.cluster.link(&queue),
            accepted: Arc::clone(&self.accepted),
            has_other_masters: self.cluster.has_several_masters(),
            timeout: self.timeout(&queue, &batch[0]),
            queue,
        };
        self.requests.spawn(request.send(batch));
    }

    /// Returns the timeout of a request, or `None` if only its events' deadline applies.
    ///
    /// With several masters, the first try gets half of the publish's time, which leaves the rest for another
    /// master. A probe of a paused master that cannot move elsewhere gets all of it, so that a slow master can
    /// still confirm.
    fn timeout(&self, queue: &Queue, first: &QueuedEvent) -> Option<Duration> {
        let is_unmovable_probe =
            self.pauses.refusal(&queue.broker).is_some() && self.cluster.select_other_queue(first).is_none();
        (self.cluster.has_several_masters() && first.failed_brokers.is_empty() && !is_unmovable_probe)
            .then(|| first.deadline.saturating_duration_since(first.arrived_at) / 2)
    }

    /// Reports a request's outcomes. After a failure, withdraws the waiting events that would overtake a failed one, or
    /// whose master is paused.
    fn finish(&mut self, FinishedRequest { queue, health, outcomes }: FinishedRequest) {
        self.pauses.record(&queue.broker, health);
        let has_failed = outcomes.iter().any(|(_, outcome)| !matches!(outcome, Outcome::Confirmed(_)));
        for (event, outcome) in outcomes {
            self.report_or_move(&queue, event, outcome);
        }
        if has_failed {
            self.cluster.expire(&queue.topic);
            let mut kept = VecDeque::new();
            for event in self.waiting.remove(&queue).unwrap_or_default() {
                match self.pauses.refusal(&queue.broker).or_else(|| self.holds.refusal(&event)) {
                    Some(refusal) => self.report_or_move(&queue, event, refusal),
                    None => kept.push_back(event),
                }
            }
            self.waiting.insert(queue.clone(), kept);
        }
        self.startable.push(queue);
    }
}

/// Takes the events for one request. The first is taken even if it is too large for a batch, or must be sent alone.
fn take_batch(waiting: &mut VecDeque<QueuedEvent>, bytes_max: usize) -> Vec<QueuedEvent> {
    let mut bytes = 0;
    let fitting = waiting.iter().take(BATCH_MESSAGES_MAX).take_while(|event| {
        bytes += event.message.size();
        bytes <= bytes_max && !event.is_alone
    });
    let count = fitting.count().max(1).min(waiting.len());
    waiting.drain(..count).collect()
}
