//! Wrappers that record metrics for a relay's store and destinations.
//!
//! Each wrapper implements the same port as the value inside it, and forwards every call, so the relay needs no
//! metrics code. [`measured`] wraps both together, because they share an estimate of the database's clock: claims
//! update it, and publishes use it to measure the delay since an event's INSERT.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use consign_core::event::EventId;
use consign_core::lease::{Claim, ClaimRequest, Publish, Renewal};
use consign_core::outcome::{FailedAnswer, FailureKind, NO_SUBSCRIBER, Outcome};
use consign_core::ports::{
    Claimed, ClaimedEvents, Destination, OutboxStore, PublishMode, Readiness, ReportOutcome, StoreError,
};
use consign_core::route::{DestinationName, RouteTable};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use futures_util::future::BoxFuture;

use super::catalog::{
    ACCEPTING, CLAIM_DURATION, CLAIMS, EVENT_DELAY, IN_FLIGHT, PUBLISH_DURATION, PUBLISHES, SETTLE_DURATION,
    SETTLES,
};
use super::spans::{Span, Spans, Step, TraceContext};
use super::{Counter, Gauge, Histogram, Registry};

/// The values of the label `result` for settles. The constants below are indexes in this list.
const RESULTS: [&str; 5] = ["sent", "retried", "released", "dead", "fenced"];
const SENT: usize = 0;
const RETRIED: usize = 1;
const RELEASED: usize = 2;
const DEAD: usize = 3;
const FENCED: usize = 4;

/// The values of the label `outcome` for publishes. The constants below are indexes in this list.
const OUTCOMES: [&str; 5] = ["confirmed", "unroutable", "rejected", "refused", "unknown"];
const CONFIRMED: usize = 0;
const UNROUTABLE: usize = 1;
const REJECTED: usize = 2;
const REFUSED: usize = 3;
const UNKNOWN: usize = 4;

/// Wraps the store and destinations of the relay for `outbox`, so that they record metrics in `registry`. An event
/// that needs no subscriber does not count as unroutable, which would raise an alert.
pub(crate) fn measured<S, D>(
    registry: &Registry,
    outbox: &str,
    store: Arc<S>,
    destinations: &BTreeMap<DestinationName, Arc<D>>,
    routes: &RouteTable,
) -> (MeasuredStore<S>, BTreeMap<DestinationName, Arc<MeasuredDestination<D>>>) {
    let outbox_label = [("outbox", outbox)];
    let database_clock = Arc::new(DatabaseClock { origin: Instant::now(), origin_micros: AtomicI64::new(0) });

    let destinations = destinations.iter().map(|(name, destination)| {
        let both_labels = [("outbox", outbox), ("destination", name.as_str())];
        let destination_label = [("destination", name.as_str())];
        let measured = MeasuredDestination {
            destination: Arc::clone(destination),
            database_clock: Arc::clone(&database_clock),
            spans: registry.spans.clone(),
            outcomes: OUTCOMES.map(|outcome| {
                let labels = [both_labels[0], both_labels[1], ("outcome", outcome)];
                registry.counter(PUBLISHES, &labels)
            }),
            duration: registry.histogram(PUBLISH_DURATION, &destination_label),
            delay: registry.histogram(EVENT_DELAY, &both_labels),
            in_flight: registry.gauge(IN_FLIGHT, &destination_label),
            accepting: registry.gauge(ACCEPTING, &destination_label),
            routes: routes.clone(),
            ready: AtomicBool::new(false),
            circuit_open: AtomicBool::new(false),
        };
        // Give the gauge a value before the first publish.
        measured.in_flight.change(0.0);
        (name.clone(), Arc::new(measured))
    });
    let destinations = destinations.collect();

    let store = MeasuredStore {
        store,
        database_clock,
        claims: registry.counter(CLAIMS, &outbox_label),
        claim_duration: registry.histogram(CLAIM_DURATION, &outbox_label),
        results: RESULTS.map(|result| registry.counter(SETTLES, &[outbox_label[0], ("result", result)])),
        settle_duration: registry.histogram(SETTLE_DURATION, &outbox_label),
    };
    (store, destinations)
}

/// An estimate of the database's clock, updated by claims. Event timestamps come from that clock.
#[derive(Debug)]
struct DatabaseClock {
    origin: Instant,
    /// Microseconds since the Unix epoch at `origin`.
    origin_micros: AtomicI64,
}

