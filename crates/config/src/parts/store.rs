//! The configured databases, and the outboxes and inbox in them.
//!
//! There are four ways to open an outbox:
//!
//! - `Store::outboxes`: for the relay, which claims and settles rows.
//! - `Store::outbox`: for operator commands, which inspect and repair rows.
//! - `outbox_to_look`: for commands that only read. It needs no `Store`, and so no other database.
//! - `outbox_as_relayed`: for `consign sql`, which prints the statements that the relay would run.
//!
//! Each passes a `Keeping`: the settings for what an outbox retains about finished publishes, that is, whether it
//! deletes sent rows and which attempts it logs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use anyhow::Context;
use consign::partitions::RelayOutbox;
use consign::pause::Pauses;
use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use consign_core::relay::Order;
use consign_core::transaction::marker::MarkerStore;
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use consign_store::order::{OrderSettings, OrderStatus};
use consign_store::retention::Keeping;
use consign_store::status::OutboxStatus;
use consign_store::transaction::MarkerKeeping;
use consign_store::{Database, Inbox, Outbox, TransactionMarkers};

use super::relay_options;
use crate::{Config, InboxConfig, OutboxConfig, TransactionConfig};

mod connect;
mod debezium;
mod effects;
mod pauses;
mod schema;
mod transactions;

pub use connect::{Reach, open_store, open_store_to, open_to_look};

/// The relay name used for operator commands, which never act as a relay.
const OPERATOR: &str = "operator";

/// The databases of a config.
#[derive(Clone, Debug)]
pub struct Store {
    /// The database in `[store]`.
    pub home: Database,
    /// The databases of outboxes that have their own `url`, by outbox name.
    elsewhere: BTreeMap<String, Database>,
    /// The running checks for pauses, by the keys of `elsewhere`, and `None` for `home`.
    pauses: Arc<Mutex<BTreeMap<Option<String>, Pauses>>>,
}

/// Opens one outbox read-only, without connecting to any other database.
pub async fn outbox_to_look(config: &Config, outbox: &OutboxConfig) -> anyhow::Result<Outbox> {
    let database = open_to_look(&config.store, Some(outbox)).await?;
    operator_outbox(database, outbox, Keeping::default())
}

/// Returns an outbox for operator commands. If it has a source table, its queries include the rows that stay there.
fn operator_outbox(database: Database, outbox: &OutboxConfig, keeping: Keeping) -> anyhow::Result<Outbox> {
    let opened = Outbox::with_keeping(database, outbox_mapping(outbox)?, OPERATOR, keeping);
    Ok(match &outbox.append_only {
        Some(table) => opened.with_kept_rows(table),
        None => opened,
    })
}

/// Opens the inbox read-only.
pub async fn inbox_to_look(config: &Config) -> anyhow::Result<Inbox> {
    let database = open_to_look(&config.store, None).await?;
    Ok(Inbox::new(database, marker_mapping(&config.inbox)?))
}

/// Opens one outbox read-only, with the settings of its relay. Also returns the names of the marker table.
pub async fn outbox_as_relayed(
    config: &Config,
    outbox: &OutboxConfig,
) -> anyhow::Result<(Outbox, MarkerMapping)> {
    let database = open_to_look(&config.store, Some(outbox)).await?;
    let keeping = relay_options(config, outbox).keeping();
    let outbox = Outbox::with_keeping(database, outbox_mapping(outbox)?, OPERATOR, keeping);
    Ok((outbox, marker_mapping(&config.inbox)?))
}

impl Store {
    /// Returns the records of RocketMQ transactional messages.
    pub fn transaction_markers(&self, transaction: &TransactionConfig) -> TransactionMarkers {
        // The settings for new records matter only to the service that writes them.
        let keeping = MarkerKeeping::default();
        TransactionMarkers::new(self.home.clone(), transaction.store.clone(), keeping)
    }

    /// Returns an outbox for operator commands.
    pub fn outbox(&self, outbox: &OutboxConfig) -> anyhow::Result<Outbox> {
        let keeping = Keeping { on_sent: outbox.on_sent, ..Keeping::default() };
        operator_outbox(self.database_of(outbox), outbox, keeping)
    }

    /// Returns the inbox. To show conflicts, it looks up payloads in the first outbox of the same database,
    /// although the consumed events may come from elsewhere.
    pub fn inbox(&self, config: &Config) -> anyhow::Result<Inbox> {
        let mut inbox = Inbox::new(self.home.clone(), marker_mapping(&config.inbox)?);
        if let Some(outbox) = config.push_outbox() {
            inbox = inbox.with_pushes(self.outbox(outbox)?);
        }
        match config.outboxes.iter().find(|outbox| outbox.database.is_none()) {
            Some(outbox) => Ok(inbox.with_outbox(outbox_mapping(outbox)?)),
            None => Ok(inbox),
        }
    }

