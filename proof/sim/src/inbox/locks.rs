//! Locks on rows and on unique keys that are not yet committed, with deadlock detection.

use std::task::Waker;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockKey {
    /// An entry in the marker table's unique index.
    Marker(String),
    /// An entry in the progress table's unique index.
    Progress(String),
    Account(i64),
}

/// The result of a lock request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockResult {
    Granted,
    /// The given transaction holds the lock.
    Busy(usize),
    /// Waiting would cause a deadlock with the given transaction.
    Deadlock(usize),
}

#[derive(Debug)]
pub struct Waiter {
    pub transaction: usize,
    key: LockKey,
    /// The await to resume when the lock is released.
    pub ticket: u64,
    /// The waker to use when a real executor polls the transaction, as in the conformance suite.
    pub waker: Option<Waker>,
}

#[derive(Debug, Default)]
pub struct Locks {
    held: Vec<(LockKey, usize)>,
    waiters: Vec<Waiter>,
}

impl Locks {
    /// Requests a lock. A transaction that already holds the lock gets it again.
    pub fn request(&mut self, transaction: usize, key: &LockKey) -> LockResult {
        self.waiters.retain(|waiter| waiter.transaction != transaction);
        match self.holder(key) {
            None => {
                self.held.push((key.clone(), transaction));
                LockResult::Granted
            }
            Some(holder) if holder == transaction => LockResult::Granted,
            Some(holder) if self.waits_for(holder, transaction) => LockResult::Deadlock(holder),
            Some(holder) => LockResult::Busy(holder),
        }
    }

    fn holder(&self, key: &LockKey) -> Option<usize> {
        self.held.iter().find(|(held, _)| held == key).map(|(_, holder)| *holder)
    }

    /// Returns true if `transaction` waits, directly or indirectly, for a lock that `goal` holds.
    fn waits_for(&self, transaction: usize, goal: usize) -> bool {
        let mut at = transaction;
        // Deadlocks are rejected, so there are no cycles and a chain visits each waiter at most once.
        for _ in 0..=self.waiters.len() {
            let Some(waiter) = self.waiters.iter().find(|waiter| waiter.transaction == at) else {
                return false;
            };
            match self.holder(&waiter.key) {
                Some(holder) if holder == goal => return true,
                Some(holder) => at = holder,
                None => return false,
            }
        }
        false
    }

    /// Registers a transaction as waiting for a lock.
    pub fn wait(&mut self, transaction: usize, key: LockKey, ticket: u64, waker: Option<Waker>) {
        self.waiters.push(Waiter { transaction, key, ticket, waker });
    }

    /// Cancels the transaction's wait for a lock.
    pub fn cancel_wait(&mut self, transaction: usize) -> Option<Waiter> {
        let at = self.waiters.iter().position(|waiter| waiter.transaction == transaction)?;
        Some(self.waiters.remove(at))
    }

    /// Releases all locks of a transaction and returns the transactions that waited for them.
    pub fn release(&mut self, transaction: usize) -> Vec<Waiter> {
        self.waiters.retain(|waiter| waiter.transaction != transaction);
        let (released, held) =
            std::mem::take(&mut self.held).into_iter().partition(|(_, by)| *by == transaction);
        self.held = held;
        let released: Vec<(LockKey, usize)> = released;
        let free = |waiter: &mut Waiter| released.iter().any(|(key, _)| *key == waiter.key);
        self.waiters.extract_if(.., free).collect()
    }

    pub fn is_held(&self, key: &LockKey) -> bool {
        self.holder(key).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_of_waiters_is_a_deadlock_and_a_chain_is_not() {
        let mut locks = Locks::default();
        let one = LockKey::Account(1);
        let two = LockKey::Account(2);
        let three = LockKey::Account(3);
        for (transaction, key) in [(1, &one), (2, &two), (3, &three)] {
            assert_eq!(locks.request(transaction, key), LockResult::Granted);
        }

        assert_eq!(locks.request(1, &two), LockResult::Busy(2));
        locks.wait(1, two.clone(), 11, None);
        assert_eq!(locks.request(2, &three), LockResult::Busy(3));
        locks.wait(2, three.clone(), 12, None);

        assert_eq!(locks.request(3, &one), LockResult::Deadlock(1));
        let woken: Vec<u64> = locks.release(3).into_iter().map(|waiter| waiter.ticket).collect();
        assert_eq!(woken, [12]);
        assert_eq!(locks.request(2, &three), LockResult::Granted);
        assert!(locks.is_held(&two) && locks.is_held(&three));
    }
}
