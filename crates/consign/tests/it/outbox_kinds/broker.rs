//! A destination in memory, which stores publishes in the order in which it receives them, and fails on request.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use consign_core::event::Event;
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use consign_core::ports::{Destination, PublishMode, Readiness};
use tokio::sync::{oneshot, watch};

/// Returns the outcome of an event that the broker does not store.
type Script = Box<dyn FnMut(&Message) -> Option<Outcome> + Send>;

#[derive(Clone, Debug)]
pub struct Message {
    pub id: String,
    pub payload: String,
}

pub struct Broker {
    readiness: watch::Sender<Readiness>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    stored: Vec<Message>,
    /// The ids of the publishes that the script has failed.
    failed: Vec<String>,
    /// The publishes that are neither stored nor answered yet.
    in_flight: VecDeque<(Message, oneshot::Sender<Outcome>)>,
    /// How many more publishes are answered before the broker stalls.
    answers_left: Option<usize>,
    script: Option<Script>,
    /// Whether a relay has seen the current outage, and waits for its end.
    is_awaited: bool,
}

pub fn refused() -> Outcome {
    Outcome::Refused { reason: "the broker refused the message".into(), retry_after: None }
}

pub fn queue_full() -> Outcome {
    Outcome::PartRefused { part: Part::Route, cause: "the queue is full".into() }
}

impl From<&Event> for Message {
    fn from(event: &Event) -> Self {
        let payload = String::from_utf8_lossy(event.payload.as_deref().unwrap_or_default()).into_owned();
        Self { id: event.id.as_str().into(), payload }
    }
}

impl State {
    fn answer_in_flight(&mut self) {
        while self.answers_left != Some(0)
            && let Some((message, answer)) = self.in_flight.pop_front()
        {
            self.answers_left = self.answers_left.map(|left| left - 1);
            let failure = self.script.as_mut().and_then(|script| script(&message));
            if failure.is_some() {
                self.failed.push(message.id);
            } else {
                self.stored.push(message);
            }
            let _ = answer
                .send(failure.unwrap_or(Outcome::Confirmed(Proof::Appended { partition: 0, offset: 0 })));
        }
    }
}

impl Broker {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { readiness: watch::Sender::new(Readiness::Accepting), state: Mutex::default() })
    }

    pub fn fail_if(&self, script: impl FnMut(&Message) -> Option<Outcome> + Send + 'static) {
        self.state().script = Some(Box::new(script));
    }

    /// Answers this many more publishes, and leaves the later ones in flight.
    pub fn stall_after(&self, answers: usize) {
        self.state().answers_left = Some(answers);
    }

    /// Ends a stall or an outage.
    pub fn resume(&self) {
        let mut state = self.state();
        state.answers_left = None;
        state.answer_in_flight();
        self.readiness.send_replace(Readiness::Accepting);
    }

    /// Starts an outage. Of the publishes in flight, only the first is stored, and the relay cannot know that.
    pub fn disconnect(&self) {
        let mut state = self.state();
        state.is_awaited = false;
        self.readiness.send_replace(Readiness::Unavailable("connection refused".into()));
        for (place, (message, answer)) in std::mem::take(&mut state.in_flight).into_iter().enumerate() {
            if place == 0 {
                state.stored.push(message);
            }
            let _ = answer.send(Outcome::Unknown(UnknownReason::ConnectionLost("reset by peer".into())));
        }
    }

    /// Returns whether a relay has seen the current outage.
    pub fn is_awaited(&self) -> bool {
        self.state().is_awaited
    }

    /// Returns the stored messages, with their duplicates.
    pub fn stored(&self) -> Vec<Message> {
        self.state().stored.clone()
    }

    pub fn stored_ids(&self) -> Vec<String> {
        self.state().stored.iter().map(|message| message.id.clone()).collect()
    }

    pub fn failed_ids(&self) -> Vec<String> {
        self.state().failed.clone()
    }

    pub fn in_flight_ids(&self) -> Vec<String> {
        self.state().in_flight.iter().map(|(message, _)| message.id.clone()).collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl Destination for Broker {
    async fn publish(&self, _: PublishMode, publish: Publish) -> Outcome {
        let (answer, answered) = oneshot::channel();
        {
            let mut state = self.state();
            if *self.readiness.borrow() != Readiness::Accepting {
                return refused();
            }
            state.in_flight.push_back((Message::from(&*publish.event), answer));
            state.answer_in_flight();
        }
        answered.await.expect("the broker answers every publish")
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.readiness.subscribe();
        if *known != Readiness::Accepting {
            self.state().is_awaited = true;
        }
        readiness.wait_for(|now| now != known).await.expect("the sender is borrowed").clone()
    }
}
