//! One effect: the shipped attempts, several at a time and killed anywhere, at a provider that works late and forgets keys.
//! The provider keeps its promises and no more.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use consign_core::effect::{
    Answer, Attempt, Conversation, Departure, InDoubtCall, InDoubtLog, LearntBy, Past, Reply, SecondCopy,
    Terms, Verdict,
};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;

use crate::book::Book;
use crate::draw::Seeded;
use crate::trace::Actor;

const STEPS: u128 = 60;
/// In seconds, like all times here: an attempt's deadline, the provider's longest work, and the life of a key.
const DEADLINE: u64 = 20;
const SETTLED: u64 = 30;
const KEY_KEPT: u64 = 100;

const DONE: Answer = Answer::bare(Verdict::Confirmed, LearntBy::Answer);

/// Runs one effect; what must not have happened is written into the book, with the steps before it.
pub fn run(seed: u64, book: &mut Book) {
    const OF_EFFECTS: u64 = 0x6566_6665_6374;
    let mut draw = Seeded::new(seed ^ OF_EFFECTS);
    let second_copy =
        draw.pick(&[SecondCopy::Harmful, SecondCopy::Recognised(Duration::from_secs(KEY_KEPT))]);
    let terms = Terms { second_copy, settled: draw.chance(50).then_some(Duration::from_secs(SETTLED)) };
    let state = State { honours_keys: second_copy != SecondCopy::Harmful, ..State::default() };
    let (world, event) = (&World(Mutex::new(state)), Arc::new(event()));
    let mut attempts: Vec<Pin<Box<dyn Future<Output = Outcome>>>> = Vec::new();
    for token in 0..STEPS {
        let mut confirmed = false;
        world.state().luck = draw.below(100);
        match draw.below(10) {
            0 => world.state().now += draw.pick(&[1, 5, DEADLINE, SETTLED, KEY_KEPT - DEADLINE - 1]),
            choice if choice == 1 || attempts.is_empty() => {
                let attempt = Attempt {
                    event: Arc::clone(&event),
                    destination: DestinationName::new("provider"),
                    terms,
                    token,
                };
                let mut talk = Talk { world, deadline: world.state().now + DEADLINE };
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
            // Its settle is not fenced. Later attempts are replays.
            state.settled = state.settled.or(state.doubt.take().map(|row| row.since));
        }
        let broken = match state.effects.len() {
            0 if confirmed => "an effect was confirmed that was not done",
            0 | 1 => continue,
            _ => "the provider did an effect twice",
        };
        state.steps.iter().for_each(|step| book.note(Actor::Relay(0), step, None, 0));
        return book.violate("I27", None, broken.into());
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
    /// Decides how the next step goes; below 100.
    luck: u64,
    doubt: Option<DoubtRow>,
    /// There is a result, of an effect that first left at this time.
    settled: Option<u64>,
    honours_keys: bool,
    /// When the request of each effect came, and from when on a look-up shows it.
    effects: Vec<(u64, u64)>,
    steps: Vec<&'static str>,
}

struct DoubtRow {
    token: String,
    since: u64,
    quiet_since: u64,
}

struct World(Mutex<State>);

impl World {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Anything may happen before a step.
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
        if self.luck < 10 { Err(StoreError::CommitUnknown(String::new())) } else { Ok(value) }
    }
}

impl InDoubtLog for World {
    async fn depart(&self, copy: &Departure) -> Result<(String, Past), StoreError> {
        let mut state = self.step("commits its doubt").await;
        let (now, settled) = (state.now, state.settled);
        let ago = |then| Duration::from_secs(now.saturating_sub(then));
        let row = state.doubt.get_or_insert(DoubtRow {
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

    async fn depart_again(&self, copy: &Departure, last: &str) -> Result<bool, StoreError> {
        let mut state = self.step("commits a further copy").await;
        let quiet_since = state.now + copy.within.as_secs();
        let Some(row) = state.doubt.as_mut().filter(|row| row.token == last) else { return Ok(false) };
        *row = DoubtRow { token: copy.token.clone(), since: row.since, quiet_since };
        state.committed(true)
    }

    async fn land(&self, copy: &Departure, cleared: bool) -> Result<(), StoreError> {
        let mut state = self.step(if cleared { "takes its doubt back" } else { "leaves its doubt" }).await;
        if let Some(row) = state.doubt.take_if(|row| row.token == copy.token) {
            state.doubt = (!cleared).then(|| DoubtRow { quiet_since: row.quiet_since.min(state.now), ..row });
        }
        Ok(())
    }
}

struct Talk<'w> {
    world: &'w World,
    deadline: u64,
}

impl Conversation for Talk<'_> {
    fn left(&self) -> Duration {
        Duration::from_secs(self.deadline.saturating_sub(self.world.state().now))
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        Ok(())
    }

    async fn send(&mut self, _: &str) -> Reply {
        let mut state = self.world.step("sends a copy").await;
        let (now, luck) = (state.now, state.luck);
        if now >= self.deadline || luck < 25 {
            return Reply::Undone(Outcome::Refused { reason: String::new(), retry_after: None });
        }
        let (arrives, answers) = (luck >= 45, luck >= 80);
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
        let state = self.world.step("looks it up").await;
        Ok(state.effects.iter().any(|(_, shown)| *shown <= state.now).then_some(DONE))
    }
}
