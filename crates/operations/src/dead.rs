//! Finds, lists, requeues and discards dead letters, for `consign dead` and the dashboard. A dead letter is a DEAD
//! outbox event, or a message that a consumer could not process.
//!
//! - `letter` has one type for both kinds, `listing` filters them, and `times` prints their times.
//! - `decision` requeues and discards them, and `later_events` says whether a requeue would come too late.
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

pub use decision::{Decider, RequeueRisk, Verb, batches};
pub use elsewhere::{dead_letter_queues, notes as notes_on_queues};
pub use letter::{Letter, LetterId};
pub use listing::{COUNTED_MAX, Filters, Listing};

/// The number of dead letters whose payloads are in memory at once.
const LETTERS_READ_MAX: usize = 100;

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
    let OldLetters { before_cutoff, before_horizon } = if ids.is_empty() {
        find_old_by_filters(store, config, filters).await?
    } else {
        find_old_by_ids(store, config, ids).await?
    };
    if let Some(id) = before_cutoff {
        return Ok(Some(format!(
            "the event of {id} is older than the cut-off of a marker purge, so a requeue may apply it a second time; \
             check whether its consumer has applied it, and give --force if not"
        )));
    }

    let Some(letter) = before_horizon else { return Ok(None) };
    let times = times::LetterTimes::read(store, config, std::slice::from_ref(&letter)).await?;
    let evidence = format!("{} dates from {}", letter.id(), times.printed(&letter, letter.at()));
    let refusal = horizon::refusal(config, &evidence);
    Ok(Some(format!("{refusal}; check whether its consumers have applied it, and give --force if not")))
}

/// One selected dead letter for each case of [`too_old`], if there is any.
#[derive(Default)]
struct OldLetters {
    /// A delivery or direct push that was dead-lettered because its marker may have been purged.
    before_cutoff: Option<LetterId>,
    before_horizon: Option<Letter>,
}

async fn find_old_by_filters(
    store: &Store,
    config: &Config,
    filters: &Filters,
) -> anyhow::Result<OldLetters> {
    let mut old = OldLetters::default();
    if let Some(filters) = filters.with_reason(cutoff::REASON) {
        old.before_cutoff = filters.letters(store, config, 1).await?.letters.first().map(Letter::id);
    }
    let filters = filters.with_minimum_age(config.inbox.replay_horizon);
    old.before_horizon = filters.letters(store, config, 1).await?.letters.pop();
    Ok(old)
}

async fn find_old_by_ids(store: &Store, config: &Config, ids: &[LetterId]) -> anyhow::Result<OldLetters> {
    let pushes_directly = config.direct_consumers().next().is_some();
    let in_inbox_database = config.outboxes.iter().find(|outbox| outbox.database.is_none());
    let mut old = OldLetters::default();

    for batch in batches(ids, LETTERS_READ_MAX) {
        // The clock is that of the letter's own database, which may be the only one that is available.
        let outbox = match &batch[0] {
            LetterId::Event { outbox, .. } => Some(letter::outbox(config, outbox.as_deref())?),
            LetterId::Delivery(_) => in_inbox_database.or(config.outboxes.first()),
        };
        let horizon_start = match outbox {
            Some(outbox) => Some(store.outbox(outbox)?.moment(config.inbox.replay_horizon).await?),
            None => None,
        };

        for letter in find_batch(store, config, batch).await?.into_iter().filter(Letter::is_dead) {
            let has_cutoff = pushes_directly || matches!(letter, Letter::Delivery(_));
            if has_cutoff && letter.reason() == Some(cutoff::REASON) {
                old.before_cutoff.get_or_insert(letter.id());
            }
            // The database writes both timestamps in one format, so they compare as text.
            if horizon_start.as_deref().is_some_and(|start| letter.at() < start) {
                old.before_horizon.get_or_insert(letter);
            }
        }
    }
    Ok(old)
}

/// Like [`find`] for one of the [`batches`]. Payloads may be truncated.
async fn find_batch(store: &Store, config: &Config, batch: &[LetterId]) -> anyhow::Result<Vec<Letter>> {
    let deliveries: Vec<i64> = batch.iter().filter_map(decision::delivery_id).collect();
    if !deliveries.is_empty() {
        let records = store.inbox(config)?.dead_deliveries_among(&deliveries).await?;
        return Ok(records.into_iter().map(Letter::Delivery).collect());
    }

    let mut letters = Vec::new();
    for id in batch {
        letters.extend(find(store, config, id).await?);
    }
    Ok(letters)
}
