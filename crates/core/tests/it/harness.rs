//! Runs one relay engine on a fake clock. Each test supplies the responses of the store and the destinations.
//!
//! After every step the harness checks that the engine cannot cause a busy loop: its next timer must be in
//! the future, and must either produce a command or move when it fires.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::lanes::Lane;
use consign_core::lease::{Claim, ClaimRequest, Publish, PublishId, Renewal};
use consign_core::outcome::{
    Answerer, ChannelId, DeliveryTag, FailedAnswer, FailureKind, Outcome, Part, Proof, UnknownReason,
};
use consign_core::ports::{Claimed, PublishMode, Readiness, StoreError};
use consign_core::relay::{Command, Input, Relay, RelaySettings, Report};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::Monotonic;

use crate::draw::Seeded;

#[derive(Clone, Debug, Default)]
pub struct Row {
    id: String,
    destination: String,
    attempt: u32,
    age: Duration,
    payload_bytes: usize,
    suspect: bool,
    aggregate: Option<String>,
}

pub fn row(id: impl Into<String>, destination: &str) -> Row {
    Row { id: id.into(), destination: destination.into(), attempt: 1, ..Row::default() }
}

pub fn rows(prefix: &str, count: usize, destination: &str) -> Vec<Row> {
    (0..count).map(|number| row(format!("{prefix}{number}"), destination)).collect()
}

impl Row {
    pub fn attempt(self, attempt: u32) -> Self {
        Self { attempt, ..self }
    }

    pub fn age(self, age: Duration) -> Self {
        Self { age, ..self }
    }

    pub fn payload(self, payload_bytes: usize) -> Self {
        Self { payload_bytes, ..self }
    }

    pub fn swept_twice(self) -> Self {
        Self { suspect: true, ..self }
    }

    pub fn of(self, aggregate: &str) -> Self {
        Self { aggregate: Some(aggregate.into()), ..self }
    }

    pub fn claim(self, request: &ClaimRequest) -> Claim {
        let mut event = event(&self.id, &self.destination, self.payload_bytes);
        event.aggregate.id = self.aggregate;
        let claim = request.claim(event, self.attempt, self.age);
        if self.suspect { claim.suspected() } else { claim }
    }
}

/// Creates an event. The harness routes it to the destination that its type names.
pub fn event(id: &str, event_type: &str, payload_bytes: usize) -> Event {
    Event {
        id: EventId::stored(id),
        aggregate: Aggregate::default(),
        event_type: event_type.into(),
        business_key: None,
        payload: Some(Bytes::from(vec![b'x'; payload_bytes])),
        headers: Vec::new(),
        destination: None,
        route_key: None,
        created_at_micros: None,
    }
}

pub fn rule(event_type: &str, destination: &str, key: &str) -> Rule {
    Rule {
        event_type: event_type.into(),
        destination: DestinationName::new(destination),
        key: Template::parse(key).unwrap(),
        retry: None,
    }
}

/// Routes that send each event to the destination its type names.
pub fn routes(destinations: &[&str]) -> RouteTable {
    let rules = destinations.iter().map(|name| rule(name, name, "{event_type}")).collect();
    RouteTable::new(rules, destinations.iter().copied().map(DestinationName::new).collect())
}

pub fn confirmed() -> Outcome {
    let channel = ChannelId { incarnation: 1, number: 1 };
    Outcome::Confirmed(Proof::PublisherConfirm { channel, tag: DeliveryTag(NonZeroU64::MIN) })
}

pub fn unroutable() -> Outcome {
    Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() }
}

pub fn rejected(reason: &str) -> Outcome {
    Outcome::Rejected { reason: reason.into() }
}

pub fn refused() -> Outcome {
    Outcome::Refused { reason: "nack".into(), retry_after: None }
}

pub fn queue_full() -> Outcome {
    Outcome::PartRefused { part: Part::Route, cause: "nack".into() }
}

pub fn timed_out() -> Outcome {
    Outcome::Unknown(UnknownReason::ConfirmTimedOut)
}

pub fn channel_closed() -> Outcome {
    Outcome::Unknown(UnknownReason::ChannelClosed("406 precondition failed".into()))
}

pub fn connection_lost() -> Outcome {
    Outcome::Unknown(UnknownReason::ConnectionLost("reset by peer".into()))
}

pub fn down() -> StoreError {
    StoreError::Unavailable("down".into())
}

/// Returns the delay of a released row. Panics on any other transition.
pub fn release_delay(to: &Transition) -> Duration {
    let Transition::Release { delay, .. } = to else { panic!("expected a release: {to:?}") };
    *delay
}

