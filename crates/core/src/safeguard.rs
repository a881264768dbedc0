//! The guards that everything rests on, by name, so that a test can take one away and see that somebody notices.
//!
//! In every build but that of a test with the feature `mutants` each of them stands, and asking costs nothing.

macro_rules! safeguards {
    ($($safeguard:ident $name:literal $meaning:literal,)+) => {
        /// A guard of an engine.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Safeguard {
            $(#[doc = $meaning] $safeguard,)+
        }

        impl Safeguard {
            /// Every guard.
            pub const ALL: &[Self] = &[$(Self::$safeguard,)+];

            /// For instance `lease-budget`.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$safeguard => $name,)+ }
            }

            /// What it keeps from happening, as a sentence.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$safeguard => $meaning,)+ }
            }
        }
    };
}

safeguards! {
    LeaseBudget "lease-budget" "Nothing is published when too little of its lease is left.",
    DeadlineInLease "deadline-in-lease" "A publish is waited for only as long as its lease allows.",
    FreshToken "fresh-token" "Every claim has a token of its own.",
    UnknownIsNotSent "unknown-is-not-sent" "Only a proof makes a row SENT; silence does not.",
    RefusalRefunds "refusal-refunds" "A refusal gives the attempt back.",
    OutageIsNoFault "outage-is-no-fault" "Silence counts against a row only when its destination answered others, or it was alone.",
    ChannelDeathBlamesNobody "channel-death-blames-nobody" "The messages of a dead channel are tried one by one before any of them is blamed.",
    MinimumAge "minimum-age" "A young row is never given up, however many attempts it had.",
    BlameNeedsSuccess "blame-needs-success" "An event is given up only when it fails again after another one succeeded where it fails.",
    UntriedProbe "untried-probe" "Events that have not failed yet go to a provider before those that have, and probe its circuit.",
    StrikeCounts "strike-counts" "A failed HTTP call counts as an attempt while other events succeed.",
    StrikeNeedsSuccess "strike-needs-success" "A failed HTTP call counts only if another event succeeded since the previous failure.",
    RepeatedStrikes "repeated-strikes" "A failed HTTP call ends its event only after several failures with successes between them.",
    DeclineIsFinal "decline-is-final" "A provider's explicit decline ends its event without evidence from other events.",
    RetryPause "retry-pause" "A row is not tried again at once.",
    OneClaim "one-claim-at-a-time" "One claim at a time.",
    RoomBeforeClaim "room-before-claim" "Nothing is claimed that there is no room for.",
    NoClaimWhileUnsettled "no-claim-while-unsettled" "Nothing is claimed while settles fail.",
    NoClaimInDrain "no-claim-in-drain" "A relay that is told to stop claims nothing.",
    Window "window" "A destination has only so many publishes in flight.",
    WindowBytes "window-bytes" "A destination has only so many bytes in flight.",
    Unavailable "unavailable" "Nothing is published to a destination that is known to be away.",
    AwayGoesBack "away-goes-back" "Rows of a destination that is away go back, so that others have room.",
    OneProbe "one-probe" "An open circuit lets one message through.",
    QuarantineOneByOne "quarantine-one-by-one" "Suspects of a dead channel are published one at a time.",
    SuspectAlone "suspect-alone" "A row that was swept twice is published with nothing beside it.",
    OneSettle "one-settle-at-a-time" "One settle at a time.",
    SettleAgain "settle-again" "A settle that failed goes out again.",
    RepeatIsKnown "repeat-is-known" "A settle whose COMMIT got no answer says that it is a repeat.",
    Chain "chain" "The events of an aggregate are published one after the other.",
    ChainGoesBack "chain-goes-back" "What follows an event that goes back goes back with it.",
    ChainStopsAtLoss "chain-stops-at-loss" "What follows an event that was lost to another relay goes back.",
    ChainStopsAtDead "chain-stops-at-dead" "What follows a dead event waits for people.",
    DrainReleases "drain-releases" "A relay that is told to stop gives back what it has not published.",
    SweepCap "sweep-cap" "A sweep gives up a row only after its last attempt.",
    Handover "handover" "A relay stands by while another one offers a route that it lacks.",
    HandoverTurns "handover-turns" "Relays that each lack a route of the other take turns.",
    FirstClaims "first-claims" "After an owner that did not take leave, the first rows are claimed, and as repeats.",
    HeldIsNotRead "held-is-not-read" "An owner does not read again what it has in its hands.",
    DoubtAge "doubt-age" "A doubtful effect is sent again only while its provider remembers the key.",
    SettledLookup "settled-lookup" "A look-up that finds nothing counts only when the last copy has come to rest.",
    DoubtOutlivesRefusal "doubt-outlives-refusal" "The refusal of a later copy ends no doubt about an earlier one.",
    CommitBeforeAck "commit-before-ack" "A delivery is acknowledged after its COMMIT was answered.",
    UnknownIsNotCommitted "unknown-is-not-committed" "A COMMIT without an answer does not count as done.",
    RollbackIsNotCommitted "rollback-is-not-committed" "A COMMIT that was rolled back does not count as done.",
    MarkerInTransaction "marker-in-transaction" "The marker is written in the transaction of its effect.",
    TakenRollsBack "taken-rolls-back" "A unit of which a key is taken is rolled back whole.",
    RefusalRollsBack "refusal-rolls-back" "A unit of which a delivery is refused is rolled back whole.",
    CopiesInTurn "copies-in-turn" "Copies of one operation in a batch follow each other.",
    ConflictIsRecorded "conflict-is-recorded" "The same key with other content is recorded as a conflict.",
    ConflictRecordCommitted "conflict-record-committed" "A conflict counts as recorded once that is committed.",
    NewerVersion "newer-version" "A version that is not newer changes nothing.",
    NextVersion "next-version" "A version that comes too early waits.",
    ProgressIsSaved "progress-is-saved" "How far an aggregate came is written with the effect.",
    HintIsChecked "hint-is-checked" "What the filter takes for a repeat is looked up before it counts as one.",
    FilterHearsCommits "filter-hears-commits" "The filter is told only of what is committed.",
    AckByDelivery "ack-by-delivery" "What was refused in a batch is not acknowledged with the rest of it.",
    ParkCommitted "park-committed" "A delivery counts as parked once that is committed.",
    DeadRecordCommitted "dead-record-committed" "A delivery counts as dead once its record is committed.",
    DeadLetterProof "dead-letter-proof" "A dead letter counts as taken only with a proof.",
    LastAttempt "last-attempt" "A delivery that is refused too often is put aside.",
    OthersSucceed "others-succeed" "A refused delivery is put aside only after another one was applied.",
    OnlyRefusalsCount "only-refusals-count" "What a broker delivered, and no handler refused, is no attempt.",
    GapEnds "gap-ends" "The wait for a missing step has an end.",
    StatementErrorIsIsolated "statement-error-is-isolated" "An error that looks like an outage, and fails only a handler's statement, is retried for that delivery alone.",
    OutageNeedsLaterSuccess "outage-needs-later-success" "An error that looks like an outage counts against a delivery only after another one was applied later.",
    PurgeCutoff "purge-cutoff" "An event without a marker that is older than the cut-off of a purge is not applied.",
}

