//! Finds events by the names that no column of an outbox holds: a key that a consumer computes from the payload, a key
//! that a push handler has named, and the id of a push, which handlers log and store in their markers.
//!
//! The records of HTTP calls answer most of these. Only if no record has the name, a *scan* computes it for each event,
//! the unsent and the newest ones first, until the time of a lookup is over.

use consign_core::declared::push_id;
use consign_core::effect::key_of;
use consign_core::event::EventId;
use consign_socket::lookup;
use consign_store::criteria::{Criteria, FoundEvent};
use tokio::time::Instant;

use super::by_id::FailedLookups;
use super::duplicates;
use super::keys::RecordsOfKey;
use super::search::EVENTS_MAX;
use super::task::{self, TaskSearch};
use crate::places::{Answer, Places, Sender, query};
use crate::reconcile::records::{Expectation, Recipient};
use crate::{push, reach};

/// The order in which a scan reads the rows.
const STATUSES: [&str; 5] = ["SENDING", "DEAD", "NEW", "DISCARDED", "SENT"];
const PAGE_ROWS: u32 = 1000;

/// The events that have a name.
#[derive(Default)]
pub struct NamedEvents {
    pub events: Vec<String>,
    /// Whether more events match than are listed.
    pub has_more: bool,
    /// Whether a scan has run out of time.
    pub is_partial: bool,
}

/// What a scan looks for in one outbox.
struct ScanTarget<'a> {
    key: &'a str,
    /// The consumers that may compute `key`, and have no record of it.
    consumers: Vec<&'a Recipient>,
    push_ids: Vec<&'a str>,
}

