//! Invariants that involve several components. The store checks the invariants of single rows.

use consign_core::lease::Publish;
use consign_core::ports::PublishMode;
use consign_core::relay::{DeadHead, Order};
use consign_core::settle::{Settlement, Transition};

use crate::broker::Copy;
use crate::options::{Fault, Faults, millis};
use crate::require;
use crate::store::{Row, RowKind, Status, number};

use super::relay::PublishResult;
use super::situations::Met;
use super::work::has_status_fault;
use super::{World, relay};

impl World {
    /// Checks I7 and the publish limits: the relay holds a valid lease, the window has capacity, and a
    /// suspected poison message is published alone. Returns the lease token.
    pub(super) fn check_publish(
        &mut self,
        relay: usize,
        lane: PublishMode,
        publish: &Publish,
    ) -> Option<u128> {
        let now = self.log.now;
        let number = number(&publish.event.id);
        let margin = self.slots[relay].settings.publish.margin;
        let claim = Some(std::sync::Arc::as_ptr(&publish.event).addr());
        let mut leases = self.slots[relay].leases.iter_mut().rev();
        let Some(lease) = leases.find(|lease| lease.row == number && lease.claim == claim) else {
            self.log.violate("I7", Some(number), "published without a lease".into());
            return None;
        };

        let confirmed = lease.result == Some(PublishResult::Confirmed);
        require!(self.log, "I11", Some(number), !confirmed, "published again after a confirm");
        let in_flight = lease.in_flight;
        require!(self.log, "I11", Some(number), !in_flight, "published twice concurrently under one lease");
        lease.in_flight = true;
        lease.published = true;

        let token = lease.token;
        let ends = lease.ends;
        let read = lease.read;
        require!(self.log, "I7", Some(number), now < publish.deadline, "published at or after its deadline");
        let in_time = publish.deadline.plus(margin) <= ends;
        require!(self.log, "I7", Some(number), in_time, "the deadline violates the lease margin");

        let row = self.store.row(number);
        let held = row.status == Status::Sending && row.token == Some(token);
        let jumped = self.store.jumped();
        require!(self.log, "I6", Some(number), held || jumped || read, "another claim holds the lease");
        let same = publish.event.payload.as_ref() == Some(&row.payload);
        require!(self.log, "I12", Some(number), same, "published with a different payload");

        self.check_concurrency(relay, lane, publish);
        self.check_mark(publish, token);
        Some(token)
    }

    /// Checks I29: at most one attempt publishes an event without the duplicate header.
    fn check_mark(&mut self, publish: &Publish, token: u128) {
        if publish.event.headers.is_empty() && self.detects_duplicates() {
            let row = self.store.row_mut(number(&publish.event.id));
            let first = *row.unmarked.get_or_insert(token) == token || row.was_edited;
            require!(self.log, "I29", Some(row.number), first, "a duplicate lacks its header");
        }
    }

