//! Plans the writes that record the engine's results for a source table.
//!
//! The store calls [`SourceLeader::begin_settle`], runs each [`Write`] of the [`Settling`], lets the retry table
//! settle the remaining results, and then calls [`SourceLeader::finish_settle`].
//!
//! - A sent row is marked or deleted, or named in a *receipt*, a list of rows to delete later (`leftovers.rs`).
//! - A row that the engine *returns* unsent needs no write. It stays pending, and is read again (`returned.rs`).
//! - Any other row goes to the retry table as a claimed event. Retries, dead letters and the responses of HTTP calls
//!   therefore have one implementation.
//!
//! Reading a row leaves no trace in the table. Only the `term`, the leader's memory under its current lease, knows
//! which rows the engine *holds*. In a table that keeps its rows, an event in the retry table is a *copy* of its row.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use crate::settle::{SettleBatch, Settled, Settlement, Transition};
use crate::time::Monotonic;

use super::SourceLeader;
use super::leftovers::Receipts;
use super::pass::PassPhase;
use super::row::RowKey;

/// The state in which rows arrive in the retry table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// Claimed with this lease token, so that the retry table can settle them. A settle uses only this variant.
    Claim(u128),
    /// As if a sweep had recovered them from a crashed relay. For rows that may have crashed earlier leaders.
    Inherit,
    /// As new events, in their order. No row overtakes one of its aggregate.
    Enqueue,
}

/// What a [`Write`] does with its rows, provided that they are unchanged and the leader lease is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Mark them as sent, or delete them.
    Finish,
    /// Name them in a receipt. The store may finish them instead.
    Receipt,
    /// Copy or move them to the retry table.
    Transfer(Transfer),
}

/// One write to rows of the source table. It is safe to repeat.
#[derive(Debug)]
pub struct Write {
    /// What to do.
    pub action: Action,
    /// The rows, in the order of the batch.
    pub rows: Vec<RowKey>,
    /// Whether an earlier try or an earlier leader may have written some of the rows.
    pub is_repeated: bool,
    /// The index of each row in the batch.
    batch_indexes: Vec<usize>,
}

impl Write {
    const fn new(action: Action) -> Self {
        Self { action, rows: Vec::new(), is_repeated: false, batch_indexes: Vec::new() }
    }
}

/// The result of a [`Write`].
#[derive(Debug)]
pub enum Written {
    /// The write is done, except for the rows with these ids, which the leader will read again: those that are skipped,
    /// and sent rows that are pending with a new content.
    Except(Vec<Arc<str>>),
    /// The leader lease has ended.
    LeaseLost,
}

/// A settle in progress.
#[derive(Debug)]
pub struct Settling {
    writes: VecDeque<Write>,
    /// One answer for each settlement of the batch. `None` means that the retry table gives the answer.
    answers: Vec<Option<Settled>>,
    /// The answer for a row that stays pending. In ordered mode that is `Fenced`, so that the engine does not publish
    /// the later events of its aggregate.
    if_still_pending: Settled,
}

impl Settling {
    /// Returns the next write, whose result goes to [`Self::record`].
    pub fn next_write(&mut self) -> Option<Write> {
        self.writes.pop_front()
    }

    /// Records the result of a write.
    pub fn record(&mut self, write: &Write, written: &Written) {
        let Written::Except(still_pending) = written else {
            // The retry table does not have the remaining rows, and so fences them.
            return self.writes.clear();
        };
        let still_pending: HashSet<&Arc<str>> = still_pending.iter().collect();
        for (index, row) in write.batch_indexes.iter().zip(&write.rows) {
            self.answers[*index] = match write.action {
                _ if still_pending.contains(&row.id) => Some(self.if_still_pending),
                Action::Finish | Action::Receipt => Some(Settled::Applied),
                Action::Transfer(_) => None,
            };
        }
    }

