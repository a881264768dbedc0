//! Remembers where in the pending index the next claim starts reading.
//!
//! The start of that index accumulates entries that cost time but yield no rows: rows locked by other relays,
//! and deleted entries that the database keeps for old snapshots. So each claim continues from the last row that
//! was claimed.
//!
//! The bookmark is only a hint, and no row is skipped permanently:
//! - The query starts no later than ten seconds ago, so it sees rows that commit up to ten seconds late.
//! - A *full scan* starts at the oldest row. It finds rows that have an old due time, were locked, were
//!   rolled back, or sort differently at the end of daylight saving time. A full scan runs on every 32nd
//!   claim, after a claim that was not full, and when a claim finds nothing.
//! - Full scans take at most a sixteenth of the time: the next one waits 16 times as long as the last one
//!   took, up to ten seconds. On a table without such entries, that is never longer than 32 claims.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const CLAIMS_PER_FULL_SCAN: u32 = 32;
/// The pause after a full scan, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 16;
/// Maximum pause after a full scan.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// A row's position in claim order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClaimPosition {
    /// The due time as the database printed it, in the session time zone. The process never parses it.
    pub(crate) available_at: String,
    pub(crate) event_id: String,
}

/// The bookmark that all claims of one outbox share.
#[derive(Debug, Default)]
pub(crate) struct Bookmark(Mutex<BookmarkState>);

#[derive(Debug, Default)]
struct BookmarkState {
    place: Option<ClaimPosition>,
    /// Number of claims since the last full scan.
    claims: u32,
    /// Whether the last claim found fewer rows than it requested.
    was_partial: bool,
    /// The earliest time for the next full scan, unless there is no bookmark.
    next_scan_at: Option<Instant>,
}

impl Bookmark {
    /// Returns the position to start from; `None` requests a full scan.
    pub(crate) fn start(&self, now: Instant) -> Option<ClaimPosition> {
        let mut state = self.state();
        state.claims += 1;
        let wanted = state.was_partial || state.claims >= CLAIMS_PER_FULL_SCAN;
        if wanted && state.scan_allowed(now) {
            // Reset the triggers now, so that concurrent claims do not also scan.
            state.claims = 0;
            state.was_partial = false;
            return None;
        }
        state.place.clone()
    }

    /// Returns whether a claim that found nothing after the bookmark may run a full scan.
    pub(crate) fn may_scan(&self, now: Instant) -> bool {
        self.state().scan_allowed(now)
    }

    pub(crate) fn record_scan(&self, began: Instant, ended: Instant) {
        let pause = ended.duration_since(began).saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX);
        let mut state = self.state();
        state.claims = 0;
        state.next_scan_at = Some(ended + pause);
    }

    /// Records the last row that a claim took. `was_partial` means that it found fewer rows than it requested.
    pub(crate) fn record_last_row(&self, last: Option<ClaimPosition>, was_partial: bool) {
        let mut state = self.state();
        state.was_partial = was_partial;
        if last.is_some() {
            state.place = last;
        }
    }

    /// Clears the bookmark after a failed claim, so that its rows are read again.
    pub(crate) fn clear(&self) {
        *self.state() = BookmarkState::default();
    }

    fn state(&self) -> MutexGuard<'_, BookmarkState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BookmarkState {
    fn scan_allowed(&self, now: Instant) -> bool {
        self.next_scan_at.is_none_or(|until| now >= until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOMENT: Duration = Duration::from_millis(1);

    fn place(id: &str) -> ClaimPosition {
        ClaimPosition { available_at: "2026-01-02 03:04:05.000006".into(), event_id: id.into() }
    }

    /// Returns a bookmark at `a` after a full scan of duration `took`, and the time at which the scan ended.
    fn after_a_scan(took: Duration) -> (Bookmark, Instant) {
        let bookmark = Bookmark::default();
        let began = Instant::now();
        assert_eq!(bookmark.start(began), None);
        bookmark.record_scan(began, began + took);
        bookmark.record_last_row(Some(place("a")), false);
        (bookmark, began + took)
    }

    #[test]
    fn claims_continue_where_the_last_one_ended() {
        let (bookmark, now) = after_a_scan(MOMENT);

        assert_eq!(bookmark.start(now), Some(place("a")));
        bookmark.record_last_row(Some(place("b")), false);
        assert_eq!(bookmark.start(now), Some(place("b")));
    }

    #[test]
    fn every_thirty_second_claim_is_a_full_scan() {
        let (bookmark, mut now) = after_a_scan(MOMENT);

        for _ in 0..3 {
            for _ in 0..31 {
                now += MOMENT;
                assert_eq!(bookmark.start(now), Some(place("a")));
            }
            now += MOMENT;
            assert_eq!(bookmark.start(now), None);
            bookmark.record_scan(now, now + MOMENT);
        }
    }

    #[test]
    fn a_short_claim_triggers_a_full_scan() {
        let (bookmark, ended) = after_a_scan(MOMENT);
        let now = ended + MOMENT * PAUSE_FACTOR;

        assert_eq!(bookmark.start(now), Some(place("a")));
        assert!(bookmark.may_scan(now));
        bookmark.record_scan(now, now + MOMENT);
        bookmark.record_last_row(None, true);
        let later = now + MOMENT + MOMENT * PAUSE_FACTOR;

        assert_eq!(bookmark.start(later), None);
        bookmark.record_scan(later, later);
        bookmark.record_last_row(None, false);
        assert_eq!(bookmark.start(later), Some(place("a")), "an empty claim does not move the bookmark");
    }

    #[test]
    fn a_slow_scan_is_followed_by_a_bounded_pause() {
        let (bookmark, ended) = after_a_scan(Duration::from_millis(100));
        bookmark.record_last_row(None, true);
        let early = ended + Duration::from_millis(1_599);
        for _ in 0..100 {
            assert_eq!(bookmark.start(early), Some(place("a")));
            assert!(!bookmark.may_scan(early));
        }
        assert_eq!(bookmark.start(ended + Duration::from_millis(1_600)), None);

        let (bookmark, ended) = after_a_scan(Duration::from_hours(1));
        bookmark.record_last_row(None, true);
        assert_eq!(bookmark.start(ended + PAUSE_MAX), None);
    }

    #[test]
    fn concurrent_claims_do_not_all_scan() {
        let (bookmark, ended) = after_a_scan(MOMENT);
        bookmark.record_last_row(None, true);
        let now = ended + MOMENT * PAUSE_FACTOR;

        assert_eq!(bookmark.start(now), None);
        assert_eq!(bookmark.start(now), Some(place("a")));
    }

    #[test]
    fn a_failed_claim_triggers_a_full_scan() {
        let (bookmark, ended) = after_a_scan(Duration::from_hours(1));

        bookmark.clear();

        assert_eq!(bookmark.start(ended), None);
    }
}
