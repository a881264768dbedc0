//! Publishing over the classic protocol.

mod failures;
mod login;
mod masters;
mod offsets;
pub mod peer;
mod storage;
mod suite;

use std::time::Duration;

use consign_broker::custom::{Connector, CustomDestination};
use consign_broker::rocketmq::destination::classic::{ClassicConnector, KeyPlacement};
use consign_broker::rocketmq::{Admin, AdminOptions, DestinationOptions, Options};
use consign_core::event::Event;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
use tokio::time::Instant;

use crate::events::{PATIENCE, PUBLISH_WAIT, event, publish};

pub fn admin_of(name_server: &str) -> Admin {
    Admin::new(AdminOptions { deadline: PATIENCE, ..AdminOptions::new(name_server).unwrap() })
}

/// Returns an event of the aggregate `key`, whose payload is its id.
fn keyed(key: &str, id: &str) -> Event {
    let mut event = event(id, id.to_owned());
    event.aggregate.id = Some(key.to_owned());
    event
}

/// A destination for one topic.
struct Publisher {
    destination: CustomDestination,
    topic: String,
    origin: Instant,
}

impl Publisher {
    async fn start(name_server: &str, topic: &str, change: impl FnOnce(&mut ClassicConnector)) -> Self {
        let options = DestinationOptions {
            topics: vec![topic.to_owned()],
            ..DestinationOptions::new(Options::default())
        };
        let mut connector =
            ClassicConnector { admin: admin_of(name_server), options, placement: KeyPlacement::default() };
        change(&mut connector);
        let origin = Instant::now();
        let destination = connector.open_destination("test", origin).await.unwrap();
        Self { destination, topic: topic.to_owned(), origin }
    }

    /// Publishes the events as one batch, and returns their outcomes in the same order.
    async fn publish(&self, events: Vec<Event>) -> Vec<Outcome> {
        self.publish_within(PUBLISH_WAIT, events).await
    }

    async fn publish_within(&self, wait: Duration, events: Vec<Event>) -> Vec<Outcome> {
        let mut outcomes = vec![None; events.len()];
        let batch = events.into_iter().map(|event| publish(event, &self.topic, self.origin, wait)).collect();
        let mut report = |index: usize, outcome| assert_eq!(outcomes[index].replace(outcome), None);
        self.destination.publish_batch(PublishMode::Window, batch, &mut report).await;
        outcomes.into_iter().map(Option::unwrap).collect()
    }
}

/// Returns the variant of each outcome.
fn kinds(outcomes: &[Outcome]) -> Vec<String> {
    let kind = |outcome| format!("{outcome:?}").chars().take_while(char::is_ascii_alphabetic).collect();
    outcomes.iter().map(kind).collect()
}
