//! RocketMQ 5 through its proxies. `destination::classic` publishes without a proxy, also to RocketMQ 4.9.
//!
//! ```text
//! Publish ─► message ─► alone or in a batch ─► send status ─► Outcome
//! ```
//!
//! - [`RocketMqDestination`] sends messages of one type. The route key is the topic.
//! - [`RocketMqSource`] consumes as a member of a consumer group.
//! - [`Topology`] creates and checks topics and consumer groups, and checks the brokers' settings.
//! - [`Administration`] serves the operator's commands.
//! - [`RocketMqHalves`] sends transactional messages, and [`RocketMqLedger`] verifies that the brokers stored
//!   them.
//!
//! RocketMQ's own terms, which the files of this module use:
//!
//! - A *broker* stores a share of a topic's *queues*, which are like Kafka's partitions. Its *master* is the node
//!   that takes writes, and its *slaves* are replicas.
//! - A *name server* lists the brokers. A topic's *route* is its list of brokers and queues, not a route of the
//!   config.
//! - A *proxy* is the gRPC gateway of RocketMQ 5. The *classic* or *remoting* protocol reaches name servers and
//!   brokers directly, and all administration uses it.
//! - A *consumer group* shares the messages of a topic. A *message group* is the ordering key of FIFO messages.

pub mod administration;
mod consumer;
pub mod dead_topic;
pub mod destination;
pub mod login;
pub mod message_id;
mod message_index;
pub mod property;
mod topology;
mod transaction;

pub use administration::Administration;
pub use consumer::{RocketMqReceipt, RocketMqSource, SourceOptions};
pub use destination::{DestinationOptions, EmptyBody, MessageType, RocketMqDestination, StoredStatus};
pub use topology::{Applied, Group, Topic, Topology, TopologyError, Transactions, without_name_server};
pub use transaction::{RocketMqHalves, RocketMqLedger, RocketMqOrphan};

/// Advice for a client that cannot connect to any proxy.
const CONNECT_ADVICE: &str = "start the proxy, or correct url and the certificates; if the topic or the group is missing, run `consign \
                      topology apply`; to publish without a proxy, remove url and set name_servers";

/// The topic whose route is queried only to see whether a server answers. It need not exist.
const PROBE_TOPIC: &str = "consign-probe";

/// Connection options, credentials and subscription types of the RocketMQ client.
pub use consign_rocketmq::{Credentials, Filter, Options, StartError, Subscription};

/// The administration client for name servers and brokers, and the topic types.
pub use consign_rocketmq::{
    TopicKind,
    admin::{Admin, AdminError, AdminOptions, StoredMessage},
};
