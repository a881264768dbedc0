//! Keeps verification from reporting a loss when Kafka's log compaction has deleted a message.
//!
//! A compacted topic may delete a message once it has a later one with the same key. An event without a record is
//! therefore *superseded*, and not lost, if the consumer is done with a later event that has its key.

use std::collections::HashMap;

use super::ledger::Span;
use super::{Observation, Page, Range, Record, SentEvents};

/// How many later events are searched for one page.
const LATER_ROWS_MAX: u64 = 50_000;

/// Changes the record of each superseded event in a page of `span` from `Absent` to `Accounted`. Searches the page
/// itself, and then the events after it. Returns the number of rows that it has read after the page.
pub(super) async fn supersede<S: SentEvents>(
    page: &mut Page<Observation>,
    events: &S,
    span: &Span,
) -> Result<u64, S::Error> {
    let mut after = page.events.last().map(|(position, _)| position.clone());
    let mut absent = AbsentRecords::default();
    for (_, Observation { compaction_key, record, .. }) in &mut page.events {
        match compaction_key {
            Some(key) if *record == Record::Absent => absent.0.entry(key.clone()).or_default().push(record),
            Some(key) => absent.supersede_by(key, *record),
            None => {}
        }
    }
    let mut rows = 0;
    while !absent.0.is_empty() && rows < LATER_ROWS_MAX {
        let Some(through) = events.newest().await? else { return Ok(rows) };
        let later = events.read(&Range { after: after.clone(), through }).await?;
        for (position, event) in later.events {
            if let Some(key) = &event.compaction_key {
                absent.supersede_by(key, event.record);
            }
            after = Some(position);
            rows += 1;
        }
        if later.is_last {
            return Ok(rows);
        }
    }
    // The search may have stopped at its limit. That proves nothing, so the remaining events must not become lost,
    // and those that are already lost stay so.
    if !span.is_lost() {
        absent.0.into_values().flatten().for_each(|record| *record = Record::Unmatchable);
    }
    Ok(rows)
}

/// The absent records, by compaction key.
#[derive(Default)]
struct AbsentRecords<'a>(HashMap<String, Vec<&'a mut Record>>);

impl AbsentRecords<'_> {
    fn supersede_by(&mut self, key: &str, later: Record) {
        if later.is_matched() {
            self.0.remove(key).into_iter().flatten().for_each(|record| *record = Record::Accounted);
        }
    }
}
