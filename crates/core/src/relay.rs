//! The relay engine: a deterministic state machine that moves outbox rows to their destinations.
//!
//! The caller passes each [`Input`] to [`Relay::handle`] and executes the resulting [`Command`]s. The engine
//! *claims* a batch of rows under a lease, *publishes* them within a window per destination, and *settles*
//! them (records their results) in batches. It also *sweeps*: it recovers rows whose lease expired. The rows
//! and bytes that it holds are bounded, so a slow broker stops further claims.
//!
//! The modules add methods to [`Relay`], or hold a part of its state:
//!
//! | Module | Subject |
//! |---|---|
//! | `path` | the steps of a row; start here |
//! | `destination` | the queue and the publishes of one destination |
//! | `broker`, `http` | the two policies: the rules and state that only this kind of destination has |
//! | `policy` | chooses between those two |
//! | `failures` | circuit breakers, and the delays of rows that wait behind them |
//! | `order` | ordered mode, and the order under a leader |
//! | `cooperation` | what several relays agree on |
//! | `stopping` | pauses and the shutdown |

pub mod broker;
pub mod cooperation;
mod destination;
pub mod failures;
pub mod http;
mod log_limiter;
#[cfg(feature = "mutants")]
mod mutants;
mod order;
mod path;
mod policy;
mod report;
mod settings;
mod stopping;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::lease::{ClaimRequest, Publish, PublishId, Renewal};
use crate::outcome::Outcome;
use crate::ports::{Claimed, PublishMode, Readiness, StoreError};
use crate::route::{DestinationName, RouteTable};
use crate::settle::{SettleBatch, Settled, SweepRequest, Swept};
use crate::systemic::{SystemicFailure, SystemicFailureNote};
use crate::time::{Monotonic, RandomSource};

pub use order::chains::BEHIND;
pub use order::unbound::set_aside_types;
pub use report::{CallTrouble, Report, Totals};
pub use settings::{DeadHead, Order, RelaySettings};
pub use stopping::pause::{PAUSE_PREFIX, pause_reason};

use cooperation::handover::RouteHandover;
use cooperation::reach::RelayReach;
use cooperation::route_circuits::RouteCircuits;
use destination::DestinationState;
use failures::recall::{RecallState, Waits};
use failures::route_wait::{AwaitedRoute, RouteWaits};
use failures::stagger::Stagger;
use failures::unreadable::UnreadableSeries;
use http::claims::LaneClaims;
use log_limiter::LogLimiter;
use order::chains::Chains;
use order::rewind::Rewind;
use order::unbound::UnboundTypes;
use path::claimer::Claimer;
use path::publisher::Suspect;
use path::renewer::Renewer;
use path::settler::Settler;
use path::sizing::{Load, Sizes, Sizing};
use path::sweeper::Sweeper;
use policy::Policy;

/// A result or notification that the caller passes to the engine.
#[derive(Debug)]
pub enum Input {
    /// A claim committed.
    Claimed(Claimed),
    /// A claim failed, or its COMMIT was not answered. The relay holds none of its rows.
    ClaimFailed(StoreError),
    /// A publish completed.
    Outcome(PublishId, Outcome),
    /// A batch was settled. The answers are in batch order.
    Settled(SettleBatch, Vec<Settled>),
    /// Settling a batch failed, or its outcome is unknown.
    SettleFailed(SettleBatch, StoreError),
    /// Leases were renewed. The answers say for each row whether it still had its lease.
    Renewed(Renewal, Vec<bool>),
    /// A renewal failed, or its outcome is unknown.
    RenewalFailed(StoreError),
    /// A sweep committed.
    Swept(Swept),
    /// A sweep failed. The engine retries it.
    SweepFailed(StoreError),
    /// The systemic failures that all relays have reported.
    Trouble(Vec<SystemicFailure>),
    /// Sharing systemic failures failed. This relay decides alone until the next exchange.
    TroubleUnshared(StoreError),
    /// A destination's readiness changed.
    Readiness(DestinationName, Readiness),
    /// A producer signalled that new rows are available.
    Wakeup,
    /// The time returned by [`Relay::next_timer`] was reached.
    Timer,
    /// Replaces the settings and routes. The set of destinations must not change.
    Reconfigure(Box<RelaySettings>, RouteTable),
    /// Shut down: stop claiming, wait for in-flight publishes, settle them, and release the remaining rows.
    Drain,
}

