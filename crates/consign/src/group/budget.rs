//! Limits the bytes of events that the relays of one process hold together.
//!
//! Each relay has an [`Account`] in the shared [`Budget`]. It reserves bytes before a claim, and afterwards records
//! how many it really holds. The relays that hold events get equal shares of three quarters of the bound.
//!
//! No claim waits for another relay's bytes, because that relay's destination or database may hang. Instead, the
//! last quarter is set aside, so that a relay that holds nothing can always claim a small batch.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug, Default)]
pub(super) struct Budget(Mutex<BudgetTotals>);

#[derive(Debug, Default)]
struct BudgetTotals {
    /// The limit for all relays together, if there is one.
    bound: Option<usize>,
    accounts: usize,
    /// The number of accounts with any bytes.
    busy_accounts: usize,
    bytes: usize,
}

impl Budget {
    pub(super) fn set_bound(&self, bound: Option<usize>) {
        self.totals().bound = bound;
    }

    fn totals(&self) -> MutexGuard<'_, BudgetTotals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The bytes of one relay, as of its last claim. Until its next claim, the relay can only hold fewer.
#[derive(Debug)]
pub(super) struct Account {
    budget: Arc<Budget>,
    usage: Mutex<AccountUsage>,
}

#[derive(Clone, Copy, Debug, Default)]
struct AccountUsage {
    bytes: usize,
    /// Whether the last claim left due events behind.
    has_backlog: bool,
}

impl AccountUsage {
    fn set(&mut self, bytes: usize, totals: &mut BudgetTotals) {
        totals.bytes = totals.bytes - self.bytes + bytes;
        totals.busy_accounts = totals.busy_accounts - usize::from(self.bytes > 0) + usize::from(bytes > 0);
        self.bytes = bytes;
    }
}

impl Account {
    pub(super) fn new(budget: &Arc<Budget>) -> Self {
        budget.totals().accounts += 1;
        Self { budget: Arc::clone(budget), usage: Mutex::default() }
    }

    /// Returns how many of the `wanted` bytes a relay that holds `held` may claim, and counts them as held. Returns
    /// `None` if it must first publish some of its events.
    pub(super) fn reserve(&self, held: usize, wanted: usize) -> Option<usize> {
        let mut usage = self.usage();
        let mut totals = self.budget.totals();
        usage.set(held, &mut totals);
        let Some(bound) = totals.bound else { return Some(wanted) };
        let set_aside = bound / 4;
        // This relay's part of the bytes that are set aside. It is also the smallest grant.
        let small_batch = (set_aside / totals.accounts).clamp(1, wanted.max(1));
        let shared_bytes = bound - set_aside;
        // A relay that holds nothing is not counted as busy yet, but is about to be.
        let share = shared_bytes / (totals.busy_accounts + usize::from(held == 0));
        // Stay within both this relay's share and the shared bytes that are still free.
        let available = share.saturating_sub(held).min(shared_bytes.saturating_sub(totals.bytes));
        // Most claims of an outbox without a backlog find nothing, and must not keep bytes from the others.
        let granted = if usage.has_backlog { available.min(wanted) } else { available.min(small_batch) };
        let granted = if held == 0 { granted.max(small_batch) } else { granted };
        (granted >= small_batch).then(|| {
            usage.set(held + granted, &mut totals);
            granted
        })
    }

    /// Records what the relay holds after a claim.
    pub(super) fn record(&self, held: usize, has_backlog: bool) {
        let mut usage = self.usage();
        usage.set(held, &mut self.budget.totals());
        usage.has_backlog = has_backlog;
    }

    fn usage(&self) -> MutexGuard<'_, AccountUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.record(0, false);
        self.budget.totals().accounts -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUND: usize = 64_000;
    const BATCH: usize = 4000;

    fn accounts(count: usize) -> Vec<Account> {
        let budget = Arc::new(Budget::default());
        budget.set_bound(Some(BOUND));
        (0..count).map(|_| Account::new(&budget)).collect()
    }

    /// Claims from a backlog without publishing anything, and returns what the relay then holds.
    fn fill(account: &Account) -> usize {
        let mut held = 0;
        while let Some(granted) = account.reserve(held, BATCH) {
            held += granted;
            account.record(held, true);
        }
        held
    }

    #[test]
    fn relays_that_never_publish_stay_within_the_bound_and_starve_no_other() {
        let held: Vec<usize> = accounts(50).iter().map(fill).collect();

        assert!(held.iter().sum::<usize>() <= BOUND, "{held:?}");
        assert!(held.iter().all(|held| *held > 0), "{held:?}");
    }

    #[test]
    fn one_backlog_among_idle_outboxes_gets_whole_batches() {
        let accounts = accounts(200);
        accounts[0].record(100, true);

        assert_eq!(accounts[0].reserve(100, BATCH), Some(BATCH));
    }

    #[test]
    fn a_relay_above_its_share_claims_nothing_until_it_has_published() {
        let accounts = accounts(8);
        let held = fill(&accounts[0]);
        fill(&accounts[1]);

        assert_eq!(accounts[0].reserve(held * 2 / 3, BATCH), None);
        assert_eq!(accounts[0].reserve(held / 4, BATCH), Some(BATCH));
    }

    #[test]
    fn the_bytes_of_a_relay_that_has_stopped_are_free_again() {
        let mut accounts = accounts(8);
        let alone = fill(&accounts[7]);

        accounts.pop();

        assert!(fill(&accounts[0]) + BATCH > alone);
    }
}
