//! Switches with which mutation tests disable the engines' safety checks.
//!
//! A *safeguard* is a named rule, such as "a timeout never makes a row SENT". The code that enforces the rule calls
//! `is_disabled_by_test` on its variant, and breaks the rule on purpose if the answer is true. `cargo xtask mutants`
//! disables one safeguard at a time, and fails unless the simulator detects the resulting bug.
//!
//! Only a build with the cargo feature `mutants` can disable a safeguard, and no release has that feature. In every
//! other build, `is_disabled_by_test` is the constant `false`. To learn what the product does, read each call as
//! `false`, and skip the code under `#[cfg(feature = "mutants")]`.
//!
//! Search for a variant to find the code of its rule.

/// The part of the engines that has a safeguard. It selects the simulator's scenarios that must detect its absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Area {
    /// The relay and the consumer.
    General,
    /// The leader of a source table, the relay's part in its order and progress, and refusing routes.
    Source,
    /// The rules in the table of `relay/http.rs`, in its order.
    Http,
}

macro_rules! safeguards {
    ($($area:ident { $($safeguard:ident $name:literal $meaning:literal,)+ })+) => {
        /// A safety check in an engine.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Safeguard {
            $($(#[doc = $meaning] $safeguard,)+)+
        }

        impl Safeguard {
            /// All safeguards.
            pub const ALL: &[Self] = &[$($(Self::$safeguard,)+)+];

            /// Returns the safeguard's id, such as `lease-budget`.
            pub const fn name(self) -> &'static str {
                match self { $($(Self::$safeguard => $name,)+)+ }
            }

            /// Returns the part of the engines that has the safeguard.
            pub const fn area(self) -> Area {
                match self { $($(Self::$safeguard)|+ => Area::$area,)+ }
            }
        }
    };
}