    /// Fails if a consumer has `push_to` and the outbox cannot store pushed messages.
    pub async fn check_pushes(&self, config: &Config) -> anyhow::Result<()> {
        let Some(outbox) = config.push_outbox() else { return Ok(()) };
        let shape = self.outbox(outbox)?.shape().await.context("push_to needs an outbox")?;
        let missing = shape
            .missing(&["destination", "route_key", "headers", "business_key", "aggregate_type"])
            .join(", ");
        anyhow::ensure!(
            missing.is_empty(),
            "push_to needs the columns {missing} in {}: run `consign migrate`",
            outbox.table
        );
        config.check_push_order(&outbox.table, &shape)
    }

    /// Opens every outbox for the relay and queries each once, so that a wrong schema fails at startup.
    ///
    /// Fails if all outbox databases are unavailable. Otherwise the unavailable ones are relayed once they
    /// recover.
    pub async fn outboxes(&self, config: &Config) -> anyhow::Result<Vec<(String, RelayOutbox)>> {
        let mut outboxes = Vec::new();
        let mut unavailable = Vec::new();
        for outbox in &config.outboxes {
            let opened =
                relay_options(config, outbox).open_outbox(self.database_of(outbox), outbox_mapping(outbox)?);
            let checking = async {
                // This query fails if the tables of HTTP calls are missing. Its counts are not needed.
                effects::open(config, opened.table()).await?;
                if let Some(table) = &outbox.append_only {
                    for Finding { subject, text, fix, .. } in
                        debezium::findings(config, opened.table().database(), table).await?
                    {
                        tracing::warn!(outbox = outbox.name, subject, fix, "{text}");
                    }
                }
                opened.clone().check_schema().await
            };
            let opened = match checking.await {
                Ok(opened) => opened,
                Err(error @ (StoreError::Unavailable(_) | StoreError::Contended(_))) => {
                    unavailable.push((&outbox.name, error));
                    opened
                }
                Err(error) => return Err(error).with_context(|| format!("outbox {:?}", outbox.name)),
            };
            outboxes.push((outbox.name.clone(), opened));
        }
        if unavailable.len() == outboxes.len()
            && let Some((outbox, error)) = unavailable.pop()
        {
            return Err(error).with_context(|| format!("outbox {outbox:?}"));
        }
        for (outbox, error) in unavailable {
            tracing::warn!(
                outbox, %error,
                "the outbox's database is unavailable; its events will wait while the other outboxes are \
                 relayed"
            );
        }
        Ok(outboxes)
    }

    /// Logs a warning for each database whose connections could be read or modified in transit.
    pub fn warn_of_exposure(&self) {
        std::iter::once(&self.home).chain(self.elsewhere.values()).for_each(Database::warn_of_exposure);
    }

