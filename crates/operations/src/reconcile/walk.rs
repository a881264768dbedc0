//! Reading one side of a check, page by page and at a pace, into sorted pieces.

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
use super::sorted::{self, Entry, PIECES_MAX, Sorted, Weight};
use crate::places::Sender;

/// A page has so many rows at first, and grows while that stays quick: nobody knows how large rows are.
const ROWS: Range<u32> = 16..4096;
const QUICK: Duration = Duration::from_millis(100);
/// What is sorted in memory. The first pieces are small, so that a run that is killed early has kept something.
const PIECE_BYTES: Range<usize> = 64 << 10..8 << 20;
/// A database that is busy or away is asked again so often, after such a pause.
const RETRIES: (u32, Duration) = (3, Duration::from_secs(1));

/// One table of a side, and what its rows mean.
pub enum Stretch {
    Events(Outbox, Arc<dyn Fn(OutboxRow) -> Option<Entry> + Send + Sync>),
    Rows(Box<TableWalk>, Box<dyn Fn(TypedRow) -> Option<Entry> + Send + Sync>),
}

/// The ages between which the lack of a counterpart proves something.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    pub grace: Duration,
    /// How long the other side keeps its rows, unless for ever.
    pub kept: Option<Duration>,
}

impl Window {
    /// A row may be younger than its counterpart, which was long on its way; so only half of what is kept is relied on.
    pub fn weigh(self, age: Option<Duration>) -> Weight {
        if self.kept.is_some_and(|kept| age.is_none_or(|age| age >= kept / 2)) {
            Weight::Excused
        } else if age.is_some_and(|age| age < self.grace) {
            Weight::Doubtful
        } else {
            Weight::Due
        }
    }
}

/// How long all of these outboxes keep sent events, unless for ever.
pub fn events_kept(senders: &[(usize, &Sender)]) -> Option<Duration> {
    let kept = senders.iter().filter_map(|(_, sender)| match sender.outbox.on_sent {
        OnSent::Delete => Some(Duration::ZERO),
        OnSent::Keep => sender.outbox.retention,
    });
    kept.min()
}

/// How far a walk is: everything before is in its pieces.
#[derive(Default, Serialize, Deserialize)]
struct Bookmark {
    stretch: usize,
    behind: Position,
    rows: u64,
    pieces: Range<u32>,
}

impl Reconciler<'_> {
    /// Reads what the folder lacks of a side, and gives all of it in order.
    pub(super) async fn walk(&self, what: &str, side: &[Stretch], folder: Folder) -> anyhow::Result<Sorted> {
        let mut mark: Bookmark = folder.read("bookmark")?.unwrap_or_default();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        let (mut rows, mut piece_bytes) = (ROWS.start, PIECE_BYTES.start);
        while let Some(stretch) = side.get(mark.stretch) {
            let asked = Instant::now();
            let page = stretch.patient_page(&mark.behind, &mut rows).await?;
            let is_last = page.rows < rows;
            rows = if asked.elapsed() < QUICK { rows * 2 } else { rows / 2 }.clamp(ROWS.start, ROWS.end);
            bytes += page.kept.iter().map(Entry::bytes).sum::<usize>();
            entries.extend(page.kept);
            mark.rows += u64::from(page.rows);
            (mark.stretch, mark.behind) =
                if is_last { (mark.stretch + 1, Position::new()) } else { (mark.stretch, page.end) };
            if is_last || bytes >= piece_bytes {
                let (to, piece, entries) = (folder.clone(), mark.pieces.end, std::mem::take(&mut entries));
                spawn_blocking(move || sorted::write(&to, piece, entries)).await??;
                mark.pieces.end += 1;
                folder.write("bookmark", &mark)?;
                (bytes, piece_bytes) = (0, PIECE_BYTES.end.min(piece_bytes * 4));
                consign_failpoint::pass("reconcile.mid_walk");
            }
            (self.progress)(format!("{what}: {} rows read", mark.rows));
            self.rest(asked, page.rows).await;
        }
        consign_failpoint::pass("reconcile.after_walk");
        in_order(&folder, mark).await
    }

    /// Waits until so many rows since `asked` are no more than the rate allows.
    pub(super) async fn rest(&self, asked: Instant, rows: u32) {
        if let Some(rate) = self.options.rows_per_second {
            sleep_until(asked + Duration::from_secs(rows.into()) / rate.get()).await;
        }
    }
}

/// Joins pieces until they can be read side by side.
async fn in_order(folder: &Folder, mut mark: Bookmark) -> anyhow::Result<Sorted> {
    while mark.pieces.len() > PIECES_MAX as usize {
        let Range { start, end } = mark.pieces;
        let joined = start..start + PIECES_MAX;
        sorted::join(folder, joined.clone(), end).await?;
        mark.pieces = joined.end..end + 1;
        folder.write("bookmark", &mark)?;
        joined.into_iter().try_for_each(|piece| std::fs::remove_file(folder.0.join(piece.to_string())))?;
    }
    Ok(Sorted::open(folder, mark.pieces)?)
}

impl Stretch {
    /// A page that failed may have been too large, so `rows` shrinks.
    async fn patient_page(&self, behind: &Position, rows: &mut u32) -> Result<Page<Entry>, StoreError> {
        for _ in 0..RETRIES.0 {
            match self.page(behind, *rows).await {
                Err(StoreError::Unavailable(_) | StoreError::Contended(_)) => *rows = rows.div_ceil(8),
                answer => return answer,
            }
            sleep(RETRIES.1).await;
        }
        self.page(behind, *rows).await
    }

    async fn page(&self, behind: &Position, rows: u32) -> Result<Page<Entry>, StoreError> {
        match self {
            Self::Events(outbox, entry) => {
                let entry = Arc::clone(entry);
                outbox.walk_rows(behind, rows, move |row| entry(row)).await
            }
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
        let entry = |number: u32| Entry {
            key: format!("\"{}\n", number * 7919 % 401),
            parts: Vec::new(),
            value: Ok(Cell::Number(number.to_string())),
            weight: Weight::Due,
            origin: Origin::Untold,
        };
        let pieces = 0..PIECES_MAX + 5;
        for piece in pieces.clone() {
            sorted::write(&folder, piece, (3 * piece..3 * piece + 3).map(entry).collect()).unwrap();
        }
        let mut expected: Vec<Entry> = (0..3 * pieces.end).map(entry).collect();
        expected.sort();

        let mut sorted = in_order(&folder, Bookmark { pieces, ..Bookmark::default() }).await.unwrap();

        let mut read = Vec::new();
        while let Some(key) = sorted.next_key(&sorted) {
            read.extend(sorted.next_of(&key).await.unwrap());
        }
        assert_eq!(read, expected);
        assert_eq!(folder.read::<Bookmark>("bookmark").unwrap().unwrap().pieces.len(), 6);
    }

    #[test]
    fn only_what_is_neither_young_nor_near_a_purge_is_due() {
        let weigh = |kept: Option<u64>, age: Option<u64>| {
            Window { grace: Duration::from_secs(10), kept: kept.map(Duration::from_secs) }
                .weigh(age.map(Duration::from_secs))
        };

        let ages = [Some(9), Some(10), Some(50), None];
        assert_eq!(
            ages.map(|age| weigh(None, age)),
            [Weight::Doubtful, Weight::Due, Weight::Due, Weight::Due]
        );
        assert_eq!(
            ages.map(|age| weigh(Some(100), age)),
            [Weight::Doubtful, Weight::Due, Weight::Excused, Weight::Excused]
        );
    }
}
