//! Checks that a provider accepts connections. A provider has no topology and no queues.

use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use consign_socket::lookup;

use super::{Options, Provider};
use crate::admin::{BrokerAdmin, Request};

impl BrokerAdmin for Options {
    fn check_topology<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Vec<Finding>> {
        Box::pin(async move {
            let fix = "check the destination's url, allow_networks, proxy and TLS files, or wait until the \
                 provider is available";
            Ok(vec![match probe(name, self).await {
                Ok(reached) => Finding::fine("provider", name.as_str(), reached),
                Err(why) => Finding::error("provider-unavailable", name.as_str(), why, fix),
            }])
        })
    }

    fn probe_connection<'a>(&'a self, name: &'a DestinationName) -> Request<'a, Option<String>> {
        Box::pin(async move { Ok(probe(name, self).await.err()) })
    }
}

/// Sends no request, because any request could have side effects.
async fn probe(name: &DestinationName, options: &Options) -> Result<String, String> {
    let provider = Provider::new(name.clone(), options.clone()).await.map_err(|error| error.to_string())?;
    provider.probe(lookup::timeout()).await
}
