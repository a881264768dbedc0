//! Finds, lists, requeues and discards dead letters, for `consign dead` and the dashboard. A dead letter is a DEAD
//! outbox event, or a message that a consumer could not process.
//!
//! - `letter` has one type for both kinds, `listing` filters them, and `times` prints their times.
//! - `decision` requeues and discards them, and `later_events` says whether a requeued message comes too late.
//! - `requeued` says what has become of them after a requeue.
//! - `elsewhere` describes the dead letters that are at a broker, and so in no list.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::event::EventId;
use consign_core::inbox::cutoff;

use crate::horizon;

pub mod decision;
mod elsewhere;
mod later_events;
pub mod letter;
pub mod listing;
pub mod requeued;
pub mod times;

pub use decision::{Decider, Verb, batches};
pub use elsewhere::{dead_letter_queues, notes as notes_on_queues};
pub use letter::{Letter, LetterId};
pub use listing::{COUNTED_MAX, Filters, Listing};

/// Returns the dead letter with this id, even if it has already been resolved.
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

/// Returns the error message for an id that matches nothing.
pub fn missing(id: &LetterId) -> String {
    match id {
        LetterId::Event { .. } => {
            format!("there is no event for {id}: run `consign dead list` to see the dead letters")
        }
        LetterId::Delivery(_) => {
            format!("there is no dead {id}: run `consign dead list` to see the dead letters")
        }
    }
}

/// Returns why a requeue needs `--force`, if it does. `ids` selects the dead letters, or `filters` does if `ids` is
/// empty.
///
/// A consumer applies a message again if its marker was purged. That is possible in two cases:
///
/// - The event precedes a *cut-off*, the time up to which a purge has deleted markers.
/// - The dead letter is older than `replay_horizon_days`.
pub async fn too_old(
    store: &Store,
    config: &Config,
    ids: &[LetterId],
    filters: &Filters,
) -> anyhow::Result<Option<String>> {
    if let Some(id) = find_before_cutoff(store, config, ids, filters).await? {
        return Ok(Some(format!(
            "the event of {id} is older than the cut-off of a marker purge, so a requeue may apply it a second time; \
             check whether its consumer has applied it, and give --force if not"
        )));
    }

    let horizon = config.inbox.replay_horizon;
    let mut too_old = None;
    if ids.is_empty() {
        too_old = filters.with_minimum_age(horizon).letters(store, config, 1).await?.letters.pop();
    } else {
        for id in ids {
            // The clock is that of the letter's own database, which may be the only one that is available.
            let in_inbox_database = config.outboxes.iter().find(|outbox| outbox.database.is_none());
            let outbox = match id {
                LetterId::Event { outbox, .. } => Some(letter::outbox(config, outbox.as_deref())?),
                LetterId::Delivery(_) => in_inbox_database.or(config.outboxes.first()),
            };
            let Some(outbox) = outbox else { continue };
            let horizon_start = store.outbox(outbox)?.moment(horizon).await?;
            let letter = find(store, config, id).await?;
            // The database writes both timestamps in one format, so they compare as text.
            let letter = letter.filter(|letter| letter.is_dead() && letter.at() < horizon_start.as_str());
            too_old = too_old.or(letter);
        }
    }

    let Some(letter) = too_old else { return Ok(None) };
    let times = times::LetterTimes::read(store, config, std::slice::from_ref(&letter)).await?;
    let evidence = format!("{} dates from {}", letter.id(), times.printed(&letter, letter.at()));
    let refusal = horizon::refusal(config, &evidence);
    Ok(Some(format!("{refusal}; check whether its consumers have applied it, and give --force if not")))
}

/// Finds a selected delivery or direct push that was dead-lettered because its marker may have been purged.
async fn find_before_cutoff(
    store: &Store,
    config: &Config,
    ids: &[LetterId],
    filters: &Filters,
) -> anyhow::Result<Option<LetterId>> {
    if ids.is_empty() {
        let Some(filters) = filters.with_reason(cutoff::REASON) else { return Ok(None) };
        return Ok(filters.letters(store, config, 1).await?.letters.first().map(Letter::id));
    }
    let pushes_directly = config.direct_consumers().next().is_some();
    for id in ids.iter().filter(|id| pushes_directly || matches!(id, LetterId::Delivery(_))) {
        let letter = find(store, config, id).await?;
        if letter.is_some_and(|letter| letter.is_dead() && letter.reason() == Some(cutoff::REASON)) {
            return Ok(Some(id.clone()));
        }
    }
    Ok(None)
}
