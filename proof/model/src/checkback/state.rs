//! The state of the check-back model.

/// How far the producer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Producer {
    /// The broker has the half message.
    Ready,
    /// The local transaction is open.
    Open,
    /// Its marker is inserted.
    Marked,
    /// Its business change is made.
    Changed,
    /// Its COMMIT is on the way.
    Committing,
    /// It is committed.
    Committed,
    /// It is rolled back.
    RolledBack,
    /// Its COMMIT has no answer.
    Unsure,
    /// The producer has nothing more to do.
    Over,
    /// The producer died.
    Gone,
}

impl Producer {
    /// Whether it holds an uncommitted marker.
    pub fn has_mark(self) -> bool {
        matches!(self, Self::Marked | Self::Changed | Self::Committing)
    }
}

/// What the broker does with a half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Standing {
    /// It has none.
    Absent,
    /// Nobody sees it yet.
    Undecided,
    /// Consumers get it.
    Visible,
    /// It is dropped.
    RolledBack,
    /// The broker asks no more, and drops it.
    GivenUp,
}

/// How long ago a half message says that its transaction began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Age {
    /// Not as long as a local transaction may take.
    Young,
    /// Longer than that.
    Old,
    /// Longer than the broker asks, which is less than markers are kept.
    Past,
}

/// A half message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Half {
    /// What the broker does with it.
    pub standing: Standing,
    pub age: Age,
    /// The final commit or rollback on its way.
    pub end: Option<Answer>,
}

/// The half message of the producer.
pub const FIRST: usize = 0;
/// The one that a repair sends.
pub const AGAIN: usize = 1;

/// A row in `consign_transaction`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Marker {
    /// The transaction is committed.
    Committed,
    /// Rolled back for good.
    RolledBack,
}

/// What the broker is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// Make it visible.
    Commit,
    /// Drop it.
    Rollback,
    /// Ask again.
    Unknown,
}

/// A member of the producer group, and the half message it is asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Member {
    /// It was not asked.
    Idle,
    /// It was asked, and has this database or another one.
    Asked {
        /// The producer's database is its own.
        home: bool,
        /// The half message.
        half: usize,
    },
    /// It found no marker and inserts one.
    Fencing {
        /// The half message.
        half: usize,
    },
    /// Its answer is on the way.
    Replying {
        answer: Answer,
        /// The half message.
        half: usize,
    },
}

impl Member {
    /// Whether this answer of it is on the way.
    pub fn replies(self, wanted: Answer) -> bool {
        matches!(self, Self::Replying { answer, .. } if answer == wanted)
    }
}

/// What may still go wrong, and how often the broker asks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Faults {
    /// The producer dies.
    pub crashes: u8,
    /// A COMMIT has no answer.
    pub unanswered: u8,
    /// The broker asks.
    pub asks: u8,
    /// A final commit or an answer is lost.
    pub losses: u8,
}

/// A property that a step broke.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Broken {
    /// A transaction was fenced before its time was over.
    Impatient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub producer: Producer,
    /// The half message of the producer, and the one of a repair.
    pub halves: [Half; 2],
    /// The committed marker.
    pub marker: Option<Marker>,
    /// There was one, and it was forgotten.
    pub forgotten: bool,
    /// The committed business change.
    pub changed: bool,
    pub members: [Member; 2],
    /// The marker says that the message was found in its topic.
    pub found: bool,
    /// What is still to come.
    pub left: Faults,
    /// What the last step broke.
    pub broken: Option<Broken>,
}

impl State {
    /// Whether a half message stands so.
    pub fn any(&self, standing: Standing) -> bool {
        self.halves.iter().any(|half| half.standing == standing)
    }
}
