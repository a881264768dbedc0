//! Answers a *check-back*: the broker's question whether the local transaction of a [transactional message](super)
//! has committed.
//!
//! The transaction's marker row gives the answer. A transaction that has no marker after its time limit is
//! *fenced*: a rollback marker is inserted under its key, so that it can no longer commit.

use crate::ports::StoreError;
use crate::transaction::half::Question;
use crate::transaction::marker::{Fence, Look, Marker, MarkerStore};
use crate::transaction::{Commit, Rollback, Spans, UnknownReason, Verdict};

/// Answers a check-back. `Commit` and `Rollback` require the corresponding marker; anything else, including
/// an error, is `Unknown`. The only side effect is the rollback marker, so concurrent calls are safe.
pub async fn check<S: MarkerStore>(store: &S, question: &Question, spans: &Spans) -> Verdict {
    if question.store.as_deref() != Some(store.name().as_str()) {
        return Verdict::Unknown(UnknownReason::Foreign);
    }
    let Look { marker, now_micros } = match store.look(&question.key).await {
        Ok(look) => look,
        Err(error) => return unknown(error),
    };
    if let Some(marker) = marker {
        return decided(marker);
    }
    if let Some(reason_not_to_fence) = reason_not_to_fence(question, now_micros, spans) {
        return Verdict::Unknown(reason_not_to_fence);
    }
    match store.fence(&question.key, &question.topic).await {
        Ok(Fence::Inserted) => Verdict::Rollback(Rollback(())),
        Ok(Fence::Taken) => match store.look(&question.key).await {
            Ok(Look { marker: Some(marker), .. }) => decided(marker),
            Ok(Look { marker: None, .. }) => Verdict::Unknown(UnknownReason::Contested),
            Err(error) => unknown(error),
        },
        Err(error) => unknown(error),
    }
}

fn decided(marker: Marker) -> Verdict {
    match marker {
        Marker::Committed => Verdict::Commit(Commit(())),
        Marker::RolledBack => Verdict::Rollback(Rollback(())),
    }
}

fn unknown(error: StoreError) -> Verdict {
    Verdict::Unknown(UnknownReason::Store(error))
}

/// Returns the reason, if any, why a transaction without a marker must not be fenced.
fn reason_not_to_fence(question: &Question, now_micros: i64, spans: &Spans) -> Option<UnknownReason> {
    let Some(begun) = question.begun_at_micros else { return Some(UnknownReason::Undated) };
    let age = i128::from(now_micros) - i128::from(begun);
    let span = |span: std::time::Duration| i128::try_from(span.as_micros()).unwrap_or(i128::MAX);
    if age < span(spans.longest()) {
        // This includes a start time in the future, after the database's clock was set back.
        Some(UnknownReason::Young)
    } else if age >= span(spans.horizon()) {
        // The marker may have existed and been purged.
        Some(UnknownReason::Forgotten)
    } else {
        None
    }
}
