//! The query of a claim that has quotas for HTTP destinations (`core/src/lanes.rs`).
//!
//! A query that leaves out lanes has to step over their rows in the pending index. After a slow one, the relay therefore
//! remembers how long the first row that it found had been due, and starts the next queries there. That is only a hint: a
//! row that commits late, or was locked, is found by the next full scan, within [`HINT_LIFE_MAX`].

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use consign_core::lanes::{Lane, Quotas};

use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::bookmark::Bookmark;
use crate::outbox::relay::claim::find;
use crate::sql::File;
use crate::statement::padded;
use crate::table::numbers::{count, micros};

/// A quicker scan leaves no hint.
const QUICK_SCAN: Duration = Duration::from_millis(2);
/// A hint is valid for this multiple of its scan's duration, so that full scans take a small part of the time.
const HINT_LIFE_FACTOR: u32 = 32;
const HINT_LIFE_MAX: Duration = Duration::from_secs(10);
/// A query starts this much before its hint, for rows that commit late and for columns that store whole seconds.
const MARGIN: Duration = Duration::from_secs(2);
const HINTS_MAX: usize = 16;

/// The variants of one statement, each rendered at its first use. The statement returns `lane` and `wait_micros`.
#[derive(Debug, Default)]
pub(crate) struct LaneStatement {
    /// Indexed by the filter: none, `except`, `except` from a hint, and `newest`.
    variants: [OnceLock<Sql>; 4],
    /// Without a filter, from the bookmark.
    resume: OnceLock<Sql>,
    hints: Mutex<VecDeque<StartHint>>,
}

/// Outside the lanes in `except`, no row had been due for longer than `due_for` at the time `at`.
#[derive(Debug)]
struct StartHint {
    except: Vec<Lane>,
    at: Instant,
    due_for: Duration,
    expires: Instant,
}

/// Binds the lanes of `@in_lanes`.
pub(in crate::outbox) fn bind_lanes(select: Query, lanes: &[Lane]) -> Query {
    select.cases("lanes", padded(lanes).map(|lane| lane.as_bytes().to_vec()))
}

/// Renders a statement with further flags.
pub(in crate::outbox) type Render<'r> = dyn Fn(File, &[(Flag, bool)]) -> Sql + Send + Sync + 'r;

/// One query for due rows.
#[derive(Clone, Copy)]
pub(in crate::outbox) struct LaneQuery<'q> {
    pub quotas: &'q Quotas,
    /// The statements of a full scan, and of one from the bookmark.
    pub files: [File; 2],
    pub render: &'q Render<'q>,
    pub limit: u32,
}

impl LaneStatement {
    /// Like [`find`], but a query that leaves out lanes does not use the bookmark.
    pub(in crate::outbox) async fn find(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        bookmark: &Bookmark,
        LaneQuery { quotas, files: [scan, resume], render, limit }: LaneQuery<'_>,
    ) -> Result<Vec<Row>, UnitError> {
        let bind = |select: Query| select.set("limit", limit);
        if quotas.is_filtered() {
            return Ok(self.fetch(session, quotas, |flags| render(scan, flags), bind).await?);
        }
        let texts = [(&self.variants[0], scan), (&self.resume, resume)];
        let texts = texts.map(|(text, file)| text.get_or_init(|| render(file, &[(Flag::LANES, true)])));
        find(session, prepared, texts, bookmark, |text| bind(query(text))).await
    }

    /// Runs the variant for these quotas. `render` gets its flags, and `bind` sets the other parameters.
    pub(in crate::outbox) async fn fetch(
        &self,
        session: &mut Session<'_>,
        quotas: &Quotas,
        render: impl FnOnce(&[(Flag, bool)]) -> Sql + Send,
        bind: impl FnOnce(Query) -> Query + Send,
    ) -> Result<Vec<Row>, sqlx::Error> {
        let began = Instant::now();
        let is_newest = !quotas.newest.is_empty();
        let is_except = !is_newest && !quotas.except.is_empty();
        let hint = is_except.then(|| self.best_hint(began, &quotas.except)).flatten();

        let flags = [
            (Flag::LANES, true),
            (Flag::NEWEST, is_newest),
            (Flag::EXCEPT_LANES, is_except),
            (Flag::HINTED, hint.is_some()),
        ];
        let variant = 3 * usize::from(is_newest) + usize::from(is_except) + usize::from(hint.is_some());
        let select = query(self.variants[variant].get_or_init(|| render(&flags)));
        let select = bind_lanes(select, if is_newest { &quotas.newest } else { &quotas.except });
        let select = select.set("due_for", hint.map(|(due_for, _)| micros(due_for + MARGIN)));
        let rows = bind(select).fetch_all(session).await?;

        let took = began.elapsed();
        if is_except && (hint.is_some() || took > QUICK_SCAN) {
            // A due time of minus infinity has no distance, and so leaves no hint.
            let wait: Option<i64> = rows.first().map_or(Ok(Some(0)), |row| row.get("wait_micros"))?;
            let expires =
                hint.map_or(began + (HINT_LIFE_FACTOR * took).min(HINT_LIFE_MAX), |(_, expires)| expires);
            if let Some(due_for) = wait.map(|wait| Duration::from_micros(count(wait.saturating_neg())) + took)
            {
                self.add_hint(StartHint { except: quotas.except.clone(), at: began, due_for, expires });
            }
        }
        Ok(rows)
    }

    /// Returns for how long a row outside these lanes can have been due, and when that knowledge expires.
    fn best_hint(&self, now: Instant, except: &[Lane]) -> Option<(Duration, Instant)> {
        let mut hints = self.hints();
        hints.retain(|hint| now < hint.expires);
        let valid =
            hints.iter().filter(|hint| hint.except.iter().all(|lane| except.binary_search(lane).is_ok()));
        valid.map(|hint| (hint.due_for + now.duration_since(hint.at), hint.expires)).min()
    }

    fn add_hint(&self, hint: StartHint) {
        // No database can subtract an arbitrary span from its clock.
        const DUE_FOR_MAX: Duration = Duration::from_hours(24 * 365);
        let mut hints = self.hints();
        hints.retain(|known| known.except != hint.except);
        hints.truncate(HINTS_MAX - 1);
        if hint.due_for < DUE_FOR_MAX {
            hints.push_front(hint);
        }
    }

    fn hints(&self) -> MutexGuard<'_, VecDeque<StartHint>> {
        self.hints.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
