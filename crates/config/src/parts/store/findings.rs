//! The `doctor` findings for a config's databases and tables.
//!
//! [`findings_by_outbox`] runs the checks in order: the servers, the database of `[store]` (*home*), each outbox,
//! and then the inbox and the other tables. A *shard* is the database of an outbox with its own `url`.

use consign_core::finding::{Finding, Severity, counted};
use consign_core::problem::Problem;
use consign_core::relay::DeadHead;
use consign_core::transaction::marker::MarkerStore;
use consign_store::mapping::Identifier;
use consign_store::order::OrderStatus;
use futures_util::future::join_all;

use super::{Store, debezium, effects, for_each_outbox, order_settings, relay_options, transactions};
use crate::{Config, OutboxConfig};

/// A finding, with the name of the outbox that it is about.
pub type OutboxFinding = (Option<String>, Finding);

impl Store {
    /// Reports tables that everyone, or the role of an HTTP API, may read or change.
    pub async fn grant_findings(&self, config: &Config) -> anyhow::Result<Vec<Finding>> {
        let mut in_home = vec![Identifier::table(&config.inbox.table)?];
        let mut of_shards = Vec::new();
        for outbox in &config.outboxes {
            let table = Identifier::table(&outbox.table)?;
            match self.shards.get(&outbox.name) {
                Some(shard) => of_shards.push(shard.database.grant_findings(vec![table])),
                None => in_home.push(table),
            }
        }
        // Another finding reports a shard that is unavailable.
        let mut findings: Vec<Finding> = join_all(of_shards).await.into_iter().flatten().flatten().collect();
        findings.extend(self.home.grant_findings(in_home).await?);
        Ok(findings)
    }

    /// Returns the findings for the inbox, the running processes, an idempotent API and RocketMQ transactions.
    async fn service_findings(&self, config: &Config) -> anyhow::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        if config.needs_markers() {
            let inbox = self.inbox(config)?;
            findings.extend(inbox.findings().await?);
            for consumer in config.own_consumers() {
                findings.extend(inbox.all_statement_findings(&consumer.consumer).await?);
                findings.extend(
                    consign_store::inbox::content::content_findings(&inbox, &consumer.consumer).await?,
                );
            }
        }
        findings.extend(self.grant_findings(config).await?);
        findings.extend(self.problems(config).await.iter().map(Problem::finding));
        if let Some(settings) = config.api {
            findings.extend(self.home.storage_findings(&Identifier::table("consign_idempotency")?).await?);
            findings.push(effects::of_api(&self.home, settings).await?);
        }
        if let Some(transaction) = &config.transaction {
            findings.extend(self.home.storage_findings(&Identifier::table("consign_transaction")?).await?);
            let unconfirmed = self.transaction_markers(transaction).standing().await;
            findings.push(transactions::judge(transaction, unconfirmed));
        }
        Ok(findings)
    }

    /// Returns the findings for one outbox: its database, tables, leader, HTTP calls and order.
    async fn outbox_findings(&self, config: &Config, outbox: &OutboxConfig) -> anyhow::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        if let Some(shard) = self.shards.get(&outbox.name) {
            findings = shard.database.findings(process_micros()).await?;
        }

        let store = self.outbox(outbox)?;
        findings.extend(relay_options(config, outbox).engine_finding(store.database()).await?);
        findings.extend(store.findings().await?);
        let refusal = self.mode_finding(config, outbox).await?;
        if let Some(table) = &outbox.source {
            findings.extend(store.source_findings(table).await?);
            // The rows cannot be read while the config does not fit the table.
            if findings.iter().all(|finding| finding.code != "append-only-table") {
                findings.extend(
                    consign_store::outbox::source::checks::contradictions::contradiction_findings(
                        store.database(),
                        table,
                    )
                    .await?,
                );
                findings.extend(
                    consign_store::outbox::source::checks::sequence::sequence_finding(
                        store.database(),
                        table,
                    )
                    .await?,
                );
            }
            if config.destinations.values().any(|destination| destination.imitates_debezium()) {
                findings.extend(debezium::findings(config, store.database(), table).await?);
            }
        } else if config.has_leader(outbox) && refusal.is_none() {
            findings.extend(consign_store::outbox::order_index::exclusive_order_finding(&store).await?);
        }

        findings.extend(refusal.clone());

        if let Ok(Some(owner)) = store.owner().await {
            let text = format!("{owner} is the leader of this outbox in exclusive mode");
            findings.push(if config.has_leader(outbox) {
                Finding::fine("owner", &outbox.table, text)
            } else {
                Finding::warning(
                    "mode-differs",
                    &outbox.table,
                    format!("{text}, so relays with this config stay on standby"),
                    "set the same relay.mode for all relays of this outbox",
                )
            });
        }

        findings.extend(effects::findings(config, &store).await?);
        if let Some(settings) = order_settings(config) {
            let mut ordered = store.ordered(settings).ordered_findings().await?;
            ordered.retain(|it| refusal.as_ref().is_none_or(|refusal| refusal.code != it.code));
            if outbox.source.is_some() {
                // The source table's sequence defines the order, so do not report that the retry table's is fine.
                ordered.retain(|it| it.code != "outbox-order-sequence" || it.severity != Severity::Fine);
            }
            let is_usable =
                ordered.iter().chain(&findings).all(|finding| finding.severity != Severity::Error);
            findings.extend(ordered);
            // With `on_dead = "block"`, a dead letter holds back the later events of its aggregate.
            if is_usable && settings.dead == DeadHead::Block {
                let status = self.order_status(config, outbox).await?;
                findings.extend(status.and_then(|status| blocked_finding(outbox, &status)));
            }
        }

        if outbox.database.is_some() {
            // Table names may repeat across databases.
            for finding in &mut findings {
                finding.subject = format!("outbox {:?}: {}", outbox.name, finding.subject);
            }
        }
        Ok(findings)
    }
}

