//! Opens outboxes for their relays, and checks their tables.

use anyhow::{Context, bail};
use consign::opening::is_unavailable;
use consign::partitions::RelayOutbox;
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_store::mapping::Identifier;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::{Store, debezium, effects, outbox_mapping, relay_options};
use crate::{Config, OutboxConfig};

impl Store {
    /// Fails if an HTTP API can use the consumers' tables in the database of `[store]`. Of several outboxes, this covers
    /// only the one that stores pushes, because [`check_relayed`] stops each of the others alone.
    pub async fn reject_open_inbox(&self, config: &Config) -> Result<(), StoreError> {
        let outbox = match &config.outboxes[..] {
            [only] if only.database.is_none() => Some(only),
            _ => config.push_outbox(),
        };
        self.home.reject_open_tables(tables_beside(config, outbox)).await
    }

    /// Returns the finding with which the relay of `outbox` refuses to start in its mode, or gives up the order.
    pub async fn mode_finding(
        &self,
        config: &Config,
        outbox: &OutboxConfig,
    ) -> anyhow::Result<Option<Finding>> {
        let options = relay_options(config, outbox);
        Ok(options.mode_finding(&self.database_of(outbox), &outbox_mapping(outbox)?).await?)
    }
}

/// Returns an outbox in the mode of its relay, without querying the database.
pub fn open_relayed(store: &Store, config: &Config, outbox: &OutboxConfig) -> anyhow::Result<RelayOutbox> {
    Ok(relay_options(config, outbox).open_outbox(store.database_of(outbox), outbox_mapping(outbox)?))
}

/// Checks the engine, the mode and the tables of an outbox. Its relay must not start before this has succeeded.
pub async fn check_relayed(
    config: &Config,
    outbox: &OutboxConfig,
    opened: RelayOutbox,
) -> anyhow::Result<RelayOutbox> {
    let options = relay_options(config, outbox);
    let admitted = options.admit(opened.clone()).await?;
    if !matches!(admitted, Ok(RelayOutbox::Competing(_)))
        && let Some(finding) = options.engine_finding(opened.table().database()).await?
    {
        bail!("{}: {}", finding.text, finding.fix);
    }

    // This query fails if the tables of HTTP calls are missing. Its counts are not needed.
    effects::open(config, opened.table()).await?;
    if config.has_effects() {
        opened.table().reject_outdated_call_tables().await?;
    }
    // For a Kafka destination with a `debezium` section, warn of columns that Debezium would publish differently.
    if let Some(table) = &outbox.source {
        for Finding { subject, text, fix, .. } in
            debezium::findings(config, opened.table().database(), table).await?
        {
            tracing::warn!(outbox = outbox.name, subject, fix, "{text}");
        }
    }
    opened.table().database().reject_open_tables(tables_beside(config, Some(outbox))).await?;
    match admitted {
        Ok(admitted) => Ok(admitted.check_schema().await?),
        Err(finding) => bail!("{}: {}", finding.text, finding.fix),
    }
}

/// Returns the table of `outbox`, and the marker table if it is in the same database, so that one statement closes both.
/// A source table belongs to the application, which may serve it over HTTP on purpose.
fn tables_beside(config: &Config, outbox: Option<&OutboxConfig>) -> Vec<Identifier> {
    let markers = outbox.is_none_or(|it| it.database.is_none()).then_some(&config.inbox.table);
    outbox.map(|it| &it.table).into_iter().chain(markers).flat_map(|table| Identifier::table(table)).collect()
}

/// Returns the outbox that passes its check first. If none does, the error is that of an unavailable database if there
/// is one, because that outbox may still recover.
pub async fn first_usable_outbox(store: &Store, config: &Config) -> anyhow::Result<(String, RelayOutbox)> {
    let checks = config.outboxes.iter().enumerate().map(async |(place, outbox)| {
        let checking = async { check_relayed(config, outbox, open_relayed(store, config, outbox)?).await };
        (place, &outbox.name, checking.await)
    });
    let mut checks: FuturesUnordered<_> = checks.collect();
    let mut errors = Vec::new();
    while let Some((place, name, checked)) = checks.next().await {
        match checked {
            Ok(opened) => return Ok((name.clone(), opened)),
            Err(error) => errors.push((place, error.context(format!("outbox {name:?}")))),
        }
    }
    let first = errors.into_iter().min_by_key(|(place, error)| (!is_unavailable(&**error), *place));
    Err(first.context("the config has no outbox")?.1)
}
