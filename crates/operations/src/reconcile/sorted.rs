//! The external merge sort of `consign reconcile`, which compares two sets of rows, its *sides*, by key.
//! Keys are sorted in byte order.
//!
//! A side of a check may not fit in memory. Its scan therefore writes entries in *pieces*: sorted files that
//! are named by their number. [`Sorted`] reads all pieces at once, and always returns the smallest next
//! entry.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::ops::Range;

use consign_store::walk::Cell;
use serde::{Deserialize, Serialize};
use tokio::task::coop::consume_budget;

use super::folder::{DraftFile, Folder, LineReader};
use super::outcome::Origin;

/// Maximum number of open pieces per side, well below the default limit of 1,024 open files.
pub const PIECES_MAX: u32 = 200;

/// Format version of the work folder. A run cannot resume from a different version.
pub const FORMAT: u32 = 7;

/// The key and value of one row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct KeyEntry {
    /// See [`super::key`].
    pub key: String,
    /// The values that the key was built from, if its text is ambiguous. For a consumer, the hash of the outbox.
    pub parts: Vec<Cell>,
    /// `Err` says why the row cannot be compared.
    pub value: Result<Cell, String>,
    pub weight: Weight,
    pub origin: Origin,
}

/// How to treat an entry that has no counterpart on the other side. The variants are ordered from lenient to
/// strict, and callers combine them with `min` and `max`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Weight {
    /// Ignore it and do not count it: the event is not SENT, although it may have been applied.
    Unsent,
    /// Ignore it: the counterpart may have been purged, or is outside this check.
    Excused,
    /// Count it as skipped, and call the check not verified: the event has no time to compare with the check's start.
    Undated,
    /// Count it as skipped: the counterpart may still appear.
    #[serde(rename = "Doubtful")]
    Undecided,
    /// Report it as a discrepancy.
    Due,
}

impl KeyEntry {
    /// Estimates the entry's memory use, including allocator and vector overhead.
    pub fn bytes(&self) -> usize {
        let value = self.value.as_ref().map_or_else(String::len, |cell| cell.text().map_or(0, str::len));
        2 * size_of::<Self>() + (1 + self.parts.len()) * self.key.len() + size_of_val(&*self.parts) + value
    }

    /// Writes the entry as a JSON array, which is half as long as an object.
    fn write(&self, draft: &mut DraftFile) -> anyhow::Result<()> {
        draft.add(&(&self.key, &self.parts, &self.value, self.weight, &self.origin))
    }
}

/// Sorts the entries, and writes them as the piece with the number `piece`.
pub fn write(folder: &Folder, piece: u32, mut entries: Vec<KeyEntry>) -> anyhow::Result<()> {
    entries.sort_unstable();
    let mut draft = folder.draft(&piece.to_string())?;
    entries.iter().try_for_each(|entry| entry.write(&mut draft))?;
    draft.finish()
}

/// Merges several pieces into one.
pub async fn join(folder: &Folder, pieces: Range<u32>, into: u32) -> anyhow::Result<()> {
    let mut sorted = Sorted::open(folder, pieces)?;
    let mut draft = folder.draft(&into.to_string())?;
    while let Some(entry) = sorted.next().await? {
        entry.write(&mut draft)?;
    }
    draft.finish()
}

/// A reader that merges several pieces in key order.
pub struct Sorted {
    pieces: Vec<LineReader>,
    /// The next entry of each piece.
    heads: BinaryHeap<Reverse<(KeyEntry, usize)>>,
}

impl Sorted {
    pub fn open(folder: &Folder, pieces: Range<u32>) -> io::Result<Self> {
        let pieces = pieces.map(|piece| folder.lines(&piece.to_string())).collect::<io::Result<_>>()?;
        let mut sorted = Self { pieces, heads: BinaryHeap::new() };
        (0..sorted.pieces.len()).try_for_each(|piece| sorted.advance(piece))?;
        Ok(sorted)
    }

    /// Returns the smaller of the two readers' next keys.
    pub fn next_key(&self, other: &Self) -> Option<String> {
        self.key().into_iter().chain(other.key()).min().map(str::to_owned)
    }

    /// Returns the next entry if it has this key.
    pub async fn next_of(&mut self, key: &str) -> io::Result<Option<KeyEntry>> {
        if self.key() == Some(key) { self.next().await } else { Ok(None) }
    }

    /// Skips the entries up to and including those with `key`, and returns the number of the latter.
    pub async fn count(&mut self, key: &str) -> io::Result<usize> {
        consume_budget().await;
        while self.key().is_some_and(|next| next < key) {
            self.next().await?;
        }
        let mut entries = 0;
        while self.next_of(key).await?.is_some() {
            entries += 1;
        }
        Ok(entries)
    }

    fn key(&self) -> Option<&str> {
        self.heads.peek().map(|Reverse((entry, _))| entry.key.as_str())
    }

    pub async fn next(&mut self) -> io::Result<Option<KeyEntry>> {
        // Yield, so that a relay on the same thread and the Ctrl-C handler can run.
        consume_budget().await;
        let Some(Reverse((entry, piece))) = self.heads.pop() else { return Ok(None) };
        self.advance(piece)?;
        Ok(Some(entry))
    }

    /// Reads the next entry of a piece into `heads`.
    fn advance(&mut self, piece: usize) -> io::Result<()> {
        self.heads.extend(self.pieces[piece].next()?.map(|entry| Reverse((entry, piece))));
        Ok(())
    }
}
