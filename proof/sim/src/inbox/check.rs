//! The consumer invariants, checked at every commit and whenever a delivery is acknowledged or removed.

use consign_core::time::Monotonic;

use super::facts::{CONSUMER, Fact, Rule};
use super::shared::State;
use super::situations::Met;
use super::tables::{Entry, Open, place};
use crate::require;

impl State {
    /// Commits a transaction: checks that its changes are consistent and makes them visible.
    pub fn apply(&mut self, number: usize) {
        let open = self.tables.open[number].take().expect("only an open transaction is committed");
        self.serials[number] += 1;
        if !self.free {
            self.check_commit(&open);
            self.applied_by.extend(open.entries.iter().map(|entry| (entry.order, open.owner)));
            for entry in &open.entries {
                let last = self.streams.entry(entry.stream).or_default();
                *last = entry.version.max(*last);
                self.purges.applied_at.insert(entry.order, self.log.now);
                self.log.met.meet_if(self.rejections.first.contains_key(&entry.order), Met::OutageOutlasted);
            }
            self.note("commits", None, number as u64);
        }
        self.tables.apply(open);
        self.release(number);
    }

    fn check_commit(&mut self, open: &Open) {
        let key = |order: i64| place(CONSUMER, &format!("order:{order}:paid"));
        for (marker, _) in &open.markers {
            let effects = open.entries.iter().filter(|entry| key(entry.order) == *marker).count();
            require!(
                self.log,
                "I16",
                None,
                effects == 1,
                "the marker {marker:?} was committed with {effects} effects"
            );
        }
        for entry in &open.entries {
            let wanted = key(entry.order);
            let marked = open.markers.iter().any(|(marker, _)| *marker == wanted);
            require!(self.log, "I16", None, marked, "order {} has an effect but no marker", entry.order);
            self.check_not_purged(entry.order);
            let before = self.tables.entries.get(&entry.order).map_or(0, Vec::len);
            require!(self.log, "I17", None, before == 0, "order {} was applied twice", entry.order);
        }
        let points: i64 = open.points.iter().map(|(_, points)| points).sum();
        let amounts: i64 = open.entries.iter().map(|entry| entry.amount).sum();
        let whole = open.points.is_empty() || points == amounts;
        require!(self.log, "I16", None, whole, "{points} points were added, but the entries total {amounts}");
        self.check_order(open);
        for (place, entry) in open.entries.iter().enumerate() {
            self.check_turn(entry, &open.entries[..place]);
        }
    }

    /// Checks I46: no fact overtakes one of its stream that was parked or dead-lettered before any consumer received it.
    /// The entries `before` are in the same transaction.
    fn check_turn(&mut self, entry: &Entry, before: &[Entry]) {
        let receipts = self.first_had.iter().filter(|((_, _, order), _)| *order == entry.order);
        let Some(received_at) = receipts.map(|(_, at)| *at).min() else { return };
        let is_ahead = |number: &usize| {
            let fact = &self.facts[*number];
            let settles = |earlier: &Entry| {
                let is_newer = earlier.stream == fact.stream && earlier.version >= fact.version;
                earlier.order == fact.order || self.rule == Rule::ApplyIfNewer && is_newer
            };
            fact.stream == entry.stream
                && fact.order != entry.order
                && !before.iter().any(settles)
                && self.holds_back_since(*number).is_some_and(|since| since < received_at)
        };
        let overtaken = (0..self.facts.len()).find(is_ahead);
        require!(
            self.log,
            "I46",
            overtaken,
            overtaken.is_none(),
            "order {} has overtaken a failed message",
            entry.order
        );
    }

    /// Returns since when a fact must hold back its stream, if it must.
    fn holds_back_since(&self, number: usize) -> Option<Monotonic> {
        let fact = &self.facts[number];
        // A conflict is recorded only after the commit of its batch.
        let has_result =
            self.tables.entries.contains_key(&fact.order) || self.conflicting(fact) || self.stale(fact);
        if self.rule == Rule::Sequential || has_result || fact.undecodable || self.purges.precedes(fact.order)
        {
            return None;
        }

        let id = Some(number.to_string());
        if self.dead(number) {
            let letters = self.tables.dead.iter().filter(|dead| dead.message_id == id);
            return letters.filter_map(|dead| dead.open_since).min().filter(|_| self.rule == Rule::Unguarded);
        }
        self.tables.parked.iter().find(|row| row.message.id == id).map(|row| row.parked_at)
    }

