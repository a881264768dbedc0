//! Settles rows that the leader read without claiming them. A sent row takes one write. Any other row is
//! first claimed in the settle's transaction, then settled like a claimed row.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::settle::SettleBatch;

use super::{Shared, Table};
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::leader_lease::hex;
use crate::outbox::rejected_rows::{NO_ROW, attribute};
use crate::outbox::settling::{Change, Order, micros};
use crate::statement::{lists, padded};

pub(crate) struct Unclaimed {
    table: Arc<Table>,
    leader_token: u128,
    lease: Duration,
    /// The checksum of each unclaimed row, by its index in the batch.
    checksums: HashMap<usize, i64>,
}

impl Unclaimed {
    /// Returns `None` without unclaimed rows, or if the leader lease has expired, which fences them.
    pub(super) fn of(
        batch: &SettleBatch,
        shared: &Shared,
        table: Arc<Table>,
        lease: Duration,
    ) -> Option<Arc<Self>> {
        let leader = shared.leader();
        let leader_token = leader.token(shared.now())?;
        let read = batch.settlements.iter().enumerate().filter_map(|(place, one)| {
            Some((place, leader.checksum(one.id().as_str(), one.token().bits())?))
        });
        let checksums: HashMap<usize, i64> = read.collect();
        (!checksums.is_empty()).then(|| Arc::new(Self { table, leader_token, lease, checksums }))
    }

    /// The fast path. Returns the remaining settlements, or fails if a row or the lease has changed.
    pub(crate) async fn settle<'o>(
        &self,
        session: &mut Session<'_>,
        orders: &'o [Order],
    ) -> Result<Vec<&'o Order>, UnitError> {
        // The attempt log copies from claimed rows, so a logged success needs a claim.
        let logged = self.table.prepared.log.logs(&Change::Sent);
        let is_direct = |(place, order): &(usize, &Order)| {
            !logged && order.change == Change::Sent && self.checksums.contains_key(place)
        };
        let (direct, rest): (Vec<_>, Vec<_>) = orders.iter().enumerate().partition(is_direct);
        let mut sent: Vec<(&str, i64)> =
            direct.iter().map(|(place, order)| (&*order.id, self.checksums[place])).collect();
        sent.sort_unstable();
        let mut changed = 0;
        for list in lists(&sent) {
            let statement = self.table.prepared.log.sent(query(self.table.sent.sized(list.len())));
            changed += self.bind(statement, list).execute(session).await?;
        }
        self.claim(session, &rest).await?;
        if changed != sent.len() as u64 || !self.owns(session).await? {
            return Err(StoreError::Mismatch(
                "a row or the leader lease has changed since it was read".into(),
            )
            .into());
        }
        Ok(rest.into_iter().map(|(_, order)| order).collect())
    }

    /// Returns whether this relay is still the leader. Call it after locking the rows.
    pub(crate) async fn owns(&self, session: &mut Session<'_>) -> Result<bool, UnitError> {
        let lease = self.table.leader_lease.lease(session).await?;
        Ok(lease.live && lease.token == Some(hex(self.leader_token)))
    }

    /// Claims the rows that are unchanged since they were read.
    pub(crate) async fn claim(
        &self,
        session: &mut Session<'_>,
        orders: &[(usize, &Order)],
    ) -> Result<(), UnitError> {
        let mut by_token: BTreeMap<&str, Vec<(&str, i64)>> = BTreeMap::new();
        for (place, order) in orders {
            by_token
                .entry(&order.token)
                .or_default()
                .extend(self.checksums.get(place).map(|checksum| (&*order.id, *checksum)));
        }
        for (token, rows) in by_token {
            for list in lists(&rows) {
                let mark = |list: &[(&str, i64)]| {
                    let update = query(self.table.mark.sized(list.len())).bind(token);
                    self.bind(update.bind(Bind::After(micros(self.lease))), list)
                };
                if let Err(error) = mark(list).execute(session).await {
                    let without_rows = async { Ok(mark(&[(NO_ROW, 0)]).execute(session).await.map(drop)?) };
                    return Err(attribute(error.into(), without_rows).await);
                }
            }
        }
        Ok(())
    }

    fn bind(&self, statement: Query, list: &[(&str, i64)]) -> Query {
        let statement = statement.bind_all(self.table.prepared.ids.bind_all(padded(list).map(|(id, _)| *id)));
        statement.bind_all(padded(list).map(|(_, checksum)| checksum))
    }
}