impl DatabaseClock {
    /// Updates the estimate from the age of an event whose claim started at `started`.
    fn update_estimate(&self, started: Instant, claim: &Claim) {
        if let Some(created) = claim.event().created_at_micros {
            let now = created.saturating_add(micros(claim.age()));
            self.origin_micros.store(now.saturating_sub(micros(started - self.origin)), Ordering::Relaxed);
        }
    }

    /// Returns the time since `created`, a database timestamp in microseconds.
    fn age(&self, created: i64) -> Duration {
        let now = self.origin_micros.load(Ordering::Relaxed).saturating_add(micros(self.origin.elapsed()));
        Duration::from_micros(u64::try_from(now.saturating_sub(created)).unwrap_or_default())
    }
}

fn micros(span: Duration) -> i64 {
    i64::try_from(span.as_micros()).unwrap_or(i64::MAX)
}

/// An outbox store that records metrics for claims and status updates.
#[derive(Debug)]
pub struct MeasuredStore<S> {
    store: Arc<S>,
    database_clock: Arc<DatabaseClock>,
    claims: Arc<Counter>,
    claim_duration: Arc<Histogram>,
    results: [Arc<Counter>; RESULTS.len()],
    settle_duration: Arc<Histogram>,
}

impl<S: OutboxStore> OutboxStore for MeasuredStore<S> {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let started = Instant::now();
        let claimed = self.store.claim(request).await?;
        self.claims.add(1);
        self.claim_duration.observe(started.elapsed());
        if let Some(claim) = claimed.claims.first() {
            self.database_clock.update_estimate(started, claim);
        }
        Ok(claimed)
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        let started = Instant::now();
        let answers = self.store.settle(batch).await?;
        self.settle_duration.observe(started.elapsed());
        for (settlement, settled) in batch.settlements.iter().zip(&answers) {
            let result = match (settled, settlement.to()) {
                (Settled::Applied | Settled::AlreadyApplied, Transition::Sent(_)) => SENT,
                (Settled::Applied | Settled::AlreadyApplied, Transition::Retry { .. }) => RETRIED,
                (Settled::Applied | Settled::AlreadyApplied, Transition::Release { .. }) => RELEASED,
                (Settled::Applied | Settled::AlreadyApplied, Transition::Dead { .. }) => DEAD,
                (Settled::Fenced, _) => FENCED,
            };
            self.results[result].add(1);
        }
        Ok(answers)
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Vec<bool>, StoreError> {
        self.store.renew(renewal).await
    }

    async fn sweep(&self, request: SweepRequest) -> Result<Swept, StoreError> {
        self.store.sweep(request).await
    }

    async fn share_trouble(&self, notes: &[SystemicFailureNote]) -> Result<Vec<SystemicFailure>, StoreError> {
        self.store.share_trouble(notes).await
    }

    fn stand_by(&self, standing_by: bool) {
        self.store.stand_by(standing_by);
    }

    fn suits_large_batches(&self) -> bool {
        self.store.suits_large_batches()
    }
}

/// A destination that records metrics for publishes.
#[derive(Debug)]
pub struct MeasuredDestination<D> {
    destination: Arc<D>,
    database_clock: Arc<DatabaseClock>,
    outcomes: [Arc<Counter>; OUTCOMES.len()],
    duration: Arc<Histogram>,
    delay: Arc<Histogram>,
    in_flight: Arc<Gauge>,
    accepting: Arc<Gauge>,
    /// Whether the destination last reported that it accepts publishes.
    ready: AtomicBool,
    circuit_open: AtomicBool,
    routes: RouteTable,
    spans: Spans,
}

impl<D> MeasuredDestination<D> {
    fn update_accepting(&self) {
        let accepting = self.ready.load(Ordering::Relaxed) && !self.circuit_open.load(Ordering::Relaxed);
        self.accepting.set(Some(f64::from(accepting)));
    }
}