    /// Checks I20: the business table shows versions in the order that the version guard promises.
    fn check_order(&mut self, open: &Open) {
        let mut last = self.streams.clone();
        for entry in &open.entries {
            let before = last.insert(entry.stream, entry.version).unwrap_or(0);
            let fits = match self.rule {
                Rule::Unguarded => true,
                Rule::ApplyIfNewer => entry.version > before,
                Rule::Sequential => entry.version == before + 1,
            };
            require!(
                self.log,
                "I20",
                None,
                fits,
                "version {} of stream {} was applied after version {before}",
                entry.version,
                entry.stream
            );
        }
    }

    /// Checks I18, I19 and I22: a delivery is acknowledged or unparked only after its result is committed.
    pub fn check_gone(&mut self, fact: Option<usize>, how: &str) {
        if self.free {
            return;
        }
        let Some(number) = fact else { return };
        let accounted = self.accounted(number);
        require!(
            self.log,
            "I18",
            fact,
            accounted,
            "{how}, but no result is committed for {:?}",
            self.facts[number]
        );
    }

    /// Returns true if the fact is applied, parked, dead-lettered, recorded as a conflict or stale.
    pub fn accounted(&self, number: usize) -> bool {
        let fact = &self.facts[number];
        let id = number.to_string();
        let mine = |message_id: &Option<String>| message_id.as_deref() == Some(id.as_str());
        self.dead(number)
            || self.tables.parked.iter().any(|row| mine(&row.message.id))
            || (!fact.undecodable && (self.applied(fact) || self.conflicting(fact) || self.stale(fact)))
    }

    /// Returns true if the fact was dead-lettered.
    pub fn dead(&self, number: usize) -> bool {
        let id = number.to_string();
        let recorded = self.tables.dead.iter().any(|dead| dead.message_id.as_deref() == Some(id.as_str()));
        recorded || self.deliveries.dead_letters.contains(&number)
    }

    /// Returns true if the fact was applied, under this or another event id.
    fn applied(&self, fact: &Fact) -> bool {
        let entries = self.tables.entries.get(&fact.order);
        entries.is_some_and(|entries| {
            entries.iter().any(|entry| (entry.user, entry.amount) == (fact.user, fact.amount))
        })
    }

    /// Returns true if the fact's content is recorded as a conflict.
    fn conflicting(&self, fact: &Fact) -> bool {
        self.tables.conflicts.values().any(|conflict| {
            let number = self.fact_of(conflict.message_id.as_deref());
            number.is_some_and(|number| self.facts[number].same_as(fact))
        })
    }

    /// Returns true if a newer version was applied and the version guard skips older ones.
    fn stale(&self, fact: &Fact) -> bool {
        let last = self.streams.get(&fact.stream).copied().unwrap_or(0);
        let skips = match self.rule {
            Rule::Unguarded => false,
            Rule::ApplyIfNewer => true,
            // Every earlier version has a marker, which is checked first, unless it was purged.
            Rule::Sequential => self.purges.purged.contains(&fact.order),
        };
        skips && last >= fact.version
    }

