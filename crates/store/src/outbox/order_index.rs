//! The order index lists an outbox's NEW rows by `sequence`. A relay in exclusive mode starts only on a
//! table that has it. `order_index_macros.sql` defines the index. Ordered mode has the *aggregate index* instead.
//!
//! `prepared.rs` looks for the index when it inspects the table, and `consign doctor` reports the result.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::dialect::Dialect;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::driver::{Database, catalog};
use crate::findings::fix_sql;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::order::index_flag;
use crate::outbox::ordered::aggregate_index;
use crate::sql::INTROSPECT_ORDER_INDEX;
use crate::table::introspection::{ColumnKind, TableShape};
use crate::table::mapping::OutboxMapping;

/// The remedy for a table that should stay as it is.
const STATE_MODE: &str = "set mode in [relay] to \"ordered\", which keeps the order on any table, or to \"competing\", \
     which gives it up (in a worker: the option ordered; in Rust: `RelaySettings::ordered` or `Consign::competing`)";

/// The index that a mode needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeededIndex {
    /// For exclusive mode.
    Order,
    /// For ordered mode, where that is the default.
    Aggregate,
    /// The same for calls to third parties alone, which run without an order until the table has it.
    AggregateForCalls,
}

/// Whether an outbox has the order index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrderIndex {
    Present,
    /// The index has its definition from before schema version 5. It keeps the order, but is slow with many scheduled rows.
    Outdated,
    /// The table lacks only the index.
    Missing,
    /// The index would not be enough: the table is a view or on SQLite, or it lacks unique ids, precise due times or a suitable
    /// `sequence`.
    Unsupported,
}

impl OrderIndex {
    pub(crate) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        shape: &TableShape,
    ) -> Result<Self, UnitError> {
        let (Some(status), Some(sequence)) = (shape.column("status"), shape.column("sequence")) else {
            return Ok(Self::Unsupported);
        };

        let is_counter = sequence.kind == ColumnKind::Integer && sequence.numbered && !sequence.nullable;
        // If the leader puts a row back unsent, a due time that is rounded up would let later rows overtake it.
        // `fraction` is the column's number of digits after the second.
        let rounds_due_time =
            shape.column("available_at").and_then(|column| column.fraction).is_some_and(|digits| digits < 3);
        if session.dialect().locks_all
            || rounds_due_time
            || !shape.is_complete()
            || !is_counter
            || !catalog::is_unique(session, mapping.table(), sequence).await?
            || !catalog::has_unique_id(session, mapping, shape).await?
        {
            return Ok(Self::Unsupported);
        }

        let select = catalog::table_query(session, INTROSPECT_ORDER_INDEX, mapping.table())
            .set("status", status.name.as_str())
            .set("sequence", sequence.name.as_str())
            .set("available_at", shape.columns["available_at"].name.as_str())
            .set("word", mapping.statuses().word("NEW"));
        let Some(index) = select.fetch_all(session).await?.pop() else { return Ok(Self::Missing) };
        Ok(if index.get("has_due_time")? { Self::Present } else { Self::Outdated })
    }

    /// Whether the table has either definition. Its ids and sequence numbers are then unique.
    pub(crate) const fn keeps_order(self) -> bool {
        matches!(self, Self::Present | Self::Outdated)
    }

    /// Returns the flag for statements that name the index.
    pub(super) const fn flag(self) -> (Flag, bool) {
        (Flag::ORDER_INDEX, self.keeps_order())
    }

    /// Returns the problem of an outbox in exclusive mode, which `doctor` and the relay's log share.
    pub(super) fn warning(self, dialect: Dialect, mapping: &OutboxMapping) -> Option<Finding> {
        const CODE: &str = "outbox-exclusive-order";
        let table = mapping.table().as_str();
        Some(match self {
            Self::Present => return None,
            Self::Outdated => Finding::warning(
                CODE,
                table,
                "the order index lacks available_at, so the leader reads every scheduled row for each backlog, and \
                 tens of thousands of scheduled events can stop the outbox",
                format!(
                    "run this statement, which does not block writes: {}",
                    fix_sql(dialect, mapping, &[], "@replace_order_index")
                ),
            ),
            Self::Missing => Finding::error(
                CODE,
                table,
                format!(
                    "{table} lacks the order index, without which a relay in exclusive mode does not start"
                ),
                format!(
                    "run `consign migrate`, which builds the index without blocking writes; or {STATE_MODE}"
                ),
            ),
            Self::Unsupported => Finding::error(
                CODE,
                table,
                format!(
                    "a relay in exclusive mode does not start on {table}, and `consign migrate` cannot change that: the \
                     order index needs a table with a NOT NULL auto-increment or identity column sequence, a unique key \
                     on it and on event_id, and milliseconds in available_at"
                ),
                STATE_MODE,
            ),
        })
    }
}

