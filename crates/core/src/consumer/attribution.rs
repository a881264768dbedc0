//! Failure attribution: decides whether a failure is caused by the message or is systemic.
//!
//! A message that fails while others succeed is a poison message. If messages with many keys fail and none
//! succeeds, the cause is shared: a missing column or privilege, a broken handler, or a new producer release.
//! The circuit breaker then opens, probes with one message at a time, and nothing is dead-lettered.
//!
//! A run of *data errors*, such as violated constraints, may instead be a run of poison messages, which only a good
//! message behind them can show. That circuit also dead-letters nothing, but it tries every message, and slows the
//! fetching only when too many are parked.
//!
//! Each event type is tracked separately, because a handler or producer may be broken for one type only. Each
//! process uses only its own observations, so a broken or newly started instance never dead-letters messages
//! that other instances could process.
//!
//! A message without a type, such as one that an operator has published by hand, may have no like that ever succeeds.
//! So every applied message also counts as a success of [`NO_TYPE`].
//!
//! A database error that looks like an outage needs stronger evidence: a delivery of the same type must be
//! applied strictly after the failure. `BatchRound` and the `outages` fields track that order.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::pacing::ParkedCount;
use crate::delivery::{Message, Receipt};
use crate::failure::{FailureHistory, FailureVerdict, ProbeTimer};
use crate::inbox::{Failed, Processed};
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

/// The circuit opens after this many distinct keys fail in a row.
const FAILURES_TO_OPEN: usize = 10;
/// Maximum delay of a delivery that an open circuit holds back. Closing the circuit ends the delay early.
const UNTRIED_MAX: Duration = Duration::from_mins(1);
const LOG_EVERY: Duration = Duration::from_mins(1);
/// Maximum number of failed deliveries tracked. Further ones are not dead-lettered until there is space.
const REMEMBERED_MAX: usize = 100_000;
/// A full history evicts the deliveries that first failed this long ago.
const STALE_AFTER: Duration = Duration::from_mins(10);
/// Maximum number of event types tracked separately. Further types share one record.
///
/// The circuit of that record does not hold their deliveries back, because [`Attribution::admit_delivery`] looks a
/// type up by its own name. That costs a failing transaction for each delivery. The failure is still systemic, so
/// it counts no attempt and causes no dead letter.
const TYPES_MAX: usize = 1_000;
/// The name of that shared record.
const FURTHER_TYPES: &str = "(further types)";
/// The type of a message that has none.
const NO_TYPE: &str = "";

/// Identifies a delivery across its attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DeliveryIdentity<'a> {
    event_type: &'a str,
    /// A hash of the event type and the business key or content.
    pub(super) hash: u64,
}

/// The successes and failures that this process has seen for one consumer.
#[derive(Debug)]
pub(super) struct Attribution {
    /// Number of deliveries applied so far. It serves as a logical clock.
    applied: u64,
    types: HashMap<String, TypeRecord>,
    /// For each failed delivery, by [`DeliveryIdentity::hash`], the value of `applied` at its first failure.
    failed: FailureHistory<u64, u64>,
    /// Numbers the deliveries whose error looks like an outage, by [`DeliveryIdentity::hash`], in the order of their
    /// first such failure. The outage is disproved once [`TypeRecord::applied_after_outage`] reaches that number. A
    /// later success in the same batch sets the number to 0, which disproves it at once.
    outages: HashMap<u64, u64>,
    /// The last sequence number used in `outages`.
    outages_seen: u64,
    /// When a circuit last closed, or else when this process started.
    steady_since: Monotonic,
    /// Whether any parked delivery is waiting for another delivery to succeed.
    has_held_deliveries: bool,
    pub(super) parked: ParkedCount,
}

/// The successes and failures of one event type.
#[derive(Debug, Default)]
struct TypeRecord {
    /// The value of [`Attribution::applied`] at this type's last success; 0 if there was none.
    last_applied: u64,
    /// A delivery of this type was applied after all [`Attribution::outages`] entries up to this number.
    applied_after_outage: u64,
    /// Whether any delivery of this type was ever processed without an error.
    has_ever_worked: bool,
    /// Deliveries that failed since the last success and are not known to be poison messages.
    failed_in_a_row: HashSet<u64>,
    circuit: Option<OpenTypeCircuit>,
}

