//! A relay that owns its outbox by a lease reads rows without claiming them. What a claim would have written stands here instead,
//! in memory, and so does the rule for when that is not enough (`docs/decisions/0019`).

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use crate::time::Monotonic;

/// Rows are claimed for so long after a sign that somebody else works on them.
const WARY: Duration = Duration::from_mins(1);

/// A row that somebody has locked is passed by for so long.
const LOCKED: Duration = Duration::from_secs(1);

/// What one relay knows as the owner of an outbox, or as one that stands by.
#[derive(Debug, Default)]
pub struct Owner {
    /// The lease's token, and its end as counted from before it was asked for.
    tenure: Option<(u128, Monotonic)>,
    /// So many of the next rows may have been in the hands of an owner that did not take leave.
    inherited: usize,
    wary_until: Monotonic,
    held: HashMap<String, Held>,
    locked: HashMap<String, Monotonic>,
}

/// A row that the engine has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The token of the request that brought it.
    pub token: u128,
    /// When that request's lease ends.
    pub until: Monotonic,
    /// A checksum of the row as it was read; `None` for one that was claimed.
    pub checksum: Option<i64>,
}

/// How the next rows are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taking {
    /// Without a write.
    Read,
    /// By a claim, since others take rows too.
    Claim,
    /// By a claim and as repeats: they may have been published, and one of them may have killed the last owner.
    Inherit,
}

impl Owner {
    /// The token of its lease, while that certainly lasts.
    pub fn token(&self, now: Monotonic) -> Option<u128> {
        self.tenure.filter(|(_, until)| now < *until).map(|(token, _)| token)
    }

    /// It has taken the lease. Whatever it read under an earlier one can no longer be settled.
    pub fn begin(&mut self, token: u128, until: Monotonic, inherited: usize) {
        self.held.retain(|_, held| held.checksum.is_none());
        (self.tenure, self.inherited) = (Some((token, until)), inherited);
    }

    /// The lease under this token has another end.
    pub fn renew(&mut self, token: u128, until: Monotonic) {
        if let Some((_, end)) = self.tenure.as_mut().filter(|(own, _)| *own == token) {
            *end = until;
        }
    }

    /// Somebody else works on the rows. True when that is news.
    pub fn beware(&mut self, now: Monotonic) -> bool {
        std::mem::replace(&mut self.wary_until, now.plus(WARY)) <= now
    }

    /// Forgets what is over, as a sweep would; gives how many due rows a look may have to pass by.
    pub fn sweep(&mut self, now: Monotonic) -> usize {
        let lost =
            self.held.extract_if(|_, held| held.until <= now).filter(|(_, held)| held.checksum.is_some());
        self.inherited += lost.count();
        self.locked.retain(|_, until| now < *until);
        self.held.len() + self.locked.len()
    }

    /// How the next rows are taken.
    pub fn taking(&self, now: Monotonic) -> Taking {
        match (self.inherited, now < self.wary_until) {
            (1.., _) => Taking::Inherit,
            (0, true) => Taking::Claim,
            (0, false) => Taking::Read,
        }
    }

    /// Whether a row that is NEW and due may be taken. Ask before it is read: its settle may commit at any moment.
    pub fn is_free(&self, id: &str) -> bool {
        !self.held.contains_key(id) && !self.locked.contains_key(id)
    }

    /// Somebody has locked a row that was to be taken.
    pub fn pass_by(&mut self, id: String, now: Monotonic) {
        self.locked.insert(id, now.plus(LOCKED));
    }

    /// The engine gets these rows; `more` says that others are due.
    pub fn took(&mut self, rows: Vec<(String, Held)>, more: bool) {
        // A paused owner may hold its rows locked, however many others go past them.
        let locked = self.locked.len().min(self.inherited);
        self.inherited = if more { self.inherited.saturating_sub(rows.len()).max(locked) } else { locked };
        self.held.extend(rows);
    }

    /// The checksum of a row that this request read and did not claim.
    pub fn checksum(&self, id: &str, token: u128) -> Option<i64> {
        self.held.get(id).filter(|held| held.token == token)?.checksum
    }

    /// The tokens of its own claims.
    pub fn claims(&self) -> BTreeSet<u128> {
        self.held.values().filter(|held| held.checksum.is_none()).map(|held| held.token).collect()
    }

    /// A settle has come to its end.
    pub fn settled(&mut self, id: &str, token: u128) {
        if self.held.get(id).is_some_and(|held| held.token == token) {
            self.held.remove(id);
        }
    }

    /// Whether the engine has no row.
    pub fn is_idle(&self) -> bool {
        self.held.is_empty()
    }
}
