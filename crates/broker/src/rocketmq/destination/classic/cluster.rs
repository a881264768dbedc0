//! The routes of the topics in use, and the connections to their masters.
//!
//! A *route* is a name server's list of a topic's brokers and queues, from which [`super::layout`] derives the
//! *layout*, the queues that keys are spread over. A *key* is the hash of an event's aggregate id. A *master* is the
//! node of a broker that takes writes, and a [`Link`] is the connection to it. The dispatcher owns the [`Cluster`],
//! and keeps the routes fresh by polling [`Cluster::next_change`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign_core::finding::Finding;
use consign_core::outcome::Outcome;
use consign_core::ports::Readiness;
use consign_rocketmq::admin::{Admin, AdminError};
use consign_rocketmq::classic::link::{Link, LinkState};
use consign_rocketmq::classic::route::{BrokerQueues, PublishRoute, publish_route};
use consign_rocketmq::classic::send::Queue;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::layout::select;
use super::outcome::{missing_topic, postponed};
use super::request::QueuedEvent;
use super::{ClassicConnector, KeyMoves, KeyPlacement};
use crate::rocketmq::{MessageType, PROBE_TOPIC};

/// The interval between the lookups of a route, as in the Java client.
const REFRESH: Duration = Duration::from_secs(30);
/// That interval while the topic or one of its brokers fails.
const REFRESH_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// Each lookup opens a connection, and rows can name any number of topics.
const LOOKUPS_MAX: usize = 8;

type RouteAnswer = Result<Option<PublishRoute>, AdminError>;

#[derive(Default)]
struct RoutedTopic {
    /// Kept while lookups fail or find nothing. A name server forgets a topic whose brokers are down, so only a broker
    /// can say that the topic was deleted.
    layout: Option<PublishRoute>,
    /// Whether the last lookup found a route, or why it failed.
    last_lookup: Option<Result<bool, String>>,
    /// `None` while a lookup is running.
    refresh_at: Option<Instant>,
    /// Spreads the events without a key.
    round_robin: u32,
}

pub(super) struct Cluster {
    admin: Admin,
    placement: KeyPlacement,
    /// Whether the destination sends delayed messages, which need the broker's timer.
    needs_timer: bool,
    /// The topics that are looked up before their first event, and also while they are missing.
    declared: Vec<String>,
    topics: BTreeMap<String, RoutedTopic>,
    /// By address.
    links: BTreeMap<String, Link>,
    link_changed: Arc<Notify>,
    lookups: JoinSet<(String, RouteAnswer)>,
    lookup_slots: Arc<Semaphore>,
    next_refresh_check: Instant,
}

impl Cluster {
    pub fn new(connector: &ClassicConnector) -> Self {
        let mut declared = connector.options.topics.clone();
        if declared.is_empty() {
            declared.push(PROBE_TOPIC.to_owned());
        }
        let mut cluster = Self {
            admin: connector.admin.clone(),
            placement: connector.placement.clone(),
            needs_timer: matches!(connector.options.message_type, MessageType::Delay(_)),
            declared: declared.clone(),
            topics: BTreeMap::new(),
            links: BTreeMap::new(),
            link_changed: Arc::default(),
            lookups: JoinSet::new(),
            lookup_slots: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            next_refresh_check: Instant::now(),
        };
        for topic in &declared {
            cluster.look_up(topic);
        }
        cluster
    }

    /// Waits until the readiness may have changed, for at most a second. If a lookup has ended, returns its topic, and an
    /// outcome for the topic's events if it still has no route. Cancelling this loses nothing.
    pub async fn next_change(&mut self) -> Option<(String, Result<(), Outcome>)> {
        tokio::select! {
            Some(Ok((topic, lookup))) = self.lookups.join_next() => {
                let routed = self.record(&topic, lookup);
                return Some((topic, routed));
            }
            () = self.link_changed.notified() => {}
            () = sleep_until(self.next_refresh_check) => self.refresh_routes(),
        }
        None
    }

    pub fn has_route(&self, topic: &str) -> bool {
        self.layout(topic).is_some()
    }

    /// Starts a lookup, unless one is running.
    pub fn look_up(&mut self, name: &str) {
        if self.topics.get(name).is_some_and(|topic| topic.refresh_at.is_none()) {
            return;
        }
        let name = name.to_owned();
        self.topics.entry(name.clone()).or_default().refresh_at = None;
        let admin = self.admin.clone();
        let slots = Arc::clone(&self.lookup_slots);
        self.lookups.spawn(async move {
            let _slot = slots.acquire().await;
            let lookup = match publish_route(&admin, &name).await {
                // A name server without any broker knows no topic. That is an outage, and not a mistyped name.
                Ok(None) => match admin.masters().await {
                    Err(error @ AdminError::NoBroker { .. }) => Err(error),
                    Ok(_) | Err(_) => Ok(None),
                },
                lookup => lookup,
            };
            (name, lookup)
        });
    }

    /// Refreshes a topic's route soon, because a request has failed.
    pub fn expire(&mut self, topic: &str) {
        if let Some(RoutedTopic { refresh_at: Some(at), .. }) = self.topics.get_mut(topic) {
            *at = Instant::now();
        }
    }

    /// Returns the queue of a key. Events without a key take turns on the brokers that are up.
    pub fn select_queue(&mut self, name: &str, key: Option<u32>) -> Option<Queue> {
        let topic = self.topics.get_mut(name)?;
        let brokers = topic.layout.as_ref()?.brokers.iter();
        let (broker, id) = if let Some(key) = key {
            select(brokers, key)?
        } else {
            topic.round_robin = topic.round_robin.wrapping_add(1);
            let up = brokers.clone().filter(|broker| !is_down(&self.links, broker));
            select(up, topic.round_robin).or_else(|| select(brokers, topic.round_robin))?
        };
        Some(Queue { topic: name.to_owned(), broker: broker.to_owned(), id })
    }

