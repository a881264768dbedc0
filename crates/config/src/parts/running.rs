//! Starts a service as a boxed future.
//!
//! A future is compiled in the crate that polls it. Boxing compiles the large futures of the relay and the
//! consumers once, here, with full optimisation.
//!
//! [`relay`] and [`consumer`] are for programs that assemble their own service. They are `#[inline]` so that
//! they are compiled only if a program calls them.

use std::pin::Pin;

use consign::adapters::{AnyDestination, AnySource};
use consign::consumer::{ConsumerEnd, ConsumerRuntime};
use consign::metrics::measured::{MeasuredDestination, MeasuredStore};
use consign::partitions::RelayOutbox;
use consign::pause::Pauses;
use consign::relay::{RelayRuntime, Totals};
use consign::service::StartError;
use consign::service::assembly::{Service, ServiceSpec};
use consign::shutdown::Shutdown;
use consign_store::{Inbox, Outbox};

use super::AnyFilter;
use crate::schema::Validated;

type PartFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Starts a service. See [`Service::start`].
#[doc(hidden)]
pub fn start_service(spec: ServiceSpec, shutdown: Shutdown) -> PartFuture<Result<Service, StartError>> {
    Box::pin(Service::start(spec, shutdown))
}

/// Runs a relay. See [`RelayRuntime::run_with_pauses`].
#[inline]
pub fn relay(
    runtime: RelayRuntime<MeasuredStore<RelayOutbox>, MeasuredDestination<AnyDestination>>,
    shutdown: Shutdown,
    pauses: Pauses,
    table: Outbox,
) -> PartFuture<Totals> {
    Box::pin(runtime.run_with_pauses(shutdown, pauses, table))
}

/// Runs a consumer. See [`ConsumerRuntime::run`].
#[inline]
pub fn consumer(
    runtime: ConsumerRuntime<Inbox, Validated, AnyDestination, AnyFilter>,
    source: AnySource,
    shutdown: Shutdown,
) -> PartFuture<ConsumerEnd> {
    Box::pin(runtime.run(source, shutdown))
}
