//! The state of an HTTP destination, and its division into failure domains (`domain.rs`).
//!
//! All events of a provider share one domain. The URL of a push serves many handlers, so each event type has its own.
//! If the whole endpoint is down, all of them fail. The first response then closes the circuits of all, so that their
//! backlogs are sent together, in order. A domain that fails again after that *fails alone*, and waits for a success
//! of its own.
//!
//! Each domain has two circuits: one for new events, and one for the backlog and the retries.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::FailureHistory;
use crate::lease::{Claim, PublishId};
use crate::ports::Claimed;
use crate::relay::failures::recall::{EventTypes, POSTPONEMENT_MAX};
use crate::route::{DestinationName, Limits, RouteTable};
use crate::time::Monotonic;

use super::domain::{CallTurn, EventGroup, FailureDomain};
use super::kept::KeptSlot;
use super::schedule::CallSchedule;
use super::wait::Waking;
use crate::safeguard::Safeguard;

/// Maximum number of event types with their own domain. Further types use [`DomainId::SHARED`] and obey its
/// circuits, so the failures of one such type can delay the others.
const TYPES_MAX: usize = 256;
/// Maximum number of released rows whose due time is remembered.
const RELEASED_MAX: usize = 10_000;
/// A column may round a due time down by this much.
const DUE_TIME_PRECISION: Duration = Duration::from_secs(1);

/// After this long without an answer, the whole destination may be down.
pub(super) const SILENCE_MAX: Duration = Duration::from_mins(1);

/// The index of a failure domain within its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DomainId(pub(super) usize);

impl DomainId {
    /// The domain of all events whose type has none of its own.
    pub(super) const SHARED: Self = Self(0);
}

/// The role of an HTTP call that is in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallRole {
    pub(super) started: Monotonic,
    pub(super) domain: DomainId,
    /// Whether the event is new, in the backlog or a retry. This selects the domain's circuit.
    pub(super) group: EventGroup,
    /// The priority with which the row left the queue.
    pub(super) turn: CallTurn,
    /// Whether other events showed a working provider between this event's last failure and this call. Only then can
    /// another failure count against the event (`evidence.rs`).
    pub(super) provider_works_for_others: bool,
}

impl CallRole {
    pub(super) fn is_oldest_of_backlog(self) -> bool {
        self.turn == CallTurn::InOrder && self.group.is_risky()
    }

    pub(super) const fn is_probe(self) -> bool {
        matches!(self.turn, CallTurn::Probe)
    }
}

#[derive(Debug)]
pub(crate) struct HttpPolicy {
    pub(crate) limits: Limits,
    /// The calls that have a slot: those in flight, and those in `kept`.
    pub(super) calls: BTreeMap<PublishId, CallRole>,
    /// The pushes that keep their slot after their timeout (`kept.rs`).
    pub(super) kept: BTreeMap<PublishId, KeptSlot>,
    /// When the latest answered call started. A request that cannot be sent resets it.
    pub(super) last_answer: Option<Monotonic>,
    domains: Vec<FailureDomain>,
    by_type: BTreeMap<String, DomainId>,
    uses_shared_domain: bool,
    /// The priorities of the queued rows (`schedule.rs`).
    pub(crate) schedule: CallSchedule,
    /// When to make the rows due that wait in their table for the end of an outage (`wait.rs`).
    pub(super) waking: Waking,
    /// When the rows that this relay has released after failures become due.
    released: FailureHistory<EventId, Monotonic>,
}

impl Index<DomainId> for HttpPolicy {
    type Output = FailureDomain;

    fn index(&self, id: DomainId) -> &FailureDomain {
        &self.domains[id.0]
    }
}

impl IndexMut<DomainId> for HttpPolicy {
    fn index_mut(&mut self, id: DomainId) -> &mut FailureDomain {
        &mut self.domains[id.0]
    }
}

impl HttpPolicy {
    pub(crate) fn new(now: Monotonic, limits: Limits) -> Self {
        Self {
            limits,
            calls: BTreeMap::new(),
            kept: BTreeMap::new(),
            last_answer: None,
            domains: vec![FailureDomain::new(now, None)],
            by_type: BTreeMap::new(),
            uses_shared_domain: false,
            schedule: CallSchedule::default(),
            waking: Waking::at_start(),
            released: FailureHistory::new(RELEASED_MAX, POSTPONEMENT_MAX),
        }
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.expire_kept_slots(now);
        for domain in &mut self.domains {
            domain.throughput.expire(now);
        }
    }

    pub(crate) fn record_claim(&mut self, began: Monotonic, claimed: &Claimed) {
        self.waking.record_claim(began, claimed.more && !claimed.claims.is_empty());
    }

    /// Returns the end of the pause after an outage or of a kept slot, or the next review, which may find that a type is
    /// slow.
    pub(crate) fn next_timer(&self) -> Option<Monotonic> {
        let review = self.schedule.next_review().filter(|_| self.must_find_other_types());
        self.waking.timer().into_iter().chain(review).chain(self.kept.values().map(|slot| slot.ends)).min()
    }