pub fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[derive(Debug)]
pub struct InFlight {
    pub id: PublishId,
    pub mode: PublishMode,
    pub publish: Publish,
}

impl InFlight {
    pub fn event(&self) -> &str {
        self.publish.event.id.as_str()
    }
}

pub struct Harness {
    pub relay: Relay<Seeded>,
    pub now: Monotonic,
    /// Unanswered claims.
    pub claims: VecDeque<ClaimRequest>,
    pub in_flight: Vec<InFlight>,
    /// Unanswered settles.
    pub settles: VecDeque<SettleBatch>,
    /// Unanswered sweeps.
    pub sweeps: VecDeque<SweepRequest>,
    pub renewals: VecDeque<Renewal>,
    /// Unanswered exchanges of systemic failures.
    pub shares: VecDeque<Vec<SystemicFailureNote>>,
    pub reports: Vec<Report>,
    pub stops: usize,
}

impl Harness {
    pub fn disconnected(settings: RelaySettings, destinations: &[&str]) -> Self {
        Self::disconnected_with(settings, routes(destinations))
    }

    fn disconnected_with(settings: RelaySettings, routes: RouteTable) -> Self {
        // Not at zero, so that leases that end in the past do not saturate.
        let now = Monotonic::new(seconds(1000));
        let mut harness = Self {
            relay: Relay::new(settings, routes, Seeded::new(7), now),
            now,
            claims: VecDeque::new(),
            in_flight: Vec::new(),
            settles: VecDeque::new(),
            sweeps: VecDeque::new(),
            renewals: VecDeque::new(),
            shares: VecDeque::new(),
            reports: Vec::new(),
            stops: 0,
        };
        harness.collect();
        harness.assert_calm();
        harness
    }

    pub fn new(settings: RelaySettings, destinations: &[&str]) -> Self {
        Self::with_routes(settings, &routes(destinations))
    }

    pub fn with_routes(settings: RelaySettings, routes: &RouteTable) -> Self {
        let mut harness = Self::disconnected_with(settings, routes.clone());
        for name in routes.destinations() {
            harness.accepting(name.as_str());
        }
        harness.reports.clear();
        harness.alone();
        harness
    }

    /// Answers the pending exchange as a store that cannot share systemic failures.
    pub fn alone(&mut self) {
        self.shares.pop_front().expect("an exchange is pending");
        self.feed(Input::TroubleUnshared(StoreError::Schema("no such table".into())));
    }

    /// Answers the next exchange with `failures`, and returns the notes that the relay sent.
    pub fn exchange(&mut self, failures: Vec<SystemicFailure>) -> Vec<SystemicFailureNote> {
        while self.shares.is_empty() {
            self.pass_to_timer();
        }
        let notes = self.shares.pop_front().expect("an exchange is pending");
        self.feed(Input::Trouble(failures));
        notes
    }

    pub fn with_defaults() -> Self {
        Self::new(RelaySettings::default(), &["a"])
    }

    /// A relay with default settings that has `count` events in flight: `e0`, `e1` and so on.
    pub fn publishing(count: usize) -> Self {
        let mut harness = Self::with_defaults();
        harness.claimed(rows("e", count, "a"));
        harness
    }

    pub fn with_window(window: usize) -> Self {
        Self::new(RelaySettings { window, ..RelaySettings::default() }, &["a"])
    }

    pub fn with_retry(retry: RetryPolicy) -> Self {
        Self::new(RelaySettings { retry, ..RelaySettings::default() }, &["a"])
    }

    pub fn feed(&mut self, input: Input) {
        self.relay.handle(self.now, input);
        self.collect();
        self.assert_calm();
    }

    fn collect(&mut self) -> usize {
        let mut commands = 0;
        while let Some(command) = self.relay.next_command() {
            commands += 1;
            assert_eq!(self.stops, 0, "unexpected {command:?} after Stopped");
            match command {
                Command::Claim(request) => self.claims.push_back(request),
                Command::Publish(id, mode, publish) => self.in_flight.push(InFlight { id, mode, publish }),
                Command::Settle(batch) => self.settles.push_back(batch),
                Command::Renew(renewal) => self.renewals.push_back(renewal),
                Command::Sweep(request) => self.sweeps.push_back(request),
                Command::ShareTrouble(notes) => self.shares.push_back(notes),
                Command::Report(report) => self.reports.push(report),
                Command::Stopped => self.stops += 1,
            }
        }
        assert!(self.claims.len() <= 1, "one claim at a time");
        assert!(self.settles.len() <= 1, "one settle at a time");
        assert!(self.sweeps.len() <= 1, "one sweep at a time");
        commands
    }

