//! A relay that owns its outbox by a lease reads rows without claiming them. What a claim would have written stands here instead,
//! in memory, and so does the rule for when that is not enough (`docs/internals/decisions/0019`).

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use crate::ports::Claimed;
use crate::safeguard::{Safeguard, stands};
use crate::time::Monotonic;

/// Rows are claimed for so long after a sign that somebody else works on them.
const WARY: Duration = Duration::from_mins(1);

/// A row that somebody has locked is passed by for so long.
const LOCKED: Duration = Duration::from_secs(1);

/// What one relay knows as the owner of an outbox, or as one that stands by.
#[derive(Debug)]
pub struct Owner {
    /// No relay of the outbox has more rows in its hands.
    held_max: usize,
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

/// The answer to a request, and how each of its rows is held, by their ids.
pub type Taken = (Claimed, Vec<(String, Held)>);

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
    /// A relay that stands by, among relays that hold at most so many rows.
    pub fn new(held_max: usize) -> Self {
        let (held, locked) = (HashMap::new(), HashMap::new());
        Self { held_max, tenure: None, inherited: 0, wary_until: Monotonic::default(), held, locked }
    }

    /// The token of its lease, while that certainly lasts.
    pub fn token(&self, now: Monotonic) -> Option<u128> {
        self.tenure.filter(|(_, until)| now < *until).map(|(token, _)| token)
    }

    /// It has taken the lease, from an owner that took leave or from one whose lease `expired`. Whatever it read under an earlier
    /// one can no longer be settled.
    pub fn begin(&mut self, token: u128, until: Monotonic, expired: bool) {
        self.held.retain(|_, held| held.checksum.is_none());
        (self.tenure, self.inherited) = (Some((token, until)), if expired { self.held_max } else { 0 });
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
        if lost.count() > 0 {
            // Any of the rows that it held beside them may be due before them again.
            self.inherited = self.held_max;
        }
        self.locked.retain(|_, until| now < *until);
        self.held.len() + self.locked.len()
    }

    /// How the next rows are taken.
    pub fn taking(&self, now: Monotonic) -> Taking {
        match (self.inherited, now < self.wary_until) {
            (1.., _) if stands(Safeguard::FirstClaims) => Taking::Inherit,
            (_, true) => Taking::Claim,
            (_, false) => Taking::Read,
        }
    }

    /// Whether a row that is NEW and due may be taken. Ask before it is read: its settle may commit at any moment.
    pub fn is_free(&self, id: &str) -> bool {
        let held = self.held.contains_key(id) && stands(Safeguard::HeldIsNotRead);
        !held && !self.locked.contains_key(id)
    }

    /// Somebody has locked a row that was to be taken.
    pub fn pass_by(&mut self, id: String, now: Monotonic) {
        self.locked.insert(id, now.plus(LOCKED));
    }

    /// Gives what the engine gets of the rows that were taken under the lease `tenure`. When that has ended meanwhile, as in a
    /// pause, another relay may have those that were only read.
    pub fn receive(&mut self, now: Monotonic, tenure: u128, (mut claimed, mut rows): Taken) -> Claimed {
        if self.token(now) != Some(tenure) {
            rows.retain(|(_, held)| held.checksum.is_none());
            let kept: BTreeSet<&str> = rows.iter().map(|(id, _)| id.as_str()).collect();
            claimed.claims.retain(|claim| kept.contains(claim.event().id.as_str()));
            claimed.malformed.retain(|settlement| kept.contains(settlement.id().as_str()));
        }
        self.took(rows, claimed.more);
        claimed
    }

    /// The engine gets these rows; `more` says that others are due.
    fn took(&mut self, rows: Vec<(String, Held)>, more: bool) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::EventId;
    use crate::lease::ClaimRequest;

    fn at(seconds: u64) -> Monotonic {
        Monotonic::new(Duration::from_secs(seconds))
    }

    /// Rows of the request 1, whose lease ends at 30.
    fn rows(ids: &[&str], checksum: Option<i64>) -> Vec<(String, Held)> {
        ids.iter().map(|&id| (id.to_owned(), Held { token: 1, until: at(30), checksum })).collect()
    }