impl<D: Destination> Destination for MeasuredDestination<D> {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        let in_flight = MeasuredPublish::start(self, &publish, Instant::now());
        let outcome = self.destination.publish(mode, publish).await;
        in_flight.finish(&outcome);
        outcome
    }

    async fn publish_batch(&self, mode: PublishMode, batch: Vec<Publish>, report: &mut ReportOutcome<'_>) {
        let started = Instant::now();
        let mut in_flight: Vec<_> =
            batch.iter().map(|publish| Some(MeasuredPublish::start(self, publish, started))).collect();
        let mut measure = |index: usize, outcome: Outcome| {
            if let Some(publish) = in_flight.get_mut(index).and_then(Option::take) {
                publish.finish(&outcome);
            }
            report(index, outcome);
        };
        self.destination.publish_batch(mode, batch, &mut measure).await;
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let readiness = self.destination.readiness_after(known).await;
        self.ready.store(readiness == Readiness::Accepting, Ordering::Relaxed);
        self.accepting.explain(match &readiness {
            Readiness::Accepting => None,
            Readiness::Unavailable(reason) => Some(reason.clone()),
        });
        self.update_accepting();
        readiness
    }

    fn circuit_changed(&self, open: bool) {
        self.circuit_open.store(open, Ordering::Relaxed);
        self.update_accepting();
        self.destination.circuit_changed(open);
    }

    fn deduplicates(&self) -> bool {
        self.destination.deduplicates()
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        self.destination.prefetch(events);
    }

    fn late_outcome(&self, event: &EventId) -> Option<BoxFuture<'static, Outcome>> {
        self.destination.late_outcome(event)
    }
}

/// An in-flight publish. Its metrics are recorded on drop, because the relay cancels an overdue publish.
struct MeasuredPublish<'a, D> {
    destination: &'a MeasuredDestination<D>,
    started: Instant,
    created_at_micros: Option<i64>,
    /// An index in [`OUTCOMES`]. It stays [`UNKNOWN`] if the publish is cancelled.
    outcome: usize,
    /// False on a route with `subscribers = "optional"`, where a message that reaches no queue counts as confirmed.
    needs_subscriber: bool,
    span: Option<Box<Span>>,
}

impl<'a, D> MeasuredPublish<'a, D> {
    fn start(destination: &'a MeasuredDestination<D>, publish: &Publish, started: Instant) -> Self {
        let Publish { event, route, .. } = publish;
        destination.in_flight.change(1.0);
        let span = destination.spans.are_collected().then(|| Span {
            step: Step::Publish,
            name: route.destination.as_str().to_owned(),
            address: route.key.clone(),
            message_id: Some(event.id.as_str().to_owned()),
            context: TraceContext::among(&event.headers),
            begun: started,
            took: Duration::ZERO,
            failure: None,
        });
        let created_at_micros = event.created_at_micros;
        let needs_subscriber = destination.routes.needs_subscriber(event);
        Self {
            destination,
            started,
            created_at_micros,
            needs_subscriber,
            outcome: UNKNOWN,
            span: span.map(Box::new),
        }
    }

    fn finish(mut self, outcome: &Outcome) {
        self.outcome = match outcome {
            Outcome::Confirmed(_) => CONFIRMED,
            Outcome::Unroutable { code: NO_SUBSCRIBER, .. } if !self.needs_subscriber => CONFIRMED,
            Outcome::Unroutable { .. } => UNROUTABLE,
            Outcome::Rejected { .. } | Outcome::Declined { .. } => REJECTED,
            Outcome::Refused { .. }
            | Outcome::PartRefused { .. }
            | Outcome::Failed(FailedAnswer { kind: FailureKind::Refused, .. }) => REFUSED,
            Outcome::Unknown(_) | Outcome::Doubtful { .. } | Outcome::Failed(_) => UNKNOWN,
        };
        if let (Outcome::Confirmed(_), Some(created)) = (outcome, self.created_at_micros) {
            self.destination.delay.observe(self.destination.database_clock.age(created));
        }
    }
}

impl<D> Drop for MeasuredPublish<'_, D> {
    fn drop(&mut self) {
        self.destination.in_flight.change(-1.0);
        self.destination.duration.observe(self.started.elapsed());
        self.destination.outcomes[self.outcome].add(1);
        if let Some(span) = self.span.take() {
            let failure = (self.outcome != CONFIRMED).then_some(OUTCOMES[self.outcome]);
            self.destination.spans.offer(Span { took: self.started.elapsed(), failure, ..*span });
        }
    }
}
