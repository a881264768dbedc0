//! The query of a claim that has quotas for HTTP destinations (`core/src/lanes.rs`).
//!
//! A query that leaves out lanes has to step over their rows in the pending index. It therefore reads only a *window* of that
//! index, and the next claim goes on from a cursor (`cursors.rs`). While the cursor passes through a backlog, each claim also
//! reads the newest rows, so that a new event does not wait for it.

mod cursors;

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use consign_core::lanes::{Lane, Quotas};

use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::criteria::Position;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::bookmark::Bookmark;
use crate::outbox::relay::claim::find;
use crate::sql::{CLAIM_EDGE, File};
use crate::statement::padded;
use crate::table::numbers::{count, micros};

use cursors::{Cursors, Start};

/// The rows of a window from the cursor.
const WINDOW_ROWS: u32 = 10_000;
/// The rows of the window that ends with the newest due row.
const NEWEST_ROWS: u32 = 2_000;

/// The variants of one statement, each rendered at its first use. The statement returns `lane` and `wait_micros`.
#[derive(Debug, Default)]
pub(crate) struct LaneStatement {
    /// Without a filter: from the oldest row, and from the bookmark.
    unfiltered: [OnceLock<Sql>; 2],
    /// With a filter, by [`Window::variant`].
    filtered: [OnceLock<Sql>; Window::VARIANTS],
    edges: [OnceLock<Sql>; Window::VARIANTS],
    cursors: Cursors,
}

/// Binds the lanes of `@in_lanes`.
pub(in crate::outbox) fn bind_lanes(select: Query, lanes: &[Lane]) -> Query {
    select.cases("lanes", padded(lanes).map(|lane| lane.as_bytes().to_vec()))
}

/// Renders a statement with further flags.
pub(in crate::outbox) type Render<'r> = dyn Fn(File, &[(Flag, bool)]) -> Sql + Send + Sync + 'r;
/// Sets the parameters that only one statement has.
type BindOwn<'b> = dyn Fn(Query) -> Query + Send + Sync + 'b;

/// One query for due rows.
#[derive(Clone, Copy)]
pub(in crate::outbox) struct LaneQuery<'q> {
    pub quotas: &'q Quotas,
    pub file: File,
    pub render: &'q Render<'q>,
    pub limit: u32,
}

/// A range of the due rows in the pending index, and the direction in which a statement reads it.
#[derive(Clone, Copy)]
struct Window<'w> {
    start: &'w Start,
    /// The last row; `None` for the newest due one.
    end: Option<&'w Position>,
    is_newest_first: bool,
}

impl<'w> Window<'w> {
    const VARIANTS: usize = 12;

    const fn starting_at(start: &'w Start) -> Self {
        Self { start, end: None, is_newest_first: false }
    }

    const fn newest_first(self) -> Self {
        Self { is_newest_first: true, ..self }
    }

    fn variant(self) -> usize {
        let start = match self.start {
            Start::Oldest => 0,
            Start::DueFor(_) => 1,
            Start::After(_) => 2,
        };
        4 * start + 2 * usize::from(self.end.is_some()) + usize::from(self.is_newest_first)
    }

    const fn flags(self) -> [(Flag, bool); 4] {
        [
            (Flag::HINTED, matches!(self.start, Start::DueFor(_))),
            (Flag::WINDOW_START, matches!(self.start, Start::After(_))),
            (Flag::WINDOW_END, self.end.is_some()),
            (Flag::NEWEST, self.is_newest_first),
        ]
    }

    fn bind(self, select: Query, prepared: &Prepared) -> Query {
        let select = match self.start {
            Start::Oldest => select,
            Start::DueFor(due_for) => select.set("due_for", micros(*due_for)),
            Start::After(row) => {
                select.set("due_at", &row.due_at).set("id", prepared.ids.bind(&row.event_id))
            }
        };
        select
            .set("last_due_at", self.end.map(|row| &row.due_at))
            .set("last_id", self.end.map(|row| prepared.ids.bind(&row.event_id)))
    }
}

impl LaneStatement {
    /// Like [`find`], but a query that leaves out lanes does not use the bookmark, or its statement `resume`.
    pub(in crate::outbox) async fn find(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        lanes: LaneQuery<'_>,
        resume: File,
        bookmark: &Bookmark,
    ) -> Result<Vec<Row>, UnitError> {
        if lanes.quotas.is_filtered() {
            return Ok(self.fetch(session, prepared, lanes, &|select| select).await?);
        }
        let texts = [(&self.unfiltered[0], lanes.file), (&self.unfiltered[1], resume)];
        let texts =
            texts.map(|(text, file)| text.get_or_init(|| (lanes.render)(file, &[(Flag::LANES, true)])));
        find(session, prepared, texts, bookmark, |text| query(text).set("limit", lanes.limit)).await
    }

