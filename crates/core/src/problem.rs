//! Problems that only a running relay or consumer can observe. It stores them in its database, where `status` and
//! `doctor` read them.

use crate::finding::Finding;
use crate::printed::shell_option;

/// What a process has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ProblemKind {
    /// A consumer cannot connect, join its group, fetch or commit, or it waits for its database.
    CannotRead,
    /// A consumer's business key contains an id that was made from a record's position.
    PositionAsKey,
    /// A relay skips rows because the database rejects or ignores their update.
    RejectedRows,
    /// Row security may hide rows from a relay.
    HiddenRows,
    /// A relay cannot bind a queue of its config to the exchange, or finds that it is not subscribed to its topic.
    UnboundQueue,
    /// A message keeps failing, and the later messages of its FIFO group wait behind it.
    BlockedGroup,
    /// A leader's rows wait in their order, because their destination keeps failing.
    WaitingRows,
    /// A relay's claims or settles keep failing.
    StalledRelay,
    /// Two running relays have different `pending` settings for one source table.
    PendingDiffers,
    /// Another program marks rows of a source table while a relay publishes them.
    MarkedByOthers,
    /// A relay's purge of sent events or publish attempts keeps failing.
    OutboxPurgeFails,
    /// The background purge of the marker table keeps failing.
    MarkerPurgeFails,
    /// The marker table keeps growing under consumer names that the purge does not cover.
    MarkersNotPurged,
}

impl ProblemKind {
    /// Every kind.
    pub const ALL: [Self; 13] = [
        Self::CannotRead,
        Self::PositionAsKey,
        Self::RejectedRows,
        Self::HiddenRows,
        Self::UnboundQueue,
        Self::BlockedGroup,
        Self::WaitingRows,
        Self::StalledRelay,
        Self::PendingDiffers,
        Self::MarkedByOthers,
        Self::OutboxPurgeFails,
        Self::MarkerPurgeFails,
        Self::MarkersNotPurged,
    ];

    /// Returns the code of the finding. It is also stored in tables, so do not change it.
    pub const fn code(self) -> &'static str {
        match self {
            Self::CannotRead => "consumer-cannot-read",
            Self::PositionAsKey => "consumer-key-position",
            Self::RejectedRows => "outbox-rows-rejected",
            Self::HiddenRows => "outbox-rows-hidden",
            Self::UnboundQueue => "queue-unbound",
            Self::BlockedGroup => "consumer-blocked",
            Self::WaitingRows => "source-rows-waiting",
            Self::StalledRelay => "relay-stalled",
            Self::PendingDiffers => "source-pending-differs",
            Self::MarkedByOthers => "source-marked-by-others",
            Self::OutboxPurgeFails => "outbox-purge-failing",
            Self::MarkerPurgeFails => "marker-purge-failing",
            Self::MarkersNotPurged => "markers-not-purged",
        }
    }

    /// Returns whether the subject is an outbox table, and not a consumer, a destination or the marker table.
    pub const fn is_of_outbox(self) -> bool {
        matches!(
            self,
            Self::RejectedRows
                | Self::HiddenRows
                | Self::WaitingRows
                | Self::StalledRelay
                | Self::PendingDiffers
                | Self::MarkedByOthers
                | Self::OutboxPurgeFails
        )
    }

    /// Returns `None` for the code of a later release.
    pub fn from_code(code: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

/// A problem that a process observes now.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Problem {
    /// Decides the code and the advice of the finding.
    pub kind: ProblemKind,
    /// The name of the consumer, the table or the destination.
    pub subject: String,
    /// The client's error, an example, or the statement that fixes the problem.
    pub detail: String,
}

impl Problem {
    /// Creates a problem from its fields.
    pub fn new(kind: ProblemKind, subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { kind, subject: subject.into(), detail: detail.into() }
    }

    /// Describes the problem and its fix.
    pub fn finding(&self) -> Finding {
        let Self { kind, subject, detail } = self;
        match kind {
            ProblemKind::CannotRead => Finding::error(
                kind.code(),
                subject,
                format!("a running consumer cannot take messages: {detail}"),
                "fix the cause that the error names; the consumer tries again by itself",
            ),
            ProblemKind::PositionAsKey => Finding::warning(
                kind.code(),
                subject,
                format!(
                    "the business key uses {{event_id}}, but records such as {detail} have no id, so a record that its \
                     producer sends twice is applied twice"
                ),
                "set id_header to the header with the producer's message id, or build the key from the payload",
            ),
            ProblemKind::HiddenRows => Finding::error(
                kind.code(),
                subject,
                "row security applies to a running relay, which never publishes the rows that it cannot see or lock",
                detail,
            ),
            ProblemKind::UnboundQueue => Finding::error(
                kind.code(),
                subject,
                format!(
                    "a configured queue is not bound or subscribed, and may miss events that count as sent: {detail}"
                ),
                "run `consign topology apply` and replay the missed events, or remove the queue from the config",
            ),
            ProblemKind::BlockedGroup => Finding::error(
                kind.code(),
                subject,
                format!(
                    "a message keeps failing while no other message succeeds, and the rest of its group waits: {detail}"
                ),
                format!(
                    "fix the cause that the error names, and the messages are applied in order; if the message itself \
                     is at fault, run `consign skip {} --message ID --reason TEXT`",
                    shell_option("--consumer", subject)
                ),
            ),
            ProblemKind::WaitingRows => Finding::error(
                kind.code(),
                subject,
                format!("rows wait in their table because their destination keeps failing: {detail}"),
                "fix the cause that the error names; the relay tries again by itself, and keeps the rows' order",
            ),
            ProblemKind::StalledRelay => Finding::error(
                kind.code(),
                subject,
                format!("a running relay {detail}"),
                "fix the cause that the error names, such as a privilege, a lock, a trigger or a constraint; the \
                 relay tries again by itself",
            ),
            ProblemKind::PendingDiffers => Finding::error(
                kind.code(),
                subject,
                format!(
                    "two running relays disagree about which rows are pending, so some rows may never be published: \
                     {detail}"
                ),
                "give all relays of the table one `pending` that covers every row to publish, and send the events to \
                 their destinations with routes; or give each service its own table",
            ),
            ProblemKind::MarkedByOthers => Finding::warning(
                kind.code(),
                subject,
                format!(
                    "another program marked or claimed {detail} that the relay was publishing, so consumers may get \
                     these events twice"
                ),
                "stop the old poller; if the application publishes its rows itself, set or raise min_age_seconds in \
                 [outbox.source], and check store.time_zone; if a consumer writes the status, list its values in `ignored`",
            ),
            ProblemKind::OutboxPurgeFails | ProblemKind::MarkerPurgeFails => Finding::warning(
                kind.code(),
                subject,
                format!("the background purge keeps failing, so expired rows accumulate: {detail}"),
                "fix the cause that the error names, such as a privilege, a foreign key or a trigger; the purge tries \
                 again by itself",
            ),
            ProblemKind::MarkersNotPurged => Finding::warning(
                kind.code(),
                subject,
                format!(
                    "old markers accumulate under names that the config does not list, so no purge deletes them: {detail}"
                ),
                "in [inbox], list the names of this service in other_names, or set purge_scope = \"own\" if they belong to \
                 other services",
            ),
            ProblemKind::RejectedRows => Finding::error(
                kind.code(),
                subject,
                format!("a relay skips rows that it cannot update: {detail}"),
                "correct the table's triggers, rules, policies or constraints; the relay tries again every minute",
            ),
        }
    }
}
