//! Remembers in the audit log which events a repair has sent to which recipient, so that a second run does not send
//! them again while the first copy is on its way.
//!
//! The entry is written before the event is sent. A second entry cancels it if the event was certainly not sent.
//!
//! A [`LostGroup`] has the events of one outbox (`from`) that one recipient (`to`) has lost.

use std::collections::HashMap;

use consign_config::parts::Store;
use consign_core::ports::StoreError;
use consign_store::operators::audit::{audit_subject, note_all};
use consign_store::record::Audit;

use super::LostGroup;

const RESENT: &str = "event_resend";
const CANCELLED: &str = "event_resend_failed";
const PAGE_ROWS: u32 = 5000;

/// Later runs compare this text, so its format must not change.
fn subject(group: &LostGroup<'_>, event_id: &str) -> String {
    audit_subject(&format!("{} {} {event_id}", group.to.name, group.from.name))
}

pub async fn record(
    store: &Store,
    group: &LostGroup<'_>,
    ids: &[&str],
    audit: &Audit,
) -> Result<(), StoreError> {
    write(store, group, RESENT, ids, audit).await
}

pub async fn cancel(
    store: &Store,
    group: &LostGroup<'_>,
    ids: &[&str],
    audit: &Audit,
) -> Result<(), StoreError> {
    write(store, group, CANCELLED, ids, audit).await
}

async fn write(
    store: &Store,
    group: &LostGroup<'_>,
    action: &'static str,
    ids: &[&str],
    audit: &Audit,
) -> Result<(), StoreError> {
    let subjects: Vec<String> = ids.iter().map(|id| subject(group, id)).collect();
    if subjects.is_empty() { Ok(()) } else { note_all(&store.home, audit, action, &subjects).await }
}

/// Returns the index, in the list of planned repairs, of each event that has more entries than cancellations. It
/// reads the whole audit log.
pub async fn find_resent(store: &Store, groups: &[LostGroup<'_>]) -> Result<Vec<usize>, StoreError> {
    let mut subjects = Vec::new();
    for group in groups {
        subjects.extend(group.events.iter().map(|lost| (subject(group, lost.id), lost.index)));
    }
    let mut copies: HashMap<&str, i64> = subjects.iter().map(|(subject, _)| (subject.as_str(), 0)).collect();
    let mut next = (!subjects.is_empty()).then_some(i64::MAX);
    while let Some(before) = next {
        let entries = store.home.audit(before, None, PAGE_ROWS).await?;
        for entry in &entries {
            if let Some(count) = copies.get_mut(entry.subject.as_str()) {
                *count += i64::from(entry.action == RESENT) - i64::from(entry.action == CANCELLED);
            }
        }
        next = entries.last().map(|entry| entry.id);
    }
    Ok(subjects.iter().filter(|(subject, _)| copies[subject.as_str()] > 0).map(|(_, index)| *index).collect())
}
