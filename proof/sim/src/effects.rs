//! Simulates one HTTP call to a provider (I27). Several attempts run concurrently and can be killed at any
//! step. The provider applies requests late and lets idempotency keys expire, as far as its contract allows.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use consign_core::effect::{
    Answer, Attempt, Conversation, InDoubtCall, InDoubtLog, LearntBy, OutgoingCall, Past, Reply, SecondCopy,
    Terms, Verdict,
};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::trace::Actor;

const STEPS: u128 = 60;
/// In seconds: an attempt's deadline, the provider's longest processing time, and the lifetime of a key.
const DEADLINE: u64 = 20;
const SETTLED: u64 = 30;
const KEY_KEPT: u64 = 100;

const DONE: Answer = Answer::bare(Verdict::Confirmed, LearntBy::Answer);

/// Runs the scenario. If I27 is violated, records the violation and the steps that led to it.
pub fn run(seed: u64, log: &mut RunLog) {
    const OF_EFFECTS: u64 = 0x6566_6665_6374;
    let mut draw = Seeded::new(seed ^ OF_EFFECTS);
    let duplicates = draw.pick(&[SecondCopy::Harmful, SecondCopy::Recognised(Duration::from_secs(KEY_KEPT))]);
    let terms = Terms { duplicates, settled: draw.chance(50).then_some(Duration::from_secs(SETTLED)) };
    let state = State { honours_keys: duplicates != SecondCopy::Harmful, ..State::default() };
    let world = &World(Mutex::new(state));
    let event = Arc::new(event());

    let mut attempts: Vec<Pin<Box<dyn Future<Output = Outcome>>>> = Vec::new();
    for token in 0..STEPS {
        let mut confirmed = false;
        world.state().roll = draw.below(100);
        match draw.below(10) {
            0 => world.state().now += draw.pick(&[1, 5, DEADLINE, SETTLED, KEY_KEPT - DEADLINE - 1]),
            choice if choice == 1 || attempts.is_empty() => {
                let attempt = Attempt {
                    event: Arc::clone(&event),
                    destination: DestinationName::new("provider"),
                    terms,
                    token,
                };
                let mut talk = SimConversation { world, deadline: world.state().now + DEADLINE };
                attempts.push(Box::pin(async move { attempt.run(&mut talk, world).await }));
            }
            choice => {
                let mut attempt = attempts.swap_remove(draw.index(attempts.len()));
                match attempt.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                    Poll::Ready(outcome) => confirmed = matches!(outcome, Outcome::Confirmed(_)),
                    Poll::Pending if choice == 2 => world.state().steps.push("is killed"),
                    Poll::Pending => attempts.push(attempt),
                }
            }
        }

        let mut state = world.state();
        if confirmed && draw.chance(30) {
            // Simulate a successful settle. Any later attempt is a replay.
            state.settled = state.settled.or(state.in_doubt.take().map(|row| row.since));
        }

        let broken = match state.effects.len() {
            0 if confirmed => "a call was confirmed although the provider did not apply it",
            0 | 1 => continue,
            _ => "the provider applied a call twice",
        };
        state.steps.iter().for_each(|step| log.note(Actor::Relay(0), step, None, 0));
        return log.violate("I27", None, broken.into());
    }
}

fn event() -> Event {
    Event {
        id: EventId::stored("refund"),
        aggregate: Aggregate::default(),
        event_type: String::new(),
        business_key: None,
        payload: None,
        headers: Vec::new(),
        destination: None,
        route_key: None,
        created_at_micros: None,
    }
}

#[derive(Default)]
struct State {
    now: u64,
    /// A random number below 100 that decides the result of the next step.
    roll: u64,
    in_doubt: Option<InDoubtRow>,
    /// Once a result is stored, the time at which the call was first sent.
    settled: Option<u64>,
    honours_keys: bool,
    /// For each applied request, its arrival time and the time from which a lookup finds it.
    effects: Vec<(u64, u64)>,
    steps: Vec<&'static str>,
}

