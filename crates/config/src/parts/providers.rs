//! Clients for the configured HTTP providers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign::effects::{Effects, Options, Provider};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;
use consign_store::Outbox;

use crate::Config;

/// The HTTP providers by name. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Providers(BTreeMap<DestinationName, Arc<Provider>>);

impl Providers {
    pub(super) async fn open(config: &Config) -> anyhow::Result<Self> {
        let mut providers = BTreeMap::new();
        for (name, options) in config.providers() {
            let provider = Provider::new(name.clone(), options.clone())
                .await
                .with_context(|| format!("destination {name}"))?;
            providers.insert(name.clone(), Arc::new(provider));
        }
        Ok(Self(providers))
    }

    pub(super) fn destinations(
        &self,
        outbox: &Outbox,
        clock: ProcessClock,
    ) -> impl Iterator<Item = (DestinationName, Arc<AnyDestination>)> {
        let effects =
            move |provider| Arc::new(AnyDestination::Http(Effects::new(Arc::clone(provider), outbox, clock)));
        self.0.iter().map(move |(name, provider)| (name.clone(), effects(provider)))
    }

    /// Switches subsequent requests to the credentials of a reloaded config.
    pub fn rotate(&self, config: &Config) {
        for (name, options) in config.providers() {
            if let Some(provider) = self.0.get(name) {
                provider.rotate(options.credentials.clone());
                tracing::info!(destination = %name, "reloaded credentials");
            }
        }
    }
}

/// Checks that the provider accepts connections. Sends no request, because any request could have side
/// effects.
pub async fn finding(name: &DestinationName, options: &Options) -> Finding {
    const PATIENCE: Duration = Duration::from_secs(5);
    let reaching = async {
        Provider::new(name.clone(), options.clone())
            .await
            .map_err(|error| error.to_string())?
            .probe(PATIENCE)
            .await
    };
    match reaching.await {
        Ok(reached) => Finding::fine("provider", name.as_str(), reached),
        Err(why) => Finding::error(
            "provider-unavailable",
            name.as_str(),
            why,
            "check the destination's url, allow_networks, proxy and TLS files, or wait until the provider is \
             available",
        ),
    }
}

/// Warns when a shutdown may abandon a request that is still within its deadline.
pub fn outlasts_drain(name: &DestinationName, options: &Options, drain: Duration) -> Option<Finding> {
    let (deadline, drain) = (options.limits.deadline.as_secs(), drain.as_secs());
    (deadline > drain).then(|| {
        Finding::warning(
            "provider-deadline",
            name.as_str(),
            format!(
                "a request may take {deadline} s, but a stopping relay waits only {drain} s, so a shutdown \
                 can leave calls with an unknown outcome"
            ),
            format!(
                "write drain_seconds = {deadline} under [relay] and let the supervisor wait longer than that (TimeoutStopSec in \
                 systemd, terminationGracePeriodSeconds in Kubernetes), or lower deadline_seconds"
            ),
        )
    })
}
