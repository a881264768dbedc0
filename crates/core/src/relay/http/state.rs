//! The state of an HTTP destination, and its division into failure domains (`domain.rs`).
//!
//! All events of a provider share one domain. The URL of a push serves many handlers, so each event type has its own.
//! If the whole endpoint is down, all of them fail. The first response then closes the circuits of all, so that their
//! backlogs are sent together, in order. A domain that fails again after that waits for a success of its own.
//!
//! Such a domain *fails alone*. Its [`Fault`] records these steps:
//!
//! ```text
//! Absent ─a call fails─► Unexplained ─another domain answers─► Retesting ─fails again─► Own
//! ```
//!
//! Each domain has two circuits: one for new events, and one for the backlog and the retries.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::History;
use crate::lease::{Claim, PublishId};
use crate::ports::Claimed;
use crate::relay::failures::recall::{EventTypes, POSTPONEMENT_MAX};
use crate::route::{DestinationName, Limits, RouteTable};
use crate::time::Monotonic;

use super::domain::{FailureDomain, Fault, Group, Turn};
use super::queue::Schedule;
use super::throughput::Throughput;
use super::wait::Waking;

/// Maximum number of event types with their own domain. Further types use [`DomainId::SHARED`] and obey its
/// circuits, so the failures of one such type can delay the others.
const TYPES_MAX: usize = 256;
/// Maximum number of released rows whose due time is remembered.
const RELEASED_MAX: usize = 10_000;
/// A column may round a due time down by this much.
const DUE_TIME_PRECISION: Duration = Duration::from_secs(1);

/// The index of a failure domain within its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DomainId(usize);

impl DomainId {
    /// The domain of all events whose type has none of its own.
    const SHARED: Self = Self(0);
}

/// The role of an HTTP call that is in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) started: Monotonic,
    pub(super) domain: DomainId,
    /// Whether the event is new, in the backlog or a retry. This selects the domain's circuit.
    pub(super) group: Group,
    /// The priority with which the row left the queue.
    pub(super) turn: Turn,
    /// Whether other events showed a working provider between this event's last failure and this call. Only then can
    /// another failure count against the event (`evidence.rs`).
    pub(super) provider_works_for_others: bool,
}

impl Call {
    pub(super) const fn is_probe(self) -> bool {
        matches!(self.turn, Turn::NewProbe | Turn::BacklogProbe)
    }
}

#[derive(Debug)]
pub(crate) struct HttpPolicy {
    pub(crate) limits: Limits,
    /// The calls in flight.
    pub(super) calls: BTreeMap<PublishId, Call>,
    /// How fast the destination answers.
    pub(super) throughput: Throughput,
    domains: Vec<FailureDomain>,
    by_type: BTreeMap<String, DomainId>,
    /// The priorities of the queued rows (`queue.rs`).
    pub(crate) schedule: Schedule,
    /// When to make the rows due that wait in their table for the end of an outage (`wait.rs`).
    pub(super) waking: Waking,
    /// When the rows that this relay has released after failures become due.
    released: History<EventId, Monotonic>,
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
            throughput: Throughput::default(),
            domains: vec![FailureDomain::new(now)],
            by_type: BTreeMap::new(),
            schedule: Schedule::default(),
            waking: Waking::at_start(),
            released: History::new(RELEASED_MAX, POSTPONEMENT_MAX),
        }
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.throughput.expire(now);
    }

    pub(crate) fn record_claim(&mut self, began: Monotonic, claimed: &Claimed) {
        self.waking.record_claim(began, claimed.more && !claimed.claims.is_empty());
    }

    /// After an outage, calls pause until this time at most, so that new rows do not overtake recalled ones.
    pub(crate) fn next_timer(&self) -> Option<Monotonic> {
        self.waking.timer()
    }

    /// Returns the event's domain, and creates it for the first push of a type.
    pub(super) fn domain_of(
        &mut self,
        now: Monotonic,
        routes: &RouteTable,
        name: &DestinationName,
        event: &Event,
    ) -> DomainId {
        if !routes.is_judged_by_type(event, name) {
            return DomainId::SHARED;
        }
        match self.by_type.get(&event.event_type) {
            Some(id) => *id,
            None if self.by_type.len() == TYPES_MAX => DomainId::SHARED,
            None => {
                let id = DomainId(self.domains.len());
                self.domains.push(FailureDomain::new(now));
                self.by_type.insert(event.event_type.clone(), id);
                id
            }
        }
    }

    pub(super) fn has_several_types(&self) -> bool {
        self.by_type.len() > 1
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

    /// Returns whether all circuits are closed, apart from those of domains that fail alone.
    pub(super) fn is_working(&self) -> bool {
        self.domains.iter().all(|domain| domain.is_healthy() || domain.fails_alone())
    }

    /// Returns whether a circuit is open because the whole destination may be down.
    pub(crate) fn has_open_circuit(&self, now: Monotonic) -> bool {
        let mut domains = self.domains.iter().filter(|domain| !domain.fails_alone());
        domains.any(|domain| domain.new_circuit.is_open(now) || domain.backlog_circuit.is_open(now))
    }

    /// Records the answer to a call. Returns whether rows wait in the table for this recovery.
    pub(super) fn record_response(&mut self, now: Monotonic, call: Call) -> bool {
        // While an endpoint goes down, one type can seem to fail alone. So the end of an outage also retests the
        // domains that have failed alone.
        let ends_outage = !self[call.domain].new_circuit.is_healthy();
        let mut has_changed = self[call.domain].record_response(now, call.turn);
        let mut has_waiting_rows = false;
        for domain in &mut self.domains {
            let may_work = match domain.fault {
                // A call that began before the failures does not show that they have ended.
                Fault::Unexplained(since) => call.started >= since,
                Fault::Own(_) => ends_outage,
                Fault::Absent | Fault::Retesting(_) => false,
            };
            if may_work {
                domain.close_circuits(now);
                domain.fault = Fault::Retesting(now);
                has_changed = true;
            }
            // `recall_probe_at` is set while rows of the domain wait in the table.
            has_waiting_rows |= domain.is_healthy() && domain.recall_probe_at.take().is_some();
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