/// One attempt at a batch. Its results are recorded in the order in which they occurred.
#[derive(Debug)]
pub(super) struct BatchRound {
    /// The value of [`Attribution::applied`] when the attempt began.
    pub(super) applied: u64,
    /// The value of [`Attribution::outages_seen`] when the attempt began.
    outages_seen: u64,
    /// Event type and id of this attempt's deliveries whose error looks like an outage.
    outages: Vec<(String, u64)>,
}

/// Which deliveries an open circuit attempts. Its latest failure decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probing {
    /// After a data error of a message that can be parked.
    EveryDelivery,
    OneAtATime,
}

#[derive(Debug)]
struct OpenTypeCircuit {
    probing: Probing,
    timer: ProbeTimer,
    reason: String,
    /// When to log the open circuit next; `None` before the first log line.
    log_at: Option<Monotonic>,
}

/// A circuit that is open or has just closed, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CircuitReport {
    pub(super) event_type: String,
    pub(super) reason: String,
    pub(super) since: Monotonic,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DeliveryAdmission {
    /// The delivery is attempted now.
    Tried,
    /// The delivery must wait this long. The text is the circuit's latest error.
    Waits(Duration, String),
}

impl Probing {
    pub(super) fn after<R: Receipt>(failed: &Failed<R>) -> Self {
        if failed.is_data_error() && !failed.stays_with_broker() {
            Self::EveryDelivery
        } else {
            Self::OneAtATime
        }
    }
}

impl<'a> DeliveryIdentity<'a> {
    /// Identifies a delivery by its business key, or by its content if it has no key.
    pub(super) fn new(message: &'a Message, key: Option<&str>) -> Self {
        let event_type = type_of(message);
        let mut hasher = DefaultHasher::new();
        match key {
            Some(key) => (event_type, key).hash(&mut hasher),
            None => (event_type, &message.id, &message.body).hash(&mut hasher),
        }
        Self { event_type, hash: hasher.finish() }
    }
}

pub(super) fn type_of(message: &Message) -> &str {
    message.message_type.as_deref().unwrap_or(NO_TYPE)
}

impl Attribution {
    pub(super) fn new(now: Monotonic) -> Self {
        Self {
            applied: 0,
            types: HashMap::new(),
            failed: FailureHistory::new(REMEMBERED_MAX, STALE_AFTER),
            outages: HashMap::new(),
            outages_seen: 0,
            steady_since: now,
            has_held_deliveries: false,
            parked: ParkedCount::default(),
        }
    }

    pub(super) const fn begin_round(&self) -> BatchRound {
        BatchRound { applied: self.applied, outages_seen: self.outages_seen, outages: Vec::new() }
    }

    /// Records a failure that looks like an outage. Returns true if a delivery of the same type was applied
    /// strictly after the first such failure: a concurrent success may have preceded a real outage.
    pub(super) fn outage_is_disproved(&mut self, id: DeliveryIdentity<'_>, round: &mut BatchRound) -> bool {
        if self.failed.get(&id.hash).is_none() {
            return false;
        }
        round.outages.push((id.event_type.to_owned(), id.hash));
        let first = *self.outages.entry(id.hash).or_insert_with(|| {
            self.outages_seen += 1;
            self.outages_seen
        });
        first <= self.type_record(id.event_type).applied_after_outage
    }

    /// Records a success as later than the failures of earlier rounds and those earlier in this round.
    pub(super) fn record_applied_after_outages(&mut self, round: &mut BatchRound, event_type: &str) {
        if self.outages.is_empty() {
            return;
        }
        let record = self.type_record(event_type);
        record.applied_after_outage = record.applied_after_outage.max(round.outages_seen);
        if let Some(untyped) = self.types.get_mut(NO_TYPE) {
            untyped.applied_after_outage = untyped.applied_after_outage.max(round.outages_seen);
        }
        for (_, hash) in round.outages.extract_if(.., |(failed, _)| failed == event_type || failed == NO_TYPE)
        {
            self.outages.entry(hash).and_modify(|first| *first = 0);
        }
    }

