//! What was given up on either side, and what is decided about it.
//!
//! - `letter`: events and deliveries under one name. `listing`: filters, and both sides in one list.
//! - `elsewhere`: dead letters that went to a queue of the broker. `decision`: requeue and discard.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::event::EventId;
use consign_core::inbox::cutoff;

use crate::horizon;

mod decision;
mod elsewhere;
pub mod letter;
mod listing;

pub use decision::{Decider, Verb, batches};
pub use letter::{Letter, LetterId};
pub use listing::{COUNTED_MAX, Filters, Listing};

/// The letter of this name, whatever was decided about it before.
pub async fn find(store: &Store, config: &Config, id: &LetterId) -> anyhow::Result<Option<Letter>> {
    Ok(match id {
        LetterId::Event { outbox, event_id } => {
            let outbox = letter::outbox(config, outbox.as_deref())?;
            let event = store.outbox(outbox)?.dead_event(&EventId::stored(event_id.as_str())).await?;
            event.map(|event| Letter::of_event(config, id.clone(), outbox, event))
        }
        LetterId::Delivery(id) => store.inbox(config)?.dead_delivery(*id).await?.map(Letter::Delivery),
    })
}

/// What is said of a name without a letter.
pub fn missing(id: &LetterId) -> String {
    match id {
        LetterId::Event { .. } => {
            format!("there is no event for {id}: `consign dead list` shows what is dead")
        }
        LetterId::Delivery(_) => format!("there is no dead {id}: `consign dead list` shows what is dead"),
    }
}

/// Why the chosen must not be requeued, when a marker of one of them may be gone. A requeue is a replay.
pub async fn too_old(
    store: &Store,
    config: &Config,
    ids: &[LetterId],
    filters: &Filters,
) -> anyhow::Result<Option<String>> {
    if let Some(id) = before_cutoff(store, config, ids, filters).await? {
        return Ok(Some(format!(
            "the event of {id} is older than the cut-off of a marker purge, so a requeue may apply it a second time; \
             check whether its consumer has applied it, and give --force if not"
        )));
    }
    let horizon = config.inbox.replay_horizon;
    let mut oldest = None;
    if ids.is_empty() {
        oldest = filters.older(horizon).letters(store, config, 1).await?.letters.pop();
    } else if let Some(outbox) = config.outboxes.first() {
        let moment = store.outbox(outbox)?.moment(horizon).await?;
        for id in ids {
            let letter = find(store, config, id).await?;
            oldest = oldest.or(letter.filter(|letter| letter.is_dead() && letter.at() < moment.as_str()));
        }
    }
    Ok(oldest.map(|letter| {
        let oldest = format!("{} is of {}", letter.id(), letter.at());
        let refusal = horizon::refusal(config, &oldest);
        format!("{refusal}; see whether its consumers have applied it, and give --force if not")
    }))
}

/// One of the chosen deliveries that waits because its marker may have been purged.
async fn before_cutoff(
    store: &Store,
    config: &Config,
    ids: &[LetterId],
    filters: &Filters,
) -> anyhow::Result<Option<LetterId>> {
    if ids.is_empty() {
        let Some(filters) = filters.with_reason(cutoff::REASON) else { return Ok(None) };
        return Ok(filters.letters(store, config, 1).await?.letters.first().map(Letter::id));
    }
    for id in ids.iter().filter(|id| matches!(id, LetterId::Delivery(_))) {
        let letter = find(store, config, id).await?;
        if letter.is_some_and(|letter| letter.is_dead() && letter.reason() == Some(cutoff::REASON)) {
            return Ok(Some(id.clone()));
        }
    }
    Ok(None)
}
