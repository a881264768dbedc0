//! Scans one side of a check in rate-limited pages, and writes sorted pieces.
//!
//! A *side* is one of the two sets of rows that a check compares. It may not fit in memory, so its entries go
//! to disk in *pieces*: sorted, numbered files. A checkpoint after each piece lets an interrupted scan resume.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::retention::OnSent;
use consign_store::walk::{OutboxRow, Page, Position, TableWalk, TypedRow};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};

use super::Reconciler;
use super::folder::Folder;
use super::foreign::LookupScan;
use super::records::EVENTS_MAX;
use super::sorted::{self, KeyEntry, PIECES_MAX, Sorted, Weight};
use crate::places::Sender;

/// Bounds of the page size. Row sizes are unknown, so pages start small and grow while queries stay fast.
const PAGE_ROWS: Range<u32> = 16..4096;
/// The page size doubles after a query that is faster than this, and halves otherwise.
const FAST_QUERY: Duration = Duration::from_millis(100);
/// Bounds of the size of a piece. The first pieces are small, so that a run killed early keeps some progress.
const PIECE_BYTES: Range<usize> = 64 << 10..8 << 20;
/// Number of retries when a database is busy or unavailable.
const RETRIES: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// One table of a side, with the function that converts its rows to entries.
pub enum Segment {
    Events(Outbox, Arc<dyn Fn(OutboxRow) -> Option<KeyEntry> + Send + Sync>),
    Rows(Box<TableWalk>, Box<dyn Fn(TypedRow) -> Option<KeyEntry> + Send + Sync>),
    /// An outbox whose events are looked up in a consumer's records, page by page.
    Lookups(Box<LookupScan>),
}

/// The range of ages in which a missing counterpart is a discrepancy.
#[derive(Clone, Copy, Debug)]
pub struct AgeWindow {
    /// A row younger than this may still get its counterpart.
    pub grace: Duration,
    /// The other side's retention, or `None` if it keeps rows forever.
    pub kept: Option<Duration>,
}

impl AgeWindow {
    /// Decides what a missing counterpart means for a row of this age: nothing if it may have been purged,
    /// undecided within the grace period, and otherwise a discrepancy.
    ///
    /// A row is excused from half of the retention on, because its counterpart can be much older than the row itself,
    /// for example after a delayed delivery.
    pub fn weigh(self, age: Option<Duration>) -> Weight {
        if self.kept.is_some_and(|kept| age.is_none_or(|age| age >= kept / 2)) {
            Weight::Excused
        } else if age.is_some_and(|age| age < self.grace) {
            Weight::Undecided
        } else {
            Weight::Due
        }
    }
}

/// Returns the shortest retention of these outboxes, or `None` if all keep sent events forever.
pub fn events_kept(senders: &[(usize, &Sender)]) -> Option<Duration> {
    let kept = senders.iter().filter_map(|(_, sender)| match sender.outbox.on_sent {
        OnSent::Delete => Some(Duration::ZERO),
        OnSent::Keep if sender.outbox.deleting_source().is_some() => Some(Duration::ZERO),
        OnSent::Keep => sender.outbox.retention,
    });
    kept.min()
}

/// The checkpoint of a scan. All earlier rows are in its pieces.
#[derive(Default, Serialize, Deserialize)]
struct Checkpoint {
    /// The index of the table that is being scanned.
    segment: usize,
    /// The position of the last row that was read in that table.
    behind: Position,
    /// The number of rows read so far, for the progress line.
    rows: u64,
    /// The numbers of the pieces on disk.
    pieces: Range<u32>,
}

impl Reconciler<'_> {
    /// Scans a side from its checkpoint in `folder`, and returns all its entries in key order.
    pub(super) async fn walk(&self, what: &str, side: &[Segment], folder: Folder) -> anyhow::Result<Sorted> {
        let mut checkpoint: Checkpoint = folder.read("bookmark")?.unwrap_or_default();
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut rows = PAGE_ROWS.start;
        let mut piece_bytes = PIECE_BYTES.start;

        while let Some(segment) = side.get(checkpoint.segment) {
            let started = Instant::now();
            let page = segment.page_with_retries(&checkpoint.behind, &mut rows).await?;
            let is_last = page.rows < rows;
            rows = if started.elapsed() < FAST_QUERY { rows * 2 } else { rows / 2 }
                .clamp(PAGE_ROWS.start, PAGE_ROWS.end);

            bytes += page.kept.iter().map(KeyEntry::bytes).sum::<usize>();
            entries.extend(page.kept);
            checkpoint.rows += u64::from(page.rows);
            if is_last {
                checkpoint.segment += 1;
                checkpoint.behind = Position::new();
            } else {
                checkpoint.behind = page.end;
            }

            // Write a piece, and only then the checkpoint that includes it.
            if is_last || bytes >= piece_bytes {
                let to = folder.clone();
                let piece = checkpoint.pieces.end;
                let entries = std::mem::take(&mut entries);
                spawn_blocking(move || sorted::write(&to, piece, entries)).await??;
                checkpoint.pieces.end += 1;
                folder.write("bookmark", &checkpoint)?;
                bytes = 0;
                piece_bytes = PIECE_BYTES.end.min(piece_bytes * 4);
                consign_failpoint::pass("reconcile.mid_walk");
            }

            (self.progress)(format!("{what}: rows read: {}", checkpoint.rows));
            self.throttle(started, page.rows).await;
        }

        consign_failpoint::pass("reconcile.after_walk");
        merge_pieces(&folder, checkpoint).await
    }

    /// Sleeps until reading `rows` since `started` is within the rate limit.
    pub(super) async fn throttle(&self, started: Instant, rows: u32) {
        if let Some(rate) = self.options.rows_per_second {
            sleep_until(started + Duration::from_secs(rows.into()) / rate.get()).await;
        }
    }
}

