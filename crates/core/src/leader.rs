//! Exclusive mode: one relay holds a lease on the whole outbox and reads rows without claiming them. This
//! module tracks those rows in memory, and decides when the leader must claim after all
//! (`docs/internals/decisions/0019`).
//!
//! A row that was only read is still NEW in the table, so a crash of the leader leaves no trace of its
//! publish. The next leader therefore *inherits* as many rows as its predecessor can have held, and publishes
//! them as possible duplicates.
//!
//! On a table with the order index, `sequence` plans the reads.
//!
//! There are two kinds of token. That of the leader lease, the *tenure*, is used by `begin`, `renew` and `receive`.
//! Each fetch also has its own, [`Held::token`], which `checksum` and `settled` take together with a row's id.

mod obstacles;
pub mod sequence;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use crate::ports::Claimed;
use crate::safeguard::Safeguard;
use crate::time::Monotonic;

/// How long the leader claims rows after it has detected another writer.
const CLAIM_FALLBACK: Duration = Duration::from_mins(1);

/// The state of one relay in exclusive mode, whether it is the leader or a standby.
#[derive(Debug)]
pub struct Leader {
    /// Maximum number of rows that any relay of this outbox holds.
    held_max: usize,
    /// The leader lease's token and its expiry, counted from before the lease was requested.
    tenure: Option<(u128, Monotonic)>,
    /// Number of upcoming rows that a crashed leader may already have published.
    inherited: usize,
    /// Until then, rows are claimed, because another writer was detected.
    fallback_until: Monotonic,
    /// The rows that were fetched and are not settled yet, by id.
    held: HashMap<String, Tracked>,
    /// The position in the table, once the leader reads by sequence. `record_expiry` moves it back to the start.
    reading: Option<sequence::ReadState>,
}

#[derive(Clone, Copy, Debug)]
struct Tracked {
    held: Held,
    /// Set if the row was read by sequence.
    sequence: Option<i64>,
    /// Whether it was then flagged as a possible duplicate, which the table does not show.
    may_repeat: bool,
}

impl Tracked {
    const fn is_claimed(&self) -> bool {
        self.held.checksum.is_none()
    }
}

/// A row that the relay engine currently holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The token of the request that fetched the row.
    pub token: u128,
    /// When that request's lease ends.
    pub until: Monotonic,
    /// A checksum of the row as it was read; `None` if the row was claimed.
    pub checksum: Option<i64>,
}

/// The result of a fetch, and the id and state of each of its rows.
pub type Taken = (Claimed, Vec<(String, Held)>);

/// How the leader fetches the next rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchMode {
    /// Read them without writing.
    Read,
    /// Claim them, because other relays are claiming too.
    Claim,
    /// Claim them as possible duplicates: the previous leader may have published them or crashed on one.
    Inherit,
}

impl Leader {
    /// Creates a standby. `held_max` is the most rows that any relay of this outbox holds.
    pub fn new(held_max: usize) -> Self {
        Self {
            held_max,
            tenure: None,
            inherited: 0,
            fallback_until: Monotonic::default(),
            held: HashMap::new(),
            reading: None,
        }
    }

    /// Returns the leader lease's token while the lease is certainly valid.
    pub fn token(&self, now: Monotonic) -> Option<u128> {
        self.tenure.filter(|(_, until)| now < *until).map(|(token, _)| token)
    }

    /// Becomes the leader. `expired` is true if the previous leader did not resign. Rows that were read under
    /// an earlier lease can no longer be settled.
    pub fn begin(&mut self, token: u128, until: Monotonic, expired: bool) {
        self.held.retain(|_, row| row.is_claimed());
        self.reading = None;
        self.tenure = Some((token, until));
        let inherits = expired && !Safeguard::FirstClaims.is_disabled_by_test();
        self.inherited = if inherits { self.held_max } else { 0 };
    }

    /// Extends the leader lease, if `token` is current.
    pub fn renew(&mut self, token: u128, until: Monotonic) {
        if let Some((_, end)) = self.tenure.as_mut().filter(|(own, _)| *own == token) {
            *end = until;
        }
    }

    /// Records that another writer is using the rows. Returns true if this was not already known.
    pub fn record_foreign_writer(&mut self, now: Monotonic) -> bool {
        std::mem::replace(&mut self.fallback_until, now.plus(CLAIM_FALLBACK)) <= now
    }

