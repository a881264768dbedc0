//! The handle for a started service, and its graceful shutdown.

use std::collections::BTreeMap;
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;

use consign_core::relay::Totals;
use consign_store::Outbox;

use super::assembly::{Ended, Service, TaskFailed};
use crate::consumer::ConsumerEnd;
use crate::dialect::Supported;
use crate::metrics::{Registry, counters};
use crate::shutdown::ShutdownTrigger;
use crate::wakeup::Wakeup;

/// A running relay and its consumers. Dropping this starts a graceful shutdown in the background.
///
/// Wait for [`halted`](Self::halted) while your service runs. Otherwise the service keeps running without a relay
/// after the relay has panicked.
#[must_use = "dropping this shuts down the relay and the consumers"]
#[derive(Debug)]
pub struct Running<DB: Supported> {
    outbox: Outbox<DB::Backend>,
    wakeup: Wakeup,
    metrics: Arc<Registry>,
    trigger: ShutdownTrigger,
    service: Service,
    drained: Drained,
}

/// Totals since the start, returned by [`Running::drain`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Drained {
    /// The relay's totals.
    pub relay: Totals,
    /// The final state of each consumer, by name.
    pub consumers: BTreeMap<String, ConsumerEnd>,
}

/// A consumer that stopped because of its conflict policy. The consumers of other queues keep running.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("consumer {consumer} has stopped: {reason}")]
pub struct Halted {
    /// The consumer's name.
    pub consumer: String,
    /// Why the consumer stopped.
    pub reason: String,
}

impl<DB: Supported> Running<DB> {
    pub(super) fn new(
        outbox: Outbox<DB::Backend>,
        wakeup: Wakeup,
        metrics: Arc<Registry>,
        trigger: ShutdownTrigger,
        service: Service,
    ) -> Self {
        Self { outbox, wakeup, metrics, trigger, service, drained: Drained::default() }
    }

    /// Returns the outbox, for appending events. It is cheap to clone.
    pub const fn outbox(&self) -> &Outbox<DB::Backend> {
        &self.outbox
    }

    /// Returns a handle that wakes the relay after a commit. Without a wake-up, the relay finds new events
    /// at its next poll. The handle is cheap to clone.
    pub const fn wakeup(&self) -> &Wakeup {
        &self.wakeup
    }

    /// Returns the metrics of the relay and the consumers. `metrics().snapshot().to_string()` is the Prometheus
    /// text format, and queries no database. Clone the `Arc` for the handler of your `/metrics` route.
    ///
    /// Metrics that need a query, such as the backlog, come from `consign dashboard`.
    pub const fn metrics(&self) -> &Arc<Registry> {
        &self.metrics
    }

    /// Waits until a consumer stops because of its conflict policy. The default policy never stops. Cancel
    /// safe.
    ///
    /// Panics if a background task panicked. Exit the process then: its work is recovered when the leases
    /// expire.
    pub async fn halted(&mut self) -> Halted {
        while let Some(ended) = self.service.join_next().await {
            if let Some(halted) = self.drained.record_task_end(ended) {
                return halted;
            }
        }
        pending().await
    }

    /// Shuts down gracefully: takes no new events or deliveries, finishes those in progress, and leaves the
    /// rest for the next start. Panics if a background task panicked.
    pub async fn drain(mut self) -> Drained {
        self.trigger.request();
        while let Some(ended) = self.service.join_next().await {
            self.drained.record_task_end(ended);
        }
        self.drained
    }
}

impl Drained {
    /// Logs and stores the totals of a task, and returns its first halted consumer. Passes on the task's panic.
    fn record_task_end(&mut self, ended: Result<Ended, TaskFailed>) -> Option<Halted> {
        match ended {
            Ok(Ended::Relay(_, totals)) => {
                tracing::info!(totals = counters(&totals), "relay drained");
                self.relay = totals;
                None
            }
            Ok(Ended::Consumers(ends)) => ends.into_iter().fold(None, |first, (consumer, end)| {
                let halted = end.halted.clone().map(|reason| Halted { consumer: consumer.clone(), reason });
                match &halted {
                    None => tracing::info!(consumer, totals = counters(&end.totals), "consumer drained"),
                    Some(Halted { reason, .. }) => {
                        tracing::error!(
                            consumer,
                            totals = counters(&end.totals),
                            reason,
                            "consumer stopped because of its conflict policy"
                        );
                    }
                }
                self.consumers.insert(consumer, end);
                first.or(halted)
            }),
            Ok(Ended::Support) => None,
            Err(error) => match error.source.try_into_panic() {
                Ok(panic) => resume_unwind(panic),
                // The task was cancelled because the tokio runtime is shutting down.
                Err(_) => None,
            },
        }
    }
}
