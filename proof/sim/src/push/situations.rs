//! The rare situations that runs with pushes must reach.

/// The position of this list in `situation.rs`.
pub(super) const GROUP: usize = 4;

crate::situations! {
    4,
    LateSuccess "push-late-success" "A handler succeeded while its push kept a slot.",
    HandlerOutlivedRequest "push-handler-outlived-request" "A handler answered after its push had timed out.",
    HandlerOutlivedRelay "push-handler-outlived-relay" "A handler ended after its relay had crashed or stopped.",
    MarkerLocked "push-marker-locked" "A push found its marker locked by a handler that was still running.",
    Duplicate "push-duplicate" "A push found its marker committed, and ran no handler.",
    RetryLater "push-retry-later" "A handler asked for a later retry of its event.",
    TypePaused "push-type-paused" "A push started while another type was paused by a 429 or a 503.",
    EndpointPaused "push-endpoint-paused" "An unsent request paused the endpoint.",
    LastSlot "push-last-slot" "A type without a running push took the last slot.",
    Recalled "push-recalled" "A recall made a retry due early.",
    DeadByDefault "push-dead-by-default" "A failing push became a dead letter without an `attempts_max` of the user.",
    DeadByLimit "push-dead-by-limit" "A failing push became a dead letter at the user's `attempts_max`.",
    HealthyDeadByLimit "push-healthy-dead-by-limit" "The user's `attempts_max` made a dead letter of an event that would have succeeded later.",
    DeadByRejection "push-rejected" "A push became a dead letter, because its handler answered 422 to a retry.",
    FollowedItsAggregate "push-followed-its-aggregate" "In ordered mode, an event was pushed after an earlier one of its aggregate had needed a retry.",
    Renewed "push-renewed" "The lease of a running push was renewed.",
    RenewalRefused "push-renewal-refused" "A relay learned from a renewal that it had lost a lease.",
    Fenced "push-fenced" "The result of a push was not recorded, because its relay had lost the lease.",
}
