//! Finds the duplicates of an applied event, for the search by business key.
//!
//! A marker names only the event that has applied its key, and a duplicate leaves no record. So this computes the key for
//! the other events of the same aggregate.

use consign_store::trace::Sought;

use super::history::HistorySearch;
use crate::places::{Answer, Sender, query};
use crate::reconcile::records::{Expectation, Recipient};

/// The number of an aggregate's newest events whose keys are computed.
const EXAMINED_MAX: u32 = 500;

/// Returns the events of the aggregate of `original` for which `consumer` computes `key`.
pub async fn find(sender: &Sender, consumer: &Recipient, key: &str, original: &str) -> Answer<Vec<String>> {
    let store = sender.store.clone()?;
    let row = query(store.revisit(&[original])).await?.pop();
    let Some(aggregate) = row.as_ref().and_then(|row| row.event.aggregate.id.as_deref()) else {
        return Ok(Vec::new());
    };

    let search = HistorySearch { store: &store, sought: Sought::Aggregate(aggregate), limit: EXAMINED_MAX };
    let mut found = query(search.read_newest()).await?;
    search.complete(&mut found).await?;
    let others: Vec<&str> = found.events.iter().map(String::as_str).filter(|id| *id != original).collect();
    if others.is_empty() {
        return Ok(Vec::new());
    }

    let events = query(store.revisit(&others)).await?.into_iter().map(|row| row.event);
    let duplicates = events.filter(|event| {
        consumer.expects(sender, event) != Expectation::No
            && consumer.key(sender, event).as_deref() == Some(key)
    });
    Ok(duplicates.map(|event| event.id.to_string()).collect())
}