    pub(super) const fn applied_count(&self) -> u64 {
        self.applied
    }

    /// Returns the type's record, and creates it if needed. Types beyond the limit share one record.
    fn type_record(&mut self, event_type: &str) -> &mut TypeRecord {
        let known = self.types.contains_key(event_type);
        let has_room = self.types.len() < TYPES_MAX || event_type == NO_TYPE;
        let name = if known || has_room { event_type } else { FURTHER_TYPES };
        if !known {
            self.types.entry(name.to_owned()).or_default();
        }
        self.types.get_mut(name).expect("the record was just inserted")
    }

    /// Records a failure and returns its cause. `applied_at_start` is the applied count when the attempt started.
    pub(super) fn record_failure(
        &mut self,
        id: DeliveryIdentity<'_>,
        applied_at_start: u64,
        reason: &str,
        probing: Probing,
        now: Monotonic,
    ) -> FailureVerdict {
        if Safeguard::OthersSucceed.is_disabled_by_test() {
            return FailureVerdict::Poison;
        }

        let applied_at_first_failure = self.failed.get(&id.hash).copied();
        let applied = self.applied;
        let record = self.type_record(id.event_type);
        let is_only_failure = record.failed_in_a_row.iter().all(|other| *other == id.hash);
        let verdict = if let Some(circuit) = &mut record.circuit {
            reason.clone_into(&mut circuit.reason);
            circuit.probing = probing;
            FailureVerdict::Systemic
        } else if applied_at_first_failure.is_some_and(|first| first < record.last_applied) {
            // The delivery has failed again after another one of its type was applied. That proves it poison,
            // unless others are failing too: then a systemic failure may be starting.
            if is_only_failure { FailureVerdict::Poison } else { FailureVerdict::Undecided }
        } else {
            record.failed_in_a_row.insert(id.hash);
            if record.failed_in_a_row.len() < FAILURES_TO_OPEN {
                FailureVerdict::Undecided
            } else {
                let timer = ProbeTimer::start(now, now);
                record.circuit =
                    Some(OpenTypeCircuit { probing, timer, reason: reason.to_owned(), log_at: None });
                FailureVerdict::Systemic
            }
        };

        if applied_at_first_failure.is_none() {
            // A concurrent success is evidence against a single failing delivery. If several are failing, a
            // shared dependency may have broken since that success.
            self.remember_first_failure(
                id.hash,
                if is_only_failure { applied_at_start } else { applied },
                now,
            );
        }
        verdict
    }

    fn remember_first_failure(&mut self, hash: u64, first: u64, now: Monotonic) {
        // If the history evicted old deliveries, drop their entries in `outages` too.
        if self.failed.record(now, hash, first) {
            self.outages.retain(|hash, _| self.failed.get(hash).is_some());
        }
    }

    /// Records that a parked delivery is waiting for another delivery to succeed.
    pub(super) const fn record_held_delivery(&mut self) {
        self.has_held_deliveries = true;
    }

    /// Records that a delivery has moved from the broker to the parked messages.
    pub(super) fn record_newly_parked(&mut self) {
        if self.any_open() {
            self.parked.estimate = self.parked.estimate.saturating_add(1);
        }
    }

    /// Returns up to which number the parked messages must be counted, if a count is due.
    pub(super) fn due_count(&mut self, now: Monotonic) -> Option<u32> {
        let mut circuits = self.types.values().filter_map(|record| record.circuit.as_ref());
        let is_needed = circuits.any(|circuit| circuit.probing == Probing::EveryDelivery);
        (is_needed && self.parked.begin_count(now)).then_some(self.parked.max)
    }

    /// Returns true if this result should wake the deliveries that are waiting for a success.
    pub(super) fn should_wake_held(&mut self, processed: Processed) -> bool {
        processed == Processed::Applied && std::mem::take(&mut self.has_held_deliveries)
    }

