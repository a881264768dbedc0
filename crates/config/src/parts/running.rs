//! Runs the relay and consumers as boxed futures.
//!
//! A future is compiled in the crate that polls it. Boxing compiles these large futures once, here.

use std::pin::Pin;

use consign::adapters::{AnyDestination, AnySource};
use consign::consumer::{ConsumerEnd, ConsumerRuntime};
use consign::metrics::measured::{MeasuredDestination, MeasuredStore};
use consign::partitions::RelayOutbox;
use consign::pause::Pauses;
use consign::relay::{RelayRuntime, Totals};
use consign::shutdown::Shutdown;
use consign_store::{Inbox, Outbox};

use super::AnyFilter;
use crate::schema::Validated;

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Runs a relay. See [`RelayRuntime::run_with_pauses`].
pub fn relay(
    runtime: RelayRuntime<MeasuredStore<RelayOutbox>, MeasuredDestination<AnyDestination>>,
    shutdown: Shutdown,
    pauses: Pauses,
    table: Outbox,
) -> Work<Totals> {
    Box::pin(runtime.run_with_pauses(shutdown, pauses, table))
}

/// Runs a consumer. See [`ConsumerRuntime::run`].
pub fn consumer(
    runtime: ConsumerRuntime<Inbox, Validated, AnyDestination, AnyFilter>,
    source: AnySource,
    shutdown: Shutdown,
) -> Work<ConsumerEnd> {
    Box::pin(runtime.run(source, shutdown))
}
