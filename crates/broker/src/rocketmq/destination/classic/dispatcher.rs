//! Assigns events to queues, and keeps one request in flight for each queue. There is no linger time: the events that
//! arrive during a request form the next batch.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use consign_core::outcome::Outcome;
use consign_core::ports::Readiness;
use consign_rocketmq::internal::Queue;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::ClassicConnector;
use super::cluster::Cluster;
use super::holds::Holds;
use super::outcome::postponed;
use super::request::{Queued, Request};
use crate::rocketmq::StoredStatus;

const BATCH_MESSAGES_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 512 * 1024;

pub(super) struct Dispatcher {
    cluster: Cluster,
    readiness: watch::Sender<Readiness>,
    accepted: Arc<[StoredStatus]>,
    batch_bytes_max: usize,
    /// The events that wait for the first route of their topic.
    unrouted: HashMap<String, Vec<Queued>>,
    /// The events that wait for each queue. A queue has an entry while it has a request in flight or is in `idle`.
    waiting: HashMap<Queue, VecDeque<Queued>>,
    /// The queues that can start a request.
    idle: Vec<Queue>,
    holds: Holds,
    requests: JoinSet<(Queue, Vec<(Queued, Outcome)>)>,
}

impl Dispatcher {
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
            idle: Vec::new(),
            holds: Holds::default(),
            requests: JoinSet::new(),
        }
    }

    pub fn watch_readiness(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    pub async fn run(mut self, mut arrivals: mpsc::UnboundedReceiver<Vec<Queued>>) {
        loop {
            tokio::select! {
                Some(events) = arrivals.recv() => self.assign(events),
                Some(Ok((queue, outcomes))) = self.requests.join_next() => self.finish(queue, outcomes),
                lookup = self.cluster.next_change() => {
                    if let Some((topic, routed)) = lookup {
                        self.resume(&topic, routed);
                    }
                    self.readiness.send_replace(self.cluster.readiness());
                    self.holds.remove_expired();
                }
            }
            while let Ok(events) = arrivals.try_recv() {
                self.assign(events);
            }
            while let Some(queue) = self.idle.pop() {
                self.start_request(queue);
            }
        }
    }

    fn assign(&mut self, events: Vec<Queued>) {
        for event in events {
            if !self.holds.admit(&event) {
                continue;
            }
            if !self.cluster.has_route(&event.topic) {
                self.cluster.look_up(&event.topic);
                self.unrouted.entry(event.topic.clone()).or_default().push(event);
            } else if let Some(queue) = self.cluster.select_queue(&event.topic, event.key) {
                let entry = self.waiting.entry(queue);
                if let Entry::Vacant(vacant) = &entry {
                    self.idle.push(vacant.key().clone());
                }
                entry.or_default().push_back(event);
            } else {
                self.cluster.expire(&event.topic);
                let reason = format!("topic {} has no writable queue: run consign doctor", event.topic);
                self.holds.report(event, postponed(&reason));
            }
        }
    }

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
        let request =
            Request { link: self.cluster.link(&queue), queue, accepted: Arc::clone(&self.accepted) };
        self.requests.spawn(async move {
            let outcomes = request.send(batch).await;
            (request.queue, outcomes)
        });
    }

    /// Reports a request's outcomes, and refuses the waiting events that would overtake a failed one.
    fn finish(&mut self, queue: Queue, outcomes: Vec<(Queued, Outcome)>) {
        if outcomes.iter().any(|(_, outcome)| !matches!(outcome, Outcome::Confirmed(_))) {
            self.cluster.expire(&queue.topic);
        }
        for (event, outcome) in outcomes {
            self.holds.report(event, outcome);
        }
        if let Some(waiting) = self.waiting.get_mut(&queue) {
            waiting.retain(|event| self.holds.admit(event));
        }
        self.idle.push(queue);
    }
}

fn take_batch(waiting: &mut VecDeque<Queued>, bytes_max: usize) -> Vec<Queued> {
    let mut bytes = 0;
    let fitting = waiting.iter().take(BATCH_MESSAGES_MAX).take_while(|event| {
        bytes += event.message.size();
        bytes <= bytes_max && !event.is_alone
    });
    let count = fitting.count().max(1).min(waiting.len());
    waiting.drain(..count).collect()
}
