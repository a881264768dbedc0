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

/// The colour of a step in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    Bad,
    Plain,
}

macro_rules! actions {
    ($($variant:ident: $tone:ident,)*) => {
        /// The action of a step. `text::en::action` describes each variant.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Action {
            $($variant,)*
        }

        impl Action {
            pub const fn tone(self) -> Tone {
                match self {
                    $(Self::$variant => Tone::$tone,)*
                }
            }
        }
    };
}

actions! {
    Started: Plain,
    Crashed: Bad,
    OrderCommitted: Good,
    EventCommitted: Good,
    NotYetCommitted: Bad,
    SentBlindly: Bad,
    Confirmed: Good,
    ConfirmedUnroutable: Bad,
    TopicMissing: Bad,
    Unroutable: Plain,
    Unknown: Plain,
    Refused: Plain,
    TimedOut: Bad,
    Selected: Plain,
    Claimed: Plain,
    MarkedSent: Plain,
    MarkedNew: Plain,
    Fenced: Good,
    Paused: Bad,
    Resumed: Plain,
    Delivered: Plain,
    NoMarkerSeen: Plain,
    MarkerStored: Plain,
    EffectCommitted: Good,
    EffectOpen: Plain,
    SkippedDuplicate: Plain,
    ConflictRecorded: Good,
    Stale: Plain,
    Acknowledged: Plain,
    Requeued: Plain,
    Failed: Bad,
    DeadLettered: Good,
    StillBlocked: Bad,
    LinkDropping: Bad,
    LinkRestored: Plain,
    LinkReset: Bad,
    QueueBound: Plain,
    TopicMade: Plain,
    MarkersPurged: Plain,
    PurgeRefused: Good,
    LossReported: Good,
    Replayed: Plain,
    CacheFlushed: Bad,
    HalfSent: Plain,
    EndSent: Plain,
    Asked: Plain,
    AnsweredCommit: Plain,
    AnsweredRollback: Plain,
    LeftOpen: Plain,
    DatabaseDown: Bad,
    DatabaseBack: Plain,
    StillAtWork: Bad,
    JoinedGroup: Plain,
    KeyFenced: Good,
    LocalRolledBack: Plain,
    HalfDiscarded: Bad,
    NoCheckBack: Bad,
    Found: Good,
    Charged: Good,
    Declined: Plain,
    NothingFound: Bad,
    Withheld: Plain,
    LeftToOperator: Good,
    KeyForgotten: Bad,
    RequestRefused: Good,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub actor: Actor,
    pub action: Action,
    pub order: Option<i64>,
}

/// A step and the time at which the parent read it, relative to the start of the side.
#[derive(Clone, Copy, Debug)]
pub struct TimedStep {
    pub at: Duration,
    pub step: Step,
}

impl Step {
    /// Prints the step for the parent process. Panics if the parent has exited.
    pub fn record(self) {
        self.write(&mut std::io::stdout().lock());
    }

    /// Prints the step and aborts. Holds the stdout lock, so that no other thread can print a later step.
    pub fn record_and_abort(self) -> ! {
        let mut out = std::io::stdout().lock();
        self.write(&mut out);
        std::process::abort()
    }

    fn write(self, out: &mut impl Write) {
        let line = serde_json::to_string(&self).expect("a step always serializes");
        writeln!(out, "{line}").and_then(|()| out.flush()).expect("the parent process reads stdout");
    }
}