    /// Checks I10: a delivery is dead-lettered only for a valid reason, such as repeated failures.
    pub fn check_dead(&mut self, fact: Option<usize>) {
        if self.free {
            return;
        }
        let Some(number) = fact else { return };
        let fact = &self.facts[number];
        let refused = self.rejected_orders.contains(&fact.order) || self.missed_users.contains(&fact.user);

        // Failures count only if this process applied another delivery after it first saw this one.
        let here = self.processes[self.running.0];
        let had = self.first_had.get(&(self.running.0, here.incarnation, fact.order)).copied();
        let others = here.applied_at.is_some_and(|applied_at| had.is_some_and(|had| had <= applied_at));
        let spent = self.failures.get(&number).is_some_and(|failures| *failures >= self.attempts_max);

        // Use the state recorded at lease time, because parked rows can change during processing.
        let overdue = self.overdue.contains(&(self.running_process(), number));
        let early = self.early.contains(&number) && overdue;
        let old = self.purges.precedes(fact.order);
        let other = fact.undecodable || self.conflicting(fact) || early || old;
        let rejected = self.rejections.first.contains_key(&fact.order);
        let at_fault = ((refused || rejected) && spent && others) || other;

        self.log.met.meet_if(self.purges.purged.contains(&fact.order), Met::PurgedDuplicateHeld);
        if !refused && !other {
            self.check_outage_is_disproved(number);
        }
        require!(
            self.log,
            "I10",
            Some(number),
            at_fault,
            "dead-lettered without a valid reason: {:?}",
            self.facts[number]
        );
    }

    /// Checks that a fact reported as too early really is. Progress only grows, so a later check is valid.
    pub fn check_early(&mut self, number: usize, expected: i64, version: i64) {
        let fact = &self.facts[number];
        let last = self.streams.get(&fact.stream).copied().unwrap_or(0);
        let early = self.rule == Rule::Sequential && fact.version == version && version > expected;
        require!(
            self.log,
            "I20",
            Some(number),
            early && expected <= last + 1,
            "version {version} was reported as too early (expected {expected}), but {last} is applied"
        );
        self.early.push(number);
    }

    /// Records that the reply to a COMMIT was lost, and whether the COMMIT was applied.
    pub fn lost_commit(&mut self, number: usize, applied: bool) {
        let orders: Vec<i64> =
            self.tables.transaction(number).entries.iter().map(|entry| entry.order).collect();
        self.unknown_commits.extend(orders.into_iter().map(|order| (order, applied)));
    }

    /// Applies a COMMIT after its client has stopped waiting for the reply.
    pub fn commit_late(&mut self, number: usize, serial: u64) {
        if self.serials[number] != serial {
            return;
        }
        if self.tables.transaction(number).broken.is_some() {
            self.discard(number);
        } else {
            self.log.met.meet(Met::CommitAppliedLate);
            self.apply(number);
        }
    }

    /// Rolls back a transaction once the server detects that its client has disconnected.
    pub fn notice(&mut self, number: usize, serial: u64) {
        if self.serials[number] == serial {
            self.discard(number);
        }
    }

    /// Returns true if no work is left in the queue or the database.
    pub fn drained(&self) -> bool {
        self.deliveries.is_empty() && self.tables.parked.is_empty() && self.tables.open_transactions() == 0
    }

    /// Checks I24: at the end, every fact that arrived has a committed result.
    pub fn check_at_the_end(&mut self) {
        for number in 0..self.facts.len() {
            if self.deliveries.arrived(number) && !self.accounted(number) {
                let what = format!("no result is committed for {:?}", self.facts[number]);
                self.log.violate("I24", Some(number), what);
            }
        }
        for (order, entries) in &self.tables.entries {
            let marker = place(CONSUMER, &format!("order:{order}:paid"));
            let marked = self.tables.markers.contains_key(&marker) || self.purges.purged.contains(order);
            if entries.len() != 1 || !marked {
                let what = format!("order {order} has {} effects", entries.len());
                self.log.violate("I17", None, what);
            }
        }
        if self.tables.entries.len() != self.tables.markers.len() + self.purges.purged.len() {
            self.log.violate("I16", None, "the numbers of markers and effects differ".into());
        }
    }

    /// Reports an L9 violation that lists the work left long after the faults stopped.
    pub fn check_liveness(&mut self, since: Monotonic) {
        let waited = self.log.now.since(since);
        let what = format!(
            "not drained {waited:?} after the faults stopped: {:?}, parked: {}, open transactions: {}",
            self.deliveries,
            self.tables.parked.len(),
            self.tables.open_transactions()
        );
        self.log.violate("L9", None, what);
    }
}
