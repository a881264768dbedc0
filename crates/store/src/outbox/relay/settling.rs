//! Groups settlements into as few statements as possible, in a fixed order.
//!
//! A *settlement* is the result of one publish. An [`Order`] is the instruction to write that result to its row, and
//! has nothing to do with the order of events.

use crate::table::numbers::micros;
use std::collections::{BTreeMap, BTreeSet};

use consign_core::settle::{SettleBatch, Settlement, SweepRequest, Transition, Trial};

/// A larger group is worth a statement of its own, which is cheaper for each row.
const GROUP_ROWS_MAX: usize = 16;

/// The update that a settlement makes. One statement settles all rows with the same update and lease token.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// Mark the row SENT.
    Sent,
    /// Make the row NEW and due after the delay. The attempt counts.
    Retry {
        delay_micros: i64,
        /// The text for `last_error`.
        why: String,
    },
    /// Make the row NEW and due after the delay. The attempt does not count.
    Release {
        /// Whether a publish was attempted.
        trial: Trial,
        delay_micros: i64,
        /// The text for `last_error`.
        why: String,
    },
    /// Mark the row DEAD.
    Dead {
        /// The text for `last_error`.
        reason: String,
        /// Whether the later events of its aggregate may pass it.
        unblocks: bool,
    },
}

/// The target state of a settlement, used to recognise one that was already applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Destined {
    pub status: &'static str,
    /// The value of `last_outcome`.
    pub outcome: &'static str,
}

/// An owned copy of a settlement, which can be moved into the transaction's task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The event id.
    pub id: String,
    /// The lease token that the row must have, in its stored form.
    pub token: String,
    /// The update to make.
    pub change: Change,
    /// The row's state after the update.
    pub destined: Destined,
}

/// Some or all of the settlements of a [`SettleBatch`].
pub(crate) struct BatchSelection<'b> {
    pub(crate) settlements: Vec<&'b Settlement>,
    /// Whether an earlier try to write this batch may have committed.
    pub(crate) repeat: bool,
}

impl<'b> From<&'b SettleBatch> for BatchSelection<'b> {
    fn from(batch: &'b SettleBatch) -> Self {
        Self { settlements: batch.settlements.iter().collect(), repeat: batch.repeat }
    }
}

impl BatchSelection<'_> {
    pub(crate) fn orders(&self) -> Vec<Order> {
        let mut orders = Vec::with_capacity(self.settlements.len());
        for of_claim in self.settlements.chunk_by(|one, next| one.token() == next.token()) {
            let token = of_claim[0].token().to_hex();
            orders.extend(of_claim.iter().map(|settlement| Order {
                id: settlement.id().as_str().into(),
                token: token.clone(),
                change: change(settlement),
                destined: target_status(settlement.to()),
            }));
        }
        orders
    }
}

/// Sorted, distinct event ids, grouped by lease token and update. One statement settles each group.
pub type Groups<'a> = BTreeMap<(&'a str, &'a Change), BTreeSet<&'a str>>;

/// Groups settlements by the statement that applies them.
pub fn groups<'a>(orders: impl IntoIterator<Item = &'a Order>) -> Groups<'a> {
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for order in orders {
        groups.entry((order.token.as_str(), &order.change)).or_default().push(&order.id);
    }
    // Building a set at once is cheaper than inserting each id.
    groups.into_iter().map(|(statement, ids)| (statement, ids.into_iter().collect())).collect()
}

/// Untried rows that one statement releases, each with its own delay.
pub(crate) struct Postponement<'a> {
    pub(crate) token: &'a str,
    /// The text for `last_error`.
    pub(crate) why: &'a str,
    /// Each row's id and its delay in microseconds, sorted by id.
    pub(crate) rows: Vec<(&'a str, i64)>,
}

/// Removes the small groups of untried rows that differ only in their delay, and returns them merged. A slow endpoint's
/// backlog has hundreds of such groups. Rounding the delays instead would reorder its events or leave the endpoint idle.
pub(crate) fn take_postponements<'a>(groups: &mut Groups<'a>) -> Vec<Postponement<'a>> {
    let mut alike = BTreeMap::<(&str, &str), Vec<(&Change, i64)>>::new();
    for (&(token, change), ids) in &*groups {
        if let Change::Release { trial: Trial::Untried, delay_micros, why } = change
            && ids.len() <= GROUP_ROWS_MAX
        {
            alike.entry((token, why)).or_default().push((change, *delay_micros));
        }
    }
    alike.retain(|_, changes| changes.len() > 1);

    let mut postponements = Vec::with_capacity(alike.len());
    for ((token, why), changes) in alike {
        let mut rows = Vec::new();
        for (change, delay) in changes {
            let ids = groups.remove(&(token, change)).unwrap_or_default();
            rows.extend(ids.into_iter().map(|id| (id, delay)));
        }
        rows.sort_unstable();
        postponements.push(Postponement { token, why, rows });
    }
    postponements
}

/// Removes the small groups of rows that become SENT, if there are several, and returns their lease tokens and ids.
pub(crate) fn take_sent_of_small_claims<'a>(groups: &mut Groups<'a>) -> Vec<(&'a str, Vec<&'a str>)> {
    let is_small =
        |change: &Change, ids: &BTreeSet<&str>| *change == Change::Sent && ids.len() <= GROUP_ROWS_MAX;
    if groups.iter().filter(|((_, change), ids)| is_small(change, ids)).count() < 2 {
        return Vec::new();
    }
    let small = groups.extract_if(.., |(_, change), ids| is_small(change, ids));
    small.map(|((token, _), ids)| (token, ids.into_iter().collect())).collect()
}

fn target_status(to: &Transition) -> Destined {
    Destined { status: to.status(), outcome: to.word() }
}

/// A claimed row whose lease has expired.
#[derive(Clone, Copy, Debug)]
pub struct Expired {
    /// `attempts`, including the expired claim.
    pub attempts: i64,
    /// Time since the row was created; `None` if it has no timestamp.
    pub age_micros: Option<i64>,
    /// Whether the two claims before this one expired too, so that the row was published as a suspected poison message.
    pub was_suspect: bool,
}

impl Expired {
    /// Returns whether the sweep marks the row DEAD. Only a suspect is given up: a crash expires all
    /// rows of a relay, including those that exceeded their attempts only because their whole route is
    /// failing.
    pub fn is_given_up(&self, request: SweepRequest) -> bool {
        let old = self.age_micros.unwrap_or(0) >= micros(request.min_age_before_dead);
        self.attempts >= i64::from(request.attempts_max) && old && self.was_suspect
    }
}

fn change(settlement: &Settlement) -> Change {
    match settlement.to() {
        Transition::Sent(_) => Change::Sent,
        Transition::Retry { delay, why } => Change::Retry { delay_micros: micros(*delay), why: why.clone() },
        Transition::Release { delay, why } => {
            Change::Release { trial: settlement.trial(), delay_micros: micros(*delay), why: why.clone() }
        }
        Transition::Dead { reason } => {
            Change::Dead { reason: reason.clone(), unblocks: settlement.unblocks() }
        }
    }
}
