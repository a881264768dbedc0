//! Checks what becomes of each event, over all relay processes.

use std::time::Duration;

use crate::options::Faults;
use crate::require;
use crate::store::Row;

use super::endpoint::Marker;
use super::response::Response;
use super::run::{Run, Step};
use super::scenario::{BUSY_PERIOD, FAULTY_TYPE, Payload, PlannedEvent, QUICK, Scenario, Symptom, TIMEOUT};
use super::situations::Met;

/// The interval of the healthy events that show a relay that the faulty ones are the cause.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// The time that P2 allows until the first push, in addition to one timeout for each relay. A relay that has seen only a
/// slow type gives it every slot, so an event of a type that is new to it may wait for a whole handler instead.
const DELAY_MARGIN: Duration = Duration::from_secs(5);
/// The time that P3 allows for each relay, in addition to the minimum age of a dead letter and the time that the handlers need.
const LIVENESS_BOUND: Duration = Duration::from_mins(20);

impl Run<'_> {
    /// Ends the run once all events have ended, and checks P3.
    pub(super) fn review(&mut self) {
        self.schedule(REVIEW_INTERVAL, Step::Review);
        let open: Vec<usize> = (0..self.events.len()).filter(|row| !self.store.ended(*row)).collect();
        let at = self.elapsed();
        self.is_finished = open.is_empty() && at >= BUSY_PERIOD;
        let is_in_time = self.is_finished || at < liveness_bound(self.scenario);
        require!(
            self.log,
            "P3",
            open.first().copied(),
            is_in_time,
            "the event was neither sent nor dead-lettered"
        );

        // Without healthy traffic, a failing event is indistinguishable from an outage and must wait.
        // That traffic must not overload a slow handler, whose oldest events would then never run.
        let is_untried = |row: &usize| {
            let plan = self.events[*row].plan;
            plan.event_type == FAULTY_TYPE && plan.aggregate.is_none() && self.store.row(*row).publishes == 0
        };
        if open.iter().any(|row| self.events[*row].plan.payload == Payload::Failing)
            && !open.iter().any(is_untried)
        {
            self.commit(PlannedEvent {
                at,
                event_type: FAULTY_TYPE,
                aggregate: None,
                payload: Payload::Healthy,
            });
        }
    }

    /// Checks I13 and P2 before a push. In the default mode, it is enough that the handler has applied the earlier events.
    pub(super) fn check_row_is_ready(&mut self, row: usize) {
        let is_applied = |earlier: &Row| self.events[earlier.number].marker == Marker::Committed;
        let is_open = |earlier: &&Row| {
            !(self.store.passed(earlier) || self.scenario.has_default_order() && is_applied(earlier))
        };
        if let Some(earlier) = self.store.before(row).find(is_open) {
            let what = format!("pushed before event {} of its aggregate was SENT", earlier.number);
            self.log.violate("I13", Some(row), what);
        }
        let follows_retry = self.store.before(row).any(|earlier| earlier.publishes > 1);
        self.log.met.meet_if(follows_retry, Met::FollowedItsAggregate);

        let event = &self.events[row];
        let now = self.elapsed();
        let is_new_type = event.plan.at <= *self.first_pushes[event.plan.event_type].get_or_insert(now);
        if self.store.row(row).publishes == 0 && event.has_bounded_delay {
            let delay = self.elapsed().saturating_sub(event.plan.at);
            let runs =
                (0..self.scenario.durations.len()).map(|event_type| longest_run(self.scenario, event_type));
            // A second slow type can take the last slot.
            let has_two_slow_types = runs.clone().filter(|run| *run > QUICK).count() > 1;
            let wait = runs
                .filter(|_| is_new_type || has_two_slow_types || self.processes.len() > 1)
                .fold(TIMEOUT, Duration::max);
            let bound = self.processes.iter().fold(DELAY_MARGIN, |bound, _| bound + wait);
            require!(
                self.log,
                "P2",
                Some(row),
                delay <= bound,
                "other events delayed this event by {delay:?}"
            );
        }
    }

    /// Checks P7 when a row is claimed: no recall has shortened a fixed delay.
    pub(super) fn check_retry_is_due(&mut self, row: usize) {
        let early = self.events[row].retry_at.since(self.log.now);
        let is_due = early.is_zero() || self.store.jumped();
        require!(self.log, "P7", Some(row), is_due, "claimed {early:?} before its retry was due");
    }

    /// Checks P9: a slow type does not let a lease expire.
    pub(super) fn record_expired_lease(&mut self, row: usize) {
        self.events[row].failures += 1;
        let has_faults = self.scenario.faults != Faults::NONE;
        require!(self.log, "P9", Some(row), has_faults, "the lease expired without any fault");
    }

    /// Checks P1 when a row has become DEAD.
    pub(super) fn check_dead_letter(&mut self, row: usize) {
        let event = &self.events[row];
        let is_sent = |other: &usize| {
            self.events[*other].plan.event_type == event.plan.event_type
                && self.store.row(*other).copies_since_reset > 0
        };
        let has_evidence = (0..self.events.len()).filter(is_sent).count() >= 3;

        let (is_deserved, situation) = match (event.plan.payload, self.scenario.attempts_max) {
            (Payload::Rejected, _) => (true, Met::DeadByRejection),
            (payload, None) => (payload == Payload::Failing && has_evidence, Met::DeadByDefault),
            (Payload::Failing, Some(limit)) => (event.failures >= limit, Met::DeadByLimit),
            (Payload::Healthy | Payload::Early(_), Some(limit)) => {
                (event.failures >= limit, Met::HealthyDeadByLimit)
            }
        };
        require!(
            self.log,
            "P1",
            Some(row),
            is_deserved,
            "dead-lettered without evidence that the event caused the failure"
        );
        self.log.met.meet(situation);
    }
}