struct InDoubtRow {
    token: String,
    since: u64,
    quiet_since: u64,
}

struct World(Mutex<State>);

impl World {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Yields once, so that other attempts can run, and then records the step.
    async fn step(&self, what: &'static str) -> MutexGuard<'_, State> {
        let mut waited = false;
        poll_fn(|_| if std::mem::replace(&mut waited, true) { Poll::Ready(()) } else { Poll::Pending }).await;
        let mut state = self.state();
        state.steps.push(what);
        state
    }
}

impl State {
    fn committed<T>(&self, value: T) -> Result<T, StoreError> {
        if self.roll < 10 { Err(StoreError::CommitUnknown(String::new())) } else { Ok(value) }
    }
}

impl InDoubtLog for World {
    async fn depart(&self, copy: &OutgoingCall) -> Result<(String, Past), StoreError> {
        let mut state = self.step("records an in-doubt call").await;
        let now = state.now;
        let settled = state.settled;
        let ago = |then| Duration::from_secs(now.saturating_sub(then));
        let row = state.in_doubt.get_or_insert(InDoubtRow {
            token: copy.token.clone(),
            since: now,
            quiet_since: now + copy.within.as_secs(),
        });
        let past = match settled {
            Some(since) => Past::Done(DONE, ago(since)),
            None if row.token == copy.token => Past::Clear,
            None => Past::Doubted(InDoubtCall {
                destination: copy.destination.clone(),
                token: row.token.clone(),
                at: String::new(),
                since: ago(row.since),
                quiet: ago(row.quiet_since),
                heard: None,
            }),
        };
        state.committed((String::new(), past))
    }

    async fn depart_again(&self, copy: &OutgoingCall, last: &str) -> Result<bool, StoreError> {
        let mut state = self.step("records a resend").await;
        let quiet_since = state.now + copy.within.as_secs();
        let Some(row) = state.in_doubt.as_mut().filter(|row| row.token == last) else { return Ok(false) };
        *row = InDoubtRow { token: copy.token.clone(), since: row.since, quiet_since };
        state.committed(true)
    }

    async fn land(&self, copy: &OutgoingCall, cleared: bool) -> Result<(), StoreError> {
        let mut state =
            self.step(if cleared { "clears the in-doubt call" } else { "keeps the in-doubt call" }).await;
        if let Some(row) = state.in_doubt.take_if(|row| row.token == copy.token) {
            state.in_doubt =
                (!cleared).then(|| InDoubtRow { quiet_since: row.quiet_since.min(state.now), ..row });
        }
        Ok(())
    }
}

struct SimConversation<'w> {
    world: &'w World,
    deadline: u64,
}

impl Conversation for SimConversation<'_> {
    fn left(&self) -> Duration {
        Duration::from_secs(self.deadline.saturating_sub(self.world.state().now))
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        Ok(())
    }

    async fn send(&mut self, _: &str) -> Reply {
        let mut state = self.world.step("sends the request").await;
        let now = state.now;
        let roll = state.roll;
        if now >= self.deadline || roll < 25 {
            return Reply::Undone(Outcome::Refused { reason: String::new(), retry_after: None });
        }
        let arrives = roll >= 45;
        let answers = roll >= 80;
        let known = state.honours_keys && state.effects.iter().any(|(came, _)| now - came < KEY_KEPT);
        if arrives && !known {
            state.effects.push((now, now + SETTLED));
        }
        if answers {
            Reply::Decided(DONE)
        } else {
            Reply::Open(Outcome::Unknown(UnknownReason::ConfirmTimedOut))
        }
    }

    async fn look_up(&mut self, _: &str) -> Result<Option<Answer>, Outcome> {
        let state = self.world.step("looks up the call").await;
        Ok(state.effects.iter().any(|(_, shown)| *shown <= state.now).then_some(DONE))
    }
}