safeguards! {
    General {
        LeaseBudget "lease-budget" "A row is not published when too little of its lease is left.",
        DeadlineInLease "deadline-in-lease" "A publish times out before its lease expires.",
        FreshToken "fresh-token" "Every claim has a new lease token.",
        UnknownIsNotSent "unknown-is-not-sent" "A row becomes SENT only after a confirmation, never after a timeout.",
        RefusalRefunds "refusal-refunds" "A failure of the destination does not count as an attempt.",
        OutageIsNoFault "outage-is-no-fault" "A timeout counts against a row only if the destination confirmed others, or the row was alone.",
        ChannelDeathBlamesNobody "channel-death-blames-nobody" "Messages from a closed channel are retried one by one before a failure counts against any of them.",
        MinimumAge "minimum-age" "A row below the minimum age is not dead-lettered, regardless of its attempts.",
        BlameNeedsSuccess "blame-needs-success" "An event is dead-lettered only if it fails again after another event succeeded on its route.",
        FailureCounts "failure-counts" "A failed HTTP call counts against its event while other events succeed.",
        DeclineIsFinal "decline-is-final" "A provider's explicit rejection dead-letters the event without evidence from other events.",
        RetryPause "retry-pause" "Every retry has a delay.",
        OneClaim "one-claim-at-a-time" "A relay runs one claim at a time.",
        RoomBeforeClaim "room-before-claim" "A relay claims only as many rows as it has capacity for.",
        NoClaimWhileUnsettled "no-claim-while-unsettled" "A relay does not claim while it cannot record results.",
        NoClaimInDrain "no-claim-in-drain" "A relay does not claim during shutdown.",
        Window "window" "The number of in-flight publishes per destination is limited.",
        WindowBytes "window-bytes" "The in-flight bytes per destination are limited.",
        Unavailable "unavailable" "Nothing is published to a destination that is known to be unavailable.",
        AwayGoesBack "away-goes-back" "Rows for an unavailable destination are released, to free capacity for other rows.",
        OneProbe "one-probe" "An open circuit lets one message through.",
        QuarantineOneByOne "quarantine-one-by-one" "Messages from a closed channel are published one at a time.",
        SuspectAlone "suspect-alone" "A row whose lease expired twice is published to a broker alone.",
        OneSettle "one-settle-at-a-time" "A relay writes one batch of results at a time.",
        SettleAgain "settle-again" "A failed write of results is retried.",
        RepeatIsKnown "repeat-is-known" "A write of results is marked as a retry after a COMMIT with an unknown outcome.",
        Chain "chain" "The events of an aggregate are published one after the other.",
        ChainGoesBack "chain-goes-back" "When an event is retried, the later events of its aggregate are released too.",
        ChainStopsAtLoss "chain-stops-at-loss" "When another relay takes over an event, the later events of its aggregate are released.",
        ChainStopsAtDead "chain-stops-at-dead" "Events behind a DEAD event wait for an operator.",
        UnboundHoldsBack "unbound-holds-back" "An event type without a subscriber holds back its aggregates for a minute.",
        UnboundIsSetAside "unbound-is-set-aside" "After that minute, it holds back no other type.",
        DrainReleases "drain-releases" "A relay releases its unpublished rows during shutdown.",
        SweepCap "sweep-cap" "A sweep dead-letters a row only after its last attempt.",
        Handover "handover" "A relay stands by while another one offers a route that it lacks.",
        HandoverTurns "handover-turns" "Relays that each lack a route of the other take turns.",
        FirstClaims "first-claims" "After a leader crashes, its successor claims the first rows and marks them as possible duplicates.",
        HeldIsNotRead "held-is-not-read" "A leader does not read a row that it already holds.",
        DoubtAge "doubt-age" "An in-doubt call is retried only while the provider still deduplicates its idempotency key.",
        SettledLookup "settled-lookup" "An empty lookup counts only after the provider has had time to finish the last call.",
        DoubtOutlivesRefusal "doubt-outlives-refusal" "A rejected retry does not resolve an earlier in-doubt call.",
        CommitBeforeAck "commit-before-ack" "A delivery is acknowledged only after its COMMIT succeeded.",
        UnknownIsNotCommitted "unknown-is-not-committed" "A COMMIT with an unknown outcome does not count as successful.",
        RollbackIsNotCommitted "rollback-is-not-committed" "A COMMIT that was rolled back does not count as successful.",
        MarkerInTransaction "marker-in-transaction" "The deduplication record is written in the same transaction as the business change.",
        TakenRollsBack "taken-rolls-back" "A transaction that contains a duplicate key is rolled back completely.",
        RefusalRollsBack "refusal-rolls-back" "A transaction that contains a failed delivery is rolled back completely.",
        CopiesInTurn "copies-in-turn" "Duplicates within a batch are processed one after the other.",
        ConflictIsRecorded "conflict-is-recorded" "The same key with different content is recorded as a conflict.",
        ConflictRecordCommitted "conflict-record-committed" "A conflict counts as recorded only after its record is committed.",
        NewerVersion "newer-version" "A version that is not newer changes nothing.",
        NextVersion "next-version" "A version that arrives too early waits for the previous version.",
        ProgressIsSaved "progress-is-saved" "An aggregate's version is stored together with the business change.",
        HintIsChecked "hint-is-checked" "A hit in the duplicate filter is verified in the database.",
        FilterHearsCommits "filter-hears-commits" "Only committed operations are added to the duplicate filter.",
        AckByDelivery "ack-by-delivery" "A failed delivery is not acknowledged with the rest of its batch.",
        ParkCommitted "park-committed" "A delivery counts as parked only after its row is committed.",
        DeadRecordCommitted "dead-record-committed" "A delivery counts as dead-lettered only after its record is committed.",
        DeadLetterProof "dead-letter-proof" "A dead letter counts as published only after a confirmation.",
        LastAttempt "last-attempt" "A delivery that fails too often is dead-lettered.",
        OthersSucceed "others-succeed" "A failed delivery is dead-lettered only after another delivery was applied.",
        OnlyRefusalsCount "only-refusals-count" "A redelivery counts as an attempt only if the handler failed.",
        GapEnds "gap-ends" "The wait for a missing version has a timeout.",
        StatementErrorIsIsolated "statement-error-is-isolated" "An error that looks like an outage, and fails only a handler's statement, is retried for that delivery alone.",
        OutageNeedsLaterSuccess "outage-needs-later-success" "An error that looks like an outage counts against a delivery only after another one was applied later.",
        PurgeCutoff "purge-cutoff" "An event without a marker that is older than the cut-off of a purge is not applied.",
        FinishedPrefix "finished-prefix" "A committed offset never passes an unfinished record.",
        AssignmentFence "assignment-fence" "A receipt from an earlier assignment of its partition changes nothing.",
        RetryFromMemory "retry-from-memory" "A record that is returned to a log is handed out again.",
        UnfinishedLimit "unfinished-limit" "The number and size of a log's unfinished records are limited.",
        CommitAgain "commit-again" "A failed commit of offsets is repeated.",
    }
    Source {
        Horizon "source-horizon" "In the default mode, a pass continues at its cursor only up to a horizon.",
        RewindAwaitsSettles "source-rewind-awaits-settles" "The engine rewinds only after the leader knows all failed rows.",
        RewindEndsPass "source-rewind-ends-pass" "After a rewind, the leader reads from the first pending row.",
        StalledStream "source-stalled-stream" "The rows behind a returned row are returned too.",
        OutageKeepsRows "source-outage-keeps-rows" "A row whose broker fails stays in its place.",
        StallYields "source-stall-yields" "An event that keeps failing while others succeed goes to the retry table.",
        BehindCopy "source-behind-copy" "In ordered mode, a row waits while its aggregate has an unsent event in the retry table.",
        BehindRow "source-behind-row" "In ordered mode, a row waits behind a row that is scheduled, skipped or committed late.",
        RowBeforeRetry "source-row-before-retry" "A copy is published only if its row is pending and due.",
        CurrentContent "source-current-content" "A retry publishes the current content of its row.",
        VanishedRow "source-vanished-row" "The copy of a deleted row becomes a dead letter.",
        ReceiptsBeforePass "source-receipts-before-pass" "A pass begins only after all receipts are cleared.",
        ReturnedRowFlag "source-returned-row-flag" "A returned row that may have been published is flagged as a duplicate.",
        CrashRecovery "source-crash-recovery" "A row that keeps crashing the leader goes to the retry table.",
        RefusalIsPerRoute "refusal-is-per-route" "A route's refusal does not open the destination's circuit.",
        RoutePause "route-pause" "A route that has refused an event is paused.",
        RouteWindow "route-window" "After its pause, a route gets one event at first.",
        SetAside "refused-event-set-aside" "A single event that is refused again and again does not pause its route.",
        PauseStallsStream "source-pause-stalls-stream" "A row of a paused route holds back only its own stream.",
    }
    Http {
        ClaimAtPace "claim-at-pace" "Rule 1: a relay claims only the rows that it can soon start.",
        LeaveOutLanes "leave-out-lanes" "Rule 1: a claim leaves out the lanes that cannot start a row.",
        LookBehind "look-behind" "Rule 1: after a full claim, the relay looks for the rows of other lanes.",
        FewestFirst "fewest-running-first" "Rule 2: the lane with the fewest running calls goes next.",
        LastSlot "last-slot" "Rule 2: the last slot is for a type without a running call.",
        KeptSlot "kept-slot" "Rule 3: a push that has timed out keeps its slot.",
        RunningHandler "running-handler" "Rule 3: an event is not pushed while its push keeps a slot.",
        LateRecall "late-recall" "Rule 3: a handler's success after the timeout recalls its row.",
        NewestAfterTimeout "newest-after-timeout" "Rule 4: after a timeout, the newest events of the type go first.",
        BackoffDoubles "backoff-doubles" "Rule 5: an event's backoff doubles with each attempt.",
        SlowRetries "slow-retries" "Rule 6: after 100 failures in a row, a type starts one retry a second.",
        EarlyStart "early-start" "Rule 7: after a success, the retries of its type start early.",
        EarlyAtStart "early-at-start" "Rule 7: a new relay starts retries early.",
        CountedWaits "counted-waits" "Rule 7: an event with a counted failure does not start early.",
        UnsentPauses "unsent-pauses" "Rule 8: an unsent request pauses the destination.",
        AnswerPauses "answer-pauses" "Rule 8: a 429 pauses its type, and is no attempt.",
        ProviderCircuit "provider-circuit" "Rule 9: five failures in a row open a provider's circuit.",
        NewestProbe "newest-probe" "Rule 9: every second probe is the newest untried event.",
        RefusalsPass "refusals-pass" "Rule 9: first calls pass a circuit that refusals have opened.",
        HealthPerType "health-per-type" "Rule 9: pushes have no circuit, and each of their types fails by itself.",
        CountNeedsSuccess "count-needs-success" "Rule 10: a failure counts only after the success of other events.",
        TwoWitnesses "two-witnesses" "Rule 10: a failure counts only if two first calls in a row have succeeded.",
        RepeatedFailures "repeated-failures" "Rule 10: a dead letter needs several counted failures.",
        UserLimit "user-limit" "Rule 11: a user's limit counts every attempt.",
        WakeFollowers "wake-followers" "Rule 12: the end of an event wakes its postponed follower.",
        Renewal "renewal" "A lease is renewed while its call runs.",
    }
}

