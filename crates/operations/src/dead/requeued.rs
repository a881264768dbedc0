//! What has become of dead letters since their requeue.

use std::collections::BTreeMap;

use consign_config::parts::Store;

use super::{Letter, LetterId, find};
use crate::owner::Owner;
use crate::places::Places;
use crate::trace::reception::{self, Reception, ReceptionState};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequeueState {
    /// The event waits for a relay. Holds its last error.
    Unsent(Option<String>),
    /// The event is DEAD again, for this reason.
    Dead(String),
    /// An operator has discarded the event.
    Discarded,
    /// The event is SENT, or the dead letter is a consumer's. The list is empty if no consumer is known.
    Delivered(Vec<Reception>),
}

impl RequeueState {
    /// Returns whether a running relay or consumer will change the state.
    pub fn is_pending(&self) -> bool {
        match self {
            Self::Unsent(_) => true,
            Self::Dead(_) | Self::Discarded => false,
            Self::Delivered(receptions) => receptions.iter().any(|it| it.state.is_pending()),
        }
    }
}

/// Returns the state of each requeued dead letter, in order.
pub async fn read_all(store: &Store, places: &Places, ids: &[LetterId]) -> anyhow::Result<Vec<RequeueState>> {
    let config = &places.config;
    let mut states = Vec::new();
    // The SENT events of each outbox, with their indexes in `states`.
    let mut sent: BTreeMap<String, Vec<(usize, String)>> = BTreeMap::new();
    for id in ids {
        let letter = find(store, config, id).await?;
        let reason = letter.as_ref().and_then(Letter::reason).map(str::to_owned);
        let state = match &letter {
            // A sent row may be deleted immediately.
            None => RequeueState::Delivered(Vec::new()),
            Some(Letter::Event { outbox, event, .. }) => match event.status.as_str() {
                "SENT" => {
                    sent.entry(outbox.clone()).or_default().push((states.len(), event.event_id.clone()));
                    RequeueState::Delivered(Vec::new())
                }
                "DEAD" => RequeueState::Dead(reason.unwrap_or_default()),
                "DISCARDED" => RequeueState::Discarded,
                _ => RequeueState::Unsent(event.last_error.clone()),
            },
            Some(letter @ Letter::Delivery(delivery)) => {
                let message = letter.message().unwrap_or_default();
                let receiver = places.receivers.iter().find(|it| it.name == delivery.consumer);
                let operation =
                    receiver.and_then(|it| Some(it.consumer.interpreter().operation(&message).ok()?.0));
                let found =
                    store.inbox(config)?.trace(&delivery.consumer, &message, operation.as_ref()).await?;
                let pushes = receiver.is_some_and(|it| it.consumer.push_to().is_some());
                let state = ReceptionState::of(
                    found,
                    operation.as_ref(),
                    message.id.as_deref().unwrap_or_default(),
                    pushes,
                );
                RequeueState::Delivered(vec![Reception {
                    consumer: delivery.consumer.clone(),
                    owner: Owner::default(),
                    state,
                }])
            }
        };
        states.push(state);
    }

    for (outbox, events) in sent {
        let ids: Vec<&str> = events.iter().map(|(_, id)| id.as_str()).collect();
        let mut receptions = reception::read_all(places, &outbox, &ids).await?;
        for (index, id) in &events {
            states[*index] = RequeueState::Delivered(receptions.remove(id).unwrap_or_default());
        }
    }
    Ok(states)
}
