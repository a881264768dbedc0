//! One way that events take: a destination, an event type and a route key. It knows who succeeded and who failed there, and so
//! whose fault a failure is.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::safeguard::{Safeguard, stands};
use crate::systemic::SystemicFailure;
use crate::time::Monotonic;

use super::outlet::Flight;

/// Events of so many aggregates that fail one after the other have one fault in common, and it is not theirs.
pub(super) const ALIKE: usize = 5;
/// So many failed events are remembered for a way.
const FAILED_MAX: usize = 10_000;
/// The first pause between two tries whether a way is open again, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// Rows of a way that pauses come back after this long on average.
pub(super) const ROW_WAIT: Duration = Duration::from_secs(2);
/// A pause is told of at most so often.
const TOLD_EVERY: Duration = Duration::from_mins(1);

/// What a failure comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blame {
    /// The event's own: it failed before, and another one has succeeded since.
    Event,
    /// Nobody's yet.
    Nobody,
    /// The way's: it pauses.
    Way,
}

/// A way, as one relay knows it.
#[derive(Debug)]
pub(super) struct Way {
    /// Its name in what relays tell each other.
    pub(super) scope: String,
    /// The last success.
    pub(super) succeeded_at: Option<Monotonic>,
    /// The last success that another relay told of.
    elsewhere: Option<Monotonic>,
    failed: BTreeMap<EventId, Failed>,
    /// The aggregates whose events failed since the last success that is known, [`ALIKE`] at most, and when that try began.
    alike: BTreeMap<u64, Monotonic>,
    pub(super) pause: Option<Pause>,
    /// When people were told of a pause.
    told: Option<Monotonic>,
}

/// When the tries of an event began that failed: the first, and the last.
#[derive(Clone, Copy, Debug)]
struct Failed {
    first: Monotonic,
    last: Monotonic,
}

/// Nothing goes this way but a single event now and then.
#[derive(Clone, Debug)]
pub(super) struct Pause {
    pub(super) since: Monotonic,
    /// Nobody tries before.
    until: Monotonic,
    /// This relay has asked whether it may try.
    pub(super) asked: bool,
    /// Since when the next event may go.
    pub(super) open: Option<Monotonic>,
    /// Since when each event has its turn, before one of them has a second.
    round: Monotonic,
    /// Why events fail.
    pub(super) why: String,
    /// When this relay learnt of it.
    learnt: Monotonic,
}

/// What an event finds on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Passage {
    /// It goes.
    Free,
    /// It waits, and so do the others.
    Closed,
    /// It is time to try, and all relays have to agree who does.
    Due,
}

impl Way {
    pub(super) fn new(scope: String) -> Self {
        Self {
            scope,
            succeeded_at: None,
            elsewhere: None,
            failed: BTreeMap::new(),
            alike: BTreeMap::new(),
            pause: None,
            told: None,
        }
    }

    /// An event was taken. True when that ends a pause.
    pub(super) fn succeeded(&mut self, now: Monotonic, event: &Event) -> bool {
        self.succeeded_at = Some(now);
        self.alike.clear();
        self.failed.remove(&event.id);
        self.pause.take().is_some()
    }

    /// An event failed in a way that speaks against it, unless the way is to blame.
    pub(super) fn failed(&mut self, now: Monotonic, flight: &Flight, why: &str) -> Blame {
        let event = &flight.pending.event;
        // An owner may hold a row twice. The end of the older try would date its trouble back, behind successes of others.
        if self.failed.get(&event.id).is_some_and(|failed| flight.started < failed.last) {
            return Blame::Nobody;
        }
        if self.failed.len() >= FAILED_MAX {
            self.failed.clear();
        }
        // People have requeued it, and it begins anew where it is tried first.
        let before = self.failed.remove(&event.id).filter(|_| flight.pending.attempt > 1);
        let before = before.map(|failed| failed.first);
        let failed = Failed { first: before.unwrap_or(flight.started), last: flight.started };
        self.failed.insert(event.id.clone(), failed);
        let others = self.succeeded_at.max(self.elsewhere);
        let guilty = before.is_some_and(|before| others >= Some(before));
        if let Some(pause) = &mut self.pause {
            pause.go_on(now, why);
            return Blame::Way;
        }
        if guilty || !stands(Safeguard::BlameNeedsSuccess) {
            return Blame::Event;
        }
        // Another relay has seen it fail before, and knows whether others were sent since: it says nothing new.
        let written = flight.started.minus(flight.pending.age);
        if before.is_none() && flight.pending.attempt > 1 && others >= Some(written) {
            return Blame::Nobody;
        }
        self.alike.insert(aggregate(event), flight.started);
        if self.alike.len() < ALIKE {
            return Blame::Nobody;
        }
        self.alike.clear();
        self.pause = Some(Pause::new(flight.started, now, why));
        Blame::Way
    }