/// Returns the time since the start by which every event must have ended. The handlers may run one after the other.
fn liveness_bound(scenario: &Scenario) -> Duration {
    let work = scenario.events.iter().map(|event| longest_run(scenario, event.event_type));
    // Each relay counts an event's failures for itself, and the events of an aggregate fail one after the other.
    let is_chained = |event: &&PlannedEvent| event.payload == Payload::Failing && event.aggregate.is_some();
    let turns = scenario.relays * scenario.events.iter().filter(is_chained).count().max(1);
    let counting = LIVENESS_BOUND * u32::try_from(turns).unwrap_or(u32::MAX);
    BUSY_PERIOD + scenario.retry().min_age_before_dead + work.sum::<Duration>() + counting
}

/// Returns whether P2 covers the event. Its type must be quick and have no outage, it must wait for no other event of
/// its aggregate, and the slow types must be too few to take every slot.
pub(super) fn has_bounded_delay(scenario: &Scenario, event: PlannedEvent) -> bool {
    let is_slow = |event_type: &usize| longest_run(scenario, *event_type) > QUICK;
    // A 503 pauses the endpoint if the relay has not seen a working type yet.
    let is_affected = scenario.outages.iter().any(|outage| {
        outage.event_type.is_none_or(|only| only == event.event_type)
            || matches!(outage.symptom, Symptom::Responds(Response::Unavailable(_)))
    });

    scenario.faults == Faults::NONE
        && !is_affected
        && !is_slow(&event.event_type)
        && !event.payload.is_faulty()
        && event.aggregate.is_none()
        && (0..scenario.durations.len()).filter(is_slow).count() < scenario.concurrency
}

fn longest_run(scenario: &Scenario, event_type: usize) -> Duration {
    let outages = scenario.outages.iter().filter(|outage| outage.event_type == Some(event_type));
    let hangs = outages.filter_map(|outage| match outage.symptom {
        Symptom::Hangs(duration) => Some(duration),
        Symptom::Responds(_) => None,
    });
    hangs.fold(scenario.durations[event_type], Duration::max)
}