    /// Checks the limits on other publishes that are in flight at the same time.
    fn check_concurrency(&mut self, relay: usize, lane: PublishMode, publish: &Publish) {
        let slot = &self.slots[relay];
        let settings = &slot.settings;
        let number = number(&publish.event.id);
        let suspect = self.store.row(number).alone && !self.store.jumped();
        let destination = relay::destination(&publish.route.destination);
        let beside = || slot.flights.values().filter(move |flight| flight.destination == destination);
        let row = Some(number);

        let view = slot.view[destination].accepting;
        require!(self.log, "B6", row, view, "published to a destination known to be unavailable");
        // A probe whose channel closed has ended, even if the relay is notified later. Quarantined messages
        // from a closed channel do not wait for a probe.
        let probing = beside().any(|flight| flight.probe && flight.edition == 0);
        let second = slot.view[destination].open && lane == PublishMode::Window && probing;
        require!(self.log, "B9", row, !second, "two concurrent probes of an open circuit");
        let draining = slot.drain_ends.is_some();
        require!(self.log, "B8", row, !draining, "published by a relay that was asked to stop");

        match lane {
            PublishMode::Window => {
                // The window may be exceeded by one probe if it was full when the circuit opened. A second
                // probe may join an unanswered one if the destination became available in between.
                let flights = beside().filter(|flight| flight.lane == lane && !flight.former).count();
                let most = settings.window;
                require!(
                    self.log,
                    "B7",
                    row,
                    flights <= most,
                    "the window is exceeded: {flights} other publishes are in flight"
                );
                let bytes: usize = beside().map(|flight| flight.weight).sum();
                let fits = bytes == 0 || bytes + publish.event.weight() <= settings.window_bytes;
                let allowed = fits || flights >= most || self.breakers_may_open();
                require!(self.log, "B7", row, allowed, "window exceeded: {bytes} bytes in flight");
                require!(self.log, "I15", row, !suspect, "a suspected poison message shares a channel");
            }
            PublishMode::Quarantine => {
                let single = beside().all(|flight| flight.lane == PublishMode::Window);
                require!(self.log, "I15", row, single, "two quarantined messages are in flight together");
            }
        }

        if suspect {
            let alone = slot.flights.is_empty() && !slot.settle_open;
            require!(self.log, "I15", row, alone, "a suspected poison message was not published alone");
            self.log.met.meet(Met::ClaimedAlone);
        }
    }

    /// Returns true if an enabled fault can open a circuit, whose probe may then exceed the window.
    fn breakers_may_open(&self) -> bool {
        let causes = [
            Fault::Refusals,
            Fault::LostConfirms,
            Fault::LostConnections,
            Fault::Outages,
            Fault::BlockedBroker,
            Fault::Poison,
            Fault::Reconfigurations,
        ];
        causes.into_iter().any(|fault| self.options.faults.may(fault))
    }

    /// Checks I13: every earlier event of the aggregate is SENT or skipped. In the default mode, its arrival is enough.
    pub(super) fn check_order(&mut self, number: usize) {
        let mut before = 0;
        let mut dead = 0;
        let skips = self.options.settings.order == Order::PerAggregate { dead: DeadHead::Skip };
        let mut overtaken = None;
        for row in self.store.before(number) {
            // A skipped malformed event is never published, so it cannot be overtaken. An event that was
            // already sent or skipped may be NEW again after a replay or requeue.
            let skipped = skips && row.kind == RowKind::Malformed;
            let again = row.was_sent || (skips && row.was_passed);
            // By default, an event without a route counts as one for another receiver.
            let has_arrived =
                (row.copies > 0 || row.kind == RowKind::NoRoute) && self.options.has_default_order();
            if !(skipped || self.store.passed(row) || again || has_arrived) {
                overtaken = Some(row.number);
            }
            before += 1;
            dead += usize::from(row.status == Status::Dead);
        }
        self.log.met.meet_if(before > 0, Met::FollowedItsAggregate);
        self.log.met.meet_if(dead > 0, Met::WentOnWithoutADeadEvent);
        self.log.met.meet_if(before >= 9, Met::HotAggregate);
        if let Some(earlier) = overtaken {
            let what =
                format!("event {number} was published before event {earlier} of its aggregate was SENT");
            self.log.violate("I13", Some(number), what);
        }
    }

    /// Checks I1, I12 and I13: the event is committed, the payload matches, and first copies arrive in order.
    pub(super) fn check_copy(&mut self, copy: &Copy) {
        let number = copy.row;
        let row = self.store.row(number);
        let committed = row.status != Status::Absent;
        require!(self.log, "I1", Some(number), committed, "the broker received an uncommitted event");
        let same = copy.event.payload.as_ref() == Some(&row.payload);
        require!(self.log, "I12", Some(number), same, "the broker received a different payload");
        let beside = self.gone.is_some_and(|gone| gone != row.destination);
        self.log.met.meet_if(beside, Met::TakenBesideAGoneDestination);
        if self.options.settings.order == Order::Pipelined || row.copies > 0 || row.was_passed {
            return;
        }
        let Some(aggregate) = row.aggregate else { return };
        let later = &self.store.rows()[number + 1..];
        let overtaken = later.iter().any(|later| later.aggregate == Some(aggregate) && later.copies > 0);
        require!(self.log, "I13", Some(number), !overtaken, "a later event of its aggregate arrived first");
    }

