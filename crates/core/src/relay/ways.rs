//! All ways of a relay, and what relays tell each other about them: who pauses, who tries, and what succeeded elsewhere.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::event::Event;
use crate::ports::StoreError;
use crate::route::{DestinationName, RouteTable};
use crate::systemic::{SystemicFailure, SystemicFailureNote, scope};
use crate::time::Monotonic;

use super::outlet::Flight;
use super::way::{Blame, Passage, Way};

/// Ways that are remembered for each destination: a producer may make up any number of event types.
const WAYS_MAX: usize = 1_000;
/// News wait so long for company.
const LINGER: Duration = Duration::from_millis(20);
/// How often the others are asked while there is trouble, while there is none, and when they cannot be asked.
const ASK_EVERY: (Duration, Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(5), Duration::from_mins(1));

#[derive(Debug)]
pub(super) struct Ways {
    known: BTreeMap<DestinationName, BTreeMap<String, Way>>,
    /// What all relays know, by scope, as far as this one has heard; counted from the moment when it began to ask.
    heard: (Monotonic, BTreeMap<String, SystemicFailure>),
    /// What the others are to hear, by scope, and since when.
    notes: BTreeMap<String, (Monotonic, SystemicFailureNote)>,
    /// When the question began that has no answer yet.
    asked_at: Option<Monotonic>,
    due: Monotonic,
    /// The others cannot be asked: this relay decides by itself.
    alone: bool,
    /// Some way pauses.
    pausing: bool,
}

/// True also when a success came right behind the first failure. A relay dates it back by the time that its question took, so
/// to the one that waits for a success it may have come before.
fn may_seem_open(trouble: &SystemicFailure) -> bool {
    const CLOSE: Duration = Duration::from_millis(100);
    trouble.succeeded.is_none_or(|ago| ago + CLOSE > trouble.since)
}

