//! The rows of a settle that an owner has only read. Those that were sent take one write. All others are claimed now, in the settle's
//! own transaction, and then go the way of any claimed row.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::settle::SettleBatch;

use super::{Shared, Table};
use crate::outbox::ownership::hex;
use crate::refusals::{NO_ROW, attribute};
use crate::session::{Bind, Query, Session, query};
use crate::settling::{Change, Order, micros};
use crate::statement::{lists, padded};
use crate::unit::UnitError;

pub(crate) struct Unclaimed {
    table: Arc<Table>,
    tenure: u128,
    lease: Duration,
    /// By the place of their rows in the batch.
    checksums: HashMap<usize, i64>,
}

impl Unclaimed {
    /// `None` when there are none, or the lease is over: then no token of theirs is found, and they are fenced.
    pub(super) fn of(
        batch: &SettleBatch,
        shared: &Shared,
        table: Arc<Table>,
        lease: Duration,
    ) -> Option<Arc<Self>> {
        let owner = shared.owner();
        let tenure = owner.token(shared.now())?;
        let read =
            batch.settlements.iter().enumerate().filter_map(|(place, one)| {
                Some((place, owner.checksum(one.id().as_str(), one.token().bits())?))
            });
        let checksums: HashMap<usize, i64> = read.collect();
        (!checksums.is_empty()).then(|| Arc::new(Self { table, tenure, lease, checksums }))
    }

    /// The quick way; gives the orders that are left. Unless all is as it was read, the transaction must be rolled back.
    pub(crate) async fn settle<'o>(
        &self,
        session: &mut Session<'_>,
        orders: &'o [Order],
    ) -> Result<Vec<&'o Order>, UnitError> {
        // The log copies from claimed rows.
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
            return Err(StoreError::Mismatch("rows or lease are not as they were read".into()).into());
        }
        Ok(rest.into_iter().map(|(_, order)| order).collect())
    }

    /// The fence. Ask when the rows are locked.
    pub(crate) async fn owns(&self, session: &mut Session<'_>) -> Result<bool, UnitError> {
        let lease = self.table.ownership.lease(session).await?;
        Ok(lease.live && lease.token == Some(hex(self.tenure)))
    }

    /// Claims those of the rows that are as they were read.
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