    /// Checks I3, I4 and I10: a settlement matches the result of its publish.
    pub(super) fn check_settlement(&mut self, relay: usize, settlement: &Settlement) {
        let number = number(settlement.id());
        let token = settlement.token().bits();
        let row = Some(number);
        let Some(lease) = self.slots[relay].lease(number, token) else {
            let past_drain = self.slots[relay].drain_ends.is_some_and(|ends| self.log.now >= ends);
            require!(self.log, "I4", row, past_drain, "settled without a lease");
            return;
        };

        let result = lease.result;
        let published = lease.published;
        let repeated = std::mem::replace(&mut lease.settled, true);
        let malformed = self.store.row(number).kind == RowKind::Malformed;

        match settlement.to() {
            Transition::Sent(_) => {
                let proven = result == Some(PublishResult::Confirmed);
                require!(self.log, "I3", row, proven, "marked SENT after the publish result {result:?}");
            }
            Transition::Retry { delay, .. } => {
                // A confirmed or rejected event is retried only if the store rejects its final status.
                let refused = self.options.faults.may(Fault::RefusedStatuses)
                    && has_status_fault(number)
                    && matches!(result, Some(PublishResult::Confirmed | PublishResult::Rejected));
                self.log.met.meet_if(refused, Met::RefusedItsStatus);
                let failed = matches!(
                    result,
                    Some(PublishResult::Unroutable | PublishResult::Rejected | PublishResult::Unknown)
                );
                let counts = refused || failed;
                require!(self.log, "I10", row, counts, "an attempt was counted for result {result:?}");
                require!(self.log, "L8", row, *delay >= millis(100), "retry delay {delay:?} is too short");
            }
            Transition::Release { .. } => {
                // After its shutdown deadline, a relay no longer processes confirms.
                let past_drain = self.slots[relay].drain_ends.is_some_and(|ends| self.log.now >= ends);
                let lost = result == Some(PublishResult::Confirmed) && !past_drain;
                require!(self.log, "I3", row, !lost, "a confirmed event was released for another publish");

                // While a leader lets an unroutable row keep its place, other successes are no evidence against it.
                if result == Some(PublishResult::Unroutable)
                    && let Some(failures) = self.slots[relay].history.failures.get_mut(&number)
                {
                    failures.refused = None;
                }
            }
            Transition::Dead { reason } => {
                let judged = published || malformed;
                require!(self.log, "I10", row, judged, "marked DEAD without a publish: {reason}");
                let not_at_fault = matches!(
                    result,
                    Some(PublishResult::Refused | PublishResult::UnknownShared | PublishResult::Shared)
                );
                require!(self.log, "I10", row, !not_at_fault, "marked DEAD for result {result:?}: {reason}");
                self.slots[relay].history.mark_dead(number, token);

                // An operator may have requeued the row meanwhile. Check only the first time a settle is
                // sent, because the row may fail under another token before the settle is retried.
                let Row { token: claim, read, .. } = *self.store.row(number);
                let own = claim.or(read) == Some(token);
                if own
                    && !repeated
                    && matches!(
                        result,
                        Some(PublishResult::Unroutable | PublishResult::Rejected | PublishResult::Unknown)
                    )
                {
                    self.check_attribution(relay, number);
                }
            }
        }

        self.meet_settlement(settlement.to());
    }

