//! Finds the outboxes on which the relay's mode does not work as the config promises, for `migrate` and `status`.

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::{Finding, Severity};
use consign_store::outbox::order_index::exclusive_order_finding;

/// Returns the finding of `doctor` about the mode of this outbox, if there is one. The config's own findings
/// cover source tables.
pub async fn mode_problem(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
) -> anyhow::Result<Option<Finding>> {
    if !config.produces() {
        return Ok(None);
    }
    if !config.relay.exclusive || outbox.source.is_some() {
        return store.mode_finding(config, outbox).await;
    }
    let finding = exclusive_order_finding(&store.outbox(outbox)?).await?;
    Ok(finding.filter(|finding| finding.severity != Severity::Fine))
}
