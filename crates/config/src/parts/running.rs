//! Starts a service as a boxed future.
//!
//! A future is compiled in the crate that polls it. Boxing compiles the large futures of the relay and the
//! consumers once, here, with full optimisation.

use consign::service::StartError;
use consign::service::assembly::{Service, ServiceSpec};
use consign::shutdown::Shutdown;
use futures_util::future::BoxFuture;

/// Starts a service. See [`Service::start`].
pub fn start_service(
    spec: ServiceSpec,
    shutdown: Shutdown,
) -> BoxFuture<'static, Result<Service, StartError>> {
    Box::pin(Service::start(spec, shutdown))
}