    /// Returns the settlements that the retry table has to apply after the writes.
    pub fn for_retry_table<'b>(&self, batch: &'b SettleBatch) -> Vec<&'b Settlement> {
        let open = batch.settlements.iter().zip(&self.answers).filter(|(_, answer)| answer.is_none());
        open.map(|(settlement, _)| settlement).collect()
    }
}

impl SourceLeader {
    /// Plans the settle of a batch. `lease_token` is that of the leader lease, if it is still valid.
    pub fn begin_settle(&mut self, batch: &SettleBatch, lease_token: Option<u128>) -> Settling {
        let is_ordered = self.is_ordered();
        let mut settling = Settling {
            writes: VecDeque::new(),
            answers: batch
                .settlements
                .iter()
                .map(|one| one.is_returned.then_some(Settled::Applied))
                .collect(),
            if_still_pending: if is_ordered { Settled::Fenced } else { Settled::Applied },
        };

        batch.settlements.iter().for_each(|settlement| self.copies.begin_settle(settlement));
        let Some(term) = self.term.as_mut().filter(|term| Some(term.lease_token) == lease_token) else {
            // This relay is no longer the leader, so it plans no write to the source table.
            return settling;
        };

        let mut sent = Write::new(Action::Finish);
        // A row in a receipt still looks pending, so it must lie behind the cursor of the current scan (`pass.rs`). A
        // row of an earlier pass may lie ahead of the cursor, where it would be read again.
        let mut may_write_receipt =
            self.table.takes_receipts && !is_ordered && term.pass.phase == PassPhase::InBacklog;
        for (index, one) in batch.settlements.iter().enumerate().filter(|(_, one)| !one.is_returned) {
            let held =
                term.held.get_mut(one.id().as_str()).filter(|held| held.claim_token == one.token().bits());
            // The event was claimed from the retry table, or its claim has expired. The retry table answers for it.
            let Some(held) = held else { continue };

            // Even a sent row is transferred if the retry table must record an HTTP provider's answer (`ending`), or
            // has a dead letter that this row replaces.
            let is_sent = matches!(one.to(), Transition::Sent(_));
            let write = if is_sent && one.ending().is_none() && !held.key.has_dead_copy {
                may_write_receipt &= held.pass == term.pass.number;
                &mut sent
            } else {
                transfer_of(&mut settling.writes, held.claim_token)
            };
            write.is_repeated |= held.is_possible_duplicate || held.is_settling;
            held.is_settling = true;
            write.rows.push(held.key.clone());
            write.batch_indexes.push(index);
        }

        // An earlier try of this settle may have failed.
        term.receipts.end_write();
        if !sent.rows.is_empty() {
            if may_write_receipt {
                sent.action = Action::Receipt;
                term.receipts = Receipts::BeingWritten;
            }
            settling.writes.push_front(sent);
        }
        settling
    }

    /// Ends a settle, and returns the engine's answers. `retried` has those of the retry table. Before this call, the
    /// store has tried to bring the source rows of the settled copies up to date.
    pub fn finish_settle(
        &mut self,
        now: Monotonic,
        batch: &SettleBatch,
        settling: Settling,
        retried: Vec<Settled>,
    ) -> Vec<Settled> {
        if !retried.is_empty() {
            self.turns.expect_retries();
        }
        for settlement in &batch.settlements {
            let finished = self.copies.finish_settle(now, settlement);
            let Some(term) = &mut self.term else { continue };
            term.receipts.end_write();
            if let Some(aggregate) = finished {
                term.aggregates.copy_finished(&aggregate);
            }
            term.settle(now, settlement);
        }
        let mut retried = retried.into_iter();
        settling.answers.into_iter().filter_map(|answer| answer.or_else(|| retried.next())).collect()
    }
}

/// Returns the write that passes the rows of one claim to the retry table.
fn transfer_of(writes: &mut VecDeque<Write>, token: u128) -> &mut Write {
    let action = Action::Transfer(Transfer::Claim(token));
    let index = writes.iter().position(|write| write.action == action).unwrap_or_else(|| {
        writes.push_back(Write::new(action));
        writes.len() - 1
    });
    &mut writes[index]
}
