//! The timeline of a run. Child processes print steps to stdout, and the parent adds timestamps.

use std::io::Write;
use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Actor {
    /// The service that takes orders.
    Shop,
    Relay,
    OtherRelay,
    Consumer,
    OtherConsumer,
    /// The broker's check-backs for half messages, and the code that answers them.
    CheckBack,
    /// An operator, or an event in the environment such as a network failure.
    Operator,
}

impl Actor {
    /// All actors, in the left-to-right order of the timeline.
    pub const ALL: [Self; 7] = [
        Self::Shop,
        Self::Relay,
        Self::OtherRelay,
        Self::Consumer,
        Self::OtherConsumer,
        Self::CheckBack,
        Self::Operator,
    ];
}

/// The action of a step. `text::en::what` describes each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum What {
    Started,
    Died,
    OrderCommitted,
    EventCommitted,
    NotYetCommitted,
    SentBlindly,
    Confirmed,
    ConfirmedUnroutable,
    TopicMissing,
    Unroutable,
    Unknown,
    Refused,
    TimedOut,
    Selected,
    Claimed,
    MarkedSent,
    MarkedNew,
    Fenced,
    Paused,
    Resumed,
    Delivered,
    NoMarkerSeen,
    MarkerStored,
    EffectCommitted,
    EffectOpen,
    TakenForRepeat,
    ConflictRecorded,
    Stale,
    Acknowledged,
    Requeued,
    Failed,
    PutAside,
    StillBlocked,
    LineDead,
    LineRestored,
    LineCut,
    QueueBound,
    TopicMade,
    MarkersPurged,
    PurgeRefused,
    Replayed,
    MemoryLost,
    HalfSent,
    EndSent,
    Asked,
    AnsweredCommit,
    AnsweredRollback,
    LeftOpen,
    DatabaseAway,
    DatabaseBack,
    StillAtWork,
    KeyFenced,
    LocalRolledBack,
    GivenUp,
    NoQuestion,
    Found,
    Charged,
    Declined,
    NothingFound,
    Withheld,
    LeftToPeople,
    KeyForgotten,
    RequestRefused,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub actor: Actor,
    pub what: What,
    pub order: Option<i64>,
}

/// A step and the time at which the parent read it, relative to the start of the side.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub at: Duration,
    pub step: Step,
}

impl Step {
    /// Prints the step for the parent process. Panics if the parent has exited.
    pub fn tell(self) {
        self.write(&mut std::io::stdout().lock());
    }

    /// Prints the step and aborts. Holds the stdout lock, so that no other thread can print a later step.
    pub fn tell_last(self) -> ! {
        let mut out = std::io::stdout().lock();
        self.write(&mut out);
        std::process::abort()
    }

    fn write(self, out: &mut impl Write) {
        let line = serde_json::to_string(&self).expect("a step always serializes");
        writeln!(out, "{line}").and_then(|()| out.flush()).expect("the parent process reads stdout");
    }
}