/// Merges pieces until all of them can be open at once.
async fn merge_pieces(folder: &Folder, mut checkpoint: Checkpoint) -> anyhow::Result<Sorted> {
    while checkpoint.pieces.len() > PIECES_MAX as usize {
        let Range { start, end } = checkpoint.pieces;
        let joined = start..start + PIECES_MAX;
        sorted::join(folder, joined.clone(), end).await?;
        checkpoint.pieces = joined.end..end + 1;
        folder.write("bookmark", &checkpoint)?;
        joined.into_iter().try_for_each(|piece| std::fs::remove_file(folder.0.join(piece.to_string())))?;
    }
    Ok(Sorted::open(folder, checkpoint.pieces)?)
}

impl Segment {
    /// Reads a page with retries. Each retry reduces `rows`, because the page may have been too large.
    async fn page_with_retries(&self, behind: &Position, rows: &mut u32) -> anyhow::Result<Page<KeyEntry>> {
        if matches!(self, Self::Lookups(_)) {
            *rows = (*rows).min(EVENTS_MAX.try_into()?);
        }
        let is_temporary = |error: &anyhow::Error| {
            matches!(error.downcast_ref(), Some(StoreError::Unavailable(_) | StoreError::Contended(_)))
        };
        for _ in 0..RETRIES {
            match self.page(behind, *rows).await {
                Err(error) if is_temporary(&error) => *rows = rows.div_ceil(8),
                answer => return answer,
            }
            sleep(RETRY_DELAY).await;
        }
        self.page(behind, *rows).await
    }

    async fn page(&self, behind: &Position, rows: u32) -> anyhow::Result<Page<KeyEntry>> {
        match self {
            Self::Events(outbox, entry) => {
                let entry = Arc::clone(entry);
                Ok(outbox.walk_rows(behind, rows, move |row| entry(row)).await?)
            }
            Self::Lookups(scan) => Box::pin(scan.page(behind, rows)).await,
            Self::Rows(table, entry) => {
                let Page { kept, rows, end } = table.typed_page(behind, rows).await?;
                Ok(Page { kept: kept.into_iter().filter_map(entry).collect(), rows, end })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use consign_store::walk::Cell;

    use super::*;
    use crate::reconcile::outcome::Origin;

    #[tokio::test]
    async fn more_pieces_than_can_be_open_give_every_entry_in_order() {
        let place = tempfile::tempdir().unwrap();
        let folder = Folder(place.path().into());
        let entry = |number: u32| KeyEntry {
            key: format!("\"{}\n", number * 7919 % 401),
            parts: Vec::new(),
            value: Ok(Cell::Number(number.to_string())),
            weight: Weight::Due,
            origin: Origin::Unknown,
        };
        let pieces = 0..PIECES_MAX + 5;
        for piece in pieces.clone() {
            sorted::write(&folder, piece, (3 * piece..3 * piece + 3).map(entry).collect()).unwrap();
        }
        let mut expected: Vec<KeyEntry> = (0..3 * pieces.end).map(entry).collect();
        expected.sort();

        let mut sorted = merge_pieces(&folder, Checkpoint { pieces, ..Checkpoint::default() }).await.unwrap();

        let mut read = Vec::new();
        while let Some(key) = sorted.next_key(&sorted) {
            read.extend(sorted.next_of(&key).await.unwrap());
        }
        assert_eq!(read, expected);
        assert_eq!(folder.read::<Checkpoint>("bookmark").unwrap().unwrap().pieces.len(), 6);
    }

    #[test]
    fn recent_rows_and_rows_near_a_purge_are_not_discrepancies() {
        let weigh = |kept: Option<u64>, age: Option<u64>| {
            AgeWindow { grace: Duration::from_secs(10), kept: kept.map(Duration::from_secs) }
                .weigh(age.map(Duration::from_secs))
        };

        let ages = [Some(9), Some(10), Some(50), None];
        assert_eq!(
            ages.map(|age| weigh(None, age)),
            [Weight::Undecided, Weight::Due, Weight::Due, Weight::Due]
        );
        assert_eq!(
            ages.map(|age| weigh(Some(100), age)),
            [Weight::Undecided, Weight::Due, Weight::Excused, Weight::Excused]
        );
    }
}
