//! The state of the check-back model.

/// The producer's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Producer {
    /// The broker has the half message.
    Ready,
    /// The local transaction is open.
    Open,
    /// The marker is inserted but not committed.
    Marked,
    /// The business change is made but not committed.
    Changed,
    /// The COMMIT is in transit.
    Committing,
    Committed,
    RolledBack,
    /// The COMMIT reply was lost.
    Unsure,
    /// The producer has finished.
    Over,
    /// The producer crashed.
    Gone,
}

impl Producer {
    /// Returns true if the producer holds an uncommitted marker.
    pub fn has_mark(self) -> bool {
        matches!(self, Self::Marked | Self::Changed | Self::Committing)
    }
}

/// The state of a half message at the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HalfState {
    /// The message has not been sent.
    Absent,
    /// The message is stored but not visible to consumers.
    Undecided,
    Visible,
    RolledBack,
    /// The broker has stopped asking and dropped the message.
    GivenUp,
}

/// The age of a transaction, according to its half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Age {
    /// Within the time limit of a local transaction.
    Young,
    /// Beyond that time limit.
    Old,
    /// Beyond the period in which the broker asks, which is shorter than the retention of markers.
    Past,
}

/// A half message, which the broker stores but hides until its transaction commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Half {
    pub status: HalfState,
    pub age: Age,
    /// The final commit or rollback, while it is in transit to the broker.
    pub end: Option<Answer>,
}

/// The index of the producer's half message.
pub const FIRST: usize = 0;
/// The index of the half message that a repair sends.
pub const AGAIN: usize = 1;

/// A row in `consign_transaction`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Marker {
    Committed,
    RolledBack,
}

/// A transaction result that is sent to the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    Commit,
    Rollback,
    /// The broker should ask again later.
    Unknown,
}

/// The state of a member of the producer group. `half` is the index of the message it was asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Member {
    Idle,
    /// The member has received a check-back.
    Asked {
        /// Whether the member uses the producer's database.
        home: bool,
        half: usize,
    },
    /// The member found no marker and is inserting a rollback marker.
    Fencing {
        half: usize,
    },
    /// The member's answer is in transit.
    Replying {
        answer: Answer,
        half: usize,
    },
}

impl Member {
    /// Returns true if the member is sending this answer.
    pub fn replies(self, wanted: Answer) -> bool {
        matches!(self, Self::Replying { answer, .. } if answer == wanted)
    }
}

/// The number of times each fault or check-back may occur.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Faults {
    /// Producer crashes.
    pub crashes: u8,
    /// Lost COMMIT replies.
    pub unanswered: u8,
    /// Check-backs from the broker.
    pub asks: u8,
    /// Final commits and answers that are lost on the way to the broker.
    pub losses: u8,
}

/// The invariant that a step violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Broken {
    /// A rollback marker was inserted before the transaction's time limit.
    Impatient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub producer: Producer,
    /// The producer's half message and the one that a repair sends.
    pub halves: [Half; 2],
    /// The committed marker.
    pub marker: Option<Marker>,
    /// Whether a marker has been purged.
    pub purged: bool,
    /// Whether the business change is committed.
    pub changed: bool,
    pub members: [Member; 2],
    /// Whether the marker records that the message was found in its topic.
    pub found: bool,
    /// The remaining fault budget.
    pub left: Faults,
    pub broken: Option<Broken>,
}

impl State {
    /// Returns true if any half message is in this state.
    pub fn any(&self, status: HalfState) -> bool {
        self.halves.iter().any(|half| half.status == status)
    }
}
