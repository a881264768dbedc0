//! The steps of `consign trace` for a *listener*: an external consumer whose own code writes markers, as with `once`.
//!
//! The config need not repeat the listener's key. The Spring Boot starter also stores why `once` has failed, in
//! `consign_process` (`ListenerFailures.java`).

use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_store::driver::failure::is_missing;
use serde::Deserialize;

use super::judge::Addressee;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use crate::places::{Places, Receiver, Sender, query};
use crate::reach::{Reach, reaches_consumer};
use crate::reconcile::records::{Recipient, Record};

/// Starts the subject and the facts of a failure.
const PREFIX: &str = "failure ";

#[derive(Deserialize)]
struct Failure {
    inbox: String,
    key: String,
    /// Empty if the listener passes no id.
    event_id: String,
    reason: String,
}

/// Returns the key of the event's marker, if the listener computes its keys in code and has stored the event's id.
pub async fn find_own_key(
    lines: &mut TraceLines<'_>,
    places: &Places,
    sender: &Sender,
    event: &Event,
    receiver: &Receiver,
) -> Option<String> {
    let is_listener = |it: &Recipient| it.is_external() && it.keeps_records() && !it.declares_key();
    let recipient =
        Recipient::all(places).into_iter().find(|it| it.name == receiver.name && is_listener(it))?;
    let shares_inbox = places.receivers.iter().any(|other| {
        other.name != receiver.name
            && other.consumer.marker_name() == receiver.consumer.marker_name()
            && reaches_consumer(&sender.config, &sender.outbox.name, event, other) != Reach::Misses
    });

    // The inner error says why the markers cannot be searched by the event's id.
    let search = async {
        let records = recipient.open().await?;
        let record = records.look_up(sender, &[event]).await?[0];
        anyhow::Ok(match (record, records.missing_event_id_index()) {
            (Record::AppliedUnderOtherKey, _) if shares_inbox => {
                Err("another queue of the inbox gets this event too: set the `key` of each consumer"
                    .to_owned())
            }
            (Record::AppliedUnderOtherKey, _) => {
                let derived = receiver.derived_id(event.id.as_str());
                let ids: Vec<&str> = [event.id.as_str()].into_iter().chain(derived.as_deref()).collect();
                Ok(records.keys_of_event_ids(&ids).await?.into_iter().flatten().next())
            }
            (Record::Absent, Some(index)) => Err(format!("set the consumer's `key`, or run {index}")),
            _ => Ok(None),
        })
    };

    let (reason, why) = match query(search).await {
        Ok(Ok(key)) => return key,
        Ok(Err(why)) => (Reason::NotQueryable, why),
        Err(failure) => (failure.reason, failure.text),
    };
    lines.gap(format!("whether {} has applied the event under a key of its own", receiver.name), reason, why);
    None
}

/// Reports the last failure of the consumer's listener on this event, if one is stored.
pub async fn report_failure(
    lines: &mut TraceLines<'_>,
    receiver: &Receiver,
    to: Addressee<'_>,
    event_id: &str,
) {
    let (true, Ok(inbox)) = (receiver.consumer.is_external(), &receiver.inbox) else { return };
    let reading = async {
        match inbox.database().find_held(&format!("{PREFIX}%")).await {
            // The account may have been given only the markers.
            Err(error @ StoreError::Schema(_)) => Ok(Err(error)),
            found => found.map(Ok),
        }
    };

    let what = format!("whether the listener of {} has failed", to.name);
    let stored = match query(reading).await {
        Ok(Ok(stored)) => stored,
        Ok(Err(error)) if is_missing(&error) => return,
        Ok(Err(denied)) => return lines.gap(what, Reason::NotQueryable, denied.to_string()),
        Err(failure) => return lines.gap(what, failure.reason, failure.text),
    };

    let is_of_event = |failure: &Failure| {
        let has_key = to.operation.as_ref().is_ok_and(|operation| operation.key.as_str() == failure.key);
        failure.inbox == receiver.consumer.marker_name()
            && if failure.event_id.is_empty() { has_key } else { failure.event_id == event_id }
    };
    let failures = stored.iter().filter_map(|facts| serde_json::from_str(facts.strip_prefix(PREFIX)?).ok());
    for failure in failures.filter(is_of_event) {
        lines.fact((Handoff::Effect, to.name), Evidence::Recorded, None, failure.reason);
    }
}
