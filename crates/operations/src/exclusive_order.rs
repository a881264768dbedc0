//! Finds the outboxes on which exclusive mode does not work as its config promises, for `migrate` and `status`.

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::{Finding, Severity};
use consign_store::outbox::order_index::exclusive_order_finding;

/// Returns the warning of `doctor` about the order of this outbox's events, if there is one. The config's own findings
/// cover source tables.
pub async fn exclusive_order_warning(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
) -> anyhow::Result<Option<Finding>> {
    if !config.relay.exclusive || outbox.append_only.is_some() || !config.produces() {
        return Ok(None);
    }
    let finding = exclusive_order_finding(&store.outbox(outbox)?).await?;
    Ok(finding.filter(|finding| finding.severity != Severity::Fine))
}
