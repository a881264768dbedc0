//! Lets a replay reach the handlers of consumers with `push_to`.
//!
//! Such a consumer drops a replayed message, because its marker shows that the message is stored. The stored push is
//! therefore replayed too. That is as safe as a retry: the push keeps its id, by which the handler deduplicates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::delivery::Message;
use consign_core::event::{Event, EventId};
use consign_core::operation::Operation;
use consign_store::Outbox;
use consign_store::diagnostic::counted;
use consign_store::record::Audit;
use consign_store::replay::ReplayFilter;

use crate::effects;
use crate::places::{self, QueryError, Receiver};
use crate::reach::{self, Reach};
use crate::trace::report::Reason;

/// Number of events that are read together. Their payloads are held in memory.
const EVENTS_MAX: usize = 256;

/// Why a replay does not reach a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    /// The push is in the database of another service, which is never written.
    OtherService,
    /// The destination would execute the call again.
    Withheld,
    Dead,
    Discarded,
    RowGone,
}

/// Replays the pushes of the events of one replay, and counts them.
pub struct PushReplay {
    config: Arc<Config>,
    /// The name of the outbox whose events are replayed.
    origin: String,
    /// The consumers with `push_to`, also those of other services.
    receivers: Vec<Receiver>,
    /// The outbox of this service's pushes, and its time at the start. A push that is sent later is not sent again.
    outbox: Option<(Outbox, String)>,
    /// The number of pushes that were replayed, or that would be in a dry run.
    pub replayed: u64,
    /// The number of pushes that are not replayed, by consumer and reason.
    skipped: BTreeMap<(usize, Obstacle), u64>,
}

impl PushReplay {
    pub async fn open(config: &Arc<Config>, store: &Store, origin: &str) -> anyhow::Result<Self> {
        let mut receivers = Vec::new();
        let neighbours = places::load_other_services(config);
        let others = neighbours.iter().filter_map(|(name, config)| Some((Some(name), config.as_ref().ok()?)));
        for (neighbour, service) in std::iter::once((None, config)).chain(others) {
            for consumer in service.push_consumers() {
                let inbox = match neighbour {
                    None => Ok(store.inbox(config)?),
                    Some(name) => {
                        Err(QueryError { reason: Reason::Undeclared, text: format!("{name} is not opened") })
                    }
                };
                let name = places::name(neighbour, consumer.consumer.name());
                receivers.push(Receiver {
                    name,
                    config: Arc::clone(service),
                    consumer: consumer.clone(),
                    inbox,
                });
            }
        }
        let mut outbox = None;
        if let Some(table) = config.push_outbox() {
            let opened = store.outbox(table)?;
            let now = opened.moment(Duration::ZERO).await?;
            outbox = Some((opened, now));
        }
        Ok(Self {
            config: Arc::clone(config),
            origin: origin.into(),
            receivers,
            outbox,
            replayed: 0,
            skipped: BTreeMap::new(),
        })
    }

    /// Replays the pushes of the events `ids` in the outbox `from`. Without `audit`, only counts them.
    pub async fn replay(
        &mut self,
        from: &Outbox,
        ids: &[EventId],
        audit: Option<&Audit>,
    ) -> anyhow::Result<()> {
        if self.receivers.is_empty() {
            return Ok(());
        }
        for ids in ids.chunks(EVENTS_MAX) {
            let ids: Vec<&str> = ids.iter().map(EventId::as_str).collect();
            let rows = from.revisit_rows(&ids).await?;
            let events: Vec<Event> = rows.into_iter().map(|row| row.walked.event).collect();
            for index in 0..self.receivers.len() {
                self.replay_for(index, &events, audit).await?;
            }
        }
        Ok(())
    }