/// Searches all outboxes for `text`. `records` are those that the consumers have under that key. `is_event_id` spares the
/// scan, because the text is then no derived name.
pub async fn find(
    places: &Places,
    (text, is_event_id): (&str, bool),
    records: &[RecordsOfKey<'_>],
    failures: &mut FailedLookups,
) -> NamedEvents {
    let recipients = Recipient::all(places);
    let marked_pushes = || records.iter().filter(|it| it.is_of_handler).flat_map(RecordsOfKey::events);
    let mut found = NamedEvents::default();
    let may_be_of_task = !is_event_id && is_derived(text) && records.iter().all(RecordsOfKey::is_absent);
    if may_be_of_task {
        Box::pin(task::find_events(places, (text, TaskSearch::Unfinished), &mut found, failures)).await;
    }

    let is_of_task = !found.events.is_empty();
    for sender in places.senders.iter().filter(|_| !is_of_task) {
        let readers = || recipients.iter().filter(|it| !is_event_id && it.reads_from(sender));
        let lacks_record = |name: &str| records.iter().any(|it| it.name == name && it.is_absent());
        let mut target = ScanTarget {
            key: text,
            consumers: readers().filter(|it| may_compute(it, text) && lacks_record(&it.name)).collect(),
            push_ids: Vec::new(),
        };
        if readers().any(|it| it.receiver().is_none()) {
            target.push_ids = marked_pushes().map(String::as_str).chain([text]).collect();
        }
        if let Err(failure) = Box::pin(search_outbox(sender, target, &mut found)).await {
            failures.add(sender, failure);
        }

        for consumer in readers().filter(|it| may_compute(it, text)) {
            let of_consumer = records.iter().find(|it| it.name == consumer.name && !it.is_of_handler);
            let Some(original) = of_consumer.and_then(|it| it.marker()?.traced.event_id.as_deref()) else {
                continue;
            };
            match Box::pin(duplicates::find(sender, consumer, text, original)).await {
                Ok(events) => found.events.extend(events),
                Err(failure) => failures.add(sender, failure),
            }
        }
    }
    if may_be_of_task && found.events.is_empty() {
        Box::pin(task::find_events(places, (text, TaskSearch::Finished), &mut found, failures)).await;
        found.is_partial &= found.events.is_empty();
    }

    found.has_more = found.events.len() > EVENTS_MAX as usize;
    found.events.truncate(EVENTS_MAX as usize);
    found
}

async fn search_outbox(sender: &Sender, mut target: ScanTarget<'_>, found: &mut NamedEvents) -> Answer<()> {
    if sender.config.has_effects() {
        let store = sender.store.clone()?;
        // A handler that gives no receipts leads to its push only by the id in its marker.
        let other_names = target.push_ids.iter().copied().filter(|id| *id != target.key);
        for name in [target.key].into_iter().chain(other_names).collect::<Vec<_>>() {
            let events = query(store.search_calls(name, EVENTS_MAX + 1)).await?;
            if !events.is_empty() {
                found.events.extend(events);
                target.push_ids.clear();
                break;
            }
        }
    }

    target.push_ids.retain(|id| is_derived(id));
    if target.consumers.is_empty() && target.push_ids.is_empty() {
        return Ok(());
    }
    scan(sender, &target, found).await
}

/// Returns whether the consumer's key template, which is not just the event id, fits the text.
fn may_compute(consumer: &Recipient, text: &str) -> bool {
    let Some(template) = consumer.receiver().map(|it| it.consumer.consumer.key()) else { return false };
    let pattern = template.fill(std::iter::repeat("\0"));
    let mut literals = pattern.split('\0');
    let (start, end) = (literals.next().unwrap_or_default(), literals.next_back().unwrap_or_default());
    template.as_str() != "{event_id}"
        && text.starts_with(start)
        && text.ends_with(end)
        && literals.all(|literal| text.contains(literal))
}

/// Returns whether the text can be an id that consign has derived from another: a UUID of version 8.
fn is_derived(id: &str) -> bool {
    key_of(&EventId::stored(id)) == id && id.as_bytes().get(14) == Some(&b'8')
}

async fn scan(sender: &Sender, target: &ScanTarget<'_>, found: &mut NamedEvents) -> Answer<()> {
    let store = sender.store.clone()?;
    let deadline = Instant::now() + lookup::trace_timeout();
    for status in STATUSES {
        let criteria = Criteria::new(status);
        let mut after = None;
        loop {
            if Instant::now() >= deadline {
                found.is_partial = true;
                return Ok(());
            }
            let page = query(store.find(&criteria, true, after.as_ref(), PAGE_ROWS)).await?;
            let ids: Vec<&str> = page.items.iter().map(|row| row.event.event_id.as_str()).collect();

            // Only one event has the id of a push.
            let is_pushed_as = |id: &str| {
                let key = key_of(&EventId::stored(id));
                target.push_ids.contains(&&*key)
                    || target.push_ids.contains(&&*push_id(&sender.outbox.name, &key))
            };
            if let Some(id) = ids.iter().find(|id| !target.push_ids.is_empty() && is_pushed_as(id)) {
                found.events.push((*id).to_owned());
                return Ok(());
            }

            if !target.consumers.is_empty() && !ids.is_empty() {
                let events = query(store.revisit(&ids)).await?.into_iter().map(|row| row.event);
                let matches = events.filter(|event| {
                    target.consumers.iter().any(|consumer| {
                        consumer.expects(sender, event) != Expectation::No
                            && consumer.key(sender, event).as_deref() == Some(target.key)
                    })
                });
                found.events.extend(matches.map(|event| event.id.to_string()));
            }

            let Some(next) = page.next else { break };
            after = Some(next);
        }
    }
    Ok(())
}

/// Returns the id of the event that was pushed as `push`, and has applied `key`. If no receipt shows that, returns `push`.
pub async fn event_of_push(sender: &Sender, push: &str, key: &str) -> Answer<String> {
    if !is_derived(push) {
        return Ok(push.to_owned());
    }
    let store = sender.store.clone()?;
    let events = query(store.search_calls(key, PAGE_ROWS)).await?;
    let original = events.into_iter().find(|id| {
        let key = key_of(&EventId::stored(id.as_str()));
        key == push || push_id(&sender.outbox.name, &key) == push
    });
    Ok(original.unwrap_or_else(|| push.to_owned()))
}

/// Returns whether an outbox may have an unsent push whose handler has not named its key.
pub async fn has_push_without_key(sender: &Sender) -> Answer<bool> {
    let config = &sender.config;
    if config.direct_consumers().next().is_none() && config.push_consumers().next().is_none() {
        return Ok(false);
    }

    let store = sender.store.clone()?;
    let is_push = |FoundEvent { event, .. }: &&FoundEvent| {
        reach::destination(config, &event.event_type, event.destination.as_deref()).is_ok_and(|to| {
            push::consumers_at(config, to.as_str()).iter().any(|name| config.keeps_records(name))
        })
    };
    for status in ["NEW", "SENDING", "DEAD"] {
        let page = query(store.find(&Criteria::new(status), true, None, PAGE_ROWS)).await?;
        let ids: Vec<EventId> =
            page.items.iter().filter(is_push).map(|row| EventId::stored(&*row.event.event_id)).collect();
        if page.next.is_some() {
            return Ok(true);
        }
        if !ids.is_empty() {
            let records = query(store.effects(&ids)).await?;
            if ids.iter().any(|id| records.reference(id.as_str()).is_none()) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