    /// Checks I26: a relay marks an event DEAD only if it saw the event fail before and others succeed since.
    fn check_attribution(&mut self, relay: usize, number: usize) {
        let row = self.store.row(number);
        let seen = self.slots[relay].history.failures.get(&number);
        let others = seen.is_some_and(|seen| seen.tries > 1 && self.others_sent(row, seen.first));
        // Shared failures are timestamped by the database's clock, which is unreliable after a jump.
        let judged = row.attempts_begun() > 1 && (others || self.store.jumped());
        require!(self.log, "I26", Some(number), judged, "marked DEAD while its whole route was failing");
        self.log.met.meet(Met::DeadWhileOthersSucceed);
    }

    fn meet_settlement(&mut self, to: &Transition) {
        let situation = match to {
            Transition::Release { why, .. } if why.starts_with("too little of the lease") => {
                Met::ReleasedForItsMargin
            }
            Transition::Release { why, .. } if why.starts_with("unknown: abandoned") => Met::DrainAbandoned,
            Transition::Release { why, .. } if why.ends_with("is not SENT yet") => {
                Met::WentBackWithItsAggregate
            }
            Transition::Release { why, .. } if why.ends_with("is DEAD") => Met::BehindADeadEvent,
            Transition::Dead { reason } if reason.starts_with("unroutable") => Met::UnroutableByPolicy,
            Transition::Dead { reason } if reason.starts_with("406") => Met::PoisonJudged,
            _ => return,
        };
        self.log.met.meet(situation);
    }

    /// Checks L2: after the faults stop, an expired lease is swept soon.
    pub(super) fn check_sweep(&mut self) {
        let Some(healed_at) = self.healed_at else { return };
        // Allow for a suspension of two leases, a restart of three seconds, and a slow earlier reply.
        let slack = self.options.settings.lease * 2 + std::time::Duration::from_secs(25);
        let now = self.store.clock(self.log.now);
        let healed = self.store.clock(healed_at);
        for row in self.store.rows().iter().filter(|row| row.status == Status::Sending) {
            let late = now.since(row.locked_until.max(healed));
            require!(self.log, "L2", Some(row.number), late <= slack, "not swept {late:?} after expiry");
        }
    }

    /// Reports work left long after the faults stopped: L3 if a destination stays down, otherwise L1.
    pub(super) fn check_liveness(&mut self) {
        let left = (0..self.store.rows().len()).find(|number| !self.is_done(*number));
        let bound = if self.gone.is_some() { "L3" } else { "L1" };
        let status = left.map_or("-", |number| self.store.row(number).status.word());
        self.log.violate(bound, left, format!("still {status} long after the faults stopped"));
    }

    pub(super) fn check_at_the_end(&mut self) {
        for number in 0..self.store.rows().len() {
            let row = self.store.row(number);
            let status = row.status;
            let at = Some(number);
            // A stuck row may still be leased, because a slow relay leaves it for another relay to sweep.
            let stuck = self.is_stuck(number);
            // A faulty event may be marked DEAD at the last moment, which can unblock other rows.
            let judged = row.is_at_fault() || self.store.before(number).any(Row::is_at_fault);
            let ended = self.store.ended(number) || stuck || judged;
            let unjudged = status == Status::New && self.gone.is_none() && row.is_at_fault();
            self.log.met.meet_if(unjudged, Met::WaitedForOthers);
            require!(self.log, "I24", at, ended, "still {} after all relays stopped", status.word());

            let copies = row.copies;
            let publishes = row.publishes;
            require!(self.log, "I11", at, copies <= publishes, "copies: {copies}, publishes: {publishes}");
            let deliverable = row.kind == RowKind::Plain;
            let sent = status == Status::Sent;
            require!(
                self.log,
                "I3",
                at,
                deliverable || !sent,
                "an undeliverable event is SENT ({:?})",
                row.kind
            );

            let once = (sent, copies, row.attempts) == (true, 1, 1);
            let faultless = self.options.faults == Faults::NONE;
            require!(self.log, "I11", at, once || !faultless, "copies without any fault: {copies}");
            self.log.met.meet_if(copies > 1, Met::PublishedTwice);
        }

        let all = self.store.rows().iter().all(|row| row.status == Status::Sent);
        self.log.met.meet_if(all, Met::AllSent);
    }
}