    /// Replays the pushes of one consumer.
    async fn replay_for(
        &mut self,
        index: usize,
        events: &[Event],
        audit: Option<&Audit>,
    ) -> anyhow::Result<()> {
        let receiver = &self.receivers[index];
        let mut skip = |obstacle, pushes: usize| {
            if pushes > 0 {
                *self.skipped.entry((index, obstacle)).or_default() += pushes as u64;
            }
        };
        let mut pushes = find_pushes(&self.config, &self.origin, receiver, events);
        let (Ok(inbox), Some((outbox, started)), false) = (&receiver.inbox, &self.outbox, pushes.is_empty())
        else {
            skip(Obstacle::OtherService, pushes.len());
            return Ok(());
        };
        let ids: Vec<String> = pushes.keys().cloned().collect();
        let filter = ReplayFilter {
            ids: ids.iter().map(|id| EventId::stored(id.as_str())).collect(),
            until: Some(started.clone()),
            ..ReplayFilter::default()
        };
        let sent = outbox.replay_page(&filter, None, 1).await?.chosen;
        let mut sent: Vec<EventId> = sent.into_iter().map(|push| push.event_id).collect();
        let withheld = effects::withheld(&self.config, outbox, &sent).await?;
        sent.retain(|id| !withheld.contains_key(id));
        skip(Obstacle::Withheld, withheld.len());
        for found in outbox.find_by_ids(&ids).await? {
            pushes.remove(&found.event.event_id);
            skip(Obstacle::Dead, usize::from(found.event.status == "DEAD"));
            skip(Obstacle::Discarded, usize::from(found.event.status == "DISCARDED"));
        }
        // A message without a row and without a marker is new to the consumer, which then pushes it by itself.
        let rowless: Vec<_> =
            pushes.values().map(|(message, operation)| (message, Some(operation))).collect();
        let traced = inbox.trace_all(receiver.consumer.consumer.name(), &rowless).await?;
        skip(Obstacle::RowGone, traced.iter().filter(|found| found.marker.is_some()).count());
        self.replayed += match audit {
            Some(audit) if !sent.is_empty() => outbox.replay(&sent, audit).await?.len(),
            Some(_) | None => sent.len(),
        } as u64;
        Ok(())
    }

    /// Returns the number of pushes that the replay does not reach.
    pub fn skipped(&self) -> u64 {
        self.skipped.values().sum()
    }

    /// Describes the skipped pushes, each kind with the way to send them.
    pub fn notes(&self) -> Vec<String> {
        let notes = self.skipped.iter().map(|(&(index, obstacle), &pushes)| {
            let Receiver { name, consumer, .. } = &self.receivers[index];
            let destination = consumer.push_to().map(ToString::to_string).unwrap_or_default();
            let why = match obstacle {
                Obstacle::OtherService => format!(
                    "if that service has stored them, run `consign replay --destination {destination}` with its config"
                ),
                Obstacle::Withheld => {
                    format!("destination {destination} may no longer recognize their ids, and would execute them again")
                }
                Obstacle::Dead => format!("their pushes are dead letters; run `consign dead requeue --consumer {name}`"),
                Obstacle::Discarded => "an operator discarded their pushes".into(),
                Obstacle::RowGone => format!(
                    "the rows of their pushes were deleted or have numbers as ids; run `consign replay --destination \
                     {destination}`, or delete their markers with the consumer name {name} and replay them again"
                ),
            };
            format!("the handler of {name} does not get {}: {why}", counted(pushes, "replayed event"))
        });
        notes.collect()
    }
}

/// Returns the messages that a consumer makes of the events that it receives, by the ids of their pushes.
fn find_pushes(
    config: &Config,
    outbox: &str,
    receiver: &Receiver,
    events: &[Event],
) -> BTreeMap<String, (Message, Operation)> {
    let is_received = |event: &&Event| {
        event.pushed_by().is_none()
            && reach::reaches_consumer(config, outbox, event, receiver) != Reach::Misses
    };
    let pushes = events.iter().filter(is_received).filter_map(|event| {
        let (message, operation) = receiver.read(event, places::outbox_header(config, outbox));
        Some((receiver.pushed_id(&message)?, (message, operation.ok()?)))
    });
    pushes.collect()
}

/// Returns the commands that replay stored pushes, for a service whose events come from another.
pub fn push_replay_commands(config: &Config) -> BTreeSet<String> {
    let destinations = config.push_consumers().filter_map(ConsumerConfig::push_to);
    destinations.map(|name| format!("`consign replay --destination {name}`")).collect()
}
