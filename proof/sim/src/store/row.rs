//! An outbox row: its columns, and extra history that only the simulator knows.

use bytes::Bytes;
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::lanes::Lane;
use consign_core::time::Monotonic;

use crate::log::RunLog;
use crate::trace::Actor;
use crate::world::DESTINATIONS;

/// The `last_outcome` of a row whose lease expired.
pub(super) const SWEPT: &str = "swept";
/// The `last_outcome` of a row whose lease expired twice in a row.
pub(super) const SUSPECT: &str = "suspect";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Invisible, because the insert is not yet committed or was rolled back.
    Absent,
    New,
    Sending,
    Sent,
    Dead,
    Discarded,
    Purged,
}

impl Status {
    /// Returns the status as it appears in traces.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Absent => "-",
            Self::New => "NEW",
            Self::Sending => "SENDING",
            Self::Sent => "SENT",
            Self::Dead => "DEAD",
            Self::Discarded => "DISCARDED",
            Self::Purged => "(purged)",
        }
    }
}

/// The kind of event in a row, which determines its expected result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    Plain,
    /// Causes the broker to close the channel.
    Poison,
    /// Rejected by the broker, with a reason text that the store cannot save.
    Invalid,
    /// Matches no queue at the broker.
    Unroutable,
    /// Cannot be decoded.
    Malformed,
    /// Matches no route of the relay.
    NoRoute,
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub struct Row {
    /// The row number, which is also the event id.
    pub number: usize,
    pub kind: RowKind,
    pub destination: usize,
    /// The events of an aggregate are ordered by row number.
    pub aggregate: Option<usize>,
    /// An event supplied by the conformance suite. `None` for events that the simulator generates.
    pub given: Option<Event>,
    /// The exact bytes that every published message must carry.
    pub payload: Bytes,
    pub status: Status,
    /// The `lease_token` column.
    pub token: Option<u128>,
    pub attempts: u32,
    /// The end of the lease. This and the next two times use the database's clock.
    pub locked_until: Monotonic,
    pub available_at: Monotonic,
    pub created_at: Monotonic,
    /// The `last_outcome` column: how the row last left SENDING, or the last operator action.
    pub outcome: &'static str,
    /// Whether the row was a suspected poison message when it was last claimed.
    pub alone: bool,
    /// The token and transition of the last applied settle. A real database does not store this.
    pub settled: Option<(u128, &'static str)>,
    /// The end of the lease in simulated time, unaffected by jumps of the database's clock.
    pub leased_until: Monotonic,
    /// The request token under which a leader has read the row and not yet settled it.
    pub read: Option<u128>,
    /// The token under which the row was published without the duplicate header.
    pub unmarked: Option<u128>,
    /// Whether another session has locked the row.
    pub locked: bool,
    /// Number of messages that the broker accepted since the last requeue, replay or edit.
    pub copies_since_reset: u32,
    /// Total number of messages that the broker accepted.
    pub copies: u32,
    /// Number of publishes that relays started.
    pub publishes: u32,
    pub was_sent: bool,
    /// Whether the row was ever DEAD or DISCARDED, so that later events may have overtaken it.
    pub was_passed: bool,
    /// Whether the application changed the row after a leader had read it.
    pub was_edited: bool,
    pub was_requeued: bool,
    pub was_replayed: bool,
    /// Whether the broker returned the message because its queue was temporarily unbound.
    pub was_returned: bool,
}

impl Row {
    /// Creates a row that is inserted but not yet committed.
    pub fn new(number: usize, kind: RowKind, destination: usize, padding: usize) -> Self {
        let start = Monotonic::default();
        Self {
            number,
            kind,
            destination,
            aggregate: None,
            given: None,
            payload: Bytes::from(format!(r#"{{"event":{number},"padding":"{:padding$}"}}"#, "")),
            status: Status::Absent,
            token: None,
            attempts: 0,
            locked_until: start,
            available_at: start,
            created_at: start,
            outcome: "",
            alone: false,
            settled: None,
            leased_until: start,
            read: None,
            unmarked: None,
            locked: false,
            copies_since_reset: 0,
            copies: 0,
            publishes: 0,
            was_sent: false,
            was_passed: false,
            was_edited: false,
            was_requeued: false,
            was_replayed: false,
            was_returned: false,
        }
    }

    /// Changes the status, and checks I9: the state machine allows the transition.
    pub(super) fn turn(&mut self, log: &mut RunLog, actor: Actor, what: &'static str, to: Status) {
        let from = self.status;
        let allowed = match to {
            Status::Absent => false,
            Status::New => match from {
                Status::Absent | Status::Sending => true,
                // An operator requeued or replayed it.
                Status::Dead | Status::Sent => actor == Actor::Operator,
                Status::New | Status::Discarded | Status::Purged => false,
            },
            Status::Sending => from == Status::New,
            Status::Sent | Status::Dead => from == Status::Sending,
            Status::Discarded => matches!(from, Status::New | Status::Dead) && actor == Actor::Operator,
            Status::Purged => from == Status::Sent && actor == Actor::Operator,
        };
        if !allowed {
            log.violate(
                "I9",
                Some(self.number),
                format!("illegal transition from {} to {}", from.word(), to.word()),
            );
        }

        log.note_change(actor, what, self.number, (from.word(), to.word()));
        self.was_sent |= to == Status::Sent;
        self.was_passed |= matches!(to, Status::Dead | Status::Discarded);
        self.status = to;
        self.read = None;
    }

    /// Returns the number of attempts, including a leader's current attempt, which is not stored yet.
    pub fn attempts_begun(&self) -> u32 {
        self.attempts + u32::from(self.read.is_some())
    }

    /// Returns true if the row may have crashed the last relay that held it and must be claimed alone.
    pub fn suspect(&self) -> bool {
        self.attempts >= 2 && [SWEPT, SUSPECT].contains(&self.outcome)
    }

    /// Returns true if the broker can never accept this event.
    pub fn is_at_fault(&self) -> bool {
        match self.kind {
            RowKind::Poison | RowKind::Invalid | RowKind::Unroutable => true,
            RowKind::Plain | RowKind::Malformed | RowKind::NoRoute => false,
        }
    }

    /// Returns true if no relay can make further progress on the row.
    pub fn ended(&self) -> bool {
        match self.status {
            Status::Absent | Status::Sent | Status::Dead | Status::Discarded | Status::Purged => true,
            Status::New => self.kind == RowKind::NoRoute,
            Status::Sending => false,
        }
    }

    pub fn lane(&self) -> Lane {
        Lane::of(&self.event(), self.attempts > 0)
    }

    /// Returns the event as a claim would read it.
    pub fn event(&self) -> Event {
        if let Some(given) = &self.given {
            return given.clone();
        }
        let event_type =
            if self.kind == RowKind::NoRoute { "nowhere" } else { DESTINATIONS[self.destination] };
        Event {
            id: EventId::stored(self.number.to_string()),
            aggregate: Aggregate {
                id: self.aggregate.map(|aggregate| aggregate.to_string()),
                ..Aggregate::default()
            },
            event_type: event_type.into(),
            business_key: None,
            payload: Some(self.payload.clone()),
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: None,
        }
    }
}
