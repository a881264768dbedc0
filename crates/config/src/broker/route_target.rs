//! The topics, exchanges, queues and HTTP endpoints to which a config sends events, without any credentials.
//!
//! Relays store them as JSON, so that `consign init` can tell whether a new config would send a table's events
//! elsewhere.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Config, OutboxConfig};

/// Where one route leads. A name or a key can have placeholders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum RouteTarget {
    Topic {
        server: String,
        name: String,
    },
    Exchange {
        server: String,
        name: String,
        routing_key: String,
    },
    Queue {
        server: String,
        name: String,
    },
    /// The path and the query of the URL may contain a token, so only their digest is kept.
    Endpoint {
        server: String,
        path_digest: u64,
    },
    /// The worker of a client package, whose URL changes with each start.
    Worker {
        inbox: String,
    },
    /// A kind that a later version has stored.
    #[serde(other)]
    Unknown,
}

/// Returns the targets of all routes of an outbox, including those of direct pushes.
pub fn route_targets(config: &Config, outbox: &OutboxConfig) -> BTreeSet<RouteTarget> {
    let mut targets = BTreeSet::new();
    for rule in config.routes.of_outbox(&outbox.name).rules() {
        if let Some(destination) = config.destinations.get(&rule.destination) {
            targets.extend(destination.route_targets(rule.key.to_string()));
        }
    }
    targets
}

impl RouteTarget {
    /// Returns the name of the topic, exchange or queue.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Topic { name, .. } | Self::Exchange { name, .. } | Self::Queue { name, .. } => Some(name),
            Self::Endpoint { .. } | Self::Worker { .. } | Self::Unknown => None,
        }
    }
}

impl fmt::Display for RouteTarget {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic { server, name } => write!(formatter, "the topic {name:?} at {server}"),
            Self::Exchange { server, name, routing_key } => {
                write!(formatter, "the exchange {name:?} at {server} with the routing key {routing_key:?}")
            }
            Self::Queue { server, name } => write!(formatter, "the queue {name:?} at {server}"),
            Self::Endpoint { server, .. } => write!(formatter, "an endpoint at {server}"),
            Self::Worker { inbox } => write!(formatter, "the worker of the inbox {inbox:?}"),
            Self::Unknown => formatter.write_str("a destination that this version of consign does not know"),
        }
    }
}
