//! Decides whether a retry of a source table's row is still wanted, and which content it publishes.
//!
//! If a table keeps its rows, a failed row stays pending, and the retry table gets a *copy* of it. An *entry* links
//! the two (`follow.rs`). The application may edit, cancel or delete the row meanwhile, so the store passes each
//! claim from the retry table to [`SourceLeader::review_retries`], which compares the copy with its row:
//!
//! | The row is | The claim |
//! |---|---|
//! | pending and due | publishes the row's current content. A stale message would have the same id, so a consumer would drop the correction as a duplicate |
//! | scheduled for later, or unreadable | is postponed |
//! | no longer pending | is withdrawn, and the copy is deleted |
//! | in another aggregate or behind an unsent row, in ordered mode | is withdrawn too, so that the leader reads the row in its place |
//! | gone | becomes a dead letter |
//!
//! An operator's replay or requeue is published whatever has become of the row. So is an in-doubt HTTP call, which
//! must be resolved.
//!
//! An edit changes only the claim in memory. The leader remembers which content it has published, so that the settled
//! copy updates the row. If the leader crashes before that, the next one publishes the row once more.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, EventId};
use crate::failure::FailureReason;
use crate::lease::Claim;
use crate::ports::{Claimed, StoreError};
use crate::relay::{DeadHead, Order};
use crate::settle::{Settled, Settlement, Transition};
use crate::time::Monotonic;

use super::SourceLeader;
use super::blocked::{AggregateName, aggregate_name};
use crate::safeguard::Safeguard;

/// The longest delay of a copy whose row may change again at any time.
const RECHECK_DELAY: Duration = Duration::from_secs(10);
/// The delay of the claims whose rows could not be looked up.
const LOOKUP_DELAY: Duration = Duration::from_secs(1);
const GONE: &str = "its row was deleted from the source table before the event was sent: requeue the event to send it \
    anyway, or discard it";

/// Why an event is in the retry table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyOrigin {
    /// A leader has copied the row.
    Leader,
    /// The same, and an HTTP call for it is in doubt.
    InDoubt,
    /// An operator has replayed the event.
    Replay,
    /// An operator has requeued the dead letter, and this is its first claim since.
    Requeue,
}

/// The state of a copy's row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowState {
    /// Pending and due.
    Due,
    /// Pending, and due after this time.
    Scheduled(Duration),
    /// Marked as failed.
    Failed,
    /// Sent, or in any other state.
    NotPending,
    /// Deleted.
    Gone,
}

/// What the store has found out about a claimed copy.
#[derive(Debug)]
pub struct CopyFacts {
    /// Why the copy exists.
    pub origin: CopyOrigin,
    /// The state of its row.
    pub row: RowState,
    /// If the row is pending or failed and its content differs from the copy's: its checksum, and its event or why that
    /// cannot be read.
    pub edit: Option<(i64, Result<Event, String>)>,
    /// In ordered mode: the id of the pending row that directly precedes it in its aggregate. The row of a dead letter
    /// does not count.
    pub predecessor: Option<EventId>,
}

/// The result of a claim from the retry table. The store applies the parts in the order of the fields, and calls
/// [`Self::record_decided`] after the first.
#[derive(Debug, Default)]
pub struct Review {
    /// Results that the store settles itself.
    pub decided: Vec<Settlement>,
    /// The copies to delete if they are NEW.
    pub withdrawn: Vec<EventId>,
    /// The copies that no longer stand for a row. Their entries are deleted, which makes them ordinary events.
    pub detached: Vec<EventId>,
    /// What the engine gets.
    pub claimed: Claimed,
}

impl Review {
    /// Records the answers to the settle of `decided`, or `None` if it has failed.
    pub fn record_decided(&mut self, answers: Option<Vec<Settled>>) {
        let decided = std::mem::take(&mut self.decided);
        let Some(answers) = answers else {
            // Leave the settle to the engine, which writes whatever is in `to_settle`, and retries until that
            // succeeds.
            self.claimed.to_settle.extend(decided);
            self.withdrawn.clear();
            return self.detached.clear();
        };
        // If a settle was fenced, a sweep has made the copy NEW again. Keep its entry, or the next claim would
        // publish the copy although its row is gone.
        let fenced = decided.iter().zip(answers).filter(|(_, answer)| *answer == Settled::Fenced);
        let fenced: HashSet<&EventId> = fenced.map(|(settlement, _)| settlement.id()).collect();
        self.detached.retain(|id| !fenced.contains(id));
    }
}

/// A later content of a row, which the engine has published in place of its copy's content.
#[derive(Clone, Copy, Debug)]
pub(super) struct SettledEdit {
    pub(super) checksum: i64,
    /// Whether the destination has confirmed this content.
    pub(super) is_confirmed: bool,
}

/// A claim from the retry table that the engine holds.
#[derive(Debug)]
struct HeldCopy {
    token: u128,
    /// The aggregate that the copy blocks, in ordered mode.
    aggregate: Option<AggregateName>,
    /// The checksum of the row's current content, if the claim has that instead of the copy's.
    checksum: Option<i64>,
}