    /// Forgets the rows whose lease has expired. Unlike the relay's sweep, this changes only memory.
    pub fn sweep(&mut self, now: Monotonic) {
        for (_, expired) in self.held.extract_if(|_, row| row.held.until <= now) {
            if !expired.is_claimed() {
                // The row has no result, so it may have been published. Other rows may become due before it, so
                // inherit the full number.
                self.inherited = self.held_max;
            }
            if let Some(reading) = &mut self.reading {
                reading.record_expiry();
            }
        }
    }

    /// Returns how to fetch the next rows.
    pub fn fetch_mode(&self, now: Monotonic) -> FetchMode {
        match (self.inherited, now < self.fallback_until) {
            (1.., _) => FetchMode::Inherit,
            (_, true) => FetchMode::Claim,
            (_, false) => FetchMode::Read,
        }
    }

    /// Returns true if a due row may be fetched. Check before reading: its settle may commit at any time.
    pub fn is_free(&self, id: &str) -> bool {
        !self.held.contains_key(id)
    }

    /// Returns the ids of the held rows that are still NEW in the table.
    pub fn unclaimed_ids(&self) -> impl Iterator<Item = &str> {
        self.held.iter().filter(|(_, row)| !row.is_claimed()).map(|(id, _)| id.as_str())
    }

    /// Registers rows fetched under the leader lease `tenure`, and returns those that the engine may publish.
    /// If that lease has expired, unclaimed rows are dropped, because another relay may have them.
    pub fn receive(&mut self, now: Monotonic, tenure: u128, (claimed, rows): Taken) -> Claimed {
        let rows =
            rows.into_iter().map(|(id, held)| (id, Tracked { held, sequence: None, may_repeat: false }));
        self.receive_tracked(now, tenure, claimed, rows.collect())
    }

    fn receive_tracked(
        &mut self,
        now: Monotonic,
        tenure: u128,
        mut claimed: Claimed,
        mut rows: Vec<(String, Tracked)>,
    ) -> Claimed {
        if self.token(now) != Some(tenure) {
            if let Some(reading) = &mut self.reading {
                // A late renewal may yet extend the lease.
                reading.record_expiry();
                // A claimed row must not overtake a dropped one, so it is left to the sweep.
                rows.truncate(rows.iter().take_while(|(_, row)| row.is_claimed()).count());
            }
            rows.retain(|(_, row)| row.is_claimed());
            let kept: BTreeSet<&str> = rows.iter().map(|(id, _)| id.as_str()).collect();
            claimed.claims.retain(|claim| kept.contains(claim.event().id.as_str()));
            claimed.to_settle.retain(|settlement| kept.contains(settlement.id().as_str()));
        }
        self.track_rows(rows, claimed.more);
        claimed
    }

    /// Starts to track fetched rows, and counts them off the inherited ones. `more` says whether further rows
    /// are due.
    fn track_rows(&mut self, rows: Vec<(String, Tracked)>, more: bool) {
        self.inherited = if more { self.inherited.saturating_sub(rows.len()) } else { 0 };
        self.held.extend(rows);
    }

    /// Returns the checksum of a row that this request read without claiming.
    pub fn checksum(&self, id: &str, token: u128) -> Option<i64> {
        self.tracked(id, token)?.held.checksum
    }

    fn tracked(&self, id: &str, token: u128) -> Option<&Tracked> {
        self.held.get(id).filter(|row| row.held.token == token)
    }

    /// Extends the time for which the engine may hold a row. Returns `None` if it holds none under this token, and
    /// otherwise whether the row was claimed, so that its lease in the table must be extended too.
    pub fn extend(&mut self, now: Monotonic, id: &str, token: u128, length: Duration) -> Option<bool> {
        let is_leader = self.token(now).is_some();
        let row =
            self.held.get_mut(id).filter(|row| row.held.token == token && (is_leader || row.is_claimed()))?;
        row.held.until = now.plus(length);
        Some(row.is_claimed())
    }

    /// Returns the tokens of this relay's claims.
    pub fn claims(&self) -> BTreeSet<u128> {
        self.held.values().filter(|row| row.is_claimed()).map(|row| row.held.token).collect()
    }

    /// After its lease has ended, a row may be held again under another token, and then stays.
    fn untrack(&mut self, id: &str, token: u128) -> Option<Tracked> {
        let (id, row) = self.held.remove_entry(id)?;
        if row.held.token != token {
            self.held.insert(id, row);
            return None;
        }
        Some(row)
    }

    /// Returns true if the engine holds no rows.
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

