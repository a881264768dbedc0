//! Settles rows that the leader in exclusive mode read without claiming them. A sent row takes one write. Any other
//! row is first claimed in the settle's transaction, then settled like a claimed row.
//!
//! Such a row is still NEW and has no lease token. Two checks fence its settle instead: the row must have the
//! checksum that the leader read, and the leader lease must still be valid. An [`Order`] is one requested
//! change of a row.
//!
//! `outbox/relay/settle.rs` first tries [`Unclaimed::settle`]. If either check fails, it rolls back, locks the rows, and
//! calls [`Unclaimed::is_leader`] and [`Unclaimed::claim`]. A row that stays unclaimed is then not updated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::ports::StoreError;

use super::LeaderTable;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::relay::leader_lease::hex;
use crate::outbox::relay::leadership::Leadership;
use crate::outbox::relay::rejected_rows::{NO_ROW, caused_by_rows};
use crate::outbox::relay::settling::{BatchSelection, Change, Order};
use crate::statement::padded;
use crate::table::numbers::micros;

/// The most rows that one statement lists, if each needs its own parameter.
const LISTED_ROWS_MAX: usize = 512;

/// Identifies a row and the content that the leader has read.
#[derive(Clone, Copy)]
pub(super) struct UnclaimedKey<'r> {
    pub(super) sequence: Option<i64>,
    pub(super) id: &'r str,
    pub(super) checksum: i64,
}

impl LeaderTable {
    /// Binds `rows` to a statement that finds them with `@is_leaders_row`, and returns the queries to run.
    ///
    /// Rows are found by sequence if the database binds arrays, and otherwise by id.
    pub(super) fn bind_rows(
        &self,
        statement: impl Fn() -> Query,
        mut rows: Vec<UnclaimedKey<'_>>,
    ) -> Vec<Query> {
        if self.mark_sent.dialect().arrays {
            let statement = statement().list("sequences", rows.iter().map(|row| row.sequence));
            return vec![statement.list("checksums", rows.iter().map(|row| row.checksum))];
        }
        rows.sort_unstable_by_key(|row| row.id);
        // `Query::list` would split a large batch into many more statements. `cases` never splits or pads, so both
        // are done here. Padding limits the number of different prepared statements.
        let bind = |rows: &[UnclaimedKey<'_>]| {
            statement()
                .cases("ids", self.prepared.ids.bind_all(padded(rows).map(|row| row.id)))
                .cases("checksums", padded(rows).map(|row| row.checksum))
        };
        rows.chunks(LISTED_ROWS_MAX).map(bind).collect()
    }

    fn bind_ids(&self, statement: Query, rows: &[UnclaimedKey<'_>]) -> Query {
        let statement = statement.list("ids", self.prepared.ids.bind_all(rows.iter().map(|row| row.id)));
        statement.list("checksums", rows.iter().map(|row| row.checksum))
    }
}

/// The unclaimed rows in one batch of settlements.
pub(crate) struct Unclaimed {
    table: Arc<LeaderTable>,
    leader_token: u128,
    /// The lease with which `claim` marks rows. It is not the leader lease.
    lease: Duration,
    /// For each settlement of the batch, its row's checksum and sequence, unless the row is claimed.
    rows: Vec<Option<(i64, Option<i64>)>>,
}

impl Unclaimed {
    /// Returns `None` if the batch has no unclaimed rows, or if the leader lease has expired, which fences
    /// them.
    pub(super) fn of(
        batch: &BatchSelection<'_>,
        leadership: &Leadership,
        table: Arc<LeaderTable>,
        lease: Duration,
    ) -> Option<Arc<Self>> {
        let leader = leadership.leader();
        let leader_token = leader.token(leadership.now())?;
        let rows: Vec<_> = batch.settlements.iter().map(|settlement| leader.unclaimed(settlement)).collect();
        rows.iter().any(Option::is_some).then(|| Arc::new(Self { table, leader_token, lease, rows }))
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
            !logged && order.change == Change::Sent && self.rows[*index].is_some()
        };
        let (direct, needing_claim): (Vec<_>, Vec<_>) = orders.iter().enumerate().partition(is_direct);
        let sent: Vec<_> = direct.iter().filter_map(|(index, order)| self.key(*index, order)).collect();
        let mut changed = 0;
        for update in
            self.table.bind_rows(|| self.table.prepared.log.attempt_query(&self.table.mark_sent), sent)
        {
            changed += update.execute(session).await?;
        }
        self.claim(session, &needing_claim, false).await?;
        if changed != direct.len() as u64 || !self.is_leader(session).await? {
            return Err(StoreError::Mismatch(
                "a row or the leader lease has changed since it was read".into(),
            )
            .into());
        }
        Ok(needing_claim.into_iter().map(|(_, order)| order).collect())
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
        let mut by_token: BTreeMap<&str, Vec<UnclaimedKey<'_>>> = BTreeMap::new();
        for (index, order) in orders {
            by_token.entry(&order.token).or_default().extend(self.key(*index, order));
        }
        for (token, rows) in by_token {
            let mark =
                || query(&self.table.mark_sending).set("token", token).set("lease", micros(self.lease));
            if probe {
                self.table
                    .bind_ids(mark(), &[UnclaimedKey { sequence: None, id: NO_ROW, checksum: 0 }])
                    .execute(session)
                    .await?;
            }
            let marked = self.table.bind_ids(mark(), &rows).execute(session).await;
            marked.map_err(|error| if probe { caused_by_rows(error.into()) } else { error.into() })?;
        }
        Ok(())
    }

    /// Identifies the row of the settlement at `index` in the batch; `None` if that row was claimed.
    fn key<'o>(&self, index: usize, order: &'o Order) -> Option<UnclaimedKey<'o>> {
        self.rows[index].map(|(checksum, sequence)| UnclaimedKey { sequence, id: &order.id, checksum })
    }
}
