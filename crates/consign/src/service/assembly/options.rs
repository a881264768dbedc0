//! Selects the mode of a relay, and holds the defaults that the builder and the config share.

use std::time::Duration;

use consign_core::finding::{Finding, Severity};
use consign_core::ports::StoreError;
use consign_core::relay::{Order, RelaySettings};
use consign_store::driver::identity;
use consign_store::mapping::OutboxMapping;
use consign_store::outbox::order_index::{NeededIndex, missing_index_finding};
use consign_store::retention::{AttemptLog, Keeping, OnSent};
use consign_store::{Database, Outbox, PayloadColumn, Schema, SourceTable};

use super::ModeOrigin;
use crate::partitions::{LEASE, PARTITIONS, RelayOutbox};
use crate::retention::RetentionPeriods;

/// How the relays of one outbox share its events.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RelayMode {
    /// Any number of relays publish, in no particular order.
    Competing,
    /// The events of each aggregate are published in order.
    Ordered,
    /// One leader publishes while the other relays stand by.
    Exclusive,
    /// The leader also publishes the rows of this source table.
    Source(Box<SourceTable>),
}

impl RelayMode {
    /// Selects the mode. A source table needs a leader, even if `exclusive` is false.
    pub fn select(order: Order, exclusive: bool, source: Option<&SourceTable>) -> Self {
        match (source, order) {
            (Some(table), _) => Self::Source(Box::new(table.clone())),
            (None, Order::PerAggregate { .. }) => Self::Ordered,
            (None, Order::Pipelined) if exclusive => Self::Exclusive,
            (None, Order::Pipelined) => Self::Competing,
        }
    }

    pub const fn has_leader(&self) -> bool {
        matches!(self, Self::Exclusive | Self::Source(_))
    }
}

/// The resolved settings of the relay of one outbox. They refer to no connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RelayOptions {
    /// The outbox's name in logs and metrics.
    pub outbox_name: String,
    /// The relay's name in the attempt log and in leases.
    pub relay_name: String,
    pub mode: RelayMode,
    pub mode_origin: ModeOrigin,
    pub settings: RelaySettings,
    /// Number of partitions across which ordered relays distribute aggregates.
    pub partitions: u16,
    /// How long a relay keeps its partitions or its leadership without renewing the lease.
    pub partition_lease: Duration,
    /// What happens to a row once its event is sent.
    pub on_sent: OnSent,
    /// Which publish attempts get a row in the attempt table.
    pub attempt_log: AttemptLog,
    pub retention: RetentionPeriods,
    /// Outboxes in one database share its attempt log, so only one of them purges the log.
    pub purges_attempts: bool,
    /// An event with a larger payload is marked DEAD without reading the payload.
    pub payload_bytes_max: Option<u64>,
    /// Whether the operator states that all writes go to one node of the database's cluster.
    pub is_single_writer: bool,
}

impl RelayOptions {
    /// Minimum `payload_bytes_max`. Payloads up to this size are always fetched together with their rows.
    pub const PAYLOAD_LIMIT_MIN: u64 = 4096;

    /// Returns the defaults for `mode`.
    pub fn new(outbox_name: &str, relay_name: &str, mode: RelayMode, settings: RelaySettings) -> Self {
        // A leader exists to save database writes, so it logs no successes.
        let attempt_log = if mode.has_leader() { AttemptLog::Failures } else { AttemptLog::default() };
        Self {
            outbox_name: outbox_name.into(),
            relay_name: relay_name.into(),
            mode,
            mode_origin: ModeOrigin::Stated,
            settings,
            partitions: PARTITIONS,
            partition_lease: LEASE,
            on_sent: Keeping::default().on_sent,
            attempt_log,
            retention: RetentionPeriods::default(),
            purges_attempts: true,
            payload_bytes_max: None,
            is_single_writer: false,
        }
    }

    /// Returns whether the relay publishes the events of each aggregate in order.
    pub fn promises_order(&self) -> bool {
        match &self.mode {
            RelayMode::Competing => false,
            RelayMode::Ordered | RelayMode::Exclusive => true,
            RelayMode::Source(table) => {
                let has_aggregates = table.has_aggregate_id || table.expression("aggregate_id").is_some();
                self.settings.order != Order::Pipelined || table.sequence.is_some() && has_aggregates
            }
        }
    }