    /// Returns the event's domain, and creates it for the first push of a type.
    pub(super) fn domain_of(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        name: &DestinationName,
        event: &Event,
    ) -> DomainId {
        if !routes.is_push(event, name) || Safeguard::DomainPerType.is_disabled_by_test() {
            self.uses_shared_domain = true;
            return DomainId::SHARED;
        }
        match self.by_type.get(&event.event_type) {
            Some(id) => *id,
            None if self.by_type.len() == TYPES_MAX => DomainId::SHARED,
            None => {
                let id = DomainId(self.domains.len());
                self.domains.push(FailureDomain::new(now, Some(event.event_type.clone())));
                self.by_type.insert(event.event_type.clone(), id);
                id
            }
        }
    }

    pub(super) fn known_domain(&self, event_type: Option<&str>) -> DomainId {
        event_type.and_then(|event_type| self.by_type.get(event_type)).copied().unwrap_or(DomainId::SHARED)
    }

    /// Returns whether several domains have been seen, and so share the slots.
    pub(super) fn has_several_types(&self) -> bool {
        self.by_type.len() + usize::from(self.uses_shared_domain) > 1
    }

    /// Returns whether claims must go on behind the backlog of a slow type. A kept slot may stay taken for minutes, so
    /// the relay then also looks for types that it has not seen yet.
    pub(super) fn must_find_other_types(&self) -> bool {
        self.has_several_types() || !self.kept.is_empty()
    }

    /// Returns the domain whose pace may limit the claims.
    pub(super) fn only_domain(&self) -> Option<DomainId> {
        (!self.must_find_other_types()).then_some(DomainId(self.domains.len() - 1))
    }

    pub(super) fn domain_ids(&self) -> impl Iterator<Item = DomainId> + use<> {
        (0..self.domains.len()).map(DomainId)
    }

    /// Returns the event types of the domains that `is_chosen` accepts.
    pub(super) fn event_types(&self, is_chosen: impl Fn(DomainId) -> bool) -> EventTypes {
        // The types of the shared domain are not recorded. If it is chosen, list the types to leave out instead.
        let has_shared = is_chosen(DomainId::SHARED);
        let listed = self.by_type.iter().filter(|(_, id)| is_chosen(**id) != has_shared);
        let listed = listed.map(|(event_type, _)| event_type.clone()).collect();
        if has_shared { EventTypes::Except(listed) } else { EventTypes::Only(listed) }
    }

    pub(super) fn has_success_since(&self, moment: Monotonic) -> bool {
        self.domains.iter().any(|domain| domain.evidence.has_success_since(moment))
    }

    /// Returns whether the circuits of all types but this one are open.
    pub(super) fn are_other_types_down(&self, id: DomainId) -> bool {
        self.by_type.values().all(|other| *other == id || !self[*other].new_circuit.is_healthy())
    }

    /// Returns whether the domain's failures are known to be no outage of the whole destination.
    pub(super) fn fails_alone(&self, now: Monotonic, id: DomainId) -> bool {
        let has_later_answer = |since: Monotonic| self.last_answer > Some(since.max(now.minus(SILENCE_MAX)));
        self[id].is_rate_limited || self[id].failing_since.is_some_and(has_later_answer)
    }

    /// Returns whether a circuit is open because the whole destination may be down.
    pub(crate) fn has_open_circuit(&self, now: Monotonic) -> bool {
        let mut domains = self.domain_ids().filter(|id| !self.fails_alone(now, *id)).map(|id| &self[id]);
        domains.any(|domain| domain.new_circuit.is_open(now) || domain.backlog_circuit.is_open(now))
    }

    /// Records the answer to a call. Returns whether rows wait in the table for this recovery.
    pub(super) fn record_response(&mut self, now: Monotonic, call: CallRole) -> bool {
        let earlier_answer = self.last_answer;
        self.last_answer = earlier_answer.max(Some(call.started));

        let mut has_changed = self[call.domain].record_response(now, call);
        let mut has_waiting_rows = false;
        for domain in &mut self.domains {
            // A call that began before the failures does not show that they have ended.
            let is_first_answer = |since| {
                earlier_answer < Some(since)
                    && call.started >= since
                    && !Safeguard::ResumeAllTypes.is_disabled_by_test()
            };
            // Events with a limit must use up their attempts while the endpoint works.
            let must_be_tried = domain.has_attempt_limit
                && !domain.is_healthy()
                && !Safeguard::LimitedTypes.is_disabled_by_test();
            if domain.failing_since.is_some_and(|since| is_first_answer(since) || must_be_tried) {
                domain.close_circuits(now);
                has_changed = true;
            }
            has_waiting_rows |= domain.is_healthy() && std::mem::take(&mut domain.has_waiting_rows);
        }

        if has_changed {
            self.schedule.invalidate();
        }
        has_waiting_rows
    }

    /// Remembers when a row that went back to its table is due, for [`Self::has_returned_early`].
    pub(super) fn record_release(&mut self, now: Monotonic, id: &EventId, delay: Duration) {
        if delay > DUE_TIME_PRECISION {
            self.released.record(now, id.clone(), now.plus(delay).minus(DUE_TIME_PRECISION));
        }
    }

    /// Returns true, once, if the row was claimed before the due time that this relay gave it. An operator or a
    /// recall (`recall.rs`) has then made it due.
    pub(super) fn has_returned_early(&mut self, now: Monotonic, claim: &Claim) -> bool {
        self.released.remove(&claim.event.id).is_some_and(|due| now < due)
    }
}
