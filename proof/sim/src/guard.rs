//! The guards that real stores implement in SQL. The simulated store can disable each for mutation tests.

macro_rules! store_guards {
    ($($guard:ident $name:literal $meaning:literal,)+) => {
        /// A guard in the store's SQL.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum StoreGuard {
            $(#[doc = $meaning] $guard,)+
        }

        impl StoreGuard {
            pub const ALL: &[Self] = &[$(Self::$guard,)+];

            /// Returns the id of the guard, for example `settle-token`.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$guard => $name,)+ }
            }
        }
    };
}

store_guards! {
    SettleToken "settle-token" "A settle changes a row only if the lease token matches.",
    SweepLease "sweep-lease" "A sweep recovers only rows whose lease has expired.",
    SweepFlags "sweep-flags" "A row that was swept twice is claimed alone.",
    ClaimStatus "claim-status" "A claim takes only rows that are NEW.",
    ClaimOrder "claim-order" "A claim takes the events of an aggregate in order.",
    OrderHeld "order-held" "A claim skips every aggregate that has a SENDING row.",
    OrderDead "order-dead" "A claim skips events behind a DEAD event if the policy is to block.",
    RequeueStatus "requeue-status" "Only a DEAD event can be requeued.",
    ReplayStatus "replay-status" "Only a SENT event can be replayed.",
    DiscardStatus "discard-status" "Only a NEW or DEAD event can be discarded.",
    PurgeStatus "purge-status" "Only SENT events are purged.",
    OwnerFence "owner-fence" "A leader settles an unclaimed row only while its lease on the outbox is valid.",
    OwnerChecksum "owner-checksum" "A leader settles an unclaimed row only if the row is unchanged since it was read.",
    OwnerAdmits "owner-admits" "No other relay claims rows while the outbox has a leader.",
    ReceiptsFirst "receipts-first" "A pass through an append-only table begins only after all receipts are cleared.",
    ReceiptChecksum "receipt-checksum" "A receipt deletes a row only if the row has the content that was sent.",
    PassRestarts "pass-restarts" "Each pass begins at the lowest key, and so finds rows that committed late.",
    PassFlags "pass-flags" "After a crash, the rows of one whole pass are flagged as duplicates.",
    MarkerUnique "marker-unique" "A business key has at most one marker.",
    FirstStepUnique "first-step-unique" "Only one transaction can insert the first progress row of an aggregate.",
    ProgressLock "progress-lock" "Reading the progress row of an aggregate locks that row.",
    UnparkLease "unpark-lease" "A parked delivery is removed only if the lease token matches.",
    DeadLetterPlace "dead-letter-place" "A dead letter keeps its place in its aggregate, so that later messages wait.",
    StepWaitsHere "step-waits-here" "A version is not overdue while an earlier version is parked for a retry.",
    PurgeRecordsCutoff "purge-records-cutoff" "A purge records its cut-off before it deletes a marker.",
    ParkEndsLease "park-ends-lease" "Parking a delivery again releases its lease.",
}