/// An action that the caller must perform for the engine.
#[derive(Debug)]
pub enum Command {
    /// Claim rows; answer with [`Input::Claimed`] or [`Input::ClaimFailed`].
    Claim(ClaimRequest),
    /// Publish; answer with [`Input::Outcome`] under the same id.
    Publish(PublishId, PublishMode, Publish),
    /// Settle; answer with [`Input::Settled`] or [`Input::SettleFailed`].
    Settle(SettleBatch),
    /// Renew leases; answer with [`Input::Renewed`] or [`Input::RenewalFailed`].
    Renew(Renewal),
    /// Sweep; answer with [`Input::Swept`] or [`Input::SweepFailed`].
    Sweep(SweepRequest),
    /// Share systemic failures; answer with [`Input::Trouble`] or [`Input::TroubleUnshared`].
    ShareTrouble(Vec<SystemicFailureNote>),
    /// Log this for operators.
    Report(Report),
    /// The drain has finished, and the engine holds no rows.
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayPhase {
    Running,
    Draining {
        until: Monotonic,
    },
    /// The drain's deadline has passed. The engine waits only for the database.
    Abandoning,
    Stopped,
}

/// The state machine of one relay for one outbox.
#[derive(Debug)]
pub struct Relay<D> {
    settings: RelaySettings,
    routes: Arc<RouteTable>,
    /// The source of jitter and lease tokens.
    draw: D,
    phase: RelayPhase,
    destinations: BTreeMap<DestinationName, DestinationState>,
    /// Claimed rows that wait for an earlier event of their aggregate.
    chains: Chains,
    /// The progress towards making a leader read its table from the first row again.
    rewind: Rewind,
    /// The event types that nothing subscribes to.
    unbound: UnboundTypes,
    claimer: Claimer,
    settler: Settler,
    sweeper: Sweeper,
    suspect: Suspect,
    /// Grows the batches during a backlog.
    sizing: Sizing,
    /// Limits the claims to the rows that HTTP destinations can soon start.
    lane_claims: LaneClaims,
    renewer: Renewer,
    /// The progress of making postponed rows due early.
    recall: RecallState,
    /// How long rows are postponed during an outage.
    waits: Waits,
    route_circuits: RouteCircuits,
    route_waits: RouteWaits,
    /// Decides when to stand by for a relay that has more routes.
    handover: RouteHandover,
    /// Decides when to yield to a relay that is connected to more brokers.
    reach: RelayReach,
    unreadable: UnreadableSeries,
    /// Staggers the retries of rows that are unreadable, paused or without a route, per delay.
    postponed: BTreeMap<Duration, Stagger>,
    log_limiter: LogLimiter,
    next_id: u64,
    commands: VecDeque<Command>,
    totals: Totals,
}

impl<D: RandomSource> Relay<D> {
    /// Creates an engine that starts with a sweep and a claim.
    pub fn new(settings: RelaySettings, routes: RouteTable, draw: D, now: Monotonic) -> Self {
        let state_of = |name| DestinationState::new(now, Policy::new(routes.limits(name)));
        let destinations = routes.destinations().iter().map(|name| (name.clone(), state_of(name))).collect();
        let claimer = Claimer::new(now, settings.shortest_poll());
        let chains = Chains::new(settings.order);

        let mut relay = Self {
            settings,
            routes: Arc::new(routes),
            draw,
            phase: RelayPhase::Running,
            destinations,
            chains,
            rewind: Rewind::default(),
            unbound: UnboundTypes::default(),
            claimer,
            settler: Settler::new(now),
            sweeper: Sweeper::new(now),
            suspect: Suspect::default(),
            sizing: Sizing::default(),
            lane_claims: LaneClaims::default(),
            renewer: Renewer::default(),
            recall: RecallState::Ready,
            waits: Waits::Short,
            route_circuits: RouteCircuits::new(now),
            route_waits: RouteWaits::default(),
            handover: RouteHandover::default(),
            reach: RelayReach::default(),
            unreadable: UnreadableSeries::default(),
            postponed: BTreeMap::new(),
            log_limiter: LogLimiter::default(),
            next_id: 0,
            commands: VecDeque::new(),
            totals: Totals::default(),
        };

        relay.advance(now);
        relay
    }