    /// Returns due rows of the lanes that the quotas read. All come from one statement, and so from one snapshot.
    pub(in crate::outbox) async fn fetch(
        &self,
        session: &mut Session<'_>,
        prepared: &Prepared,
        lanes: LaneQuery<'_>,
        bind_own: &BindOwn<'_>,
    ) -> Result<Vec<Row>, sqlx::Error> {
        let reader = WindowReader { statement: self, prepared, lanes, bind_own };
        if !lanes.quotas.newest.is_empty() {
            let start = reader.start_of_newest(session, Start::Oldest).await?;
            let rows = reader.rows(session, Window::starting_at(&start).newest_first()).await?;
            // If the lanes have only older rows, those go oldest first.
            if !rows.is_empty() || matches!(start, Start::Oldest) {
                return Ok(rows);
            }
        }

        let began = Instant::now();
        let mut cursor = self.cursors.best(began, &lanes.quotas.except);
        let start = cursor.start(began);
        let edge = reader.edge(session, Window::starting_at(&start), WINDOW_ROWS).await?;
        let window = Window { end: edge.as_ref().map(|(row, _)| row), ..Window::starting_at(&start) };
        let rows = reader.rows(session, window).await?;

        let Some((edge, due_for)) = edge else {
            let due_for = rows.first().map_or(Ok(Duration::ZERO), time_due)?;
            cursor.record_last_window(began, due_for);
            self.cursors.keep(cursor);
            return Ok(rows);
        };
        let stays = cursor.record_rows(began, rows.len(), lanes.limit as usize);
        if !stays {
            cursor.pass(began, edge.clone(), due_for);
        }
        self.cursors.keep(cursor);
        if stays {
            return Ok(rows);
        }

        let start = reader.start_of_newest(session, Start::After(edge)).await?;
        reader.rows(session, Window::starting_at(&start)).await
    }
}

/// Runs the statements of one query.
struct WindowReader<'r> {
    statement: &'r LaneStatement,
    prepared: &'r Prepared,
    lanes: LaneQuery<'r>,
    bind_own: &'r BindOwn<'r>,
}

impl WindowReader<'_> {
    /// Reads the rows in `window`. Newest first, these are the lanes of [`Quotas::newest`].
    async fn rows(&self, session: &mut Session<'_>, window: Window<'_>) -> Result<Vec<Row>, sqlx::Error> {
        let LaneQuery { quotas, file, render, limit } = self.lanes;
        let is_only = window.is_newest_first;
        let filter = [(Flag::LANES, true), (Flag::ONLY_LANES, is_only), (Flag::EXCEPT_LANES, !is_only)];
        let text = self.statement.filtered[window.variant()]
            .get_or_init(|| render(file, &[&filter[..], &window.flags()].concat()));

        // SQL has no empty list, and no row has this lane.
        let none = [Lane::new(Some("/"), "", false)];
        let listed: &[Lane] = if is_only { &quotas.newest } else { &quotas.except };
        let select = bind_lanes(query(text), if listed.is_empty() { &none } else { listed });
        (self.bind_own)(window.bind(select, self.prepared)).set("limit", limit).fetch_all(session).await
    }

    /// Returns the row that follows `depth` others in `window`, and for how long it has been due.
    async fn edge(
        &self,
        session: &mut Session<'_>,
        window: Window<'_>,
        depth: u32,
    ) -> Result<Option<(Position, Duration)>, sqlx::Error> {
        let text = self.statement.edges[window.variant()]
            .get_or_init(|| (self.lanes.render)(CLAIM_EDGE, &window.flags()));
        let select = window.bind(query(text), self.prepared).set("depth", depth);
        let Some(row) = select.fetch_optional(session).await? else { return Ok(None) };

        let due_for = time_due(&row)?;
        let both = row.get::<Option<String>>("due_cursor")?.zip(self.prepared.ids.find(&row, "event_id")?);
        Ok(both.map(|(due_at, event_id)| (Position { due_at, event_id }, due_for)))
    }

    /// Returns where the newest [`NEWEST_ROWS`] begin, or `earliest` if fewer rows follow that.
    async fn start_of_newest(
        &self,
        session: &mut Session<'_>,
        earliest: Start,
    ) -> Result<Start, sqlx::Error> {
        let edge = self.edge(session, Window::starting_at(&earliest).newest_first(), NEWEST_ROWS).await?;
        Ok(edge.map_or(earliest, |(row, _)| Start::After(row)))
    }
}

/// Returns for how long a row has been due. A due time of minus infinity has no distance in SQL.
fn time_due(row: &Row) -> Result<Duration, sqlx::Error> {
    let wait: Option<i64> = row.get("wait_micros")?;
    Ok(wait.map_or(Duration::MAX, |wait| Duration::from_micros(count(wait.saturating_neg()))))
}