/// True unless a test has taken the guard away.
#[cfg(not(feature = "mutants"))]
#[inline]
pub(crate) const fn stands(_: Safeguard) -> bool {
    true
}

#[cfg(feature = "mutants")]
pub(crate) use removal::{made_up_proof, stands};
#[cfg(feature = "mutants")]
pub use removal::{remove, remove_for_good};

#[cfg(feature = "mutants")]
mod removal {
    use std::cell::Cell;
    use std::sync::OnceLock;

    use super::Safeguard;
    use crate::outcome::Proof;

    thread_local! {
        static REMOVED: Cell<Option<Safeguard>> = const { Cell::new(None) };
    }

    static REMOVED_FOR_GOOD: OnceLock<Safeguard> = OnceLock::new();

    /// Takes a guard away from the engines of this thread; `None` puts all of them back.
    pub fn remove(safeguard: Option<Safeguard>) {
        REMOVED.set(safeguard);
    }

    /// Takes a guard away from the engines of this process, whichever thread they run on; only the first call counts.
    pub fn remove_for_good(safeguard: Safeguard) {
        let _ = REMOVED_FOR_GOOD.set(safeguard);
    }

    pub(crate) fn stands(safeguard: Safeguard) -> bool {
        REMOVED.get() != Some(safeguard) && REMOVED_FOR_GOOD.get() != Some(&safeguard)
    }

    /// What a missing guard takes for a proof. No shipped binary can make one out of nothing.
    pub(crate) const fn made_up_proof() -> Proof {
        Proof::Appended { partition: 0, offset: 0 }
    }
}
