//! Finds the event types that nothing subscribes to, and *sets them aside*.
//!
//! A broker gives the same answer whether a binding is five seconds late or will never exist. So an unroutable event holds back its
//! aggregate like any other, but only for a minute after the first failure of its type. The type then counts as a receiver of
//! its own, until one of its events is confirmed.
//!
//! If several types fail and nothing is confirmed, the whole queue is probably missing. None is set aside then, or the queue would
//! get them in any order.
//!
//! The relays share all this through the table of systemic failures, so a takeover does not start the minute again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::relay::destination::InFlight;
use crate::relay::{Relay, Report};
use crate::route::{DestinationName, RouteTable};
use crate::safeguard::Safeguard;
use crate::systemic::{SystemicFailure, SystemicFailureNote, scope};
use crate::time::{Monotonic, RandomSource};

/// How long such a type holds back the other types of its aggregates.
const SET_ASIDE_AFTER: Duration = Duration::from_mins(1);
/// The longest backoff of an event of such a type, so that its delivery resumes soon after a binding appears. If many aggregates
/// fail, the route's circuit opens, and only its probes are retried.
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// A new queue usually subscribes to several types. After the success of one, the others hold back their aggregates again until
/// their next failure, but at most for this long.
const TRIAL: Duration = Duration::from_secs(15);
/// The table forgets a failure after this time too.
const MEMORY: Duration = Duration::from_hours(1);
/// Each type is a branch in the statements of a claim.
const TYPES_MAX: usize = 256;

/// The scopes of a type's entries in the table begin with these. The second entry exists if the type [is at
/// fault](UnboundType::is_at_fault).
const UNBOUND: &str = "~unbound type ";
const AT_FAULT: &str = "~unbound beside others ";

#[derive(Debug)]
struct UnboundType {
    /// When this relay first saw or learned of a failure, and when it last did.
    began: Monotonic,
    last_seen: Monotonic,
    /// The end of its minute.
    due_at: Monotonic,
    /// The end of its [`TRIAL`].
    on_trial_until: Monotonic,
    /// Whether it has failed both before and after its destination confirmed another type.
    is_at_fault: bool,
    /// The latest error, until it is shared.
    unshared_error: Option<String>,
}

impl UnboundType {
    fn new(now: Monotonic, failing_for: Duration) -> Self {
        Self {
            began: now,
            last_seen: now,
            due_at: now.plus(SET_ASIDE_AFTER.saturating_sub(failing_for)),
            on_trial_until: Monotonic::default(),
            is_at_fault: false,
            unshared_error: None,
        }
    }

    fn is_due(&self, now: Monotonic) -> bool {
        let is_over = self.due_at.max(self.on_trial_until) <= now;
        is_over && !Safeguard::UnboundIsSetAside.is_disabled_by_test()
            || Safeguard::UnboundHoldsBack.is_disabled_by_test()
    }
}

#[derive(Debug, Default)]
pub(crate) struct UnboundTypes {
    types: BTreeMap<String, UnboundType>,
    /// When each former one succeeded, until the table shows that.
    successes: BTreeMap<String, Monotonic>,
    /// When each destination's latest confirmed publish started. It is recorded only while a type is unbound.
    last_confirmed: BTreeMap<DestinationName, Monotonic>,
}

/// Returns the event types that the relays have set aside, according to the entries of their table.
pub fn set_aside_types(entries: &[SystemicFailure]) -> Vec<String> {
    let now = Monotonic::default();
    let mut unbound = UnboundTypes::default();
    unbound.merge(now, entries);
    unbound.set_aside(now).cloned().collect()
}

fn scope_of(prefix: &str, event_type: &str) -> String {
    scope(&format!("{prefix}{event_type}"))
}

impl UnboundTypes {
    pub(crate) fn record_failure(&mut self, now: Monotonic, publish: &InFlight, why: &str) {
        let event_type = &publish.pending.event.event_type;
        if self.types.len() < TYPES_MAX || self.types.contains_key(event_type) {
            let known = self.types.entry(event_type.clone()).or_insert(UnboundType::new(now, Duration::ZERO));
            let last_confirmed = self.last_confirmed.get(&publish.route.destination);
            known.is_at_fault |= last_confirmed.is_some_and(|started| *started > known.began);
            known.last_seen = now;
            known.on_trial_until = Monotonic::default();
            known.unshared_error = Some(why.into());
        }
    }

    /// Records a sent event. With `subscribers = "optional"`, it may have had none.
    pub(crate) fn record_success(&mut self, now: Monotonic, publish: &InFlight, has_subscriber: bool) {
        if self.types.is_empty() {
            return;
        }
        if has_subscriber {
            self.last_confirmed.insert(publish.route.destination.clone(), publish.started);
        }
        let event_type = &publish.pending.event.event_type;
        if self.remove(now, event_type) {
            self.successes.insert(event_type.clone(), now);
        }
    }

