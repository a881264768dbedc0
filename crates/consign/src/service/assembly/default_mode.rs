//! Decides the relay mode where the user states none. The builder and the config both call [`default_mode`], and
//! `consign init` and the workers of the client packages leave the decision to their config.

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
    /// No mode is stated, and none is the default. The relay does not start, but the operator's commands work.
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
    UnorderedBroker,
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

/// Returns the mode that keeps the order of each aggregate from `tables` to `receivers`, or competing mode if no receiver
/// has an order to keep.
///
/// Returns `None` if the user must choose. Only ordered mode would keep the order then, but in that mode an event that
/// fails at one receiver also stops its aggregate for the others.
pub fn default_mode(receivers: &[Receiver], tables: &[TableKind]) -> Option<ModeChoice> {
    let are_all = |kinds: [Receiver; 2]| receivers.iter().all(|receiver| kinds.contains(receiver));
    // A source table has a leader in every mode, so this changes nothing for such tables.
    if are_all([Receiver::ThirdParty, Receiver::UnorderedBroker])
        || tables.iter().all(|table| *table == TableKind::OtherSource)
    {
        return Some(ModeChoice::Competing);
    }
    if are_all([Receiver::SequentialBroker, Receiver::ThirdParty]) && !tables.contains(&TableKind::InFile) {
        return Some(ModeChoice::Exclusive);
    }
    (receivers.len() == 1 && !tables.contains(&TableKind::OtherSource)).then_some(ModeChoice::Ordered)
}
