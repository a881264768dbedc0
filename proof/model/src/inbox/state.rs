//! The state of the inbox model: a queue, two processes and the committed database rows.

/// The committed result of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Processed {
    Applied,
    Duplicate,
    /// The key exists with different content, and the conflict is recorded.
    Conflict,
    /// The delivery cannot be processed and is recorded as a dead letter.
    Dead,
}

/// The progress of a process with its current delivery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Phase {
    #[default]
    Idle,
    /// The process has received a delivery.
    Got,
    /// The transaction is open.
    Begun,
    /// The marker is inserted but not committed.
    Marked,
    /// The business change is made but not committed.
    Changed,
    /// The COMMIT is in transit.
    Committing,
    /// The marker already existed, and the transaction was rolled back.
    Taken,
    /// The existing marker has different content.
    Conflicting,
    /// The handler failed.
    Refused,
    /// No result is known to be committed, so the delivery will be requeued.
    Failed,
    /// The result is committed, and the ack is next.
    Done(Processed),
}

/// One consumer process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Worker {
    pub phase: Phase,
    pub key: usize,
    pub content: usize,
    /// Whether the delivery's channel is still open.
    pub connected: bool,
    /// Whether the transaction has read a purge cut-off.
    pub saw_cutoff: bool,
}

impl Worker {
    /// Returns true if the process holds an uncommitted marker.
    pub fn has_mark(&self) -> bool {
        matches!(self.phase, Phase::Marked | Phase::Changed | Phase::Committing)
    }

    /// Returns true if both processes have a delivery with the same key and content.
    pub fn same(&self, other: &Self) -> bool {
        (self.key, self.content) == (other.key, other.content)
    }
}

/// The committed rows for one business key. The arrays are indexed by content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key {
    /// The content stored in the marker.
    pub marker: Option<usize>,
    pub purged: bool,
    pub effects: [u8; 2],
    pub conflicts: [bool; 2],
    pub dead: [bool; 2],
}

impl Key {
    /// Returns true if the marker and the effects agree.
    pub fn is_whole(&self) -> bool {
        self.purged || (0..2).all(|content| (self.marker == Some(content)) == (self.effects[content] > 0))
    }

    /// Returns true if a result for this content is committed.
    pub fn decided(&self, content: usize) -> bool {
        let applied = self.marker == Some(content) || self.purged && self.effects[content] > 0;
        applied || self.dead[content] || (self.marker.is_some() || self.purged) && self.conflicts[content]
    }
}

/// The number of times each fault may occur.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Faults {
    /// Process crashes.
    pub crashes: u8,
    /// Lost COMMIT replies.
    pub unanswered: u8,
    /// Duplicate publishes.
    pub copies: u8,
    /// Lost channels.
    pub channels: u8,
    /// Handler failures.
    pub failures: u8,
    /// Marker purges.
    pub purges: u8,
}

/// The invariant that a step violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Broken {
    /// A delivery was acknowledged without a committed result.
    EarlyAck,
    /// A conflicting delivery was acknowledged without recording the conflict.
    SilentConflict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct State {
    /// Number of queued messages, by key and content.
    pub queue: [[u8; 2]; 2],
    pub workers: [Worker; 2],
    pub keys: [Key; 2],
    /// Whether a purge has recorded its cut-off.
    pub cutoff: bool,
    /// The remaining fault budget.
    pub left: Faults,
    pub broken: Option<Broken>,
}

impl State {
    /// Returns true if every delivery is queued, is held on an open channel, or has a committed result.
    pub fn is_conserved(&self, keys: usize) -> bool {
        let in_progress = |key, content| {
            self.workers.iter().any(|worker| {
                worker.phase != Phase::Idle
                    && worker.connected
                    && (worker.key, worker.content) == (key, content)
            })
        };
        (0..keys).all(|key| {
            (0..2).all(|content| {
                self.queue[key][content] > 0 || in_progress(key, content) || self.keys[key].decided(content)
            })
        })
    }

    /// Returns the smallest state that differs from this one only in numbering.
    pub fn representative(&self) -> Self {
        let mut smallest = *self;
        for names in 1..16_u8 {
            let mut other = *self;
            if names & 1 != 0 {
                other.flip(0);
            }
            if names & 2 != 0 {
                other.flip(1);
            }
            if names & 4 != 0 {
                other.keys.swap(0, 1);
                other.queue.swap(0, 1);
                other.workers.iter_mut().filter(|worker| worker.phase != Phase::Idle).for_each(|worker| {
                    worker.key = 1 - worker.key;
                });
            }
            if names & 8 != 0 {
                other.workers.swap(0, 1);
            }
            smallest = smallest.min(other);
        }
        smallest
    }

    /// Swaps the two contents of a key.
    fn flip(&mut self, key: usize) {
        self.queue[key].swap(0, 1);
        let committed = &mut self.keys[key];
        committed.marker = committed.marker.map(|content| 1 - content);
        committed.effects.swap(0, 1);
        committed.conflicts.swap(0, 1);
        committed.dead.swap(0, 1);
        for worker in &mut self.workers {
            if worker.phase != Phase::Idle && worker.key == key {
                worker.content = 1 - worker.content;
            }
        }
    }
}
