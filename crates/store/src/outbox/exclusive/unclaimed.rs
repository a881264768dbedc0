//! Settles rows that the leader read without claiming them. A sent row takes one write. Any other row is
//! first claimed in the settle's transaction, then settled like a claimed row.
//!
//! Such a row is still NEW and has no lease token. Two checks fence its settle instead: the row must have the
//! checksum that the leader read, and the leader lease must still be valid. An [`Order`] is one requested
//! change of a row.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;

use super::Table;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::leader_lease::hex;
use crate::outbox::leadership::Leadership;
use crate::outbox::rejected_rows::{NO_ROW, caused_by_rows};
use crate::outbox::settling::{Change, Order, Selection, micros};

/// The unclaimed rows in one batch of settlements.
pub(crate) struct Unclaimed {
    table: Arc<Table>,
    leader_token: u128,
    lease: Duration,
    /// The checksum of each unclaimed row, by its index in the batch.
    checksums: HashMap<usize, i64>,
}

impl Unclaimed {
    /// Returns `None` if the batch has no unclaimed rows, or if the leader lease has expired, which fences
    /// them.
    pub(super) fn of(
        batch: &Selection<'_>,
        leadership: &Leadership,
        table: Arc<Table>,
        lease: Duration,
    ) -> Option<Arc<Self>> {
        let leader = leadership.leader();
        let leader_token = leader.token(leadership.now())?;
        let read = batch.settlements.iter().enumerate().filter_map(|(index, settlement)| {
            Some((index, leader.checksum(settlement.id().as_str(), settlement.token().bits())?))
        });
        let checksums: HashMap<usize, i64> = read.collect();
        (!checksums.is_empty()).then(|| Arc::new(Self { table, leader_token, lease, checksums }))
    }

    /// Marks the published rows SENT and claims the others. Returns the changes that the ordinary settle must
    /// still make. Fails if a published row or the leader lease has changed.
    pub(crate) async fn settle<'o>(
        &self,
        session: &mut Session<'_>,
        orders: &'o [Order],
    ) -> Result<Vec<&'o Order>, UnitError> {
        // The attempt log copies from claimed rows, so a logged success needs a claim.
        let logged = self.table.prepared.log.logs(&Change::Sent);
        let is_direct = |(index, order): &(usize, &Order)| {
            !logged && order.change == Change::Sent && self.checksums.contains_key(index)
        };
        let (direct, rest): (Vec<_>, Vec<_>) = orders.iter().enumerate().partition(is_direct);
        let mut sent: Vec<(&str, i64)> =
            direct.iter().map(|(index, order)| (&*order.id, self.checksums[index])).collect();
        sent.sort_unstable();
        let update = self.table.prepared.log.attempt_query(&self.table.sent);
        let changed = self.bind(update, &sent).execute(session).await?;
        self.claim(session, &rest, false).await?;
        if changed != sent.len() as u64 || !self.is_leader(session).await? {
            return Err(StoreError::Mismatch(
                "a row or the leader lease has changed since it was read".into(),
            )
            .into());
        }
        Ok(rest.into_iter().map(|(_, order)| order).collect())
    }

    /// Returns whether this relay is still the leader. Call it after locking the rows.
    pub(crate) async fn is_leader(&self, session: &mut Session<'_>) -> Result<bool, UnitError> {
        let lease = self.table.leader_lease.lease(session).await?;
        Ok(lease.live && lease.token == Some(hex(self.leader_token)))
    }

    /// Claims the rows that are unchanged since they were read. With `probe`, each statement first runs on no
    /// row: if that works and the real one fails, the rows are the cause.
    pub(crate) async fn claim(
        &self,
        session: &mut Session<'_>,
        orders: &[(usize, &Order)],
        probe: bool,
    ) -> Result<(), UnitError> {
        let mut by_token: BTreeMap<&str, Vec<(&str, i64)>> = BTreeMap::new();
        for (index, order) in orders {
            by_token
                .entry(&order.token)
                .or_default()
                .extend(self.checksums.get(index).map(|checksum| (&*order.id, *checksum)));
        }
        for (token, rows) in by_token {
            let mark = || query(&self.table.mark).set("token", token).set("lease", micros(self.lease));
            if probe {
                self.bind(mark(), &[(NO_ROW, 0)]).execute(session).await?;
            }
            let marked = self.bind(mark(), &rows).execute(session).await;
            marked.map_err(|error| if probe { caused_by_rows(error.into()) } else { error.into() })?;
        }
        Ok(())
    }

    fn bind(&self, statement: Query, list: &[(&str, i64)]) -> Query {
        let statement =
            statement.list("ids", self.table.prepared.ids.bind_all(list.iter().map(|(id, _)| *id)));
        statement.list("checksums", list.iter().map(|(_, checksum)| checksum))
    }
}