    /// Processes one input and queues the resulting commands. Inputs after [`Command::Stopped`] are ignored.
    pub fn handle(&mut self, now: Monotonic, input: Input) {
        if self.phase == RelayPhase::Stopped {
            return;
        }

        match input {
            Input::Claimed(claimed) => self.handle_claimed(now, claimed),
            Input::ClaimFailed(error) => self.claim_failed(now, error),
            Input::Outcome(id, outcome) => self.handle_outcome(now, id, outcome),
            Input::Settled(batch, answers) => self.handle_settled(now, &batch, &answers),
            Input::SettleFailed(batch, error) => self.settle_failed(now, batch, error),
            Input::Renewed(renewal, answers) => self.handle_renewed(&renewal, &answers),
            Input::RenewalFailed(error) => self.renewal_failed(now, error),
            Input::Swept(swept) => self.handle_swept(now, swept),
            Input::SweepFailed(error) => self.sweep_failed(now, error),
            Input::Trouble(known) => self.merge_shared_failures(now, known),
            Input::TroubleUnshared(error) => self.route_circuits.exchange_failed(now, &error),
            Input::Readiness(name, readiness) => self.update_readiness(now, name, readiness),
            Input::Wakeup => self.wake(now),
            Input::Timer => {}
            Input::Reconfigure(settings, routes) => self.reconfigure(&settings, routes),
            Input::Drain => self.drain(now),
        }

        self.advance(now);
    }

    fn merge_shared_failures(&mut self, now: Monotonic, known: Vec<SystemicFailure>) {
        // The table of systemic failures also carries the entries by which relays arrange a handover, and the unbound types.
        let (entries, failures): (Vec<_>, _) = known.into_iter().partition(SystemicFailure::is_handover);
        self.handover.read(now, &self.routes, &entries);
        self.compare_reach(now, &entries);
        self.unbound.merge(now, &entries);

        for route in self.route_circuits.merge(now, failures) {
            self.resume_route(route);
        }
        for scope in self.route_circuits.take_replaced_routes() {
            self.wake_route(AwaitedRoute::Circuit { scope });
        }
    }

    /// Records an outcome like [`Input::Outcome`], but starts no further work. After the last of several outcomes,
    /// pass [`Input::Timer`] to [`handle`](Self::handle), so that the engine takes one step for all of them.
    pub fn record_outcome(&mut self, now: Monotonic, id: PublishId, outcome: Outcome) {
        if self.phase != RelayPhase::Stopped {
            self.handle_outcome(now, id, outcome);
        }
    }

    /// Lets batches grow in a backlog, as [`RelaySettings::batch_rows`] describes.
    pub const fn allow_large_batches(&mut self) {
        self.sizing.may_grow = true;
    }

    /// Removes and returns the next queued command.
    pub fn next_command(&mut self) -> Option<Command> {
        self.commands.pop_front()
    }

