//! Passes the engine's publishes to the destinations in batches, and collects their outcomes in one queue.
//!
//! The relay's loop calls [`PublishBatcher::add`] for each publish command, and then waits in
//! [`PublishBatcher::next_outcomes`], which starts and polls the batches. Until its batch starts, a publish can
//! be *withdrawn*, so that it does not overtake an earlier event that has just failed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use consign_core::lease::{Publish, PublishId};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{Destination, PublishMode};
use consign_core::route::DestinationName;
use consign_core::time::Monotonic;
use consign_failpoint as failpoint;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, poll};
use tokio::sync::mpsc;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::clock::ProcessClock;

/// How long to wait for a publish after its deadline. Destinations should answer by the deadline; this limit
/// keeps a lost publish from occupying an in-flight slot until the relay restarts.
const OVERDUE: Duration = Duration::from_secs(1);
/// Maximum number of outcomes that the engine gets before its commands run again.
const OUTCOMES_PER_STEP: usize = 4096;

type PublishOutcomes = Vec<(PublishId, Outcome)>;

/// The publishes of one engine step that have the same destination, mode and deadline.
struct UnstartedBatch {
    destination: DestinationName,
    mode: PublishMode,
    deadline: Monotonic,
    ids: Vec<PublishId>,
    publishes: Vec<Publish>,
}

/// The publishes of a relay, from the engine's command to their outcome.
pub(super) struct PublishBatcher<D> {
    destinations: BTreeMap<DestinationName, Arc<D>>,
    clock: ProcessClock,
    unstarted: VecDeque<UnstartedBatch>,
    running: FuturesUnordered<BoxFuture<'static, ()>>,
    sender: mpsc::UnboundedSender<(PublishId, Outcome)>,
    /// The engine limits the publishes in flight, which bounds this queue.
    outcomes: mpsc::UnboundedReceiver<(PublishId, Outcome)>,
}

impl<D: Destination + 'static> PublishBatcher<D> {
    pub(super) fn new(destinations: BTreeMap<DestinationName, Arc<D>>, clock: ProcessClock) -> Self {
        let (sender, outcomes) = mpsc::unbounded_channel();
        Self {
            destinations,
            clock,
            unstarted: VecDeque::new(),
            running: FuturesUnordered::new(),
            sender,
            outcomes,
        }
    }

    /// Adds a publish to the last batch, or begins a new one, so that publishes keep their order.
    pub(super) fn add(&mut self, id: PublishId, mode: PublishMode, publish: Publish) {
        failpoint::pass("publish.before_first_byte");
        let destination = &publish.route.destination;
        tracing::debug!(event_id = %publish.event.id, event_type = publish.event.event_type, %destination, "publishing");

        let deadline = publish.deadline;
        let fits = |batch: &&mut UnstartedBatch| {
            batch.deadline == deadline && batch.mode == mode && batch.destination == *destination
        };
        if let Some(batch) = self.unstarted.back_mut().filter(fits) {
            batch.ids.push(id);
            batch.publishes.push(publish);
        } else {
            let destination = destination.clone();
            self.unstarted.push_back(UnstartedBatch {
                destination,
                mode,
                deadline,
                ids: vec![id],
                publishes: vec![publish],
            });
        }
    }

    /// Removes the publishes that have not started and for which `is_withdrawn` returns true.
    pub(super) fn withdraw(&mut self, mut is_withdrawn: impl FnMut(PublishId) -> bool) {
        self.unstarted.retain_mut(|batch| {
            let publishes = batch.ids.drain(..).zip(batch.publishes.drain(..));
            (batch.ids, batch.publishes) = publishes.filter(|(id, _)| !is_withdrawn(*id)).unzip();
            !batch.ids.is_empty()
        });
    }

    /// Runs the publishes until at least one has an outcome, and returns the outcomes. Cancel safe.
    ///
    /// No batch starts while an outcome is queued. The engine therefore sees each known failure first, and can
    /// withdraw the events behind it. To keep the order, an adapter only has to hold back the events that it
    /// already has.
    pub(super) async fn next_outcomes(&mut self) -> PublishOutcomes {
        while self.outcomes.is_empty()
            && let Some(batch) = self.unstarted.pop_front()
        {
            let destination = Arc::clone(&self.destinations[&batch.destination]);
            let overdue = self.clock.instant(batch.deadline) + OVERDUE;
            // Without `unconstrained`, tokio makes all operations of a task return `Pending` after a fixed number
            // of them. The rest of a large batch would then be polled without making progress.
            let mut running =
                unconstrained(publish(destination, batch, overdue, self.sender.clone())).boxed();
            if poll!(&mut running).is_pending() {
                self.running.push(running);
            }
        }
        let mut outcomes = Vec::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = self.running.next() => {}
                _ = self.outcomes.recv_many(&mut outcomes, OUTCOMES_PER_STEP) => return outcomes,
            }
        }
    }
}

/// Publishes a batch, and sends exactly one outcome for each of its events.
async fn publish<D: Destination>(
    destination: Arc<D>,
    batch: UnstartedBatch,
    overdue: Instant,
    outcomes: mpsc::UnboundedSender<(PublishId, Outcome)>,
) {
    let mut unanswered: Vec<Option<PublishId>> = batch.ids.into_iter().map(Some).collect();
    // Sending fails only after the relay has stopped.
    let send = |id, outcome| drop(outcomes.send((id, outcome)));
    let mut report = |index: usize, outcome| {
        if let Some(id) = unanswered.get_mut(index).and_then(Option::take) {
            send(id, outcome);
        }
    };
    let _ = timeout_at(overdue, destination.publish_batch(batch.mode, batch.publishes, &mut report)).await;
    for id in unanswered.into_iter().flatten() {
        send(id, Outcome::Unknown(UnknownReason::ConfirmTimedOut));
    }
}
