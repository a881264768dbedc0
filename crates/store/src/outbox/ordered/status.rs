//! Reports the partition assignment and the blocked aggregates of an ordered outbox.
//!
//! A *partition* is a share of the aggregates that one relay leases; see `partition.rs`.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::OrderedOutbox;
use crate::driver::database::Backend;
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::order::{BLOCKED_MAX, BlockedAggregate, OrderStatus, RelayShare};
use crate::sql::{BLOCKED_SELECT, PARTITION_STATUS};
use crate::table::numbers::count;

/// The most aggregates with a dead letter for which a source table is searched.
const DEAD_AGGREGATES_MAX: u32 = 8192;

impl<D: Backend> OrderedOutbox<D> {
    /// Returns the number of partitions per relay, and the aggregates that a DEAD event blocks.
    pub async fn order_status(&self) -> Result<OrderStatus, StoreError> {
        let prepared = self.outbox.prepared().await?;
        let partitions = self.settings().partitions;
        let table = self.outbox.mapping().table().as_str().to_owned();
        let has_aggregate_type = prepared.shape.has("aggregate_type");

        // If a source table keeps its rows, the dead letters are in this table, but the events behind them may be
        // in the source table. So list all aggregates with a dead letter, add their source rows, and only then
        // apply the limit.
        let source_rows = self.outbox.source_rows.as_deref();
        let flags = [(Flag::KEPT, source_rows.is_some())];
        let blocked = self.outbox.order_query(BLOCKED_SELECT, &prepared, &flags).await?;
        let limit = if source_rows.is_some() { DEAD_AGGREGATES_MAX } else { BLOCKED_MAX };

        let reading = self.outbox.store().read_plain(move |session| {
            async move {
                let mut status = OrderStatus::default();
                if partitions > 0 {
                    read_partition_owners(session, &table, partitions, &mut status).await?;
                }
                for row in blocked.set("limit", limit).fetch_all(session).await? {
                    status.blocked.push(BlockedAggregate {
                        aggregate_id: row.get::<Option<String>>(0)?.unwrap_or_default(),
                        dead: count(row.get(1)?),
                        waiting: count(row.get(2)?),
                        event_id: prepared.ids.find(&row, 3)?,
                        aggregate_type: if has_aggregate_type { row.get(4)? } else { None },
                    });
                }
                Ok(status)
            }
            .boxed()
        });
        let mut status = self.outbox.reset_if_stale(reading.await)?;

        if let Some(source_rows) = source_rows {
            source_rows.add_waiting_rows(&mut status.blocked).await?;
            status.blocked.retain(|aggregate| aggregate.waiting > 0);
            status.blocked.truncate(BLOCKED_MAX as usize);
        }
        Ok(status)
    }
}

async fn read_partition_owners(
    session: &mut Session<'_>,
    table: &str,
    partitions: u16,
    status: &mut OrderStatus,
) -> Result<(), UnitError> {
    let select =
        query(&session.own(PARTITION_STATUS)).set("outbox", table).set("partition_count", partitions);
    for row in select.fetch_all(session).await.map_err(with_migration_advice)? {
        let partitions = count(row.get(1)?);
        if let Some(relay) = row.get(0)? {
            status.relays.push(RelayShare { relay, partitions });
        }
    }
    // Partition rows do not exist until the first relay rebalances, so derive the free count from the total.
    let held: u64 = status.relays.iter().map(|share| share.partitions).sum();
    status.free = u64::from(partitions).saturating_sub(held);
    Ok(())
}