    fn remove(&mut self, now: Monotonic, event_type: &str) -> bool {
        let Some(removed) = self.types.remove(event_type) else { return false };
        // A type of which only some events fail would start one trial after the other.
        if removed.is_at_fault || removed.due_at <= now {
            self.types.values_mut().for_each(|other| other.on_trial_until = now.plus(TRIAL));
        }
        true
    }

    /// Shortens the backoff of an event that has just failed, unless its type has succeeded since the failure before that.
    pub(crate) fn limit_backoff(&self, now: Monotonic, event_type: &str, backoff: Duration) -> Duration {
        let keeps_failing = self.types.get(event_type).is_some_and(|known| known.began < now);
        if keeps_failing { backoff.min(BACKOFF_MAX) } else { backoff }
    }

    /// Returns what the other relays do not know yet.
    pub(crate) fn take_notes(&mut self, now: Monotonic) -> Vec<SystemicFailureNote> {
        let mut notes = Vec::new();
        for (event_type, at) in &self.successes {
            notes.extend([UNBOUND, AT_FAULT].map(|prefix| SystemicFailureNote::Succeeded {
                scope: scope_of(prefix, event_type),
                ago: now.since(*at),
            }));
        }

        for (event_type, known) in &mut self.types {
            let Some(reason) = known.unshared_error.take() else { continue };
            let prefixes = [UNBOUND].into_iter().chain(known.is_at_fault.then_some(AT_FAULT));
            notes.extend(prefixes.map(|prefix| SystemicFailureNote::Failed {
                scope: scope_of(prefix, event_type),
                ago: now.since(known.began),
                reason: reason.clone(),
                pause: None,
            }));
        }
        notes
    }

    /// Takes over what the other relays have seen.
    pub(crate) fn merge(&mut self, now: Monotonic, entries: &[SystemicFailure]) {
        let of_types =
            |prefix| entries.iter().filter_map(move |entry| Some((entry.scope.strip_prefix(prefix)?, entry)));

        let mut unknown_successes = BTreeMap::new();
        for (event_type, entry) in of_types(UNBOUND) {
            let success =
                self.successes.remove_entry(event_type).filter(|(_, at)| entry.since > now.since(*at));
            if entry.has_succeeded() {
                if self.types.get(event_type).is_some_and(|known| known.unshared_error.is_none()) {
                    self.remove(now, event_type);
                }
            } else if let Some((event_type, at)) = success {
                unknown_successes.insert(event_type, at);
            } else if let Some(known) = self.types.get_mut(event_type) {
                known.last_seen = now;
                known.due_at = known.due_at.min(UnboundType::new(now, entry.since).due_at);
            } else if self.types.len() < TYPES_MAX {
                self.types.insert(event_type.into(), UnboundType::new(now, entry.since));
            }
        }
        self.successes = unknown_successes;

        for (event_type, _) in of_types(AT_FAULT).filter(|(_, entry)| !entry.has_succeeded()) {
            if let Some(known) = self.types.get_mut(event_type) {
                known.is_at_fault = true;
            }
        }
        self.types.retain(|_, known| now.since(known.last_seen) < MEMORY);
    }

    fn set_aside(&self, now: Monotonic) -> impl Iterator<Item = &String> {
        // A lone type needs no proof, because it may hold back every event that could give one.
        let is_lone = self.types.values().filter(|known| !known.is_at_fault).count() == 1;
        self.types
            .iter()
            .filter(move |(_, known)| known.is_due(now) && (known.is_at_fault || is_lone))
            .map(|(event_type, _)| event_type)
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns the routes as the engine applies them. The store must tell the same receivers apart from its next claim on.
    pub const fn routes(&self) -> &Arc<RouteTable> {
        &self.routes
    }

    /// Gives the types whose minute is over their own order, and takes it from those that have succeeded.
    pub(crate) fn set_unbound_types_aside(&mut self, now: Monotonic) {
        if self.unbound.set_aside(now).eq(self.routes.set_aside_types()) || !self.routes.has_separate_orders()
        {
            return;
        }
        let types: Vec<String> = self.unbound.set_aside(now).cloned().collect();
        for event_type in &types {
            if !self.routes.set_aside_types().contains(event_type) {
                self.report(Report::SetAside(event_type.clone()));
            }
        }
        let mut routes = RouteTable::clone(&self.routes);
        routes.set_types_aside(types);
        self.routes = Arc::new(routes);
    }
}