impl Safeguard {
    #[cfg(feature = "mutants")]
    pub(crate) fn is_disabled_by_test(self) -> bool {
        removal::is_removed(self)
    }

    #[cfg(not(feature = "mutants"))]
    #[expect(clippy::unused_self, reason = "only mutation tests disable a safeguard")]
    #[inline]
    pub(crate) const fn is_disabled_by_test(self) -> bool {
        false
    }
}

#[cfg(feature = "mutants")]
pub use removal::{remove, remove_for_good};

#[cfg(feature = "mutants")]
mod removal {
    use std::cell::Cell;
    use std::sync::OnceLock;

    use super::Safeguard;

    thread_local! {
        static REMOVED: Cell<Option<Safeguard>> = const { Cell::new(None) };
    }

    static REMOVED_FOR_GOOD: OnceLock<Safeguard> = OnceLock::new();

    /// Disables a safeguard on this thread. `None` enables all safeguards again.
    pub fn remove(safeguard: Option<Safeguard>) {
        REMOVED.set(safeguard);
    }

    /// Disables a safeguard on all threads. Only the first call has an effect.
    pub fn remove_for_good(safeguard: Safeguard) {
        let _ = REMOVED_FOR_GOOD.set(safeguard);
    }

    pub(super) fn is_removed(safeguard: Safeguard) -> bool {
        REMOVED.get() == Some(safeguard) || REMOVED_FOR_GOOD.get() == Some(&safeguard)
    }
}