/// What the leader remembers about claimed copies. The checksum of an edited row moves through these fields in their
/// order: at the claim, when the settle begins, and when it ends.
#[derive(Debug, Default)]
pub(super) struct ClaimedCopies {
    held: HashMap<EventId, HeldCopy>,
    /// The edits whose settle is in progress.
    settling: HashMap<EventId, SettledEdit>,
    /// The confirmed contents of finished settles, with the time. The update of their rows may have failed.
    confirmed_edits: HashMap<EventId, (i64, Monotonic)>,
}

impl ClaimedCopies {
    fn held_copy(&self, settlement: &Settlement) -> Option<&HeldCopy> {
        self.held.get(settlement.id()).filter(|held| held.token == settlement.token().bits())
    }

    pub(super) fn begin_settle(&mut self, settlement: &Settlement) {
        if !self.confirmed_edits.is_empty() {
            self.confirmed_edits.remove(settlement.id());
        }
        if let Some(checksum) = self.held_copy(settlement).and_then(|held| held.checksum) {
            let is_confirmed = matches!(settlement.to(), Transition::Sent(_));
            self.settling.insert(settlement.id().clone(), SettledEdit { checksum, is_confirmed });
        }
    }

    /// Forgets a claim. Returns its aggregate if the copy may no longer block it.
    pub(super) fn finish_settle(&mut self, now: Monotonic, settlement: &Settlement) -> Option<AggregateName> {
        if !self.settling.is_empty()
            && let Some((id, SettledEdit { checksum, is_confirmed: true })) =
                self.settling.remove_entry(settlement.id())
        {
            self.confirmed_edits.insert(id, (checksum, now));
        }
        self.held_copy(settlement)?;
        let is_final = matches!(settlement.to(), Transition::Sent(_) | Transition::Dead { .. });
        self.held.remove(settlement.id())?.aggregate.filter(|_| is_final)
    }

    /// Returns the edit with which a copy is being settled, or was settled recently.
    pub(super) fn settled_edit(&self, id: &EventId) -> Option<SettledEdit> {
        self.settling.get(id).copied().or_else(|| {
            let &(checksum, _) = self.confirmed_edits.get(id)?;
            Some(SettledEdit { checksum, is_confirmed: true })
        })
    }

    /// Records that the rows of all copies which were settled before `began` are up to date.
    pub(super) fn all_followed(&mut self, began: Monotonic) {
        self.confirmed_edits.retain(|_, (_, settled_at)| *settled_at >= began);
    }
}

enum CopyDecision {
    Publish,
    /// Publish the copy, now and at its retries, without looking at the row.
    Detach,
    Postpone(Duration, String),
    /// Delete the copy. If its row is pending, the leader reads it again.
    Withdraw,
    DeadLetter,
}

/// Returns whether the copy's place in the retry table is not that of its row. `aggregate` is that of the copy, and
/// `published` has the events ahead of it in this claim.
fn is_out_of_place(
    facts: &CopyFacts,
    aggregate: Option<&AggregateName>,
    published: &HashSet<EventId>,
) -> bool {
    let edited = facts.edit.as_ref().and_then(|(_, event)| event.as_ref().ok());
    edited.is_some_and(|event| aggregate_name(event).as_ref() != aggregate)
        || facts.predecessor.as_ref().is_some_and(|earlier| !published.contains(earlier))
}

/// Applies the table at the top of this file.
fn judge(facts: &CopyFacts, is_out_of_place: bool) -> CopyDecision {
    if let (RowState::Due, CopyOrigin::Leader, Some((_, Err(reason)))) =
        (facts.row, facts.origin, &facts.edit)
    {
        return CopyDecision::Postpone(
            RECHECK_DELAY,
            format!("its row in the source table cannot be read: {reason}"),
        );
    }
    match (facts.origin, facts.row) {
        _ if Safeguard::RowBeforeRetry.is_disabled_by_test() => CopyDecision::Publish,
        (_, RowState::Gone) if Safeguard::VanishedRow.is_disabled_by_test() => CopyDecision::Withdraw,
        (CopyOrigin::Leader, RowState::Due | RowState::Scheduled(_)) if is_out_of_place => {
            CopyDecision::Withdraw
        }
        (CopyOrigin::Replay | CopyOrigin::InDoubt, _)
        | (CopyOrigin::Requeue, RowState::Due | RowState::Scheduled(_) | RowState::Failed)
        | (CopyOrigin::Leader, RowState::Due) => CopyDecision::Publish,
        (CopyOrigin::Requeue, RowState::NotPending | RowState::Gone) => CopyDecision::Detach,
        (CopyOrigin::Leader, RowState::Scheduled(wait)) => {
            CopyDecision::Postpone(wait.min(RECHECK_DELAY), "its row in the source table is not due".into())
        }
        // A requeued copy has the origin `Leader` again after its first claim. If its row was edited, the requeue
        // could not make the row pending, so `Failed` does not mean that the retry is unwanted.
        (CopyOrigin::Leader, RowState::Failed) if facts.edit.is_some() => CopyDecision::Publish,
        (CopyOrigin::Leader, RowState::Failed | RowState::NotPending) => CopyDecision::Withdraw,
        (CopyOrigin::Leader, RowState::Gone) => CopyDecision::DeadLetter,
    }
}

