//! The configured databases, and the outboxes and inbox in them.
//!
//! There are four ways to open an outbox:
//!
//! - `open_relayed`: for the relay, which claims and settles rows.
//! - `Store::outbox`: for operator commands, which inspect and repair rows.
//! - `outbox_to_look`: for commands that only read. It needs no `Store`, and so no other database.
//! - `outbox_as_relayed`: for `consign sql`, which prints the statements that the relay would run.
//!
//! Each passes a `Keeping`: the settings for what an outbox retains about finished publishes, that is, whether it
//! deletes sent rows and which attempts it logs.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use consign::group::shard_subject;
use consign::pause::Pauses;
use consign::retention::markers::MarkerPurge;
use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use consign_core::relay::Order;
use consign_store::driver::server_pool::Servers;
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use consign_store::order::{OrderSettings, OrderStatus};
use consign_store::retention::Keeping;
use consign_store::status::OutboxStatus;
use consign_store::transaction::MarkerKeeping;
use consign_store::{Database, Inbox, Outbox, TransactionMarkers};
use futures_util::{StreamExt, stream};

use super::service::relay_options;
use crate::{Config, InboxConfig, OutboxConfig, TransactionConfig};

pub mod connect;
mod debezium;
mod effects;
pub mod findings;
mod pauses;
pub mod relayed;
pub mod schema;
pub mod servers;
pub mod transactions;

pub use connect::{Reach, open_store, open_store_to, open_to_look};

/// The most outboxes that a command reads at a time.
const CONCURRENT_OUTBOXES: usize = 32;

/// The relay name used for operator commands, which never act as a relay.
const OPERATOR: &str = "operator";

/// The databases of a config.
#[derive(Clone, Debug)]
pub struct Store {
    /// The database in `[store]`.
    pub home: Database,
    /// Watches `home` for the pauses that operators set. Started on first use.
    home_pauses: Arc<OnceLock<Pauses>>,
    /// The databases of outboxes that have their own `url`, by outbox name. Outboxes with the same `url` share one.
    shards: BTreeMap<String, Arc<Shard>>,
    /// Limits the connections to each server to `store.server_connections`.
    servers: Arc<Servers>,
    /// Whether the connections of `home` count towards `store.server_connections`, as those of the shards always
    /// do. True if the config stated that limit, or had shards, when the store was opened.
    is_bounded: bool,
}

/// A database of outboxes other than that of `[store]`.
#[derive(Debug)]
struct Shard {
    database: Database,
    /// Like [`Store::home_pauses`].
    pauses: OnceLock<Pauses>,
}

/// Runs `read` for several outboxes at a time, so that one that hangs does not delay the others. The results are in the
/// order of the outboxes.
pub async fn for_each_outbox<'c, T, F: Future<Output = T>>(
    outboxes: impl IntoIterator<Item = &'c OutboxConfig>,
    read: impl Fn(&'c OutboxConfig) -> F,
) -> Vec<(&'c OutboxConfig, T)> {
    let mut reads = Vec::new();
    for (place, outbox) in outboxes.into_iter().enumerate() {
        let reading = read(outbox);
        reads.push(Box::pin(async move { (place, outbox, reading.await) }));
    }
    let mut results: Vec<_> = stream::iter(reads).buffer_unordered(CONCURRENT_OUTBOXES).collect().await;
    results.sort_by_key(|(place, ..)| *place);
    results.into_iter().map(|(_, outbox, result)| (outbox, result)).collect()
}

/// Returns each database that holds outboxes, with those outboxes.
pub fn outboxes_by_database<'c>(store: &Store, config: &'c Config) -> Vec<(Database, Vec<&'c OutboxConfig>)> {
    let mut groups: Vec<(Database, Vec<&OutboxConfig>)> = Vec::new();
    let mut places = BTreeMap::new();
    for outbox in &config.outboxes {
        let shard = store.shards.get(&outbox.name).map(|shard| Arc::as_ptr(shard).addr());
        // The index of the group. A database that is new gets the next one.
        let place = *places.entry(shard).or_insert(groups.len());
        if place == groups.len() {
            groups.push((store.database_of(outbox), Vec::new()));
        }
        groups[place].1.push(outbox);
    }
    groups
}

