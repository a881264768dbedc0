//! Whose fault refusals are. A delivery that is refused while others are applied is at fault itself. When those of many keys
//! are refused and none comes to anything, they share what is wrong: a column that is missing, a right, the handler, the
//! sender's new release. Then the consumer pauses, one delivery at a time finds out whether it goes on, and nobody is given up.
//!
//! Each event type is judged apart, since a handler or a sender may fail at one of them only. And each process judges by what
//! it has seen itself: one of a release that can do nothing convicts nobody whom others can apply, and one that has just
//! started convicts nobody at all.
//!
//! An error that looks like an outage needs stronger evidence ([`Blame::outage_is_disproved`]): a delivery that was applied at
//! about the same time may have been the last one before a real outage.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::delivery::Message;
use crate::inbox::Processed;
use crate::safeguard::{Safeguard, stands};
use crate::time::Monotonic;

/// So many keys refused in a row have their cause in common.
const MANY: usize = 10;
/// How often a delivery is tried while the consumer pauses.
const PROBE_EVERY: Duration = Duration::from_secs(1);
/// How long a delivery waits at most that is not tried because of a pause. The end of the pause ends its wait.
const UNTRIED_MAX: Duration = Duration::from_mins(1);
/// How often it is said that the consumer still pauses.
const SAY_EVERY: Duration = Duration::from_mins(1);
/// Refused deliveries that are remembered. Those beyond wait until there is room again.
const REMEMBERED_MAX: usize = 100_000;
/// After this time the memory is emptied when it is full: others may have finished what is in it.
const MEMORY: Duration = Duration::from_mins(10);
/// Event types that are judged apart; those beyond are judged together.
const TYPES_MAX: usize = 1_000;

/// Whose fault a refusal is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The delivery's: another one was applied since it was refused first, and no others are refused.
    Own,
    /// Nobody knows yet: nothing was applied since.
    Unknown,
    /// That of something which many share: the consumer pauses.
    Common,
}

/// A delivery as it is known from one try to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Suspect<'a> {
    event_type: &'a str,
    pub(super) name: u64,
}

/// What one process knows about its consumer's refusals.
#[derive(Debug)]
pub(super) struct Blame {
    /// How many deliveries were applied.
    applied: u64,
    types: HashMap<String, Record>,
    /// How many were applied when a delivery was refused first.
    refused: HashMap<u64, u64>,
    /// Refused deliveries whose error looks like an outage, each with the number of its first such failure; 0 once a delivery
    /// later in its batch was applied.
    outages: HashMap<u64, u64>,
    /// How many such first failures there were.
    outages_seen: u64,
    emptied_at: Monotonic,
    /// Since when the consumer has not paused, as far as this process knows.
    steady_since: Monotonic,
    /// Some delivery waits until another one is applied.
    held: bool,
}

/// What is known about the deliveries of one event type.
#[derive(Debug, Default)]
struct Record {
    /// How many of any type were applied when one of this type was applied last; none of this type at 0.
    applied: u64,
    /// A delivery of this type was applied after the failures in [`Blame::outages`] up to this number.
    applied_after_outage: u64,
    /// Some delivery came to something.
    works: bool,
    /// Refused since then, each with nothing that speaks against it alone.
    in_a_row: HashSet<u64>,
    pause: Option<Pause>,
}

/// One try of a batch, whose results are judged in the order in which they came about.
#[derive(Debug)]
pub(super) struct Round {
    /// How many deliveries were applied when it began.
    pub(super) applied: u64,
    /// [`Blame::outages_seen`] when it began.
    outages_seen: u64,
    /// Its deliveries so far whose error looks like an outage, with their event types.
    outages: Vec<(String, u64)>,
}

#[derive(Debug)]
struct Pause {
    since: Monotonic,
    reason: String,
    probe_at: Monotonic,
    /// When it is to be said again; `None` before it was said.
    say_at: Option<Monotonic>,
}

/// What a pause is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pausing {
    pub(super) event_type: String,
    pub(super) reason: String,
    pub(super) since: Monotonic,
}

/// Whether a delivery is tried now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Tried,
    /// It waits for so long, for this reason.
    Waits(Duration, String),
}

