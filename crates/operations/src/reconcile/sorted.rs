//! The keys of one side in the order of their bytes, however many they are: sorted pieces on disk, merged as they are read.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::ops::Range;

use consign_store::walk::Cell;
use serde::{Deserialize, Serialize};
use tokio::task::coop::consume_budget;

use super::folder::{Draft, Folder, Lines};
use super::outcome::Origin;

/// So many pieces are read side by side. Both sides of a check stay well below the 1,024 files that a process may open by default.
pub const PIECES_MAX: u32 = 200;

/// The version of the files in the work folder. A run does not continue from another one.
pub const FORMAT: u32 = 2;

/// What one row says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Entry {
    /// See [`super::key`].
    pub key: String,
    /// The values that the key was made of, where its text does not determine them.
    pub parts: Vec<Cell>,
    /// `Err` says why the row cannot be compared.
    pub value: Result<Cell, String>,
    pub weight: Weight,
    pub origin: Origin,
}

/// What it means when the other side has nothing for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Weight {
    /// Nothing, and it is not counted: an event that is not SENT. It may have had its effect all the same.
    Unsent,
    /// Nothing: what belongs to it may be purged, or is nobody's here.
    Excused,
    /// Nobody can tell yet.
    Doubtful,
    /// A discrepancy.
    Due,
}

impl Entry {
    /// About how much memory it takes, with what allocations and a growing list add.
    pub fn bytes(&self) -> usize {
        let value = self.value.as_ref().map_or_else(String::len, |cell| cell.text().map_or(0, str::len));
        2 * size_of::<Self>() + (1 + self.parts.len()) * self.key.len() + size_of_val(&*self.parts) + value
    }

    /// As a list, which is half as long as an object with names.
    fn write(&self, draft: &mut Draft) -> anyhow::Result<()> {
        draft.add(&(&self.key, &self.parts, &self.value, self.weight, &self.origin))
    }
}

/// Writes one piece.
pub fn write(folder: &Folder, piece: u32, mut entries: Vec<Entry>) -> anyhow::Result<()> {
    entries.sort_unstable();
    let mut draft = folder.draft(&piece.to_string())?;
    entries.iter().try_for_each(|entry| entry.write(&mut draft))?;
    draft.finish()
}

/// Writes what several pieces hold as one.
pub async fn join(folder: &Folder, pieces: Range<u32>, into: u32) -> anyhow::Result<()> {
    let (mut sorted, mut draft) = (Sorted::open(folder, pieces)?, folder.draft(&into.to_string())?);
    while let Some(entry) = sorted.next().await? {
        entry.write(&mut draft)?;
    }
    draft.finish()
}

/// All entries of some pieces, in order.
pub struct Sorted {
    pieces: Vec<Lines>,
    /// The next entry of each piece.
    heads: BinaryHeap<Reverse<(Entry, usize)>>,
}

impl Sorted {
    pub fn open(folder: &Folder, pieces: Range<u32>) -> io::Result<Self> {
        let pieces = pieces.map(|piece| folder.lines(&piece.to_string())).collect::<io::Result<_>>()?;
        let mut sorted = Self { pieces, heads: BinaryHeap::new() };
        (0..sorted.pieces.len()).try_for_each(|piece| sorted.advance(piece))?;
        Ok(sorted)
    }

    /// The lower one of the keys that come next here and there.
    pub fn next_key(&self, other: &Self) -> Option<String> {
        self.key().into_iter().chain(other.key()).min().map(str::to_owned)
    }

    /// The next entry, if it is of this key.
    pub async fn next_of(&mut self, key: &str) -> io::Result<Option<Entry>> {
        if self.key() == Some(key) { self.next().await } else { Ok(None) }
    }

    fn key(&self) -> Option<&str> {
        self.heads.peek().map(|Reverse((entry, _))| entry.key.as_str())
    }

    async fn next(&mut self) -> io::Result<Option<Entry>> {
        // A relay may share the thread, and Ctrl-C is to be heard.
        consume_budget().await;
        let Some(Reverse((entry, piece))) = self.heads.pop() else { return Ok(None) };
        self.advance(piece)?;
        Ok(Some(entry))
    }

    fn advance(&mut self, piece: usize) -> io::Result<()> {
        self.heads.extend(self.pieces[piece].next()?.map(|entry| Reverse((entry, piece))));
        Ok(())
    }
}
