//! Decides the relay mode where the user states none. The builder and the config both call [`default_mode`], and
//! `consign init` and the workers of the client packages leave the decision to their config.

use consign_core::relay::DeadHead;

/// A mode that a user can state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModeChoice {
    Competing,
    Ordered,
    Exclusive,
}

/// How a relay got its mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModeOrigin {
    Stated,
    Default,
    /// The default for calls to third parties alone. Without its index, the relay runs in competing mode.
    DefaultForCalls,
    /// The receivers need ordered mode, and a source table lacks the columns for it. No relay starts, but the operators'
    /// commands work.
    Undecided,
}

/// A place to which an outbox's events go, by what it needs to get them in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Receiver {
    /// A broker that keeps the order in which a leader publishes.
    SequentialBroker,
    /// A broker that keeps the order only if the relay waits for each confirmation, such as a FIFO queue.
    FifoBroker,
    /// A broker that keeps no order in any mode.
    Unordered,
    /// A handler with `ordered = false`, which ordered mode cannot serve.
    UnorderedHandler,
    /// An HTTP destination that gets calls, and not pushes.
    ThirdParty,
    /// The HTTP handler of a consumer with `push_to`, or a worker.
    Handler,
}

/// The modes that a table with events allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableKind {
    /// consign's own table on a database server.
    OnServer,
    /// consign's own table in SQLite, which has no exclusive mode.
    InFile,
    /// A source table with a key and a sequence.
    OrderedSource,
    /// A source table that lacks one of those, and so has no ordered mode.
    OtherSource,
}

impl TableKind {
    pub const fn of(source: Option<&consign_store::SourceTable>, is_sqlite: bool) -> Self {
        match source {
            Some(table) if table.has_order() => Self::OrderedSource,
            Some(_) => Self::OtherSource,
            None if is_sqlite => Self::InFile,
            None => Self::OnServer,
        }
    }
}

/// The mode of a relay for which the user states none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DefaultMode {
    pub choice: ModeChoice,
    pub origin: ModeOrigin,
    /// Whether ordered mode keeps an order for each destination, so that a failure at one delays no other, and sets
    /// aside the event types without a subscriber.
    pub has_separate_orders: bool,
}

impl ModeOrigin {
    /// Returns what a dead letter does to its aggregate, unless the user states that. A third party may refuse a call for
    /// good, and nobody could then end the wait by fixing its cause.
    pub const fn dead_head(self) -> DeadHead {
        match self {
            Self::Stated | Self::Default | Self::Undecided => DeadHead::Block,
            Self::DefaultForCalls => DeadHead::Skip,
        }
    }
}

/// Returns the mode that keeps the order of each aggregate from `tables` to each of `receivers`, or competing mode if no
/// receiver has an order to keep.
pub fn default_mode(receivers: &[Receiver], tables: &[TableKind]) -> DefaultMode {
    let has = |kind| receivers.contains(&kind);
    let has_source = tables.iter().any(|it| matches!(it, TableKind::OrderedSource | TableKind::OtherSource));
    let has_other_source = tables.contains(&TableKind::OtherSource);

    // All receivers of a source table share one order, and a third party's outage must not stop the others.
    let orders_calls =
        has(Receiver::ThirdParty) && (!has_source || receivers.len() == 1 && !has_other_source);
    // A leader lets later events overtake one that fails, so a broker gets one only where claims would do harm.
    let prefers_leader =
        (has_source || has(Receiver::UnorderedHandler)) && !tables.contains(&TableKind::InFile);
    let needs_claims = orders_calls
        || has(Receiver::Handler)
        || has(Receiver::FifoBroker)
        || has(Receiver::SequentialBroker) && !prefers_leader;
    // A source table has a leader in every mode, so competing mode changes nothing for such tables.
    let choice = if tables.iter().all(|table| *table == TableKind::OtherSource) {
        ModeChoice::Competing
    } else if needs_claims {
        ModeChoice::Ordered
    } else if has(Receiver::SequentialBroker) {
        ModeChoice::Exclusive
    } else {
        ModeChoice::Competing
    };

    let is_ordered = choice == ModeChoice::Ordered;
    let has_only_calls = receivers
        .iter()
        .all(|it| matches!(it, Receiver::ThirdParty | Receiver::Unordered | Receiver::UnorderedHandler));
    let origin = if is_ordered && has_only_calls { ModeOrigin::DefaultForCalls } else { ModeOrigin::Default };
    // At a broker, a type without a subscriber becomes a further receiver.
    let may_have_several =
        receivers.len() > 1 || has(Receiver::SequentialBroker) || has(Receiver::FifoBroker);
    DefaultMode { choice, origin, has_separate_orders: is_ordered && !has_source && may_have_several }
}
