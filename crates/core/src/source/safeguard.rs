//! The safeguards of source tables and refusing routes. [`crate::safeguard`] explains these switches.

crate::safeguard::internal_safeguards! {
    /// A safety check in the leader of a source table, or in the relay engine's part in its order and progress.
    SourceSafeguard:
    Horizon "source-horizon" "In the default mode, a pass continues at its cursor only up to a horizon.",
    RewindAwaitsSettles "source-rewind-awaits-settles" "The engine rewinds only after the leader knows all failed rows.",
    RewindEndsPass "source-rewind-ends-pass" "After a rewind, the leader reads from the first pending row.",
    StalledLane "source-stalled-lane" "The rows behind a returned row are returned too.",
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
    PauseStallsLane "source-pause-stalls-lane" "A row of a paused route holds back only its own lane.",
}
