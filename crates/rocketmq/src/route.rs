//! Topic routes: the brokers that hold a topic and the proxies that reach them.
//!
//! A gRPC client never connects to a broker itself. Its session caches a [`ProxyRoute`] for each topic, from which a
//! producer or consumer chooses the proxy for a call. A *message group* is the key within which a FIFO topic keeps
//! the order.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::generated::messages::{self, MessageType, Permission, QueryRouteResponse};
use crate::options::Address;
use crate::topic_kind::TopicKind;

/// A topic's route as reported by a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicRoute {
    /// The message kinds that the topic accepts. A MIXED topic has several.
    pub accepts: Vec<TopicKind>,
    /// The names of the brokers with writable queues.
    pub writable: Vec<String>,
}

/// The brokers of a topic and the proxies in front of each.
#[derive(Debug)]
pub(crate) struct ProxyRoute {
    writable: Vec<RoutedBroker>,
    readable: Vec<RoutedBroker>,
    accepts: Vec<TopicKind>,
    /// Counts the sends, to choose their brokers round-robin.
    turn: AtomicUsize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RoutedBroker {
    pub(crate) name: String,
    /// In the order reported by the proxy.
    pub(crate) addresses: Vec<Address>,
}

impl ProxyRoute {
    pub(crate) fn new(response: QueryRouteResponse) -> Self {
        let mut writable = Vec::new();
        let mut readable = Vec::new();
        let mut accepts = Vec::new();
        for queue in response.message_queues {
            for kind in queue.accept_message_types.iter().map(|kind| topic_kind(*kind)) {
                if !accepts.contains(&kind) {
                    accepts.push(kind);
                }
            }

            let permission = Permission::try_from(queue.permission).unwrap_or(Permission::Unspecified);
            // Skip replicas (any id but 0): a message received from a replica cannot be acknowledged there.
            let Some(broker) = queue.broker.filter(|broker| broker.id == 0).and_then(broker) else {
                continue;
            };
            let (reads, writes) = match permission {
                Permission::Read => (true, false),
                Permission::Write => (false, true),
                Permission::ReadWrite => (true, true),
                Permission::Unspecified | Permission::None => (false, false),
            };
            for (brokers, wanted) in [(&mut readable, reads), (&mut writable, writes)] {
                if wanted && !brokers.contains(&broker) {
                    brokers.push(broker.clone());
                }
            }
        }

        // Message groups map to brokers by index, so the order must not depend on the response.
        writable.sort_by(|one, other| one.name.cmp(&other.name));
        readable.sort_by(|one, other| one.name.cmp(&other.name));
        Self { writable, readable, accepts, turn: AtomicUsize::new(0) }
    }

    /// Replaces the proxies of every broker with `addresses`.
    pub(crate) fn replace_proxies(&mut self, addresses: &[Address]) {
        for broker in self.writable.iter_mut().chain(&mut self.readable) {
            broker.addresses = addresses.to_vec();
        }
    }

    /// Returns all proxies that a client of this topic should register with.
    pub(crate) fn addresses(&self) -> BTreeSet<Address> {
        let brokers = self.writable.iter().chain(&self.readable);
        brokers.flat_map(|broker| broker.addresses.iter().cloned()).collect()
    }

    pub(crate) fn readable(&self) -> &[RoutedBroker] {
        &self.readable
    }

    /// Returns the proxies to try for the next message, in order of preference. A message group always maps
    /// to the same broker while the set of brokers is unchanged. Other messages use the brokers round-robin,
    /// with the rest as fallbacks. The proxy picks the queue, using its own hash for a message group.
    pub(crate) fn writable_for(&self, group: Option<&str>) -> Vec<Address> {
        let Some(count) = NonZeroUsize::new(self.writable.len()) else { return Vec::new() };
        if let Some(group) = group {
            // The hasher's keys are fixed, so all processes of one build map a group to the same broker.
            let mut hasher = DefaultHasher::new();
            group.hash(&mut hasher);
            let index = usize::try_from(hasher.finish() % count.get() as u64).unwrap_or(0);
            return self.writable[index].addresses.clone();
        }
        let (before, from) = self.writable.split_at(self.turn.fetch_add(1, Ordering::Relaxed) % count);
        let mut addresses: Vec<Address> = Vec::new();
        for address in from.iter().chain(before).flat_map(|broker| &broker.addresses) {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }

    pub(crate) fn summary(&self) -> TopicRoute {
        let writable = self.writable.iter().map(|broker| broker.name.clone()).collect();
        TopicRoute { accepts: self.accepts.clone(), writable }
    }
}

/// Converts a broker of the response. Returns `None` if it has no valid proxy address.
fn broker(broker: messages::Broker) -> Option<RoutedBroker> {
    let addresses = broker.endpoints.into_iter().flat_map(|endpoints| endpoints.addresses);
    let addresses: Vec<Address> = addresses
        .filter_map(|address| Some(Address::new(address.host, u16::try_from(address.port).ok()?)))
        .filter(|address| !address.host.is_empty() && address.port > 0)
        .collect();
    (!addresses.is_empty()).then_some(RoutedBroker { name: broker.name, addresses })
}

fn topic_kind(kind: i32) -> TopicKind {
    match MessageType::try_from(kind) {
        Ok(MessageType::Normal) => TopicKind::Normal,
        Ok(MessageType::Fifo) => TopicKind::Fifo,
        Ok(MessageType::Delay) => TopicKind::Delay,
        Ok(MessageType::Transaction) => TopicKind::Transaction,
        Ok(MessageType::Unspecified) => TopicKind::Unspecified,
        Ok(other @ (MessageType::Lite | MessageType::Priority)) => TopicKind::new(other.as_str_name()),
        Err(_) => TopicKind::Other(kind.to_string()),
    }
}