impl<'a> Suspect<'a> {
    /// A delivery that asks for the operation of this key; one that gives no key is known by its content.
    pub(super) fn new(message: &'a Message, key: Option<&str>) -> Self {
        let event_type = type_of(message);
        let mut hasher = DefaultHasher::new();
        match key {
            Some(key) => (event_type, key).hash(&mut hasher),
            None => (event_type, &message.id, &message.body).hash(&mut hasher),
        }
        Self { event_type, name: hasher.finish() }
    }
}

/// What its kind is judged by.
pub(super) fn type_of(message: &Message) -> &str {
    message.message_type.as_deref().unwrap_or_default()
}

impl Blame {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            applied: 0,
            types: HashMap::new(),
            refused: HashMap::new(),
            outages: HashMap::new(),
            outages_seen: 0,
            emptied_at: now,
            steady_since: now,
            held: false,
        }
    }

    /// Begins a try of a batch.
    pub(super) const fn round(&self) -> Round {
        Round { applied: self.applied, outages_seen: self.outages_seen, outages: Vec::new() }
    }

    /// Records that a refusal looks like an outage. True when the database applied another delivery of the same type after the
    /// first such failure of this one.
    pub(super) fn outage_is_disproved(&mut self, suspect: Suspect<'_>, round: &mut Round) -> bool {
        if !self.refused.contains_key(&suspect.name) {
            return false;
        }
        round.outages.push((suspect.event_type.to_owned(), suspect.name));
        let first = *self.outages.entry(suspect.name).or_insert_with(|| {
            self.outages_seen += 1;
            self.outages_seen
        });
        first <= self.record(suspect.event_type).applied_after_outage
    }

    /// Records that a delivery was applied: after the failures from before its round, and after those in front of it.
    pub(super) fn applied_in(&mut self, round: &mut Round, event_type: &str) {
        if self.outages.is_empty() {
            return;
        }
        let record = self.record(event_type);
        record.applied_after_outage = record.applied_after_outage.max(round.outages_seen);
        for (_, name) in round.outages.extract_if(.., |(failed, _)| failed == event_type) {
            self.outages.entry(name).and_modify(|first| *first = 0);
        }
    }

    /// How many deliveries were applied, for [`Blame::refused`].
    pub(super) const fn applied(&self) -> u64 {
        self.applied
    }

    fn record(&mut self, event_type: &str) -> &mut Record {
        let known = self.types.contains_key(event_type);
        let name = if known || self.types.len() < TYPES_MAX { event_type } else { "" };
        if !known {
            self.types.entry(name.to_owned()).or_default();
        }
        self.types.get_mut(name).expect("it is there by now")
    }

    /// A delivery was refused in a try that began when `begun` others had been applied.
    pub(super) fn refused(
        &mut self,
        suspect: Suspect<'_>,
        begun: u64,
        reason: &str,
        now: Monotonic,
    ) -> Fault {
        if !stands(Safeguard::OthersSucceed) {
            return Fault::Own;
        }
        let (known, applied) = (self.refused.get(&suspect.name).copied(), self.applied);
        let record = self.record(suspect.event_type);
        let alone = record.in_a_row.iter().all(|other| *other == suspect.name);
        let fault = if let Some(pause) = &mut record.pause {
            reason.clone_into(&mut pause.reason);
            Fault::Common
        } else if known.is_some_and(|first| first < record.applied) {
            // Unless others begin to be refused: then it is not alone.
            if alone { Fault::Own } else { Fault::Unknown }
        } else {
            record.in_a_row.insert(suspect.name);
            if record.in_a_row.len() < MANY {
                Fault::Unknown
            } else {
                let (reason, probe_at) = (reason.to_owned(), now.plus(PROBE_EVERY));
                record.pause = Some(Pause { since: now, reason, probe_at, say_at: None });
                Fault::Common
            }
        };
        if known.is_none() {
            // What was applied beside a single one speaks against it. Of several, what they share may have broken in between.
            self.remember(suspect.name, if alone { begun } else { applied }, now);
        }
        fault
    }

    fn remember(&mut self, name: u64, first: u64, now: Monotonic) {
        if self.refused.len() >= REMEMBERED_MAX && now.since(self.emptied_at) >= MEMORY {
            self.refused.clear();
            self.outages.clear();
            self.emptied_at = now;
        }
        if self.refused.len() < REMEMBERED_MAX {
            self.refused.insert(name, first);
        }
    }

    /// A delivery waits until another one is applied.
    pub(super) const fn hold(&mut self) {
        self.held = true;
    }

    /// True when something was applied for which held deliveries waited.
    pub(super) fn releases(&mut self, processed: Processed) -> bool {
        processed == Processed::Applied && std::mem::take(&mut self.held)
    }

    /// A delivery came to something, which ends a pause of its type: that one is given back.
    pub(super) fn concluded(
        &mut self,
        suspect: Suspect<'_>,
        processed: Processed,
        now: Monotonic,
    ) -> Option<Pausing> {
        let was_refused = self.refused.remove(&suspect.name).is_some();
        if was_refused {
            self.outages.remove(&suspect.name);
        }
        let applied = self.applied + u64::from(processed == Processed::Applied);
        self.applied = applied;
        let record = self.record(suspect.event_type);
        record.works = true;
        record.in_a_row.clear();
        if processed == Processed::Applied {
            record.applied = applied;
        }
        let pause = record.pause.take()?;
        self.steady_since = now;
        if processed == Processed::Applied && was_refused {
            // What they shared is mended: the refusals until now speak against nobody.
            self.refused.clear();
            self.outages.clear();
        }
        let Pause { since, reason, .. } = pause;
        Some(Pausing { event_type: suspect.event_type.to_owned(), reason, since })
    }

    /// A delivery was given up.
    pub(super) fn forget(&mut self, name: u64) {
        self.refused.remove(&name);
        self.outages.remove(&name);
        for record in self.types.values_mut() {
            record.in_a_row.remove(&name);
        }
    }

    /// True while deliveries of some type are not tried.
    pub(super) fn pauses(&self) -> bool {
        self.types.values().any(|record| record.pause.is_some())
    }

    /// Whether a delivery of this type is tried now. During a pause that is one at a time.
    pub(super) fn admits(&mut self, event_type: &str, now: Monotonic) -> Admission {
        let Some(record) = self.types.get_mut(event_type) else { return Admission::Tried };
        match &mut record.pause {
            None => Admission::Tried,
            Some(pause) if pause.probe_at <= now => {
                pause.probe_at = now.plus(PROBE_EVERY);
                Admission::Tried
            }
            Some(pause) => {
                let wait = now.since(pause.since).clamp(PROBE_EVERY, UNTRIED_MAX);
                Admission::Waits(wait, pause.reason.clone())
            }
        }
    }

    /// When the next delivery is wanted, while all types pause that ever worked here. As long as one works its deliveries are
    /// wanted, and those of the others come with them.
    pub(super) fn probe_at(&self) -> Option<Monotonic> {
        let pauses = self.types.values().filter_map(|record| record.pause.as_ref());
        let works = self.types.values().any(|record| record.works && record.pause.is_none());
        pauses.map(|pause| pause.probe_at).min().filter(|_| !works)
    }

    /// A pause that is to be told of now: at once, and then every minute.
    pub(super) fn due_news(&mut self, now: Monotonic) -> Option<Pausing> {
        self.types.iter_mut().find_map(|(event_type, record)| {
            let pause = record.pause.as_mut()?;
            if pause.say_at.is_some_and(|say_at| say_at > now) {
                return None;
            }
            pause.say_at = Some(now.plus(SAY_EVERY));
            let (event_type, reason) = (event_type.clone(), pause.reason.clone());
            Some(Pausing { event_type, reason, since: pause.since })
        })
    }

    /// How much longer a missing step is waited for, of which the wait is over by the clock: while the consumer paused, and
    /// before this process began, the step had no chance to come.
    pub(super) fn step_may_come_for(&self, gap_wait: Duration, now: Monotonic) -> Duration {
        if self.pauses() {
            return gap_wait;
        }
        gap_wait.saturating_sub(now.since(self.steady_since))
    }
}

#[cfg(test)]
mod tests;
