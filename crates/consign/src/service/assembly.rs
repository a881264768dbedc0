//! Starts a service from its description. The builder and the command line both run their relays and consumers
//! through this module, which is public only for the command line, the lab and the benches.
//!
//! ```text
//! Consign ──────┐
//!               ├─► ServiceSpec ─► Service::start ─► Service ─► shutdown ─► Ended, for each task
//! consign.toml ─┘
//! ```
//!
//! `options` selects a relay's mode and holds its defaults, `relay` and `consumers` describe and start the two
//! halves of a service, and `tasks` supervises them. `open_source` lets a caller supply a consumer's source.
//! `configured` has the entry points of the command line.

use std::sync::Arc;

use consign_core::relay::Totals;
use consign_store::{Backend, Database};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::StartError;
use crate::clock::ProcessClock;
use crate::consumer::ConsumerEnd;
use crate::metrics::Registry;
use crate::metrics::consumed::MeasuredConsumer;
use crate::shutdown::Shutdown;
use crate::wakeup::{self, Address};

mod configured;
mod consumers;
mod default_mode;
mod filter;
mod open_source;
mod options;
mod relay;
mod tasks;

pub use configured::{sql_consumer, start_service};
pub use consumers::{AnyConsumer, ConsumerSpec, InboxSpec};
pub use default_mode::{DefaultMode, ModeChoice, ModeOrigin, Receiver, TableKind, default_mode};
pub use filter::SharedFilter;
pub use options::{RelayMode, RelayOptions};
pub use relay::RelaySpec;
use tasks::TaskKind;
pub use tasks::{Ended, Service, TaskFailed};

/// Everything that runs in one service.
#[non_exhaustive]
pub struct ServiceSpec<B = Database> {
    /// One relay for each outbox.
    pub relays: Vec<RelaySpec>,
    pub inbox: Option<InboxSpec<B>>,
    /// The address on which other processes signal a commit.
    pub wakeup_address: Option<Address>,
    /// Whether the relays start only after the consumers' queues are open. A failed start then leaves no rows
    /// leased, but a slow queue delays publishing.
    pub opens_queues_first: bool,
    /// The clock with which the destinations were opened.
    pub clock: ProcessClock,
    pub monitor: Arc<dyn Monitor>,
}

impl<B> ServiceSpec<B> {
    /// Describes a service without relays and consumers.
    pub fn new(clock: ProcessClock, monitor: Arc<dyn Monitor>) -> Self {
        Self {
            relays: Vec::new(),
            inbox: None,
            wakeup_address: None,
            opens_queues_first: false,
            clock,
            monitor,
        }
    }
}

/// Collects the metrics of a service. A monitor with health checks also overrides the provided methods.
pub trait Monitor: Send + Sync + 'static {
    fn registry(&self) -> &Registry;

    /// Registers the metrics of a consumer.
    fn observe_consumer(&self, consumer: &str) -> Arc<MeasuredConsumer> {
        Arc::new(MeasuredConsumer::new(self.registry(), consumer))
    }

    /// Receives the record of the failing claims and settles of an outbox's relay.
    #[doc(hidden)]
    fn watch_stalls(&self, _outbox: &str, _stalls: Arc<crate::problems::stalls::Stalls>) {}

    /// Wraps the task of the relay of an outbox.
    fn watch_relay(self: Arc<Self>, _outbox: &str, relay: Work<Totals>) -> Work<Totals> {
        relay
    }

    /// Wraps the task of a consumer, at startup and after each resume.
    fn watch_consumer(self: Arc<Self>, _consumer: &str, consuming: Work<ConsumerEnd>) -> Work<ConsumerEnd> {
        consuming
    }
}

/// A relay or consumer that has not run yet.
pub type Work<T> = BoxFuture<'static, T>;

impl Monitor for Registry {
    fn registry(&self) -> &Registry {
        self
    }
}

impl Service {
    /// Starts the relays, the consumers and their background tasks. They drain when `shutdown` is requested.
    ///
    /// Fails if the wake-up address or a consumer's queue cannot be opened.
    pub async fn start<B: Backend>(spec: ServiceSpec<B>, shutdown: Shutdown) -> Result<Self, StartError> {
        let ServiceSpec { mut relays, inbox, wakeup_address, opens_queues_first, clock, monitor } = spec;
        let mut service = Self::default();
        // Bind before the first claim, so that a failure to listen leaves no rows leased.
        if let Some(address) = wakeup_address.filter(|_| !relays.is_empty()) {
            let wakeups =
                relays.iter().map(|relay| (relay.options.outbox_name.clone(), relay.wakeup.clone()));
            let listening = wakeup::listen(address, wakeups.collect(), shutdown.clone())
                .map_err(|error| StartError::Wakeup(error.to_string()))?;
            service.spawn_support(TaskKind::WakeupListener, listening.boxed());
        }
        let delayed_relays = if opens_queues_first { std::mem::take(&mut relays) } else { Vec::new() };
        for relay in relays {
            relay.start(&mut service, clock, &monitor, &shutdown);
        }
        if let Some(inbox) = inbox {
            inbox.start(&mut service, clock, &monitor, &shutdown).await?;
        }
        for relay in delayed_relays {
            relay.start(&mut service, clock, &monitor, &shutdown);
        }
        Ok(service)
    }
}
