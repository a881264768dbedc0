//! Runs a relay: claims due outbox rows, publishes them, and records the results.
//!
//! The engine in `consign-core` makes the decisions. This module executes its commands and reports back the
//! results.
//!
//! One loop alternates between two steps. It starts every [`Command`] that the [`Relay`] has queued. Then it waits
//! for a result, a timer or a signal, and passes that to the engine. Database commands are in this
//! file, and the rest is in private modules:
//!
//! - `publishing` sends events to the destinations.
//! - `logging` words the engine's reports.
//! - `pausing` follows the pauses that operators set.
//! - `recalls` ends the delay of postponed events once their HTTP destination can take them.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use consign_core::lease::{Claim, PublishId};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::Readiness;
use consign_core::relay::broker::returns::withdraw_if_behind;
use consign_core::relay::cooperation::reach::yield_to_wider_reach;
use consign_core::relay::{Command, Input, Relay};
use consign_failpoint as failpoint;
use consign_store::Outbox;
use consign_store::outbox::ordered::receivers::Receivers;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout_at};

use self::logging::log_report;
use self::pausing::Paused;
use self::publishing::PublishBatcher;
use self::recalls::Recalls;
use crate::clock::ProcessClock;
use crate::draw::SystemDraw;
use crate::pause::Pauses;
use crate::reload::{Changes, Reload};
use crate::shutdown::Shutdown;
use crate::wakeup::Wakeup;

mod logging;
mod pausing;
mod publishing;
mod recalls;

pub use consign_core::lease::PublishLimits;
use consign_core::ports::{Destination, OutboxStore};
pub use consign_core::relay::{DeadHead, Order, RelaySettings, Totals};
pub use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable};

/// How long the first connection to a destination may take before an outage is logged.
const FIRST_CONNECTION_GRACE: Duration = Duration::from_secs(1);

/// A relay for one outbox and its dependencies, ready to [`run`](Self::run).
#[doc(hidden)]
pub struct RelayRuntime<S, D> {
    /// The outbox's name, for logs.
    pub name: String,
    /// The outbox table.
    pub store: Arc<S>,
    /// The destinations by name.
    pub destinations: BTreeMap<DestinationName, Arc<D>>,
    /// The rules that choose a destination for each event.
    pub routes: RouteTable,
    /// Batching, lease, retry and ordering settings.
    pub settings: RelaySettings,
    /// The process clock, shared with the destinations.
    pub clock: ProcessClock,
    /// Triggers a claim before the next poll. Use `Wakeup::default()` to rely on polling.
    pub wakeup: Wakeup,
    /// Delivers new settings and routes. Use `Reload::default()` if they never change.
    pub reload: Reload,
}

/// An operation whose result is an input for the engine.
type PendingInput = Pin<Box<dyn Future<Output = Input> + Send>>;

