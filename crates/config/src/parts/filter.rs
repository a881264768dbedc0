//! Opens the configured duplicate filter.
//!
//! The filter caches applied operations in Redis, so that a duplicate message costs a consumer a database read
//! instead of a write transaction. It gives only hints, and the database decides.

use consign::filter::{FilterOptions, RedisFilter};
use consign::metrics::counters;
use consign_core::filter::{DuplicateFilter, Hint, NoFilter};
use consign_core::operation::Operation;

use crate::Config;

/// The configured duplicate filter, if any.
pub enum AnyFilter {
    None(NoFilter),
    Redis(Box<RedisFilter>),
}

impl AnyFilter {
    /// Creates the filter. It connects on first use, and an unavailable filter only slows consumers down.
    pub fn open(config: &Config) -> anyhow::Result<Self> {
        let Some(filter) = &config.filter else { return Ok(Self::None(NoFilter)) };
        let mut options = FilterOptions::new(filter.url.expose(), filter.ttl);
        options.password = filter.url.client_password();
        options.prefix.clone_from(&filter.prefix);
        options.deadline = filter.timeout;
        options.ca_file.clone_from(&filter.tls_ca_file);
        Ok(Self::Redis(Box::new(RedisFilter::new(options)?)))
    }

    /// Logs the filter's statistics.
    pub fn report(&self) {
        if let Self::Redis(filter) = self {
            let totals = filter.totals();
            tracing::info!(totals = counters(&totals), "duplicate filter statistics");
        }
    }
}

impl DuplicateFilter for AnyFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        match self {
            Self::None(filter) => filter.hints(operations).await,
            Self::Redis(filter) => filter.hints(operations).await,
        }
    }

    async fn remember(&self, operations: &[&Operation]) {
        match self {
            Self::None(filter) => filter.remember(operations).await,
            Self::Redis(filter) => filter.remember(operations).await,
        }
    }
}
