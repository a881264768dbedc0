//! Implements the traits of [`crate::admin`] for RabbitMQ, for commands such as `doctor`, `topology` and `trace`.
//! [`Topology`] does most of the work. This file adds the checks that depend on who consumes a queue.

use std::time::Duration;

use consign_amqp::{ConnectError, ConnectOptions, Connection};
use consign_core::finding::{Finding, Severity, counted};
use consign_core::route::DestinationName;

use super::{QueueCounter, Topology, requeue};
use crate::admin::{
    BrokerAdmin, Depth, DepthCounter, Inspector, LoginAnswer, Lookup, Request, is_queue_denied,
};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A broker, the topology that it must have, and how that topology is used.
#[derive(Clone, Debug)]
pub struct Administration {
    pub connect: ConnectOptions,
    pub topology: Topology,
    /// The configured limit on payload bytes, which a check compares with the broker's.
    pub message_bytes_max: Option<usize>,
    /// The queue of each consumer that consign runs, with that consumer's limit on attempts.
    pub consumed_queues: Vec<(String, u32)>,
    /// The queues that other programs consume from.
    pub externally_consumed_queues: Vec<String>,
    /// The exchanges that will be created in this virtual host, including those of other destinations.
    pub planned_exchanges: Vec<String>,
}

impl Administration {
    /// Describes a topology without consumers. Does not connect.
    pub const fn new(connect: ConnectOptions, topology: Topology) -> Self {
        Self {
            connect,
            topology,
            message_bytes_max: None,
            consumed_queues: Vec::new(),
            externally_consumed_queues: Vec::new(),
            planned_exchanges: Vec::new(),
        }
    }

    /// Deletes the queue and the exchange that are both called `name`, with their messages.
    pub async fn delete_queue_and_exchange(&self, name: &str) -> anyhow::Result<()> {
        let connection = Connection::open(&self.connect).await?;
        let channel = connection.open_channel().await?;
        channel.queue_delete(name, false, false).await?;
        channel.exchange_delete(name, false).await?;
        connection.close(CLOSE_TIMEOUT).await;
        Ok(())
    }
}

/// Opens a connection to the virtual host, and closes it.
pub async fn try_login(mut connect: ConnectOptions) -> anyhow::Result<LoginAnswer> {
    connect.connection_name = Some("consign login check".into());
    match Connection::open(&connect).await {
        Ok(connection) => {
            connection.close(CLOSE_TIMEOUT).await;
            Ok(LoginAnswer::Accepted)
        }
        Err(
            ConnectError::AuthenticationRefused { .. }
            | ConnectError::VirtualHostRefused { .. }
            | ConnectError::Mechanism { .. },
        ) => Ok(LoginAnswer::Refused),
        Err(error) => Err(error.into()),
    }
}

impl BrokerAdmin for Administration {
    fn check_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async {
            let mut wanted = self.topology.clone();
            for (queue, attempts_max) in &self.consumed_queues {
                wanted = wanted.consumed(queue, *attempts_max);
            }
            Ok(wanted
                .check_for(&self.connect, self.message_bytes_max, &self.externally_consumed_queues)
                .await)
        })
    }

    fn preview_errors(&self) -> Request<'_, Vec<Finding>> {
        Box::pin(async {
            let planned: Vec<&str> = self.planned_exchanges.iter().map(String::as_str).collect();
            Ok(self.topology.errors_if_applied(&self.connect, &planned).await?)
        })
    }

    fn apply_topology<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            self.topology.apply_unless_refused(&self.connect).await?;
            let exchanges = counted(self.topology.exchanges.len(), "exchange");
            let queues = counted(self.topology.queues.len(), "queue");
            Ok(Some(format!("{exchanges} and {queues} are as configured")))
        })
    }

    fn probe_connection<'a>(&'a self, _: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async {
            let findings = Topology::default().check(&self.connect).await;
            Ok(findings.into_iter().find(|it| it.severity == Severity::Error).map(|finding| finding.text))
        })
    }

    fn requeue_dead_letters<'a>(
        &'a self,
        dead_queue: &'a str,
        queue: &'a str,
        limit: u64,
        moved: &'a mut u64,
    ) -> Request<'a, ()> {
        Box::pin(async move {
            let connection = Connection::open(&self.connect).await?;
            let result = requeue::move_messages(&connection, dead_queue, queue, limit, moved).await;
            connection.close(CLOSE_TIMEOUT).await;
            result
        })
    }
}

impl Inspector for Administration {
    fn delivers_in_order(&self) -> bool {
        true
    }

    fn create_counter(&self) -> Option<Box<dyn DepthCounter>> {
        Some(Box::new(QueueCounter::new(self.connect.clone(), "consign metrics")))
    }

    fn find_event<'a>(&'a self, queue: &'a str, _: &'a str) -> Request<'a, Lookup> {
        Box::pin(async {
            let mut counter = QueueCounter::new(self.connect.clone(), "consign trace");
            let status = match counter.read_status(queue).await {
                Err(error) if is_queue_denied(&error) => None,
                status => status?,
            };
            Ok(status.map_or(Lookup::Hidden, |it| Lookup::Depth {
                messages: it.messages,
                consumers: it.consumers,
            }))
        })
    }
}

impl DepthCounter for QueueCounter {
    fn read_depth<'a>(&'a mut self, queue: &'a str) -> Request<'a, Option<Depth>> {
        Box::pin(async {
            let status = self.read_status(queue).await?;
            Ok(status
                .map(|it| Depth { consumers: Some(it.consumers.into()), ..Depth::new(it.messages.into()) }))
        })
    }
}
