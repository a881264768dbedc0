//! Says which event a NEW event waits behind in ordered mode, for a trace and for lists.

use std::collections::HashMap;

use consign_store::outbox::ordered::blockers::find_turns;
pub use consign_store::outbox::ordered::blockers::{BlockerCause, BlockerState, Turn};

use crate::places::{Answer, Places, Sender, query};

/// Returns the turns of those events of an outbox that wait behind another, by event id.
pub async fn read_all(places: &Places, outbox: &str, ids: &[&str]) -> Answer<HashMap<String, Turn>> {
    match places.senders.iter().find(|sender| sender.name == outbox) {
        Some(sender) => read(sender, ids).await,
        None => Ok(HashMap::new()),
    }
}

pub(super) async fn read(sender: &Sender, ids: &[&str]) -> Answer<HashMap<String, Turn>> {
    let source = sender.outbox.source.as_ref();
    query(find_turns(&sender.store.clone()?, source, sender.config.relay.settings.order, ids)).await
}

/// Returns the sentence of a trace, and the time that it refers to.
pub(super) fn describe(turn: &Turn) -> (String, Option<&String>) {
    let Turn::Behind { event_id, state, due_at } = turn else {
        return ("next in its aggregate, because the earlier events have ended".into(), None);
    };
    let state = match state {
        BlockerState::Waiting(BlockerCause::Failing) => "has failed, and is due again at the time shown",
        BlockerState::Waiting(BlockerCause::AwaitsDestination) => "waits for its destination",
        BlockerState::Waiting(BlockerCause::NotDue) => "is due at the time shown",
        BlockerState::Ready => "waits for a relay",
        BlockerState::Sending => "a relay is delivering",
        BlockerState::Dead => "is a dead letter",
    };
    (format!("held back by the earlier event {event_id}, which {state}"), due_at.as_ref())
}
