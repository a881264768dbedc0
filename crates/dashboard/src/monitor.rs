//! Connects the relays and consumers of a service to the metrics and health checks of its process.
//!
//! The library calls [`Monitor`] as it starts each of them. A [`Work`] is the future that runs one, and is wrapped
//! here to record heartbeats. A `part` is its name in [`crate::health`].

use std::sync::Arc;

use consign::consumer::ConsumerEnd;
use consign::metrics::Registry;
use consign::metrics::consumed::MeasuredConsumer;
use consign::problems::stalls::Stalls;
use consign::relay::Totals;
use consign::service::assembly::{Monitor, Work};
use consign_operations::readiness::consumer_part;

use crate::Dashboard;

impl Monitor for Dashboard {
    fn registry(&self) -> &Registry {
        &self.registry
    }

    fn observe_consumer(&self, consumer: &str) -> Arc<MeasuredConsumer> {
        self.health.watch(consumer, MeasuredConsumer::new(&self.registry, consumer))
    }

    fn watch_stalls(&self, outbox: &str, stalls: Arc<Stalls>) {
        self.health.watch_stalls(outbox, stalls);
    }

    fn watch_relay(self: Arc<Self>, outbox: &str, relay: Work<Totals>) -> Work<Totals> {
        let part = format!("relay of {outbox}");
        Box::pin(async move { self.health.with_heartbeat(part, relay).await })
    }

    fn watch_consumer(self: Arc<Self>, consumer: &str, consuming: Work<ConsumerEnd>) -> Work<ConsumerEnd> {
        let part = consumer_part(consumer);
        Box::pin(async move {
            let end = self.health.with_heartbeat(part.clone(), consuming).await;
            self.health.report(&part, end.halted.as_ref().map(|_| "was stopped by on_conflict"));
            end
        })
    }
}
