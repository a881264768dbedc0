//! Holds back a key from the failure of one of its events until that event's retry.
//!
//! The relay keeps publishing a key's later events until it has handled the failure. After a brief failure, such as
//! "broker busy", those events would overtake the retry.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::outcome::Outcome;
use tokio::time::Instant;

use super::request::{Queued, refusal_behind};

/// The retry may never come, as when another relay takes the event.
const HOLD_MAX: Duration = Duration::from_secs(2);

struct Hold {
    event_id: String,
    refusal: Outcome,
    until: Instant,
}

/// By topic and key.
#[derive(Default)]
pub(super) struct Holds(HashMap<String, HashMap<u32, Hold>>);

impl Holds {
    /// Reports an outcome, and starts a hold if it is the first failure of its key.
    pub fn report(&mut self, event: Queued, outcome: Outcome) {
        let refusal = refusal_behind(&outcome);
        event.report(outcome);
        if let (Some(key), Some(refusal)) = (event.key, refusal) {
            let hold = Hold { event_id: event.id, refusal, until: Instant::now() + HOLD_MAX };
            self.0.entry(event.topic).or_default().entry(key).or_insert(hold);
        }
    }

    /// Returns whether an event may be sent, and otherwise reports its refusal. The retry ends its key's hold.
    pub fn admit(&mut self, event: &Queued) -> bool {
        let (Some(key), Some(keys)) = (event.key, self.0.get_mut(&event.topic)) else { return true };
        if let Some(hold) = keys.get(&key).filter(|hold| hold.event_id != event.id) {
            event.report(hold.refusal.clone());
            return false;
        }
        keys.remove(&key);
        true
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
    use consign_rocketmq::Message;
    use consign_rocketmq::internal::EncodedMessage;

    use super::super::outcome::{postponed, timed_out};
    use super::*;

    fn event(topic: &str, key: u32, id: &str) -> Queued {
        Queued {
            id: id.into(),
            message: EncodedMessage::new(&Message::default()).unwrap(),
            topic: topic.into(),
            key: Some(key),
            is_alone: false,
            deadline: Instant::now(),
            index: 0,
            outcomes: tokio::sync::mpsc::unbounded_channel().0,
        }
    }

    #[test]
    fn a_key_is_held_until_the_retry_of_its_first_failed_event() {
        let mut holds = Holds::default();
        for id in ["1", "2"] {
            holds.report(event("t", 7, id), postponed("busy"));
        }

        assert!(holds.admit(&event("t", 8, "4")) && holds.admit(&event("other", 7, "5")));
        let admitted = ["3", "2", "1", "2", "3"].map(|id| holds.admit(&event("t", 7, id)));
        assert_eq!(admitted, [false, false, true, true, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hold_ends_without_a_retry() {
        let mut holds = Holds::default();
        holds.report(event("t", 7, "1"), timed_out());

        for is_admitted in [false, true] {
            tokio::time::advance(HOLD_MAX / 2).await;
            holds.remove_expired();
            assert_eq!(holds.admit(&event("t", 7, "2")), is_admitted);
        }
    }
}
