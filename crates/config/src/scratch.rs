//! Temporary queues and topics, which `consign bench` and `consign lab` create and delete.
//!
//! A [`Scratch`] is the config text of a destination. Each method loads that text as a small config, and calls the
//! destination's ordinary [`BrokerConfig`](crate::BrokerConfig) methods.

use std::path::Path;

use anyhow::{Context, anyhow};
use consign::adapters::AnyBroker;
use consign_broker::admin::DepthCounter;

use crate::{At, Config, DestinationConfig, Environment, TlsFiles};

pub(crate) mod description;

pub use description::Scratch;

impl Scratch {
    /// Validates the URL from a command line, and returns a destination of this type that declares nothing.
    pub fn server(kind: &str, url: String) -> anyhow::Result<DestinationConfig> {
        let config = Self::new(kind, url, &TlsFiles::default(), format!("type = {kind:?}")).config()?;
        config.destinations.into_values().next().context("the config has no destination")
    }

    /// Returns a config with only this destination. Its `[store]` is required, but never opened.
    fn config(&self) -> anyhow::Result<Config> {
        let environment = Environment { variables: [(Self::URL.into(), self.url.clone())].into() };
        let text = format!("[store]\nurl = \"sqlite:unused\"\n{}", self.section());
        Config::read("", &text, Path::new(""), &environment)
            .map_err(|error| anyhow!("{}", error.problems[0].text))
    }

    /// Runs `work` on the validated destination.
    async fn with<T>(
        &self,
        work: impl for<'a> FnOnce(&'a DestinationConfig, At<'a>) -> crate::broker::Work<'a, T>,
    ) -> anyhow::Result<T> {
        let config = &self.config()?;
        let (name, destination) =
            config.destinations.first_key_value().context("the config has no destination")?;
        work(destination, At { config, name }).await
    }

    pub async fn open(&self) -> anyhow::Result<AnyBroker> {
        self.with(|destination, at| destination.open(at)).await?.context("the destination is not a broker")
    }

    /// Returns a client that counts the waiting messages.
    pub async fn counter(&self) -> anyhow::Result<Box<dyn DepthCounter>> {
        let opened = self.open().await?;
        let counter = self.with(|destination, _| Box::pin(std::future::ready(destination.counter(&opened))));
        counter.await?.context("the broker does not count messages")
    }

    /// Returns the reason if the broker is unreachable.
    pub async fn unreachable(&self) -> anyhow::Result<Option<String>> {
        self.with(|destination, at| destination.unreachable(at)).await
    }

    pub async fn create(&self) -> anyhow::Result<()> {
        self.with(|destination, at| destination.apply(at)).await.map(drop)
    }

    /// Deletes what [`Self::create`] created, if it exists.
    pub async fn delete(&self) -> anyhow::Result<()> {
        self.with(|destination, at| destination.delete_scratch(at.name.as_str())).await
    }
}