/// Opens one outbox read-only, without connecting to any other database.
pub async fn outbox_to_look(config: &Config, outbox: &OutboxConfig) -> anyhow::Result<Outbox> {
    let database = open_to_look(&config.store, Some(outbox)).await?;
    operator_outbox(database, outbox, Keeping::default())
}

/// Returns an outbox for operator commands. If it has a source table, its queries include the rows that stay there.
fn operator_outbox(database: Database, outbox: &OutboxConfig, keeping: Keeping) -> anyhow::Result<Outbox> {
    let opened = Outbox::with_keeping(database, outbox_mapping(outbox)?, OPERATOR, keeping);
    opened.set_receivers(outbox.receivers.clone());
    Ok(match &outbox.source {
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
    let opened = Outbox::with_keeping(database, outbox_mapping(outbox)?, OPERATOR, keeping);
    opened.set_receivers(outbox.receivers.clone());
    Ok((opened, marker_mapping(&config.inbox)?))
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
        if let Some(outbox) = config.outboxes.iter().find(|outbox| outbox.database.is_none()) {
            inbox = inbox.with_outbox(outbox_mapping(outbox)?);
        }
        Ok(consign_store::inbox::purge::limit_purges(inbox, config.marker_names()))
    }

    /// Describes the purge of this config's markers that are older than `retention`.
    pub fn marker_purge(
        &self,
        config: &Config,
        retention: std::time::Duration,
    ) -> anyhow::Result<MarkerPurge> {
        Ok(MarkerPurge {
            inbox: self.inbox(config)?,
            home: self.home.clone(),
            table: config.inbox.table.clone(),
            retention,
            is_shared: config.inbox.is_shared,
        })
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

    /// Logs a warning for each database whose connections could be read or modified in transit.
    pub fn warn_of_exposure(&self) {
        self.home.warn_of_exposure();
        let distinct: BTreeMap<_, _> =
            self.shards.values().map(|it| (Arc::as_ptr(it), &it.database)).collect();
        distinct.into_values().for_each(Database::warn_of_exposure);
    }

    /// Returns the problems that the running relays and consumers of this config report. There are none if the
    /// account cannot read `consign_process`.
    pub async fn problems(&self, config: &Config) -> Vec<Problem> {
        let concerns_config = |problem: &Problem| {
            if problem.kind.is_of_outbox() {
                config.outboxes.iter().any(|outbox| {
                    Identifier::table(&outbox.table).is_ok_and(|table| {
                        problem.subject == table.as_str()
                            || problem.subject == shard_subject(table.as_str(), &outbox.name)
                    })
                })
            } else if matches!(problem.kind, ProblemKind::MarkerPurgeFails | ProblemKind::MarkersNotPurged) {
                problem.subject == config.inbox.table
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
        self.shards.get(&outbox.name).map_or(&self.home, |shard| &shard.database).clone()
    }
}

/// Returns the error's message if it was caused by a missing or outdated table, or by a missing privilege.
pub fn missing_schema(error: &anyhow::Error) -> Option<String> {
    error.chain().find_map(|cause| match cause.downcast_ref::<StoreError>() {
        Some(failure @ StoreError::Schema(_)) => Some(failure.to_string()),
        Some(_) | None => None,
    })
}

/// Passes on the result of a query on one half of consign's tables, the outbox or the inbox. `used` says whether the
/// config uses that half. If not, `consign migrate` does not create its tables, so a missing table gives the default
/// value instead of an error. So does a missing privilege, unlike in the `of_half` of `consign_operations`.
pub fn of_half<T: Default>(used: bool, answer: anyhow::Result<T>) -> anyhow::Result<T> {
    match answer {
        Err(error) if !used && missing_schema(&error).is_some() => Ok(T::default()),
        answer => answer,
    }
}

/// Returns the settings of ordered mode, or `None` if the relay keeps no order.
fn order_settings(config: &Config) -> Option<OrderSettings> {
    match config.relay.settings.order {
        Order::Pipelined => None,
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
