//! What each consumer has made of some sent events, for lists. Unlike a trace, it reads all events together, and asks no
//! broker.

use std::collections::HashMap;

use consign_core::event::Event;
use consign_core::operation::Operation;
use consign_store::trace::TracedDelivery;

use super::judge::{ConsumerState, state_of};
use crate::owner::Owner;
use crate::places::{Answer, Places, Sender, outbox_header, query};
use crate::reconcile::records::{EVENTS_MAX, Expectation, Recipient, Record};

/// The state of one event at one consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reception {
    pub consumer: String,
    pub owner: Owner,
    pub state: ReceptionState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReceptionState {
    Applied,
    /// The consumer has stored a push, which is an event of its own.
    Stored,
    /// The event is a duplicate or stale, or the handler ignores its type.
    Skipped,
    /// An operator has discarded the dead letter.
    Discarded,
    /// An operator has resolved the conflict by keeping the other message.
    Kept,
    /// A consumer that consign runs has no record of the event yet.
    Awaited,
    /// The message is parked, for this reason.
    Parked(String),
    Dead {
        id: i64,
        reason: String,
    },
    /// Holds the conflict's id, if a table has it.
    Conflict(Option<i64>),
    PartlyApplied,
    /// The user's service has no record of the event.
    NoRecord,
    /// The consumer's records cannot be judged, for this reason.
    Unknown(String),
}

impl ReceptionState {
    /// Judges the records of one message in a consumer's tables. `pushes` says whether the consumer has `push_to`.
    pub fn of(mut found: TracedDelivery, operation: Option<&Operation>, id: &str, pushes: bool) -> Self {
        // A requeued dead letter says nothing about the attempts that have followed.
        found.dead.take_if(|dead| dead.resolution.as_ref().is_some_and(|it| it != "discarded"));
        match (state_of(&found, operation, id), &found.parked) {
            (ConsumerState::Applied, _) if pushes => Self::Stored,
            (ConsumerState::Applied | ConsumerState::Replaced, _) => Self::Applied,
            (_, Some(parked)) => Self::Parked(parked.detail.clone()),
            (ConsumerState::Duplicate(_) | ConsumerState::Stale, _) => Self::Skipped,
            (ConsumerState::PartlyApplied, _) => Self::PartlyApplied,
            (ConsumerState::Conflict(Some(record)), _) if record.resolution.as_deref() == Some("kept") => {
                Self::Kept
            }
            (ConsumerState::Conflict(record), _) => Self::Conflict(record.map(|record| record.id)),
            (ConsumerState::Dead(record), _) if record.resolution.is_some() => Self::Discarded,
            (ConsumerState::Dead(record), _) => {
                Self::Dead { id: record.id, reason: record.reason.clone().unwrap_or_default() }
            }
            (ConsumerState::OtherComparison(version), _) => Self::Unknown(format!(
                "the marker has comparison version {version}, which is not in the config"
            )),
            (ConsumerState::Nowhere | ConsumerState::Parked, _) => Self::NoRecord,
        }
    }

    /// Returns whether a running consumer will change the state.
    pub const fn is_pending(&self) -> bool {
        matches!(self, Self::Awaited | Self::Parked(_))
    }
}

/// Returns the receptions of those events of an outbox that are SENT, by event id.
pub async fn read_all(
    places: &Places,
    outbox: &str,
    ids: &[&str],
) -> Answer<HashMap<String, Vec<Reception>>> {
    let mut all: HashMap<String, Vec<Reception>> = HashMap::new();
    let Some(sender) = places.senders.iter().find(|sender| sender.name == outbox) else { return Ok(all) };
    let mut recipients = Recipient::all(places);
    recipients.retain(|it| it.reads_from(sender) && it.keeps_records());

    for ids in ids.chunks(EVENTS_MAX) {
        let rows = query(sender.store.clone()?.revisit(ids)).await?;
        for recipient in &recipients {
            let sent = rows.iter().filter(|row| row.is_sent).map(|row| &row.event);
            let events: Vec<&Event> =
                sent.filter(|event| recipient.expects(sender, event) != Expectation::No).collect();
            let states = Box::pin(read_states(recipient, sender, &events)).await;
            let states =
                states.unwrap_or_else(|failure| vec![ReceptionState::Unknown(failure.text); events.len()]);

            for (event, state) in events.into_iter().zip(states) {
                let state = match state {
                    // The consumer may not get the event at all.
                    ReceptionState::NoRecord if recipient.expects(sender, event) == Expectation::Unknown => {
                        continue;
                    }
                    ReceptionState::NoRecord if !recipient.is_foreign() => ReceptionState::Awaited,
                    state => state,
                };
                let reception =
                    Reception { consumer: recipient.check.clone(), owner: recipient.owner.clone(), state };
                all.entry(event.id.to_string()).or_default().push(reception);
            }
        }
    }
    Ok(all)
}

async fn read_states(
    recipient: &Recipient,
    sender: &Sender,
    events: &[&Event],
) -> Answer<Vec<ReceptionState>> {
    let mut states = vec![ReceptionState::NoRecord; events.len()];
    if let Some(receiver) = recipient.receiver().filter(|_| recipient.has_markers() && !events.is_empty()) {
        let outbox = outbox_header(&sender.config, &sender.outbox.name);
        let read: Vec<_> = events.iter().map(|event| receiver.read(event, outbox)).collect();
        let asked: Vec<_> =
            read.iter().map(|(message, operation)| (message, operation.as_ref().ok())).collect();
        let traced =
            query(receiver.inbox.clone()?.trace_all(receiver.consumer.marker_name(), &asked)).await?;
        for (index, mut found) in traced.into_iter().enumerate() {
            sender.hide_marker_of_sibling(receiver, &mut found);
            states[index] = ReceptionState::of(
                found,
                asked[index].1,
                events[index].id.as_str(),
                receiver.consumer.push_to().is_some(),
            );
        }
    }

    // The user's service may have its own table, or its own keys.
    if recipient.is_foreign() && states.contains(&ReceptionState::NoRecord) {
        let records = query(async { recipient.open().await?.with_small_table().await }).await?;
        let found = query(records.look_up(sender, events)).await?;
        for (state, record) in
            states.iter_mut().zip(found).filter(|(state, _)| **state == ReceptionState::NoRecord)
        {
            *state = match record {
                Record::Applied | Record::AppliedUnderOtherKey => ReceptionState::Applied,
                Record::Accounted | Record::NotNeeded => ReceptionState::Skipped,
                Record::Failed => ReceptionState::Conflict(None),
                Record::Absent | Record::Unmatchable => ReceptionState::NoRecord,
            };
        }
    }
    Ok(states)
}