    /// Returns an error finding if the relay promises an order that the engine of `database` breaks.
    pub async fn engine_finding(&self, database: &Database) -> Result<Option<Finding>, StoreError> {
        if !self.promises_order() {
            return Ok(None);
        }
        identity::order_finding(database, self.is_single_writer).await
    }

    /// Returns a finding if the table lacks the index of a leader or of a default. After an error, the relay must not start.
    /// After a warning, it runs [without an order](Self::admit). A stated ordered mode keeps the order without its index.
    pub async fn mode_finding(
        &self,
        database: &Database,
        mapping: &OutboxMapping,
    ) -> Result<Option<Finding>, StoreError> {
        let needed = match (&self.mode, self.mode_origin) {
            (_, ModeOrigin::Undecided) => {
                return Ok(Some(Finding::error(
                    "mode-undecided",
                    "relay.mode",
                    "the relay does not start without a stated mode, because only ordered mode keeps the order for these \
                     receivers, and a source table lacks the columns for it",
                    "map the source table's columns aggregate_id and sequence, or set mode in [relay] to \"exclusive\" or \
                     \"competing\"",
                )));
            }
            (RelayMode::Exclusive, _) => NeededIndex::Order,
            (RelayMode::Ordered, ModeOrigin::Default) => NeededIndex::Aggregate,
            (RelayMode::Ordered, ModeOrigin::DefaultForCalls) => NeededIndex::AggregateForCalls,
            (RelayMode::Ordered, ModeOrigin::Stated) | (RelayMode::Competing | RelayMode::Source(_), _) => {
                return Ok(None);
            }
        };
        missing_index_finding(database, mapping.clone(), needed).await
    }

    /// Returns the outbox in the mode that its table allows, or the finding with which the relay refuses to start.
    pub async fn admit(&self, opened: RelayOutbox) -> Result<Result<RelayOutbox, Finding>, StoreError> {
        let table = opened.table();
        Ok(match self.mode_finding(table.database(), table.mapping()).await? {
            None => Ok(opened),
            Some(finding) if finding.severity == Severity::Error => Err(finding),
            Some(Finding { text, fix, .. }) => {
                tracing::warn!(outbox = self.outbox_name, fix, "{text}");
                Ok(RelayOutbox::Competing(table.clone()))
            }
        })
    }

    /// Returns what the outbox retains about finished publishes.
    pub fn keeping(&self) -> Keeping {
        let periods = self.retention.sent.zip(self.retention.attempts);
        let rows_expire_first = periods.is_some_and(|(rows, attempts)| rows < attempts);
        // `Inline` records a success in the event's own row. If that row is purged before the attempts are, the
        // success must go to the attempt table instead.
        let needs_table = rows_expire_first && self.attempt_log == AttemptLog::Inline;
        let attempts = if needs_table { AttemptLog::All } else { self.attempt_log };
        Keeping { on_sent: self.on_sent, attempts, lease: self.settings.lease }
    }

    /// Returns the tables and indexes that an outbox needs in this mode, and for HTTP calls if it `makes_calls`.
    pub fn schema(&self, database: Database, mapping: OutboxMapping, makes_calls: bool) -> Schema {
        let mut schema = Schema::new(database).with_outbox(mapping, PayloadColumn::default());
        match &self.mode {
            RelayMode::Source(table) => schema = schema.with_source(table),
            RelayMode::Exclusive => schema = schema.with_exclusive(),
            RelayMode::Competing | RelayMode::Ordered => {}
        }
        if self.settings.order != Order::Pipelined {
            schema = schema.with_order();
        }
        if makes_calls { schema.with_effects() } else { schema }
    }

    /// Returns the outbox in this mode, without querying the database.
    pub fn open_outbox(&self, database: Database, mapping: OutboxMapping) -> RelayOutbox {
        let Self { relay_name, settings, partitions, partition_lease, .. } = self;
        let outbox = Outbox::with_keeping(database, mapping, relay_name, self.keeping());
        let outbox = outbox.with_payload_max(self.payload_bytes_max.unwrap_or(u64::MAX));
        match &self.mode {
            RelayMode::Competing | RelayMode::Ordered => {
                RelayOutbox::new(outbox, settings.order, *partitions, relay_name)
            }
            RelayMode::Exclusive => RelayOutbox::exclusive(outbox, settings, *partition_lease, relay_name),
            RelayMode::Source(table) => {
                RelayOutbox::with_source(outbox, *table.clone(), settings, *partition_lease, relay_name)
            }
        }
    }
}