    /// Returns the `doctor` findings for the databases and tables.
    pub async fn findings(&self, config: &Config) -> anyhow::Result<Vec<Finding>> {
        let mut findings = self.home.findings(process_micros()).await?;
        if config.produces() && !config.destinations.is_empty() {
            for outbox in &config.outboxes {
                match self.outbox_findings(config, outbox).await {
                    Ok(found) => findings.extend(found),
                    Err(error) if outbox.database.is_some() => {
                        findings.push(unreadable_finding(outbox, &error));
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        if config.needs_markers() {
            let inbox = self.inbox(config)?;
            findings.extend(inbox.findings().await?);
            for consumer in config.own_consumers() {
                findings.extend(inbox.all_statement_findings(&consumer.consumer).await?);
                findings.extend(consign_store::internal::content_findings(&inbox, &consumer.consumer).await?);
            }
        }
        findings.extend(self.grant_findings(config).await?);
        findings.extend(self.problems(config).await.iter().map(Problem::finding));
        // The tables of an idempotent API and of RocketMQ transactions, each with its backlog.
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

    /// Warns of tables that everyone, or the role of a public API, may read or change.
    pub async fn grant_findings(&self, config: &Config) -> anyhow::Result<Vec<Finding>> {
        let mut in_home = vec![Identifier::table(&config.inbox.table)?];
        let mut findings = Vec::new();
        for outbox in &config.outboxes {
            let table = Identifier::table(&outbox.table)?;
            match self.elsewhere.get(&outbox.name) {
                // Another finding reports a shard that is unavailable.
                Some(shard) => findings.extend(shard.grant_findings(vec![table]).await.unwrap_or_default()),
                None => in_home.push(table),
            }
        }
        findings.extend(self.home.grant_findings(in_home).await?);
        Ok(findings)
    }

    /// Returns the problems that the running relays and consumers of this config report. There are none if the
    /// account cannot read `consign_process`.
    pub async fn problems(&self, config: &Config) -> Vec<Problem> {
        let concerns_config = |problem: &Problem| {
            if problem.kind.is_of_outbox() {
                let mut tables =
                    config.outboxes.iter().filter_map(|outbox| Identifier::table(&outbox.table).ok());
                tables.any(|table| table.as_str() == problem.subject)
            } else if problem.kind == ProblemKind::UnboundQueue {
                config.destinations.keys().any(|name| name.as_str() == problem.subject)
            } else {
                config.consumers.iter().any(|it| it.consumer.name() == problem.subject)
            }
        };
        self.home.problems().await.unwrap_or_default().into_iter().filter(concerns_config).collect()
    }

    /// Returns the statistics of one outbox.
    pub async fn outbox_status(
        &self,
        config: &Config,
        outbox: &OutboxConfig,
    ) -> anyhow::Result<OutboxStatus> {
        let outbox = self.outbox(outbox)?;
        // Outboxes share the attempt log, so with several, each must count only its own entries.
        let is_only_outbox = config.outboxes.len() == 1;
        Ok(if is_only_outbox { outbox.status().await? } else { outbox.status_among_several().await? })
    }

    /// Returns the partition assignments and blocked aggregates of an ordered outbox, or `None` in competing
    /// mode.
    pub async fn order_status(
        &self,
        config: &Config,
        outbox: &OutboxConfig,
    ) -> anyhow::Result<Option<OrderStatus>> {
        let Some(mut settings) = order_settings(config) else { return Ok(None) };
        if config.has_leader(outbox) {
            // The leader publishes every aggregate, so there are no partitions to report.
            settings.partitions = 0;
        }
        // `as_shared` also turns partitions off if the database lacks their tables.
        Ok(Some(self.outbox(outbox)?.ordered(settings).as_shared().await?.order_status().await?))
    }

    /// Returns the database that holds `outbox`.
    fn database_of(&self, outbox: &OutboxConfig) -> Database {
        self.elsewhere.get(&outbox.name).unwrap_or(&self.home).clone()
    }

    /// Returns the `doctor` findings for one outbox: its database, tables, leader, HTTP calls and order.
    async fn outbox_findings(&self, config: &Config, outbox: &OutboxConfig) -> anyhow::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        if let Some(database) = self.elsewhere.get(&outbox.name) {
            findings = database.findings(process_micros()).await?;
        }
        let store = self.outbox(outbox)?;
        findings.extend(store.findings().await?);
        if let Some(table) = &outbox.append_only {
            findings.extend(store.append_only_findings(table).await?);
            // The rows cannot be read while the config does not fit the table.
            if findings.iter().all(|finding| finding.code != "append-only-table") {
                findings
                    .extend(consign_store::internal::contradiction_findings(store.database(), table).await?);
                findings.extend(consign_store::internal::sequence_finding(store.database(), table).await?);
            }
            if config.destinations.values().any(|destination| destination.imitates_debezium()) {
                findings.extend(debezium::findings(config, store.database(), table).await?);
            }
        }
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
            if outbox.append_only.is_some() {
                // The source table's sequence defines the order, so only problems of the retry table's matter.
                ordered.retain(|it| it.code != "outbox-order-sequence" || it.severity != Severity::Fine);
            }
            findings.extend(ordered);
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

/// Returns the error's message if it was caused by a missing or outdated table.
pub fn missing_schema(error: &anyhow::Error) -> Option<String> {
    error.chain().find_map(|cause| match cause.downcast_ref::<StoreError>() {
        Some(failure @ StoreError::Schema(_)) => Some(failure.to_string()),
        Some(_) | None => None,
    })
}

/// Passes on the result of a query on one half of consign's tables, the outbox or the inbox. `used` says whether the
/// config uses that half. If not, `consign migrate` does not create its tables, so a missing table gives the default
/// value instead of an error.
pub fn of_half<T: Default>(used: bool, answer: anyhow::Result<T>) -> anyhow::Result<T> {
    match answer {
        Err(error) if !used && missing_schema(&error).is_some() => Ok(T::default()),
        answer => answer,
    }
}

/// Returns the settings of ordered mode, or `None` if the relay keeps no order.
fn order_settings(config: &Config) -> Option<OrderSettings> {
    match config.relay.settings.order {
        Order::Competing => None,
        Order::PerAggregate { dead } => Some(OrderSettings { partitions: config.relay.partitions, dead }),
    }
}

fn outbox_mapping(outbox: &OutboxConfig) -> anyhow::Result<OutboxMapping> {
    let mut mapping = OutboxMapping::new(Identifier::table(&outbox.table)?);
    for (column, actual) in &outbox.columns {
        mapping = mapping.with_column(column, Identifier::column(actual)?)?;
    }
    Ok(mapping.with_statuses(outbox.statuses.clone()).with_ids(outbox.ids.clone()))
}

fn marker_mapping(inbox: &InboxConfig) -> anyhow::Result<MarkerMapping> {
    let mut mapping = MarkerMapping::new(Identifier::table(&inbox.table)?);
    for (column, actual) in &inbox.columns {
        mapping = mapping.with_column(column, Identifier::column(actual)?)?;
    }
    Ok(mapping)
}

/// Returns the finding for an outbox whose separate database cannot be read.
fn unreadable_finding(outbox: &OutboxConfig, error: &anyhow::Error) -> Finding {
    Finding::error(
        "store-unavailable",
        format!("outbox {:?}", outbox.name),
        format!("{error:#}"),
        "start the outbox's database, or correct its url and password",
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