    /// What people are to hear now about a pause: why events fail.
    pub(super) fn news(&mut self, now: Monotonic) -> Option<String> {
        let pause = self.pause.as_ref()?;
        if self.told.is_some_and(|told| now.since(told) < TOLD_EVERY) {
            return None;
        }
        self.told = Some(now);
        Some(pause.why.clone())
    }

    /// When the first try of an event began that failed, as far as this relay remembers.
    pub(super) fn failed_first(&self, event: &EventId) -> Option<Monotonic> {
        self.failed.get(event).map(|failed| failed.first)
    }

    /// An event that failed is out of the relay's hands for good.
    pub(super) fn forget(&mut self, event: &EventId) {
        self.failed.remove(event);
    }

    /// Whether an event may go. One that failed before leaves the try to others for a while, and one that has had its turn leaves
    /// it to those that have not: if it is at fault itself, it says nothing about the way. Whoever goes has `patience` before the
    /// next one tries.
    pub(super) fn passage(&mut self, now: Monotonic, event: &EventId, patience: Duration) -> Passage {
        let Some(pause) = &mut self.pause else { return Passage::Free };
        let Some(open) = pause.open else {
            return if now >= pause.until && !pause.asked { Passage::Due } else { Passage::Closed };
        };
        let failed = self.failed.get(event);
        let again = failed.is_some_and(|failed| failed.last >= pause.round);
        let wait = if again { 2 * ROW_WAIT } else { ROW_WAIT };
        if failed.is_some() && now < open.plus(wait) {
            return Passage::Closed;
        }
        if again {
            pause.round = now;
        }
        (pause.open, pause.until) = (None, now.plus(patience));
        Passage::Free
    }

    /// What all relays know at `now`, counted from `asked_at`, when this one began to ask; `None` when they know of no trouble.
    /// True when that ends a pause.
    pub(super) fn hear(
        &mut self,
        now: Monotonic,
        asked_at: Monotonic,
        trouble: Option<&SystemicFailure>,
    ) -> bool {
        let succeeded = trouble.and_then(|trouble| trouble.succeeded).map(|ago| asked_at.minus(ago));
        self.elsewhere = self.elsewhere.max(succeeded);
        self.alike.retain(|_, tried| Some(*tried) > self.elsewhere);
        let paused = trouble.and_then(|trouble| Some((trouble, trouble.paused?)));
        let Some((trouble, left)) = paused else {
            // What began since is not in the answer.
            return self.pause.take_if(|pause| pause.learnt < asked_at).is_some();
        };
        let since = asked_at.minus(trouble.since);
        // The others are about to hear of it. A pause of this relay began after its last success, whenever the event first failed
        // that it is dated by.
        if self.pause.is_none() && self.succeeded_at >= Some(since) {
            return false;
        }
        let pause = self.pause.get_or_insert_with(|| Pause::new(since, now, &trouble.reason));
        // It has run out, perhaps long ago.
        pause.until = if left.is_zero() { pause.until.min(now) } else { now.plus(left) };
        pause.since = pause.since.min(since);
        pause.asked = false;
        // The turn of this relay lasts until an event takes it: all may be on their way back when it comes.
        pause.open = pause.open.or(trouble.probe.then_some(now));
        false
    }
}

impl Pause {
    fn new(since: Monotonic, now: Monotonic, why: &str) -> Self {
        let until = now.plus(PAUSE.0);
        Self { since, until, asked: false, open: None, round: now, why: why.into(), learnt: now }
    }

    /// Another event failed: the next try is later the longer it lasts, within bounds.
    fn go_on(&mut self, now: Monotonic, why: &str) {
        self.until = now.plus(now.since(self.since).clamp(PAUSE.0, PAUSE.1));
        self.why = why.into();
        (self.asked, self.open) = (false, None);
    }

    /// How much is left of it.
    pub(super) fn left(&self, now: Monotonic) -> Duration {
        self.until.since(now)
    }
}

/// Events of no aggregate are each on their own.
fn aggregate(event: &Event) -> u64 {
    let mut hasher = DefaultHasher::new();
    match &event.aggregate.id {
        Some(id) => (&event.aggregate.kind, id).hash(&mut hasher),
        None => event.id.as_str().hash(&mut hasher),
    }
    hasher.finish()
}