/// Returns whether the table has the index on aggregates, or a migration can add it.
pub async fn supports_aggregate_index(
    database: &Database,
    mapping: OutboxMapping,
) -> Result<bool, StoreError> {
    database.read(move |session| async move { is_supported(session, &mapping).await }.boxed()).await
}

async fn is_supported(session: &mut Session<'_>, mapping: &OutboxMapping) -> Result<bool, UnitError> {
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        return Ok(false);
    };
    Ok(index_flag(&shape).is_some() && !catalog::is_view(session, mapping.table()).await?)
}

/// Returns a finding if the outbox lacks the index. A missing table or column is left to the other checks.
pub async fn missing_index_finding(
    database: &Database,
    mapping: OutboxMapping,
    needed: NeededIndex,
) -> Result<Option<Finding>, StoreError> {
    database.read(move |session| async move { missing_index(session, &mapping, needed).await }.boxed()).await
}

async fn missing_index(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    needed: NeededIndex,
) -> Result<Option<Finding>, UnitError> {
    let shape = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await?;
    let Some(shape) = shape.filter(TableShape::is_complete) else { return Ok(None) };
    if needed == NeededIndex::Order {
        let index = OrderIndex::read(session, mapping, &shape).await?;
        return Ok(index.warning(session.dialect(), mapping).filter(|_| !index.keeps_order()));
    }
    if aggregate_index(session, mapping, &shape).await?.is_some() {
        return Ok(None);
    }

    let table = mapping.table();
    let can_migrate = is_supported(session, mapping).await?;
    if needed == NeededIndex::AggregateForCalls {
        let migration = "run `consign migrate`, which builds the index, and restart the relays; or ";
        let text = format!("{table} lacks the index on aggregates, so its HTTP calls are made in any order");
        let fix = format!("{}{STATE_MODE}", if can_migrate { migration } else { "" });
        return Ok(Some(Finding::warning("outbox-order-index", table.as_str(), text, fix)));
    }
    let fix = if can_migrate {
        format!("run `consign migrate`, which builds the index; or {STATE_MODE}")
    } else {
        STATE_MODE.to_owned()
    };
    let text = format!(
        "{table} lacks the index on aggregates, without which ordered mode does not start by default"
    );
    Ok(Some(Finding::error("outbox-order-index", table.as_str(), text, fix)))
}

/// Reports whether exclusive mode keeps the order of this outbox's events; `None` if the table does not exist.
pub async fn exclusive_order_finding(outbox: &Outbox) -> Result<Option<Finding>, StoreError> {
    let mapping = outbox.mapping().clone();
    outbox.store().read(move |session| async move { finding(session, &mapping).await }.boxed()).await
}

async fn finding(session: &mut Session<'_>, mapping: &OutboxMapping) -> Result<Option<Finding>, UnitError> {
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        return Ok(None);
    };
    let index = OrderIndex::read(session, mapping, &shape).await?;
    if let Some(warning) = index.warning(session.dialect(), mapping) {
        return Ok(Some(warning));
    }
    // The index is not enough if the database does not assign `sequence` in the order of the INSERTs.
    let warning = session.unordered_numbering(mapping.table(), &shape.columns["sequence"]).await?;
    let text =
        "the table has the order index, with which exclusive mode keeps the order of events to a broker";
    Ok(Some(
        warning.unwrap_or_else(|| Finding::fine("outbox-exclusive-order", mapping.table().as_str(), text)),
    ))
}