    /// Returns when the engine next needs [`Input::Timer`].
    pub fn next_timer(&self) -> Option<Monotonic> {
        let usable = self.destinations.values().filter(|destination| destination.takes_rows());
        let probe = usable.filter_map(|destination| destination.circuit.probe_at()).min();
        // If the relay has room but cannot claim, its next chance is the probe of an open circuit.
        let claim = match self.claim_size(self.claimer.due) {
            Some(_) => Some(self.claimer.due),
            None if self.has_capacity() => probe.map(|at| at.max(self.claimer.due)),
            None => None,
        };
        let claim = self.handover.standby().map_or(claim, |(_, until)| Some(*until));
        let drain = match self.phase {
            RelayPhase::Draining { until } => Some(until),
            RelayPhase::Running | RelayPhase::Abandoning | RelayPhase::Stopped => None,
        };
        let running = self.phase == RelayPhase::Running;
        let sweep = (running && !self.sweeper.is_running).then_some(self.sweeper.due);
        let settle = if self.settler.rows_in_write == 0 { self.settler.due } else { None };
        let settle = settle.map(|due| due.max(self.lingers_until()));
        let exchange = self.route_circuits.exchange_at().filter(|_| running);
        let policy = self.policy_timer().filter(|_| running);

        [claim.filter(|_| running), policy, sweep, exchange, settle, self.renewal_timer(), drain]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns true if the destination's circuit breaker is open, because too many publishes failed in a row.
    pub fn circuit_is_open(&self, now: Monotonic, name: &DestinationName) -> bool {
        self.destinations.get(name).is_some_and(|destination| destination.has_open_circuit(now))
    }

    /// Returns the counters since the engine started.
    pub const fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns the number of rows that the relay has claimed and not yet settled.
    pub fn held(&self) -> usize {
        self.rows_without_result() + self.settler.unwritten_results()
    }

    fn sizes(&self) -> Sizes {
        self.sizing.sizes(&self.settings)
    }

    /// Returns the number of claimed rows that wait for their publish or are in flight.
    fn rows_without_result(&self) -> usize {
        self.destinations.values().map(DestinationState::held_rows).sum::<usize>()
            + self.chains.rows()
            + usize::from(self.suspect.waiting.is_some())
    }

    /// Applies new settings and routes. The ordering mode stays, because the store's claims depend on it.
    fn reconfigure(&mut self, settings: &RelaySettings, routes: RouteTable) {
        assert!(
            routes.destinations().iter().eq(self.routes.destinations()),
            "reconfiguring must not change the relay's destinations"
        );
        let order = self.settings.order;
        self.claimer.poll = settings.bounded_poll(self.claimer.poll);
        self.settings = RelaySettings { order, ..settings.clone() };
        self.routes = Arc::new(routes);
        self.route_circuits.reset_all();
        self.wake_route(AwaitedRoute::Any);
    }

    /// Starts all work that is due. It runs after every input.
    fn advance(&mut self, now: Monotonic) {
        let load = Load {
            has_backlog: self.claimer.has_backlog,
            held_rows: self.held(),
            sent_rows: self.totals.sent,
        };
        self.sizing.update(now, load, &self.settings);
        for destination in self.destinations.values_mut() {
            destination.policy.expire(now);
        }

        self.set_unbound_types_aside(now);
        self.abandon_drain(now);
        self.start_publishes(now);
        self.rewind(now);
        self.settle(now);
        self.renew(now);
        self.sweep(now);
        self.handover.expire(now);
        self.look_for_next_suspect(now);
        self.claim(now);
        self.share_failures(now);

        let busy = self.claimer.is_running || self.sweeper.is_running || self.held() > 0;
        if self.phase != RelayPhase::Running && !busy {
            self.phase = RelayPhase::Stopped;
            self.commands.push_back(Command::Stopped);
        }
    }

    fn share_failures(&mut self, now: Monotonic) {
        if let Some(at) = self.handover.exchange_at() {
            self.route_circuits.exchange_by(at);
        }
        if self.phase == RelayPhase::Running
            && let Some(mut notes) = self.route_circuits.start_exchange(now)
        {
            notes.extend(self.handover_entries(now));
            notes.extend(self.reach_entries(now));
            notes.extend(self.unbound.take_notes(now));
            self.commands.push_back(Command::ShareTrouble(notes));
        }
    }

    fn destination(&mut self, name: &DestinationName) -> &mut DestinationState {
        self.destinations.get_mut(name).expect("routes only name configured destinations")
    }

    fn report(&mut self, report: Report) {
        self.commands.push_back(Command::Report(report));
    }
}