    /// Asserts that no timer is already due, which would cause a busy loop.
    fn assert_calm(&self) {
        if let Some(timer) = self.relay.next_timer() {
            assert!(timer > self.now, "timer {timer:?} is already due at {:?}", self.now);
        }
    }

    /// Advances the clock, and fires every timer that becomes due.
    pub fn pass(&mut self, span: Duration) {
        let until = self.now.plus(span);
        while let Some(timer) = self.relay.next_timer().filter(|timer| *timer <= until) {
            self.tick(timer);
        }
        self.now = until;
    }

    pub fn pass_to_timer(&mut self) {
        let timer = self.relay.next_timer().expect("the engine has a timer");
        self.tick(timer);
    }

    fn tick(&mut self, timer: Monotonic) {
        self.now = timer;
        self.relay.handle(self.now, Input::Timer);
        let commands = self.collect();
        let next = self.relay.next_timer();
        assert!(
            commands > 0 || next != Some(timer),
            "the timer at {timer:?} has no effect and does not move"
        );
        self.assert_calm();
    }

    pub fn accepting(&mut self, destination: &str) {
        self.feed(Input::Readiness(DestinationName::new(destination), Readiness::Accepting));
    }

    pub fn unavailable(&mut self, destination: &str) {
        let readiness = Readiness::Unavailable("blocked: memory".into());
        self.feed(Input::Readiness(DestinationName::new(destination), readiness));
    }

    pub fn claimed(&mut self, rows: impl IntoIterator<Item = Row>) {
        self.answer_claim(rows, false);
    }

    pub fn claimed_of_more(&mut self, rows: impl IntoIterator<Item = Row>) {
        self.answer_claim(rows, true);
    }

    fn answer_claim(&mut self, rows: impl IntoIterator<Item = Row>, more: bool) {
        let request = self.claim_request();
        let claims = rows.into_iter().map(|row| row.claim(&request)).collect();
        self.feed(Input::Claimed(Claimed { claims, more, ..Claimed::default() }));
    }

    /// Fires timers until `reached` holds, and returns the time that passed.
    fn pass_until(&mut self, reached: fn(&Self) -> bool) -> Duration {
        const TIMERS_MAX: usize = 100;
        let began = self.now;
        for _ in 0..TIMERS_MAX {
            if reached(self) {
                return self.now.since(began);
            }
            self.pass_to_timer();
        }
        panic!("the engine did not issue the expected command")
    }

    /// Advances the clock until a claim is pending, and returns the time that passed.
    pub fn wait_for_claim(&mut self) -> Duration {
        self.pass_until(|harness| !harness.claims.is_empty())
    }

    /// Advances the clock until a settle is pending, and returns the time that passed.
    pub fn wait_for_settle(&mut self) -> Duration {
        self.pass_until(|harness| !harness.settles.is_empty())
    }

    /// Waits for a claim and removes it from the pending claims.
    pub fn claim_request(&mut self) -> ClaimRequest {
        self.wait_for_claim();
        self.claims.pop_front().expect("a claim is pending")
    }

    pub fn claim_failed(&mut self, error: StoreError) {
        self.claim_request();
        self.feed(Input::ClaimFailed(error));
    }

    pub fn in_flight_ids(&self) -> Vec<&str> {
        self.in_flight.iter().map(InFlight::event).collect()
    }

    pub fn mode(&self, event: &str) -> PublishMode {
        self.in_flight.iter().find(|entry| entry.event() == event).expect("the event is in flight").mode
    }

    pub fn complete(&mut self, event: &str, outcome: Outcome) {
        let entry = self.take_in_flight(event);
        self.feed(Input::Outcome(entry.id, outcome));
    }

    /// Completes the events `{prefix}{number}` in order.
    pub fn complete_all(&mut self, prefix: &str, numbers: Range<usize>, outcome: &Outcome) {
        for number in numbers {
            self.complete(&format!("{prefix}{number}"), outcome.clone());
        }
    }

    /// Closes the shared channel while the first `count` of the events `e0`, `e1`, ... are in flight on it.
    pub fn close_channel(&mut self, count: usize) {
        for event in (0..count).map(|number| format!("e{number}")) {
            assert_eq!(self.mode(&event), PublishMode::Window, "{event}");
            self.complete(&event, channel_closed());
        }
    }