    fn owner(expired: bool) -> Owner {
        let mut owner = Owner::new(3);
        owner.begin(7, at(10), expired);
        owner
    }

    #[test]
    fn a_lease_lasts_until_its_end_and_is_renewed_under_its_own_token_only() {
        let mut owner = owner(false);
        owner.renew(8, at(20));
        assert_eq!((owner.token(at(9)), owner.token(at(10))), (Some(7), None));

        owner.renew(7, at(20));
        assert_eq!(owner.token(at(19)), Some(7));
    }

    #[test]
    fn a_row_is_held_until_its_own_request_has_settled_it() {
        let mut owner = owner(false);
        owner.took(rows(&["a"], Some(5)), false);
        owner.settled("a", 2);
        assert!(!owner.is_free("a") && owner.is_free("b") && !owner.is_idle());
        assert_eq!((owner.checksum("a", 1), owner.checksum("a", 2)), (Some(5), None));

        owner.settled("a", 1);
        assert!(owner.is_free("a") && owner.is_idle());
    }

    #[test]
    fn a_new_lease_keeps_what_was_claimed_and_nothing_that_was_read() {
        let mut owner = owner(false);
        owner.took([rows(&["read"], Some(5)), rows(&["claimed"], None)].concat(), false);

        owner.begin(8, at(20), false);

        assert!(owner.is_free("read") && !owner.is_free("claimed"));
        assert_eq!(owner.claims(), [1].into());
    }

    #[test]
    fn of_rows_that_come_after_the_end_of_their_lease_only_claimed_ones_are_kept() {
        for (now, kept) in [(9, vec!["read", "claimed"]), (10, vec!["claimed"])] {
            let request = ClaimRequest::new(2, 1, Duration::from_secs(30), [1; 16], at(0));
            let malformed = ["read", "claimed"].map(|id| request.malformed(EventId::stored(id), "no JSON"));
            let claimed = Claimed { malformed: malformed.into(), ..Claimed::default() };
            let held = [rows(&["read"], Some(5)), rows(&["claimed"], None)].concat();
            let mut owner = owner(false);

            let received = owner.receive(at(now), 7, (claimed, held));

            assert_eq!(received.malformed.iter().map(|one| one.id().as_str()).collect::<Vec<_>>(), kept);
            assert_eq!(owner.sweep(at(now)), kept.len());
        }
    }

    #[test]
    fn an_inheritance_ends_with_its_rows_or_with_the_backlog_but_not_before_locked_rows() {
        let mut counted = owner(true);
        counted.took(rows(&["a", "b"], None), true);
        assert_eq!(counted.taking(at(0)), Taking::Inherit);
        counted.took(rows(&["c"], None), true);
        assert_eq!(counted.taking(at(0)), Taking::Read);

        let mut short = owner(true);
        short.pass_by("locked".into(), at(0));
        short.took(rows(&["a"], None), false);
        assert_eq!((short.sweep(at(0)), short.taking(at(0))), (2, Taking::Inherit));
        assert!(!short.is_free("locked"));
        assert_eq!(short.sweep(at(1)), 1);
        short.took(rows(&["locked"], None), false);
        assert_eq!(short.taking(at(1)), Taking::Read);
    }

    #[test]
    fn a_row_that_was_read_and_never_settled_is_inherited() {
        for (checksum, taking) in [(Some(5), Taking::Inherit), (None, Taking::Read)] {
            let mut owner = owner(false);
            owner.took(rows(&["a"], checksum), false);

            assert_eq!((owner.sweep(at(29)), owner.sweep(at(30))), (1, 0));
            assert_eq!(owner.taking(at(30)), taking);
        }
    }

    #[test]
    fn rows_are_claimed_for_a_minute_after_the_last_sign_of_others() {
        let mut owner = owner(false);

        assert_eq!([owner.beware(at(1)), owner.beware(at(5))], [true, false]);
        assert_eq!([owner.taking(at(64)), owner.taking(at(65))], [Taking::Claim, Taking::Read]);
    }
}