/// Returns the `doctor` findings for the databases and tables. With several outboxes, one that cannot be read
/// gets an error, and the others are still checked.
pub async fn findings_by_outbox(store: &Store, config: &Config) -> anyhow::Result<Vec<OutboxFinding>> {
    let mut general = store.server_findings(config).await;
    let is_untested_engine = general.iter().any(|finding| finding.code == "server-untested");
    let has_shards = !store.shards.is_empty();

    // A failed check of home normally ends the command. It becomes a finding if there is more to report: the state
    // of shards, or an untested database engine, which may explain the failure.
    let mut add_general = |found: anyhow::Result<Vec<Finding>>| match found {
        Ok(found) => {
            general.extend(found);
            Ok(())
        }
        Err(error) if has_shards || is_untested_engine => {
            let fix = "start the database, or correct [store] url and its secret";
            general.push(Finding::error("store-unavailable", "store", format!("{error:#}"), fix));
            Ok(())
        }
        Err(error) => Err(error),
    };
    add_general(store.home.findings(process_micros()).await.map_err(Into::into))?;

    let checked = config.outboxes.iter().filter(|_| config.produces() && !config.destinations.is_empty());
    let mut of_outboxes = Vec::new();
    for (outbox, found) in for_each_outbox(checked, |outbox| store.outbox_findings(config, outbox)).await {
        let found = match found {
            Ok(found) => found,
            Err(error) if outbox.database.is_some() || config.outboxes.len() > 1 || is_untested_engine => {
                vec![unreadable_finding(outbox, &error)]
            }
            Err(error) => return Err(error),
        };
        of_outboxes.extend(found.into_iter().map(|finding| (Some(outbox.name.clone()), finding)));
    }

    let mut of_service = Vec::new();
    match store.service_findings(config).await {
        Ok(found) => of_service = found,
        failed => add_general(failed)?,
    }

    general.dedup();
    let without_outbox = |findings: Vec<Finding>| findings.into_iter().map(|finding| (None, finding));
    Ok(without_outbox(general).chain(of_outboxes).chain(without_outbox(of_service)).collect())
}

fn blocked_finding(outbox: &OutboxConfig, status: &OrderStatus) -> Option<Finding> {
    let example = &status.blocked.first()?.aggregate_id;
    let events = counted(status.blocked.iter().map(|aggregate| aggregate.waiting).sum::<u64>(), "event");
    let aggregates = counted(status.blocked.len(), "aggregate");
    let source = if outbox.source.is_some() { "; deleting its source row does not end the wait" } else { "" };
    Some(Finding::warning(
        "order-blocked",
        &outbox.table,
        format!("dead letters block {events} of {aggregates}, such as {example:?}"),
        format!("find each dead letter with `consign dead list`, and requeue or discard it{source}"),
    ))
}

/// Returns the finding for an outbox that cannot be read.
fn unreadable_finding(outbox: &OutboxConfig, error: &anyhow::Error) -> Finding {
    Finding::error(
        "store-unavailable",
        format!("outbox {:?}", outbox.name),
        format!("{error:#}"),
        "start the outbox's database, correct its url and password, or grant the privilege that the error names",
    )
}

/// Returns the wall-clock time, used only by the finding about clock skew.
#[expect(
    clippy::disallowed_methods,
    reason = "doctor only reports the skew between this clock and the database's"
)]
fn process_micros() -> i64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_micros()).unwrap_or(i64::MAX)
}
