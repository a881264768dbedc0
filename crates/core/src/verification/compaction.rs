//! Keeps verification from reporting a loss when Kafka's log compaction has deleted a message.
//!
//! Verification looks up the consumer's *record*, usually its marker, of each sent event. But a compacted topic may
//! delete a message once it has a later one with the same key, and a slow consumer then never receives the earlier
//! message. An event without a record is therefore *superseded*, and not lost, if the consumer is done with a later
//! event that has its key.
//!
//! `round/reread.rs` and `Verification::lost_events` read the outbox in pages, and call [`supersede`] on a page
//! before they count its absent records. This changes only the page in memory.

use std::collections::HashMap;

use super::ledger::EventSpan;
use super::{Observation, Page, Range, Record, SentEvents};

/// The search for one page gives up once it has read this many later events.
const LATER_ROWS_MAX: u64 = 50_000;

/// Revises each `Absent` record in `page` whose event has a compaction key. `span` is the range of events
/// (`ledger.rs`) that the page belongs to, and `events` is its outbox.
///
/// | A later event with that key, which the consumer is done with | The record |
/// |---|---|
/// | exists | becomes `Accounted`: the event needs no record |
/// | does not exist | stays `Absent`: the event may be lost |
/// | is not among the next [`LATER_ROWS_MAX`] events | becomes `Unmatchable`, unless the span is already lost |
///
/// Returns the number of rows that it has read after the page, so that the caller can limit its polling.
pub(super) async fn supersede<S: SentEvents>(
    page: &mut Page<Observation>,
    events: &S,
    span: &EventSpan,
) -> Result<u64, S::Error> {
    let mut after = page.events.last().map(|(position, _)| position.clone());
    let mut absent = AbsentRecords::default();

    // Search the page itself. It is in order, so each event can supersede only those that were collected before it.
    for (_, Observation { compaction_key, record, .. }) in &mut page.events {
        match compaction_key {
            Some(key) if *record == Record::Absent => {
                absent.by_key.entry(key.clone()).or_default().push(record);
            }
            Some(key) => absent.supersede_by(key, *record),
            None => {}
        }
    }

    // Search the events after the page, up to the newest.
    let mut rows_read = 0;
    while !absent.by_key.is_empty() && rows_read < LATER_ROWS_MAX {
        let Some(through) = events.newest().await? else { return Ok(rows_read) };
        let later = events.read(&Range { after: after.clone(), through }).await?;
        for (position, event) in later.events {
            if let Some(key) = &event.compaction_key {
                absent.supersede_by(key, event.record);
            }
            after = Some(position);
            rows_read += 1;
        }
        if later.is_last {
            return Ok(rows_read);
        }
    }

    // If records remain, the search has reached its limit, and proves nothing. `Unmatchable` keeps their events
    // from being reported as lost. A loss that is already reported must not disappear for that reason.
    if !span.is_lost() {
        absent.by_key.into_values().flatten().for_each(|record| *record = Record::Unmatchable);
    }
    Ok(rows_read)
}

/// The page's `Absent` records that are not superseded so far. They are borrowed, so that they change in place.
#[derive(Default)]
struct AbsentRecords<'a> {
    by_key: HashMap<String, Vec<&'a mut Record>>,
}

impl AbsentRecords<'_> {
    /// Takes the record of a later event with this key. If the consumer is done with that event, marks the key's
    /// absent records as `Accounted`, and stops tracking them.
    fn supersede_by(&mut self, key: &str, later: Record) {
        if later.is_matched() {
            self.by_key.remove(key).into_iter().flatten().for_each(|record| *record = Record::Accounted);
        }
    }
}