    /// Returns a queue on a broker that is up and has not failed the event, unless the event must keep its queue.
    pub fn select_other_queue(&self, event: &QueuedEvent) -> Option<Queue> {
        let topic = self.topics.get(&event.topic)?;
        let layout = topic.layout.as_ref()?;
        if event.key.is_some() && (layout.is_fixed || self.placement.moves != KeyMoves::OnFailure) {
            return None;
        }
        let is_usable = |broker: &&BrokerQueues| {
            !event.failed_brokers.contains(&broker.name) && !is_down(&self.links, broker)
        };
        let (broker, id) =
            select(layout.brokers.iter().filter(is_usable), event.key.unwrap_or(topic.round_robin))?;
        Some(Queue { topic: event.topic.clone(), broker: broker.to_owned(), id })
    }

    /// Returns whether the topics in use have several masters. Otherwise a master's failure is the destination's.
    pub fn has_several_masters(&self) -> bool {
        self.links.len() > 1
    }

    /// Returns the link to a queue's master, if the route has one.
    pub fn link(&self, queue: &Queue) -> Option<Link> {
        self.links.get(self.layout(&queue.topic)?.master_of(&queue.broker)?).cloned()
    }

    /// The destination accepts publishes if any link is open. It also does if the name server lists masters to
    /// which there is no link yet, because only a publish makes this client look up their topics.
    pub fn readiness(&self) -> Readiness {
        let mut failure = None;
        for link in self.links.values() {
            match link.state() {
                LinkState::Open => return Readiness::Accepting,
                LinkState::Down(reason) => failure = Some(reason),
                LinkState::Starting => {}
            }
        }
        for topic in self.topics.values() {
            match &topic.last_lookup {
                // A successful lookup, even of a missing topic, shows that the cluster has a master; see `look_up`.
                Some(Ok(_)) if self.links.is_empty() => return Readiness::Accepting,
                // The name server has dropped this topic's masters, but lists others.
                Some(Ok(false)) if topic.layout.is_some() => return Readiness::Accepting,
                Some(Err(reason)) => failure = failure.or_else(|| Some(reason.clone())),
                Some(Ok(_)) | None => {}
            }
        }
        Readiness::Unavailable(failure.unwrap_or_else(|| "not connected yet".to_owned()))
    }

    fn layout(&self, topic: &str) -> Option<&PublishRoute> {
        self.topics.get(topic)?.layout.as_ref()
    }

    /// Stores the result of a lookup. If the topic still has no layout, returns the outcome for its waiting events.
    fn record(&mut self, name: &str, lookup: RouteAnswer) -> Result<(), Outcome> {
        let topic = self.topics.entry(name.to_owned()).or_default();
        topic.last_lookup = Some(lookup.as_ref().map(Option::is_some).map_err(ToString::to_string));
        topic.refresh_at = Some(Instant::now() + if lookup.is_ok() { REFRESH } else { Duration::ZERO });
        let failure = match lookup {
            Ok(Some(route)) => {
                let layout = self.placement.next_layout(name, topic.layout.as_ref(), route);
                if topic.layout.is_none()
                    && let Some(Finding { code, subject, text, fix, .. }) =
                        self.placement.check_listed(name, &layout)
                {
                    tracing::warn!(code, fix, "{subject} {text}");
                }
                topic.layout = Some(layout);
                self.update_links();
                return Ok(());
            }
            Ok(None) | Err(_) if topic.layout.is_some() => return Ok(()),
            Ok(None) => missing_topic(name),
            Err(error) => postponed(&format!("cannot look up topic {name}: {error}")),
        };
        if self.declared.iter().all(|declared| declared != name) {
            self.topics.remove(name);
        }
        Err(failure)
    }

    /// Connects to the masters of all layouts, and drops the links to any others.
    fn update_links(&mut self) {
        let brokers = self.topics.values().flat_map(RoutedTopic::brokers);
        let masters: BTreeSet<&String> = brokers.filter_map(|broker| broker.master.as_ref()).collect();
        self.links.retain(|address, _| masters.contains(address));
        for address in masters {
            self.links.entry(address.clone()).or_insert_with(|| {
                Link::start(
                    self.admin.clone(),
                    address.clone(),
                    self.needs_timer,
                    Arc::clone(&self.link_changed),
                )
            });
        }
    }

    fn refresh_routes(&mut self) {
        let now = Instant::now();
        self.next_refresh_check = now + REFRESH_AFTER_FAILURE;
        let is_due = |topic: &RoutedTopic| {
            topic.refresh_at.is_some_and(|at| at <= now)
                || topic.brokers().any(|broker| is_down(&self.links, broker))
        };
        let due: Vec<String> =
            self.topics.iter().filter(|(_, topic)| is_due(topic)).map(|(name, _)| name.clone()).collect();
        for name in due {
            self.look_up(&name);
        }
    }
}

impl RoutedTopic {
    fn brokers(&self) -> impl Iterator<Item = &BrokerQueues> {
        self.layout.iter().flat_map(|layout| &layout.brokers)
    }
}

fn is_down(links: &BTreeMap<String, Link>, broker: &BrokerQueues) -> bool {
    let link = broker.master.as_ref().and_then(|address| links.get(address));
    link.is_none_or(|link| matches!(link.state(), LinkState::Down(_)))
}