    /// Rows of request 1, whose lease expires at second 30.
    fn rows(ids: &[&str], checksum: Option<i64>) -> Vec<(String, Held)> {
        ids.iter().map(|&id| (id.to_owned(), Held { token: 1, until: at(30), checksum })).collect()
    }

    fn fetch(leader: &mut Leader, rows: Vec<(String, Held)>, more: bool) {
        leader.receive(at(0), 7, (Claimed { more, ..Claimed::default() }, rows));
    }

    fn leader(expired: bool) -> Leader {
        let mut leader = Leader::new(3);
        leader.begin(7, at(10), expired);
        leader
    }

    #[test]
    fn a_lease_lasts_until_its_end_and_is_renewed_under_its_own_token_only() {
        let mut leader = leader(false);
        leader.renew(8, at(20));
        assert_eq!((leader.token(at(9)), leader.token(at(10))), (Some(7), None));

        leader.renew(7, at(20));
        assert_eq!(leader.token(at(19)), Some(7));
    }

    #[test]
    fn a_row_is_held_until_its_own_request_has_settled_it() {
        let mut leader = leader(false);
        fetch(&mut leader, rows(&["a"], Some(5)), false);
        leader.untrack("a", 2);
        assert!(!leader.is_free("a") && leader.is_free("b") && !leader.is_idle());
        assert_eq!((leader.checksum("a", 1), leader.checksum("a", 2)), (Some(5), None));

        leader.untrack("a", 1);
        assert!(leader.is_free("a") && leader.is_idle());
    }

    #[test]
    fn a_new_lease_keeps_what_was_claimed_and_nothing_that_was_read() {
        let mut leader = leader(false);
        fetch(&mut leader, [rows(&["read"], Some(5)), rows(&["claimed"], None)].concat(), false);

        leader.begin(8, at(20), false);

        assert!(leader.is_free("read") && !leader.is_free("claimed"));
        assert_eq!(leader.claims(), [1].into());
    }

    #[test]
    fn of_rows_that_come_after_the_end_of_their_lease_only_claimed_ones_are_kept() {
        for (now, kept) in [(9, vec!["read", "claimed"]), (10, vec!["claimed"])] {
            let request = ClaimRequest::new(2, 1, Duration::from_secs(30), [1; 16], at(0));
            let malformed = ["read", "claimed"].map(|id| request.malformed(EventId::stored(id), "no JSON"));
            let claimed = Claimed { to_settle: malformed.into(), ..Claimed::default() };
            let held = [rows(&["read"], Some(5)), rows(&["claimed"], None)].concat();
            let mut leader = leader(false);

            let received = leader.receive(at(now), 7, (claimed, held));

            assert_eq!(received.to_settle.iter().map(|one| one.id().as_str()).collect::<Vec<_>>(), kept);
            assert_eq!(leader.held.len(), kept.len());
        }
    }

    #[test]
    fn takeover_claims_end_with_the_inherited_rows_or_the_due_ones() {
        let mut counted = leader(true);
        fetch(&mut counted, rows(&["a", "b"], None), true);
        assert_eq!(counted.fetch_mode(at(0)), FetchMode::Inherit);
        fetch(&mut counted, rows(&["c"], None), true);
        assert_eq!(counted.fetch_mode(at(0)), FetchMode::Read);

        let mut short = leader(true);
        fetch(&mut short, rows(&["a"], None), false);
        assert_eq!(short.fetch_mode(at(0)), FetchMode::Read);
    }

    #[test]
    fn a_row_that_was_read_and_never_settled_is_inherited() {
        for (checksum, taking) in [(Some(5), FetchMode::Inherit), (None, FetchMode::Read)] {
            let mut leader = leader(false);
            fetch(&mut leader, rows(&["a"], checksum), false);

            leader.sweep(at(29));
            assert!(!leader.is_idle());
            leader.sweep(at(30));
            assert!(leader.is_idle());
            assert_eq!(leader.fetch_mode(at(30)), taking);
        }
    }

    #[test]
    fn rows_are_claimed_for_a_minute_after_another_writer_is_seen() {
        let mut leader = leader(false);

        assert_eq!([leader.record_foreign_writer(at(1)), leader.record_foreign_writer(at(5))], [true, false]);
        assert_eq!(
            [leader.fetch_mode(at(64)), leader.fetch_mode(at(65))],
            [FetchMode::Claim, FetchMode::Read]
        );
    }
}
