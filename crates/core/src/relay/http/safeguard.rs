//! The switches of the rules in this policy's table. [`crate::safeguard`] explains them.

crate::safeguard::internal_safeguards! {
    /// A rule of the policy for HTTP destinations.
    HttpSafeguard:
    DomainPerType "domain-per-type" "Each event type of pushes has its own circuits and evidence.",
    FewestFirst "fewest-running-first" "The type with the fewest running calls goes next.",
    LastSlot "last-slot" "The last slot is for a type without a running call.",
    RetryGoesAhead "retry-goes-ahead" "One due retry goes ahead of the untried events.",
    Predecessor "aggregate-predecessor" "No event passes a queued, untried one of its aggregate.",
    WholeTimeout "whole-timeout" "A call starts only if its lease outlasts its timeout.",
    EndpointPause "endpoint-pause" "A `Retry-After` pauses the destination if all types fail.",
    Backlog "backlog-circuit" "The events that waited in an outage do not count against new events.",
    YoungestProbe "youngest-probe" "The youngest untried event is the probe.",
    RetryRank "retry-rank" "Retries take turns as the probe.",
    Reversal "backlog-reversal" "A backlog whose oldest rows keep failing is sent youngest first.",
    Tolerance "tolerated-failures" "After a success, up to 100 failed first attempts open no circuit.",
    SlowType "slow-type" "The events that their type cannot start within their lease are postponed.",
    KeptSlot "kept-slot" "A push that has timed out keeps its slot.",
    RunningHandler "running-handler" "An event is not pushed while its push keeps a slot.",
    ExtraSlot "extra-slot" "If all slots are kept, one extra slot serves the other types.",
}
