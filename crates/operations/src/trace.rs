//! One event through the three handoffs, and what cannot be known of it.
//!
//! ```text
//! id, key or aggregate ─► rows of the outboxes ─► attempts ─► for each consumer: its key and content ─► its database ─► its queue
//! ```
//!
//! - `search`: which events are meant. `judge`: what the answers of the places mean. [`report`]: the lines.

use std::time::Duration;

use consign_config::Config;
use consign_core::event::{Event, EventId};
use consign_core::route::Route;
use consign_store::Outbox;
use consign_store::trace::TracedEvent;
use futures_util::future::join_all;

use crate::places::{PATIENCE, Places, Receiver, Sender, ask};
use crate::reach::{self, Reach};

pub(crate) mod judge;
mod provider;
pub mod report;
mod search;

use judge::{Addressee, Copies, Journey};
use report::{Evidence, Handoff, Lines, Reason, Report};

/// Of an event, so many of the last attempts are told.
const ATTEMPTS_MAX: u32 = 10;

/// Follows events for somebody.
#[derive(Clone, Copy)]
pub struct Tracer<'p> {
    pub places: &'p Places,
    pub contents: Contents,
    /// Without an index, a search looks at so many rows of each status.
    pub depth: u32,
}

/// Whether somebody may see the values that consumers compare, which come out of payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    Shown,
    Hidden,
}

impl Contents {
    /// What is seen of such values.
    pub const fn of(self, text: &str) -> &str {
        match self {
            Self::Shown => text,
            Self::Hidden => "***",
        }
    }
}

/// An event's row, and where it is.
struct Found<'p> {
    sender: &'p Sender,
    store: &'p Outbox,
    traced: TracedEvent,
}

impl Tracer<'_> {
    /// Follows the event of an id; without one, the events under a business key.
    pub async fn id_or_key(self, text: &str) -> Report {
        let mut report = Report::default();
        search::by_id_or_key(self, &mut report, text).await;
        report
    }

    /// Follows the newest events of an aggregate.
    pub async fn aggregate(self, aggregate: &str) -> Report {
        let mut report = Report::default();
        search::by_aggregate(self, &mut report, aggregate).await;
        report
    }

    /// Follows one event to the broker and to each consumer.
    async fn follow(self, report: &mut Report, found: &Found<'_>) {
        let Found { sender, store, traced } = found;
        let (config, event_id) = (&sender.config, traced.event_id.as_str());
        let mut lines = Lines::of(event_id, report);
        judge::intent(&mut lines, &sender.name, traced);
        let attempts = ask(store.attempts(&EventId::stored(event_id), ATTEMPTS_MAX)).await;
        let route = traced.event.as_ref().ok().map(|event| config.routes.resolve(event));
        let destination = match &route {
            Some(Ok(route)) => route.destination.as_str(),
            Some(Err(_)) | None => "broker",
        };
        let mut copies = judge::broker(&mut lines, destination, traced, &attempts);
        if config.relay.exclusive && traced.status == "NEW" {
            let why = "the owner of an outbox writes to a row only when its publish has ended";
            lines.gap("whether it is being published", Reason::Unaskable, why);
            copies = if copies == Copies::None { Copies::Perhaps } else { copies };
        }
        let (Ok(event), Some(route)) = (&traced.event, &route) else { return };
        if let (Err(no_route), Copies::None, true) = (route, copies, config.produces())
            && !lines.mention(&no_route.to_string())
        {
            lines.fact((Handoff::Broker, destination), Evidence::Missing, None, no_route.to_string());
        }
        if config.providers().any(|(name, _)| name.as_str() == destination) {
            // A result that an earlier event left under the same id proves nothing about an unsent one.
            let records = if traced.status == "SENT" {
                ask(store.effects(std::slice::from_ref(&event.id))).await
            } else {
                ask(store.effects_of(event)).await
            };
            return provider::tell(
                &mut lines,
                config,
                (event_id, destination),
                Some(&traced.status),
                &records,
                self.contents,
            );
        }
        let mut asked = Vec::new();
        for receiver in &self.places.receivers {
            let is_old = traced.age >= markers_kept(&receiver.config);
            let journey = Journey { event_id, copies, is_old, contents: self.contents };
            match reach::of_consumer(config, event, receiver) {
                Reach::Misses => {}
                reach => asked.push(effect(receiver, reach, event, journey)),
            }
        }
        let effects = join_all(asked).await;
        if let (Ok(route), Copies::Out | Copies::Perhaps) = (route, copies) {
            self.undeclared(config, &mut lines, event, route);
            if effects.is_empty() {
                let why = "no consumer of this config gets the event";
                lines.unknown((Handoff::Effect, route.destination.as_str()), Reason::Undeclared, why);
            }
        }
        self.unread(&mut lines);
        for effect in effects {
            report.add(effect);
        }
    }

    /// The queues that get the event, and that no known consumer reads.
    fn undeclared(self, config: &Config, lines: &mut Lines<'_>, event: &Event, route: &Route) {
        let is_read = |queue: &String| {
            let mut receivers = self.places.receivers.iter();
            receivers.any(|receiver| {
                receiver.consumer.queue == *queue && reach::is_source(config, route, receiver)
            })
        };
        for queue in reach::queues(config, route, &event.event_type).iter().filter(|queue| !is_read(queue)) {
            let why = "no consumer of this config reads it";
            lines.gap(format!("what became of the copy in queue {queue}"), Reason::Undeclared, why);
        }
    }

    /// The neighbours whose consumers nobody can name.
    fn unread(self, lines: &mut Lines<'_>) {
        for (name, config) in &self.places.neighbours {
            if let Err(silence) = config {
                lines.unknown((Handoff::Effect, name), silence.reason, &silence.text);
            }
        }
    }
}

/// What became of an event at one consumer.
async fn effect(receiver: &Receiver, reach: Reach, event: &Event, journey: Journey<'_>) -> Report {
    let (message, operation) = receiver.read(event);
    let to = Addressee {
        name: &receiver.name,
        queue: &receiver.consumer.queue,
        reach,
        dead_letters_leave: receiver.consumer.dead_letter.is_some(),
        operation: &operation,
    };
    let answer = receiver.delivery(&message, operation.as_ref().ok()).await;
    let mut report = Report::default();
    let mut lines = Lines::of(journey.event_id, &mut report);
    judge::effect(&mut lines, journey, to, &answer);
    if judge::is_worth_a_look(journey, to, &answer) {
        judge::whereabouts(&mut lines, to, &receiver.queue(journey.event_id, PATIENCE).await);
    }
    report
}

/// From what age on markers may have been purged.
fn markers_kept(config: &Config) -> Duration {
    config.inbox.retention.unwrap_or(config.horizon.total())
}