impl Ways {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            known: BTreeMap::new(),
            heard: (now, BTreeMap::new()),
            notes: BTreeMap::new(),
            asked_at: None,
            due: now,
            alone: false,
            pausing: false,
        }
    }

    /// The routes have changed, and may have mended what was wrong.
    pub(super) fn forget(&mut self) {
        self.known.clear();
    }

    fn way(&mut self, routes: &RouteTable, destination: &DestinationName, event: &Event) -> &mut Way {
        let ways = self.known.entry(destination.clone()).or_default();
        let name = match &event.route_key {
            Some(_) => Cow::Owned(format!("{} {}", event.event_type, routes.address(event))),
            None => Cow::Borrowed(event.event_type.as_str()),
        };
        if !ways.contains_key(&*name) {
            if ways.len() >= WAYS_MAX {
                ways.retain(|_, way| way.pause.is_some());
            }
            let mut way =
                Way::new(scope(&format!("{destination} {} {}", event.event_type, routes.address(event))));
            let (asked_at, heard) = &self.heard;
            if let Some(trouble) = heard.get(&way.scope) {
                way.hear(*asked_at, *asked_at, Some(trouble));
            }
            ways.insert(name.clone().into_owned(), way);
        }
        ways.get_mut(&*name).expect("it was put there")
    }

    /// An event was taken. Gives the name of its way when that ends a pause.
    pub(super) fn succeeded(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        flight: &Flight,
    ) -> Option<String> {
        let way = self.way(routes, &flight.route.destination, &flight.pending.event);
        if !way.succeeded(now, &flight.pending.event) {
            return None;
        }
        let scope = way.scope.clone();
        let ago = Duration::ZERO;
        self.tell(now, SystemicFailureNote::Succeeded { scope: scope.clone(), ago });
        Some(scope)
    }

    /// An event failed in a way that speaks against it, unless its way is to blame. `last` says that it would be given up now.
    /// Gives also what people are to hear about a pause: the way's name, and why.
    pub(super) fn failed(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        flight: &Flight,
        why: &str,
        last: bool,
    ) -> (Blame, Option<(String, String)>) {
        let event = &flight.pending.event;
        let way = self.way(routes, &flight.route.destination, event);
        let blame = way.failed(now, flight, why);
        let failed_first = way.failed_first(&event.id).unwrap_or(flight.started);
        if last && blame == Blame::Event {
            way.forget(&event.id);
        }
        let news = way.news(now).map(|why| (way.scope.clone(), why));
        let pause = way.pause.as_ref().map(|pause| pause.left(now));
        let scope = way.scope.clone();
        // Whatever was sent since then ends the pause, or judges the event.
        let ago = now.since(way.pause.as_ref().map_or(failed_first, |pause| pause.since));
        self.pausing |= pause.is_some();
        // What succeeds elsewhere counts for an event that waits to be judged.
        if pause.is_some() || (last && blame == Blame::Nobody) {
            self.tell(now, SystemicFailureNote::Failed { scope, ago, reason: why.into(), pause });
        }
        (blame, news)
    }

    /// Whether an event may go now.
    pub(super) fn is_free(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        destination: &DestinationName,
        event: &Event,
        patience: Duration,
    ) -> bool {
        if !self.pausing {
            return true;
        }
        let alone = self.alone;
        let way = self.way(routes, destination, event);
        let passage = way.passage(now, &event.id, patience);
        if let (Passage::Due, Some(pause)) = (passage, &mut way.pause) {
            (pause.open, pause.asked) = (alone.then_some(now), !alone);
            if alone {
                return way.passage(now, &event.id, patience) == Passage::Free;
            }
            let scope = way.scope.clone();
            self.tell(now, SystemicFailureNote::Probe { scope, lease: patience });
        }
        passage == Passage::Free
    }

    /// The error that paused the event's route; empty while it is not paused.
    pub(super) fn pause_cause(
        &mut self,
        routes: &RouteTable,
        destination: &DestinationName,
        event: &Event,
    ) -> &str {
        self.way(routes, destination, event).pause.as_ref().map_or("", |pause| &pause.why)
    }

    fn tell(&mut self, now: Monotonic, note: SystemicFailureNote) {
        self.notes.insert(note.scope().to_owned(), (now, note));
        self.ask_by(now.plus(LINGER));
    }

    /// Moves the next exchange forward to `at`, unless the last one failed.
    pub(super) fn ask_by(&mut self, at: Monotonic) {
        if !self.alone {
            self.due = self.due.min(at);
        }
    }

    /// When the others are to be asked next; nobody waits for that while a question is open.
    pub(super) fn ask_at(&self) -> Option<Monotonic> {
        self.asked_at.is_none().then_some(self.due)
    }

    /// What the others are to hear now, if it is time to ask them.
    pub(super) fn ask(&mut self, now: Monotonic) -> Option<Vec<SystemicFailureNote>> {
        self.ask_at().filter(|due| now >= *due)?;
        self.asked_at = Some(now);
        let (asked_at, heard) = &self.heard;
        for way in self.known.values().flat_map(BTreeMap::values).filter(|_| !heard.is_empty()) {
            let open = heard.get(&way.scope).filter(|trouble| may_seem_open(trouble));
            if let (Some(trouble), Some(success)) = (open, way.succeeded_at)
                && success >= asked_at.minus(trouble.since)
            {
                let ago = now.since(success);
                let told = SystemicFailureNote::Succeeded { scope: way.scope.clone(), ago };
                self.notes.entry(way.scope.clone()).or_insert((now, told));
            }
        }
        let notes = std::mem::take(&mut self.notes).into_values();
        Some(notes.map(|(told, note)| note.older(now.since(told))).collect())
    }

    /// The others' answer. Gives the names of ways whose pause is over.
    pub(super) fn hear(&mut self, now: Monotonic, troubles: Vec<SystemicFailure>) -> Vec<String> {
        let asked_at = self.asked_at.take().unwrap_or(now);
        let open = troubles.iter().any(SystemicFailure::is_open);
        self.alone = false;
        self.heard = (asked_at, troubles.into_iter().map(|one| (one.scope.clone(), one)).collect());
        let mut over = Vec::new();
        for way in self.known.values_mut().flat_map(BTreeMap::values_mut) {
            if way.hear(now, asked_at, self.heard.1.get(&way.scope)) {
                over.push(way.scope.clone());
            }
        }
        self.pausing = self.heard.1.values().any(|trouble| trouble.paused.is_some()) || self.any_pause();
        let pause = if open || self.pausing { ASK_EVERY.0 } else { ASK_EVERY.1 };
        self.due = now.plus(if self.notes.is_empty() { pause } else { LINGER });
        over
    }

    /// The others cannot be asked now: this relay decides by itself.
    pub(super) fn hear_nothing(&mut self, now: Monotonic, error: &StoreError) {
        self.asked_at = None;
        self.alone = true;
        self.notes.retain(|_, (_, note)| !matches!(note, SystemicFailureNote::Probe { .. }));
        for way in self.known.values_mut().flat_map(BTreeMap::values_mut) {
            if let Some(pause) = &mut way.pause {
                pause.asked = false;
            }
        }
        let lasting = matches!(error, StoreError::Schema(_));
        self.due = now.plus(if lasting { ASK_EVERY.2 } else { ASK_EVERY.1 });
    }

    pub(super) fn any_pause(&self) -> bool {
        self.known.values().flat_map(BTreeMap::values).any(|way| way.pause.is_some())
    }
}
