//! Clients for the configured HTTP providers.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context;
use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign::effects::Effects;
use consign_broker::http::Provider;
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

    /// Returns the providers as destinations for the relay of `outbox`. All relays share a provider's client, but
    /// each records its calls in the database of its own outbox.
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
