//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
pub use consign_failpoint::internal::with_read_fault;
use consign_store::internal::{is_missing, unfilled_column_findings};

pub use crate::changes::crossing::ConsumerChanges;
pub use crate::changes::routes::{diverted_applied_types, diverted_declared_types};
pub use crate::changes::{confirm_changes, consumer_changes, record_consumers, record_outboxes};
pub use crate::dead::decision::decide_unforced;
pub use crate::dead::listing::{filtered_consumer, list_letters, named_dead_queue};
pub use crate::dead::times::LetterTimes;
pub use crate::dead_topic::DeadTopic;
pub use crate::doctor::by_outbox::{Shown, findings_by_outbox, select_findings};
pub use crate::exclusive_order::exclusive_order_warning;
pub use crate::idle::IdleCheck;
pub use crate::output::config_flag::{
    set_config_flag, set_user_command, with_config_flag, with_user_command, with_user_command_in_json,
};
pub use crate::output::wrap::wrap;
pub use crate::owner::Owner;
pub use crate::pause::places::StoredPauses;
use crate::places::QueryError;
pub use crate::problems::causes::{ProblemGroup, group_by_cause};
pub use crate::problems::consumers::verification_problems;
pub use crate::problems::{Assessment, HealthVerdict, PROBLEMS_SHOWN, RuntimeProblem, Subject};
pub use crate::push_replay::{PushReplay, push_replay_commands};
pub use crate::readiness::{LOGIN_PART, UnreadyPart, broker_part, consumer_part, queue_part, unready_line};
pub use crate::reconcile::continuous::Verifier;
pub use crate::reconcile::continuous::baseline::record_baselines;
pub use crate::reconcile::continuous::losses::{accept_losses, check_reported};
pub use crate::reconcile::continuous::problem::{VerificationProblem, VerificationProblemKind};
pub use crate::reconcile::continuous::report::{VerificationReport, VerificationResult};
pub use crate::reconcile::outcome::{Unverified, is_overdue};
pub use crate::reconcile::repair::review::{Hold, Risk, review_repairs};
pub use crate::relayed_tables::{
    OutboxUser, RelayRecorder, RelayedTable, describe_targets, qualify_tables, reserve_outbox, sole_inbox,
};
pub use crate::schema_layout::{GUIDES_SCHEMA, unmoved_tables_note, unread_outbox_findings};
pub use crate::status::{OutboxesStatus, ServiceStatus, Status};
use crate::trace::Tracer;
pub use crate::trace::links::{LinkTarget, LinkedReport, RecordLink};
pub use crate::trace::readable::make_readable;
use crate::trace::report::{Gap, Reason};
pub use crate::trace::verdict::TraceVerdict;
pub use crate::waiting_pushes::{PushSelector, WaitingPushes, push_outboxes, select_pushes};
pub use crate::when::When;

/// Passes on the result of a query on one half of consign's tables, the outbox or the inbox. If the config does not use
/// that half, a missing table gives the default value. A table that the account may not read is always an error.
pub fn of_half<T: Default>(is_used: bool, answer: anyhow::Result<T>) -> anyhow::Result<T> {
    let is_absent =
        |error: &anyhow::Error| error.chain().filter_map(|cause| cause.downcast_ref()).any(is_missing);
    match answer {
        Err(error) if !is_used && is_absent(&error) => Ok(T::default()),
        answer => answer,
    }
}

/// Like [`Tracer::id_or_key`], with the records that the facts refer to.
pub async fn trace_with_links(tracer: Tracer<'_>, text: &str) -> LinkedReport {
    tracer.linked_id_or_key(text).await
}

/// Returns whether a server did not answer a query. An answer that a queue does not exist is no such failure.
pub fn is_failed_query(error: &anyhow::Error) -> bool {
    error.is::<QueryError>()
}

/// Returns whether a trace lacks a fact because a lookup failed.
pub const fn is_failed_lookup(gap: &Gap) -> bool {
    matches!(gap.reason, Reason::Unavailable | Reason::TimedOut | Reason::BadSchema)
}

/// Reports the NOT NULL columns of the marker table that a consumer of the config does not fill.
pub async fn unfilled_marker_columns(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let consumers: Vec<_> = config.own_consumers().map(|it| &*it.consumer).collect();
    Ok(unfilled_column_findings(&store.inbox(config)?, &consumers).await?)
}

/// Returns whether the error's cause is a database that does not answer.
pub fn is_unavailable(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| matches!(cause.downcast_ref(), Some(StoreError::Unavailable(_))))
}