impl<S, D> RelayRuntime<S, D>
where
    S: OutboxStore + 'static,
    D: Destination + 'static,
{
    /// Publishes events until `shutdown` is requested and in-flight work is finished. Returns the totals.
    ///
    /// Dropping the future loses no events: open transactions run to completion, and claimed rows are
    /// recovered when their lease expires.
    pub async fn run(self, shutdown: Shutdown) -> Totals {
        // A closed channel means that nothing is ever paused.
        let (_, pauses) = mpsc::channel(1);
        self.drive(shutdown, pauses, &Notify::new(), Recalls::default(), None, None).await
    }

    /// Like [`run`](Self::run), but obeys the `pauses` of the database of `table`, which is the table of
    /// [`store`](Self::store). It publishes nothing before it has read them.
    ///
    /// `lease` is the duration of the relay's leader lease or partition leases, if it has any. Such a relay stands by
    /// if another relay reaches more brokers.
    pub(crate) async fn run_in_service(
        self,
        shutdown: Shutdown,
        pauses: Pauses,
        table: Outbox,
        lease: Option<Duration>,
    ) -> Totals {
        let (sender, changes) = mpsc::channel(1);
        let postponed_after_resume = Notify::new();
        let names = self.destinations.keys().cloned().collect();
        let recalls = Recalls::new(&table, self.settings.order);
        let following = pausing::follow(
            pauses,
            table.clone(),
            names,
            self.settings.order,
            sender,
            &postponed_after_resume,
        );
        // `select!` would poll `following` whenever the busy relay loop wakes. `FuturesUnordered` polls it only
        // when its own waker has fired.
        let mut following = FuturesUnordered::from_iter([following]);
        tokio::select! {
            totals = self.drive(shutdown, changes, &postponed_after_resume, recalls, lease, Some(&table)) => totals,
            _ = following.next() => unreachable!("pauses are followed for as long as the relay runs"),
        }
    }

    /// Runs the engine until it has drained. `pauses` delivers each change of the paused destinations.
    ///
    /// A settle that began during a pause may commit after the resume, and so postpone events that should be due.
    /// The loop then notifies `postponed_after_resume`, and `pausing::follow` makes them due.
    async fn drive(
        mut self,
        mut shutdown: Shutdown,
        mut pauses: mpsc::Receiver<Paused>,
        postponed_after_resume: &Notify,
        mut recalls: Recalls,
        lease: Option<Duration>,
        table: Option<&Outbox>,
    ) -> Totals {
        let mut paused = tokio::select! {
            biased;
            first = pauses.recv() => first.unwrap_or_default(),
            () = shutdown.requested() => return Totals::default(),
        };

        let mut relay = self.new_engine(lease);
        relay.set_paused(self.clock.now(), &paused.destinations, paused.delay);

        // Database operations, and one readiness watch per destination.
        let mut pending_inputs: FuturesUnordered<PendingInput> = FuturesUnordered::new();
        let mut publishing = PublishBatcher::new(self.destinations.clone(), self.clock);
        // The pushes that have timed out, and whose handlers are still running. A shutdown does not wait for them.
        let mut late_outcomes = FuturesUnordered::new();
        for (name, destination) in &self.destinations {
            pending_inputs.push(first_readiness(name.clone(), Arc::clone(destination)));
        }

        let mut draining = false;
        let mut claiming = false;
        // The engine's state as last passed to the store and to each destination, which are told only of changes.
        let mut standing_by = false;
        let mut open_circuits = vec![false; self.destinations.len()];
        let mut shared_routes = Arc::default();

        loop {
            // The table must tell the same receivers apart as the engine.
            if let Some(table) = table.filter(|_| !Arc::ptr_eq(&shared_routes, relay.routes())) {
                shared_routes = Arc::clone(relay.routes());
                table.set_receivers(Receivers::of(&shared_routes));
            }

            while let Some(command) = relay.next_command() {
                match command {
                    Command::Claim(_)
                    | Command::Settle(_)
                    | Command::Renew(_)
                    | Command::Sweep(_)
                    | Command::ShareTrouble(_) => {
                        claiming |= matches!(command, Command::Claim(_));
                        pending_inputs.push(self.run_database_command(command));
                    }
                    Command::Publish(id, mode, publish) => publishing.add(id, mode, publish),
                    Command::Report(report) => log_report(&self.name, &report),
                    Command::Stopped => return relay.totals(),
                }
            }
            recalls.start(&mut relay, self.clock.now());

            if relay.standing_by_for().is_some() != standing_by {
                standing_by = !standing_by;
                self.stand_by(relay.standing_by_for());
            }
            let now = self.clock.now();
            for ((name, destination), open) in self.destinations.iter().zip(&mut open_circuits) {
                if relay.circuit_is_open(now, name) != *open {
                    *open = !*open;
                    destination.circuit_changed(*open);
                }
            }

            let timer = relay.next_timer();
            tokio::select! {
                outcomes = publishing.next_outcomes() => {
                    late_outcomes.extend(self.record_outcomes(&mut relay, &mut publishing, outcomes));
                }
                Some((id, outcome)) = late_outcomes.next(), if !late_outcomes.is_empty() => {
                    relay.free_slot(self.clock.now(), id, &outcome);
                }
                Some(input) = pending_inputs.next(), if !pending_inputs.is_empty() => {
                    claiming &= !matches!(input, Input::Claimed(_) | Input::ClaimFailed(_));
                    if let Input::Claimed(claimed) = &input {
                        self.prefetch(&claimed.claims);
                    }
                    if let Input::Readiness(name, readiness) = &input {
                        let destination = Arc::clone(&self.destinations[name]);
                        pending_inputs.push(watch_readiness(name.clone(), destination, readiness.clone()));
                    }
                    if matches!(&input, Input::Settled(batch, _) if paused.has_ended_for(batch)) {
                        postponed_after_resume.notify_one();
                    }
                    relay.handle(self.clock.now(), input);
                }
                Some((recall, rows)) = recalls.finished() => {
                    relay.finish_recall(self.clock.now(), &recall, rows);
                }
                Some(changed) = pauses.recv() => {
                    paused = changed;
                    relay.set_paused(self.clock.now(), &paused.destinations, paused.delay);
                }
                // A running claim may miss the new commit, so the wake-up is saved for the next claim.
                () = self.wakeup.woken(), if !claiming && !draining => {
                    relay.handle(self.clock.now(), Input::Wakeup);
                }
                Changes { settings, routes } = self.reload.taken() => {
                    self.routes.clone_from(&routes);
                    relay.handle(self.clock.now(), Input::Reconfigure(Box::new(settings), routes));
                }
                () = shutdown.requested(), if !draining => {
                    draining = true;
                    relay.handle(self.clock.now(), Input::Drain);
                }
                () = self.clock.sleep_until(timer) => relay.handle(self.clock.now(), Input::Timer),
            }
        }
    }

    fn new_engine(&self, lease: Option<Duration>) -> Relay<SystemDraw> {
        let mut relay = Relay::new(self.settings.clone(), self.routes.clone(), SystemDraw, self.clock.now());
        if self.store.suits_large_batches() {
            relay.allow_large_batches();
        }
        if let Some(lease) = lease {
            yield_to_wider_reach(&mut relay, lease);
        }
        relay
    }

    /// Passes outcomes to the engine. Returns the future outcomes of the pushes that have timed out, and whose
    /// connections are still open.
    fn record_outcomes(
        &self,
        relay: &mut Relay<SystemDraw>,
        publishing: &mut PublishBatcher<D>,
        outcomes: Vec<(PublishId, Outcome)>,
    ) -> Vec<BoxFuture<'static, (PublishId, Outcome)>> {
        failpoint::pass("publish.after_outcome");
        let now = self.clock.now();
        let mut late_outcomes = Vec::new();
        for (id, outcome) in outcomes {
            if matches!(outcome, Outcome::Unknown(UnknownReason::ConfirmTimedOut))
                && let Some((destination, event)) = relay.running_push(id)
                && let Some(late) = self.destinations[destination].late_outcome(event)
            {
                relay.keep_slot(now, id);
                late_outcomes.push(late.map(move |outcome| (id, outcome)).boxed());
            }
            relay.record_outcome(now, id, outcome);
        }

        // To keep the order, take back the unstarted publishes that follow a failed event.
        publishing.withdraw(|id| withdraw_if_behind(relay, now, id));
        relay.handle(now, Input::Timer);
        late_outcomes
    }

    /// Passes each destination its events of a claim. Routes are resolved only for a destination that reads them.
    fn prefetch(&self, claims: &[Claim]) {
        for (name, destination) in &self.destinations {
            let mut events = claims
                .iter()
                .map(Claim::shared_event)
                .filter(|event| self.routes.resolve(event).is_ok_and(|route| route.destination == *name));
            destination.prefetch(&mut events);
        }
    }

    /// Enters standby in favour of a relay that has the `missing` route or connection. `None` ends the standby.
    fn stand_by(&self, missing: Option<&str>) {
        self.store.stand_by(missing.is_some());
        let outbox = self.name.as_str();
        if let Some(missing) = missing {
            tracing::info!(
                outbox,
                missing,
                "standing by: another relay has a route or a connection that this relay lacks"
            );
        } else {
            tracing::info!(outbox, "standby ended: this relay claims events again");
        }
    }

    /// Runs a database command and returns its result as an input for the engine.
    fn run_database_command(&self, command: Command) -> PendingInput {
        let store = Arc::clone(&self.store);
        match command {
            Command::Claim(request) => Box::pin(async move {
                failpoint::pass("claim.before_begin");
                match store.claim(request).await {
                    Ok(claimed) => {
                        if !claimed.claims.is_empty() {
                            failpoint::pass("claim.after_commit");
                        }
                        Input::Claimed(claimed)
                    }
                    Err(error) => Input::ClaimFailed(error),
                }
            }),
            Command::Settle(batch) => Box::pin(async move {
                failpoint::pass("settle.before_update");
                match store.settle(&batch).await {
                    Ok(answers) => {
                        failpoint::pass("settle.after_commit");
                        Input::Settled(batch, answers)
                    }
                    Err(error) => Input::SettleFailed(batch, error),
                }
            }),
            Command::Renew(renewal) => Box::pin(async move {
                match store.renew(&renewal).await {
                    Ok(answers) => Input::Renewed(renewal, answers),
                    Err(error) => Input::RenewalFailed(error),
                }
            }),
            Command::Sweep(request) => Box::pin(async move {
                match store.sweep(request).await {
                    Ok(swept) => {
                        if swept.returned > 0 {
                            failpoint::pass("sweep.after_commit");
                        }
                        Input::Swept(swept)
                    }
                    Err(error) => Input::SweepFailed(error),
                }
            }),
            // Exchanges with the other relays which routes are failing for all events.
            Command::ShareTrouble(notes) => Box::pin(async move {
                match store.share_trouble(&notes).await {
                    Ok(failures) => Input::Trouble(failures),
                    Err(error) => Input::TroubleUnshared(error),
                }
            }),
            Command::Publish(..) | Command::Report(_) | Command::Stopped => {
                unreachable!("only database commands are passed here")
            }
        }
    }
}

/// Waits for a destination's initial readiness. The engine treats it as unavailable until then. A destination that
/// is still connecting gets [`FIRST_CONNECTION_GRACE`], so that a normal start logs no outage.
fn first_readiness<D: Destination + 'static>(name: DestinationName, destination: Arc<D>) -> PendingInput {
    Box::pin(async move {
        let until = Instant::now() + FIRST_CONNECTION_GRACE;
        let mut readiness = destination.readiness_after(&Readiness::Unavailable(String::new())).await;
        while let Readiness::Unavailable(_) = readiness
            && let Ok(next) = timeout_at(until, destination.readiness_after(&readiness)).await
        {
            readiness = next;
        }
        Input::Readiness(name, readiness)
    })
}

fn watch_readiness<D: Destination + 'static>(
    name: DestinationName,
    destination: Arc<D>,
    known: Readiness,
) -> PendingInput {
    Box::pin(async move { Input::Readiness(name, destination.readiness_after(&known).await) })
}
