//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_store::driver::failure::is_missing;
use consign_store::inbox::unfilled::unfilled_column_findings;

use crate::places::QueryError;
use crate::trace::Tracer;
use crate::trace::links::LinkedReport;
use crate::trace::report::{Gap, Reason};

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
