//! `consign dead requeue --new-effect` with filters: sends many in-doubt HTTP calls again.
//!
//! A provider may have executed each of them, so the operator must confirm their number. Other dead letters that match the
//! filters are not selected.

use consign_config::Config;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_operations::dead::decision::event_id;
use consign_operations::dead::{COUNTED_MAX, Filters, Letter, LetterId, RequeueRisk, Verb, batches, letter};
use consign_operations::effects::undecided;
use consign_operations::output::{self, Exit};
use serde_json::json;

use super::LetterSelection;

/// Number of events whose records are read together.
const BATCH: usize = 500;

/// Sends the selected calls if there are exactly `confirmed`, and otherwise only counts them.
pub async fn renew(
    config: &Config,
    selection: LetterSelection,
    confirmed: Option<usize>,
    allowed: Option<RequeueRisk>,
) -> anyhow::Result<Exit> {
    if let Some(usage_error) = selection.usage_error() {
        output::print_error(usage_error);
        return Ok(Exit::Usage);
    }

    let (ids, notes) = select(config, &selection).await?;
    super::decision::print_notes(&notes);
    if confirmed == Some(ids.len()) && !ids.is_empty() {
        let by_ids = LetterSelection { ids, all: false, filters: Filters::default(), ..selection };
        return super::decide(config, Verb::Renew, by_ids, allowed).await;
    }

    let calls = counted(ids.len(), "in-doubt HTTP call");
    let advice =
        format!("if the provider has executed none of them, repeat the command with --count {}", ids.len());
    if ids.is_empty() {
        eprintln!("no dead letter that matches is an HTTP call in doubt: nothing was changed");
    } else if confirmed.is_some() || selection.yes {
        output::print_error(format_args!(
            "the selection has {calls}, and that number is not confirmed: {advice}"
        ));
        return Ok(Exit::Usage);
    } else {
        eprintln!("{calls} would be sent with new idempotency keys: nothing was changed; {advice}");
    }
    if selection.json {
        output::print_json(&json!({ "requeued": [], "failed": [], "planned": ids, "notes": notes }))?;
    }
    Ok(Exit::Fine)
}

/// Returns the ids of the selected calls, oldest first, and notes on what could not be selected.
async fn select(config: &Config, selection: &LetterSelection) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let store = open_store_for_outboxes(config).await?;
    let mut listing = selection.filters.letters(&store, config, COUNTED_MAX).await?;
    if listing.more {
        listing.notes.push(format!("only the oldest {COUNTED_MAX} dead letters were examined"));
    }

    let letters: Vec<LetterId> = listing.letters.iter().map(Letter::id).collect();
    let mut ids = Vec::new();
    for batch in batches(&letters, BATCH) {
        let [LetterId::Event { outbox: name, .. }, ..] = batch else { continue };
        let outbox = store.outbox(letter::outbox(config, name.as_deref())?)?;
        let events: Vec<EventId> = batch.iter().filter_map(event_id).collect();
        let calls = undecided(config, &outbox, &events).await?;
        let is_call = |id: &&LetterId| event_id(id).is_some_and(|id| calls.contains(&id));
        ids.extend(batch.iter().filter(is_call).map(LetterId::to_string));
    }
    ids.truncate(selection.limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX));
    Ok((ids, listing.notes))
}