    /// Records a committed result. If that closes a circuit, returns the circuit.
    pub(super) fn record_result(
        &mut self,
        id: DeliveryIdentity<'_>,
        processed: Processed,
        now: Monotonic,
    ) -> Option<CircuitReport> {
        let had_failed = self.failed.remove(&id.hash).is_some();
        if had_failed {
            self.outages.remove(&id.hash);
        }

        let applied = self.applied + u64::from(processed == Processed::Applied);
        self.applied = applied;
        let record = self.type_record(id.event_type);
        record.has_ever_worked = true;
        record.failed_in_a_row.clear();
        if processed == Processed::Applied {
            record.last_applied = applied;
        }

        let own = record.circuit.take().map(|circuit| (id.event_type, circuit));
        if own.is_some() && processed == Processed::Applied && had_failed {
            // The shared cause is fixed, so the earlier failures say nothing about individual messages.
            self.failed.clear();
            self.outages.clear();
        }

        let untyped = self.types.get_mut(NO_TYPE).filter(|_| processed == Processed::Applied);
        let untyped = untyped.and_then(|record| {
            record.failed_in_a_row.clear();
            record.last_applied = applied;
            Some((NO_TYPE, record.circuit.take()?))
        });

        let (event_type, OpenTypeCircuit { timer, reason, .. }) = own.or(untyped)?;
        self.steady_since = now;
        if !self.any_open() {
            self.parked.estimate = 0;
        }
        Some(CircuitReport { event_type: event_type.to_owned(), reason, since: timer.open_since })
    }

    pub(super) fn forget_delivery(&mut self, hash: u64) {
        self.failed.remove(&hash);
        self.outages.remove(&hash);
        for record in self.types.values_mut() {
            record.failed_in_a_row.remove(&hash);
        }
    }

    pub(super) fn any_open(&self) -> bool {
        self.types.values().any(|record| record.circuit.is_some())
    }

    /// Decides whether a delivery of this type is attempted now.
    pub(super) fn admit_delivery(&mut self, event_type: &str, now: Monotonic) -> DeliveryAdmission {
        let Some(record) = self.types.get_mut(event_type) else { return DeliveryAdmission::Tried };
        match &mut record.circuit {
            None => DeliveryAdmission::Tried,
            Some(circuit) if circuit.probing == Probing::EveryDelivery || circuit.timer.is_due(now) => {
                circuit.timer.postpone(now, ProbeTimer::INTERVAL_MIN);
                DeliveryAdmission::Tried
            }
            Some(circuit) => {
                let wait = circuit.timer.backoff(now, UNTRIED_MAX);
                DeliveryAdmission::Waits(wait, circuit.reason.clone())
            }
        }
    }

    /// Returns when the next probe is due, if the circuit is open for every type that has ever worked. While
    /// any type works, or has data errors and room to park them, the consumer must keep fetching.
    pub(super) fn probe_at(&self) -> Option<Monotonic> {
        let open_circuits = self.types.values().filter_map(|record| record.circuit.as_ref());
        let keeps_fetching = self.types.values().any(|record| match &record.circuit {
            Some(circuit) => circuit.probing == Probing::EveryDelivery && self.parked.has_room(),
            None => record.has_ever_worked,
        });
        open_circuits.map(|circuit| circuit.timer.due_at).min().filter(|_| !keeps_fetching)
    }

    /// Returns an open circuit that is due to be logged: once when it opens, then every minute.
    pub(super) fn due_report(&mut self, now: Monotonic) -> Option<CircuitReport> {
        self.types.iter_mut().find_map(|(event_type, record)| {
            let circuit = record.circuit.as_mut()?;
            if circuit.log_at.is_some_and(|log_at| log_at > now) {
                return None;
            }
            circuit.log_at = Some(now.plus(LOG_EVERY));
            let event_type = event_type.clone();
            let reason = circuit.reason.clone();
            Some(CircuitReport { event_type, reason, since: circuit.timer.open_since })
        })
    }

    /// Returns how much longer to wait for a missing version after `gap_wait` has elapsed. Time with an open
    /// circuit, or before this process started, does not count: the version could not be applied then.
    pub(super) fn remaining_gap_wait(&self, gap_wait: Duration, now: Monotonic) -> Duration {
        if self.any_open() {
            return gap_wait;
        }
        gap_wait.saturating_sub(now.since(self.steady_since))
    }
}

#[cfg(test)]
mod tests;