impl SourceLeader {
    /// Decides what becomes of each event that was claimed from the retry table. `found` has the facts about those
    /// that are copies, or the error of their lookup.
    pub fn review_retries(
        &mut self,
        now: Monotonic,
        mut claimed: Claimed,
        found: Result<HashMap<EventId, CopyFacts>, StoreError>,
    ) -> Review {
        self.turns.end_retry_turn(now, self.order, &mut claimed);
        let claims = std::mem::take(&mut claimed.claims);
        let mut review = Review { claimed, ..Review::default() };

        // The engine settles whatever is in `claimed.to_settle` without publishing it, so postponed claims go there.
        let mut found = match found {
            Ok(found) => found,
            Err(error) => {
                let why = format!("its row in the source table cannot be looked up: {error}");
                review
                    .claimed
                    .to_settle
                    .extend(claims.into_iter().map(|claim| claim.release(LOOKUP_DELAY, &*why)));
                return review;
            }
        };

        // In ordered mode, the later claims of these aggregates must wait too.
        let mut stopped_aggregates = HashSet::new();
        let mut published = HashSet::new();
        for claim in claims {
            let id = claim.event().id.clone();
            let aggregate = aggregate_name(claim.event()).filter(|_| self.is_ordered());
            if aggregate.as_ref().is_some_and(|aggregate| stopped_aggregates.contains(aggregate)) {
                review.claimed.to_settle.push(claim.release(LOOKUP_DELAY, FailureReason::BehindEarlierEvent));
                continue;
            }

            let facts = found.remove(&id);
            let is_misplaced = |facts| is_out_of_place(facts, aggregate.as_ref(), &published);
            let is_out_of_place = self.is_ordered() && facts.as_ref().is_some_and(is_misplaced);
            let verdict = facts.as_ref().map_or(CopyDecision::Publish, |facts| judge(facts, is_out_of_place));

            match verdict {
                CopyDecision::Publish | CopyDecision::Detach => {
                    published.extend(aggregate.is_some().then(|| id.clone()));
                    review.detached.extend(matches!(verdict, CopyDecision::Detach).then_some(id));
                    let claim = self.hold_copy(claim, aggregate, facts.and_then(|facts| facts.edit));
                    review.claimed.claims.push(claim);
                }
                CopyDecision::Postpone(delay, why) => {
                    review.claimed.to_settle.push(claim.release(delay, why));
                    stopped_aggregates.extend(aggregate);
                }
                CopyDecision::Withdraw => {
                    let why = "its row in the source table is not pending, or has to wait for an earlier row";
                    review.decided.push(claim.release(RECHECK_DELAY, why));
                    review.withdrawn.push(id);
                    if let (Some(term), Some(name)) = (&mut self.term, &aggregate) {
                        term.aggregates.copy_finished(name);
                    }
                    // The row will be read again, and an attempt for its copy may have reached the broker.
                    if is_out_of_place && let Some(term) = &mut self.term {
                        term.duplicates.include_all_rows();
                    }
                    // Run `follow.rs` now, which deletes the entry of a deleted copy, so that the row can be read.
                    self.next_follow = now;
                }
                CopyDecision::DeadLetter => {
                    review.decided.push(claim.dead(GONE));
                    review.detached.push(id);
                    let blocks = self.order == Order::PerAggregate { dead: DeadHead::Block };
                    stopped_aggregates.extend(aggregate.filter(|_| blocks));
                }
            }
        }

        // These claims do not reach the engine. Count them as progress, so that it does not pause in a backlog.
        review.claimed.other_steps += review.decided.len();
        review
    }

    /// Remembers that the engine holds a claim of the retry table, and gives it the current content of its row.
    fn hold_copy(
        &mut self,
        mut claim: Claim,
        aggregate: Option<AggregateName>,
        edit: Option<(i64, Result<Event, String>)>,
    ) -> Claim {
        let mut checksum = None;
        if let Some((current, Ok(mut event))) =
            edit.filter(|_| !Safeguard::CurrentContent.is_disabled_by_test())
        {
            // In ordered mode, the claim has its place among the events of the copy's aggregate. If the row now has
            // another aggregate, it stays pending, and is published again in its place there.
            if self.is_ordered() && aggregate_name(&event) != aggregate {
                event.aggregate = claim.event().aggregate.clone();
            } else {
                checksum = Some(current);
            }

            // The old message may have reached the broker.
            event.mark_repeat();
            let publication = claim.event().publication().map(str::to_owned);
            claim.event = Arc::new(event);
            claim = claim.with_publication(publication);
        }

        if aggregate.is_some() || checksum.is_some() {
            let held = HeldCopy { token: claim.lease.token.bits(), aggregate, checksum };
            self.copies.held.insert(claim.event().id.clone(), held);
        }
        claim
    }
}
