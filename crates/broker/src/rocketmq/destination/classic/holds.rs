//! Keeps the later events of a key from overtaking the retry of a failed one. A *key* is the hash of an aggregate
//! id, which selects the event's RocketMQ queue. The dispatcher passes new events and their outcomes through
//! [`KeyHolds`].
//!
//! The relay learns of a failure with a delay, and publishes more events of the key meanwhile. After a brief
//! failure, such as "broker busy", the broker would store those before the retry.
//!
//! So a failure starts a *hold*, which refuses the later events of that key without sending them. The hold ends
//! when the failed event arrives again, or after [`HOLD_MAX`].

use std::collections::HashMap;
use std::time::Duration;

use consign_core::outcome::Outcome;
use tokio::time::Instant;

use super::request::{QueuedEvent, refusal_behind};

/// The retry may never come, as when another relay takes the event.
const HOLD_MAX: Duration = Duration::from_secs(2);

struct KeyHold {
    /// The failed event.
    event_id: String,
    /// Its [place](QueuedEvent::place) in the order of publishes.
    place: (u64, usize),
    /// The number of the last `publish_batch` call in which the hold refused an event. If the failed event follows
    /// in the same call, the relay has ordered it behind the refused one, so it must be refused too.
    refused_arrival: Option<u64>,
    /// The outcome for the later events.
    refusal: Outcome,
    until: Instant,
}

/// By topic and key.
#[derive(Default)]
pub(super) struct KeyHolds(HashMap<String, HashMap<u32, KeyHold>>);

impl KeyHolds {
    /// Reports an outcome, and starts a hold unless an earlier event of the key has one.
    pub fn report(&mut self, event: QueuedEvent, outcome: Outcome) {
        let refusal = refusal_behind(&outcome);
        event.report(outcome);
        let (Some(key), Some(refusal)) = (event.key, refusal) else { return };
        let place = event.place();
        let keys = self.0.entry(event.topic).or_default();
        if keys.get(&key).is_none_or(|hold| place < hold.place || hold.event_id == event.id) {
            let until = Instant::now() + HOLD_MAX;
            keys.insert(key, KeyHold { event_id: event.id, place, refused_arrival: None, refusal, until });
        }
    }

    /// Returns whether a new event may be sent, and otherwise reports its refusal. The retry ends its key's hold,
    /// unless it would overtake a refused event of its own batch.
    pub fn admit(&mut self, event: &QueuedEvent) -> bool {
        let (Some(key), Some(keys)) = (event.key, self.0.get_mut(&event.topic)) else { return true };
        if let Some(hold) = keys.get_mut(&key)
            && (hold.event_id != event.id || hold.refused_arrival == Some(event.arrival))
        {
            hold.refused_arrival = Some(event.arrival);
            event.report(hold.refusal.clone());
            return false;
        }
        keys.remove(&key);
        true
    }

    /// Returns the refusal of an admitted event, if an earlier one of its key has failed since.
    pub fn refusal(&self, event: &QueuedEvent) -> Option<Outcome> {
        let hold = self.0.get(&event.topic)?.get(&event.key?)?;
        (hold.place < event.place()).then(|| hold.refusal.clone())
    }

    pub fn remove_expired(&mut self) {
        let now = Instant::now();
        self.0.retain(|_, keys| {
            keys.retain(|_, hold| hold.until > now);
            !keys.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use consign_rocketmq::Message;
    use consign_rocketmq::classic::send::EncodedMessage;

    use super::super::outcome::{postponed, timed_out};
    use super::*;

    fn event(topic: &str, key: u32, id: &str) -> QueuedEvent {
        static ARRIVALS: AtomicU64 = AtomicU64::new(0);
        QueuedEvent {
            id: id.into(),
            message: EncodedMessage::new(&Message::default()).unwrap(),
            topic: topic.into(),
            key: Some(key),
            is_alone: false,
            deadline: Instant::now(),
            arrival: ARRIVALS.fetch_add(1, Ordering::Relaxed),
            index: 0,
            arrived_at: Instant::now(),
            failed_brokers: Vec::new(),
            may_be_stored: false,
            outcomes: tokio::sync::mpsc::unbounded_channel().0,
        }
    }

    #[test]
    fn a_key_is_held_until_the_retry_of_its_first_failed_event() {
        let mut holds = KeyHolds::default();
        for id in ["1", "2"] {
            holds.report(event("t", 7, id), postponed("busy"));
        }

        assert!(holds.admit(&event("t", 8, "4")) && holds.admit(&event("other", 7, "5")));
        let admitted = ["3", "2", "1", "2", "3"].map(|id| holds.admit(&event("t", 7, id)));
        assert_eq!(admitted, [false, false, true, true, true]);
    }

    #[test]
    fn a_probe_that_fails_after_a_later_event_takes_over_the_hold() {
        let mut holds = KeyHolds::default();
        let [probe, later] = ["1", "2"].map(|id| event("t", 7, id));
        holds.report(later, postponed("paused"));
        assert_eq!(holds.refusal(&probe), None);

        holds.report(probe, timed_out());

        assert_eq!(["2", "1"].map(|id| holds.admit(&event("t", 7, id))), [false, true]);
    }

    #[test]
    fn a_retry_does_not_overtake_a_refused_event_of_its_batch() {
        let mut holds = KeyHolds::default();
        holds.report(event("t", 7, "2"), timed_out());
        let first = event("t", 7, "1");
        let retry = QueuedEvent { arrival: first.arrival, index: 1, ..event("t", 7, "2") };

        assert_eq!([first, retry].map(|event| holds.admit(&event)), [false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hold_ends_without_a_retry() {
        let mut holds = KeyHolds::default();
        holds.report(event("t", 7, "1"), timed_out());

        for is_admitted in [false, true] {
            tokio::time::advance(HOLD_MAX / 2).await;
            holds.remove_expired();
            assert_eq!(holds.admit(&event("t", 7, "2")), is_admitted);
        }
    }
}
