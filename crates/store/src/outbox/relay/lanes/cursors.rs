//! Remembers where the next query that leaves out some lanes can start.
//!
//! A *pass* moves a cursor from the oldest due row to the newest, one window for each claim. The cursor then stays at the
//! first row that the query finds. That is only a hint: a row that commits late, or was locked, is found by the next pass,
//! which begins within [`REST_MAX`].

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consign_core::lanes::Lane;

use crate::operators::criteria::Position;

/// The rest after a pass, as a multiple of its queries' duration, so that passes take a small part of the time.
const REST_FACTOR: u32 = 32;
const REST_MAX: Duration = Duration::from_secs(10);
/// A query starts this much before its first row, for rows that commit late and for columns that store whole seconds.
const MARGIN: Duration = Duration::from_secs(2);
/// No database can subtract an arbitrary span from its clock.
const DUE_FOR_MAX: Duration = Duration::from_hours(24 * 365);
const CURSORS_MAX: usize = 16;

/// Where a query begins to read the due rows.
#[derive(Debug)]
pub(super) enum Start {
    Oldest,
    /// At the rows that have been due for this long.
    DueFor(Duration),
    After(Position),
}

/// Outside the lanes in `except`, no row had been due for longer than `due_for` at the time `at`.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    except: Vec<Lane>,
    at: Instant,
    due_for: Duration,
    /// The exact place within a backlog, whose rows may share one due time.
    after: Option<Position>,
    /// The rows that the last query found in the current window.
    found: usize,
    /// The duration of this pass's queries.
    took: Duration,
    /// When the next pass begins, if this one has ended.
    expires: Option<Instant>,
}

impl Cursor {
    pub(super) fn start(&self, now: Instant) -> Start {
        match (&self.after, self.due_for(now)) {
            (Some(row), _) => Start::After(row.clone()),
            (None, due_for) if due_for < DUE_FOR_MAX => Start::DueFor(due_for + MARGIN),
            (None, _) => Start::Oldest,
        }
    }

    fn due_for(&self, now: Instant) -> Duration {
        self.due_for.saturating_add(now.duration_since(self.at))
    }

    /// Records the rows of a window that further rows follow. Returns whether the cursor must stay, because claims still
    /// take rows from this window. Rows that are found unchanged are blocked, and must not hide the later windows.
    pub(super) fn record_rows(&mut self, began: Instant, rows: usize, limit: usize) -> bool {
        self.took += began.elapsed();
        let before = std::mem::replace(&mut self.found, rows);
        rows > 0 && (rows != before || rows >= limit)
    }

    /// Moves the cursor behind a window's last row.
    pub(super) fn pass(&mut self, began: Instant, last: Position, due_for: Duration) {
        self.at = began;
        self.due_for = due_for;
        self.after = Some(last);
        self.found = 0;
    }

    /// Records a window that has reached the newest due row. Its first row has been due for `due_for`.
    pub(super) fn record_last_window(&mut self, began: Instant, due_for: Duration) {
        let took = began.elapsed();
        self.took += took;
        self.expires.get_or_insert(began + took + self.took.saturating_mul(REST_FACTOR).min(REST_MAX));
        self.found = 0;

        // The margin must not lead back into a backlog that the cursor has just passed.
        let is_passed = self.after.is_some() && due_for.saturating_add(MARGIN) >= self.due_for(began);
        if !is_passed {
            self.at = began;
            self.due_for = due_for.saturating_add(took);
            self.after = None;
        }
    }
}

/// The cursors of the most recent sets of lanes.
#[derive(Debug, Default)]
pub(super) struct Cursors(Mutex<VecDeque<Cursor>>);

impl Cursors {
    /// Returns the furthest cursor that is valid for a query without the lanes in `except`, or else begins a pass.
    pub(super) fn best(&self, now: Instant, except: &[Lane]) -> Cursor {
        let mut cursors = self.lock();
        cursors.retain(|cursor| cursor.expires.is_none_or(|expires| now < expires));

        // Among rows with one due time, only a query's own cursor is sure to advance.
        let own = cursors.iter().find(|cursor| cursor.except == except);
        let valid =
            cursors.iter().filter(|it| it.except.iter().all(|lane| except.binary_search(lane).is_ok()));
        let best = own.or_else(|| valid.min_by_key(|cursor| cursor.due_for(now)));
        let except = except.to_vec();
        match best {
            Some(cursor) => Cursor { except, ..cursor.clone() },
            None => Cursor {
                except,
                at: now,
                due_for: Duration::MAX,
                after: None,
                found: 0,
                took: Duration::ZERO,
                expires: None,
            },
        }
    }

    pub(super) fn keep(&self, cursor: Cursor) {
        let mut cursors = self.lock();
        cursors.retain(|known| known.except != cursor.except);
        cursors.truncate(CURSORS_MAX - 1);
        cursors.push_front(cursor);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Cursor>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