    /// Fails five rows in a row, which opens the breaker of `a`.
    pub fn open_breaker(&mut self, outcome: &Outcome) {
        self.claimed(rows("fail", 5, "a"));
        self.complete_all("fail", 0..5, outcome);
        self.settle_all();
        assert_eq!(self.breakers_opened(), 1, "{:?}", self.reports);
        self.reports.clear();
        // Answer the claim that was issued before the breaker opened.
        if !self.claims.is_empty() {
            self.claimed([]);
        }
    }

    pub fn breakers_opened(&self) -> usize {
        self.reports.iter().filter(|report| matches!(report, Report::CircuitOpened(..))).count()
    }

    pub fn take_in_flight(&mut self, event: &str) -> InFlight {
        let position = self.in_flight.iter().position(|entry| entry.event() == event);
        self.in_flight.remove(position.expect("the event is in flight"))
    }

    pub fn settling(&self) -> Vec<(String, Transition)> {
        let batch = self.settles.front();
        batch.map_or_else(Vec::new, |batch| {
            batch.settlements.iter().map(|one| (one.id().as_str().into(), one.to().clone())).collect()
        })
    }

    /// Applies all settlements, and returns them in order.
    pub fn settle_all(&mut self) -> Vec<(String, Transition)> {
        let mut settled = Vec::new();
        loop {
            if self.settles.is_empty() {
                self.pass(RelaySettings::default().settle_linger);
            }
            if self.settles.is_empty() {
                return settled;
            }
            settled.extend(self.settling());
            self.settled(Settled::Applied);
        }
    }

    pub fn settle_one(&mut self) -> Transition {
        let mut settled = self.settle_all();
        assert_eq!(settled.len(), 1, "{settled:?}");
        settled.remove(0).1
    }

    pub fn settled(&mut self, answer: Settled) {
        let batch = self.settles.pop_front().expect("a settle is open");
        let answers = vec![answer; batch.settlements.len()];
        self.feed(Input::Settled(batch, answers));
    }

    pub fn settle_failed(&mut self, error: StoreError) {
        let batch = self.settles.pop_front().expect("a settle is open");
        self.feed(Input::SettleFailed(batch, error));
    }

    pub fn swept(&mut self, returned: u32) {
        self.sweeps.pop_front().expect("a sweep is open");
        self.feed(Input::Swept(Swept { returned, dead: 0 }));
    }

    pub fn others_succeed(&mut self, destination: &str) {
        let sent = self.publish_one(row("another", destination), confirmed());
        assert!(matches!(sent, Transition::Sent(_)), "{sent:?}");
    }

    /// Fails the row once and lets another event succeed, so that its next failure is attributed to the row.
    pub fn suspected(&mut self, row: Row) -> Row {
        let row = Row { attempt: row.attempt.max(2), ..row };
        let to = self.publish_one(row.clone(), rejected("not yet"));
        assert!(matches!(to, Transition::Retry { .. }), "{to:?}");
        self.others_succeed(&row.destination);
        row
    }

    /// Claims the row and completes its publish, without settling it.
    pub fn publish(&mut self, row: Row, outcome: Outcome) {
        let id = row.id.clone();
        self.claimed([row]);
        self.complete(&id, outcome);
    }

    pub fn publish_one(&mut self, row: Row, outcome: Outcome) -> Transition {
        self.publish(row, outcome);
        self.settle_one()
    }
}

/// Returns the error answer of a push's handler.
pub fn answered(kind: FailureKind, status: u16, retry_after: Option<Duration>) -> Outcome {
    Outcome::Failed(FailedAnswer::new(Answerer::Handler, kind, status, &status.to_string(), retry_after))
}

/// Chooses among the `due` rows, oldest first, as a store does. Returns them, and the claim's result without its rows.
pub fn select_rows(
    request: &ClaimRequest,
    mut due: Vec<usize>,
    lane: impl Fn(usize) -> Lane,
) -> (Vec<usize>, Claimed) {
    if let Some(quotas) = request.quotas.as_deref().filter(|quotas| quotas.is_filtered()) {
        due.retain(|id| quotas.reads(&lane(*id)));
        if !quotas.newest.is_empty() {
            due.reverse();
        }
    }
    due.truncate(request.limit as usize);
    let more = due.len() == request.limit as usize;
    let mut check = request.quota_check();
    due.retain(|id| request.quotas.is_none() || check.admits(Some(&lane(*id))));
    (due, Claimed { more, left: check.into_left(), ..Claimed::default() })
}
