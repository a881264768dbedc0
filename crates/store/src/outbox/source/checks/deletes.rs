//! Detects programs that delete rows of an append-only table, such as producers that insert and delete in one
//! transaction. No query ever sees those rows, but the server counts them.
//!
//! The leader compares the server's count of deleted rows with the deletes that it has sent itself. A count of
//! inserts would also grow with each rollback.
//!
//! The server's counter starts at an unknown *baseline*, and may count a delete late. So [`DeleteWatch`]
//! keeps an upper bound on that baseline. If the server's count minus the leader's exceeds the bound, another
//! program has deleted rows:
//!
//! ```text
//! server   leader   difference   reported   new bound
//!     90        0           90          0          90
//!    101       10           91          1          91
//! ```
//!
//! A *look* is one such comparison. A *term* is one relay's uninterrupted time as the leader.

use std::collections::VecDeque;
use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::{Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::driver::{Backend, catalog};
use crate::outbox::Outbox;
use crate::outbox::source::{SourceOutbox, SourceTable};
use crate::sql::{FOREIGN_DELETE_ADD, FOREIGN_DELETE_SELECT, INTROSPECT_DELETES};
use crate::table::mapping::Identifier;

/// The number of looks after which the server has certainly counted one of this relay's deletes.
const COUNTED_AFTER: usize = 24;

/// One reading of the server's counter of deleted rows.
#[derive(Clone, Debug, Default)]
pub(super) struct DeleteCount {
    /// Identifies the server, because each one has its own counter.
    server: String,
    pub(super) deletes: u64,
    /// How late the server may count a delete.
    delay: Duration,
}

/// Reads the server's counter. The inner error says why that is not possible.
pub(super) async fn count(
    database: &Database,
    table: &Identifier,
) -> Result<Result<DeleteCount, String>, StoreError> {
    let table = table.clone();
    let reading = database.read(|session| {
        async move {
            let Some(row) = catalog::introspect_table(session, INTROSPECT_DELETES, &table).await?.pop()
            else {
                return Ok(Err("the server does not count deletes".to_owned()));
            };
            let number = |name: &str| row.get::<i64>(name).map(i64::unsigned_abs);
            let delay = Duration::from_secs(number("delay_seconds")?);
            Ok(Ok(DeleteCount { server: row.get("server")?, deletes: number("deletes")?, delay }))
        }
        .boxed()
    });
    match reading.await {
        Err(StoreError::Schema(why) | StoreError::Data(why)) => Ok(Err(why)),
        other => other,
    }
}

/// One relay's comparison of the two counts.
#[derive(Debug, Default)]
pub struct DeleteWatch {
    /// The leader's lease token at the last look. Each term of leadership has a new one.
    last_term: u128,
    /// The server's count at the last look.
    last_count: DeleteCount,
    /// The looks at this server in this term.
    looks: u32,
    /// An upper bound on the part of the server's count that is neither this relay's nor reported already. It
    /// is `None` until the counter can be trusted.
    baseline_max: Option<i128>,
    /// This relay's count at each of the last looks.
    own_deletes_by_look: VecDeque<u64>,
}

impl DeleteWatch {
    /// The interval at which to call [`look`](Self::look).
    pub const EVERY: Duration = Duration::from_secs(3);

    /// Returns how many rows other programs have deleted since the last look, at least, and records them.
    pub async fn look<D: Backend>(&mut self, outbox: &SourceOutbox<D>) -> Result<u64, StoreError> {
        let database = outbox.outbox().store();
        let table = &outbox.table().table;
        // Only the leader has a term, and the counts are comparable only within one term.
        let (term_before, _) = outbox.delete_progress();
        if term_before.is_none() || !outbox.outbox().can_detect_deletes(outbox.table()) {
            return Ok(0);
        }
        let Ok(count) = count(database, table).await? else { return Ok(0) };
        // Read after the server's count, so that it includes all of this relay's share in that count.
        let (Some(term), own_deletes) = outbox.delete_progress() else { return Ok(0) };
        let rows = if term_before == Some(term) { self.compare(term, count, own_deletes) } else { 0 };
        if rows > 0 {
            let add = query(&Sql::own(database.dialect(), FOREIGN_DELETE_ADD));
            let add = add.set("name", table.as_str()).set("rows", i64::try_from(rows).unwrap_or(i64::MAX));
            let adding = database
                .transact(Purpose::General, |session| async { Ok(add.execute(session).await?) }.boxed());
            // The log still reports the rows if the account cannot record them.
            if let Err(error) = adding.await {
                tracing::warn!(%error, "cannot record deleted rows in consign_foreign_delete");
            }
        }
        Ok(rows)
    }

    /// Returns how many more rows other programs have certainly deleted, and updates the bound. `own_deletes` is
    /// the number of rows that this relay has tried to delete.
    fn compare(&mut self, term: u128, count: DeleteCount, own_deletes: u64) -> u64 {
        // Start again after a change of leader, a failover, or a reset of the counter.
        if term != self.last_term
            || count.server != self.last_count.server
            || count.deletes < self.last_count.deletes
        {
            self.looks = 0;
            self.baseline_max = None;
        }

        let server_count_minus = |own_deletes: u64| i128::from(count.deletes) - i128::from(own_deletes);
        // Assume that the server has counted all of this relay's deletes. If it has not, the result is only too
        // low.
        let foreign = self
            .baseline_max
            .and_then(|max| u64::try_from(server_count_minus(own_deletes) - max).ok())
            .unwrap_or(0);

        self.own_deletes_by_look.push_back(own_deletes);
        let certainly_counted = if self.own_deletes_by_look.len() > COUNTED_AFTER {
            self.own_deletes_by_look.pop_front()
        } else {
            None
        };

        // Wait for the server's delay first, because it may still be counting the previous leader's deletes.
        if Self::EVERY * self.looks >= count.delay {
            // The rows just reported become part of the baseline. The server's count minus this relay's certainly
            // counted deletes is also an upper bound on the baseline, so keep the lower of the two.
            let raised_max = self.baseline_max.map_or(i128::MAX, |max| max + i128::from(foreign));
            self.baseline_max = Some(raised_max.min(server_count_minus(certainly_counted.unwrap_or(0))));
        }

        self.last_term = term;
        self.last_count = count;
        self.looks = self.looks.saturating_add(1);
        foreign
    }
}

impl<D: Backend> Outbox<D> {
    /// Returns whether a delete by another program is both suspicious and visible. A table with a sent marker
    /// has a clean-up job that deletes rows, and one with a minimum age has an application that deletes the rows
    /// that it has published. A SQLite file does not count deletes.
    pub(super) fn can_detect_deletes(&self, table: &SourceTable) -> bool {
        table.is_append_only() && table.min_age.is_zero() && !self.dialect().locks_all
    }

    /// Returns how many rows leaders have seen other programs delete from the append-only `table`.
    pub async fn deleted_by_others(&self, table: &SourceTable) -> Result<u64, StoreError> {
        if !self.can_detect_deletes(table) {
            return Ok(0);
        }
        let select =
            query(&Sql::own(self.dialect(), FOREIGN_DELETE_SELECT)).set("name", table.table.as_str());
        let rows = self.store().list(select, |row| row.get::<i64>("deleted_rows")).await?;
        Ok(rows.first().map_or(0, |rows| rows.unsigned_abs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The term, the server, its count, the relay's count, and the rows to report.
    type Look = (u128, &'static str, u64, u64, u64);

    #[test]
    fn only_deletes_of_other_programs_are_reported() {
        let cases: [(&str, &[Look]); 5] = [
            (
                "a producer",
                &[(1, "a", 90, 0, 0), (1, "a", 101, 10, 1), (1, "a", 101, 10, 0), (1, "a", 104, 10, 3)],
            ),
            (
                "a late count",
                &[(1, "a", 90, 10, 0), (1, "a", 100, 10, 0), (1, "a", 100, 20, 0), (1, "a", 110, 20, 0)],
            ),
            ("another leader", &[(1, "a", 90, 0, 0), (2, "a", 500, 0, 0), (2, "a", 501, 0, 1)]),
            ("a failover", &[(1, "a", 90, 0, 0), (1, "b", 500, 0, 0), (1, "b", 501, 0, 1)]),
            ("a reset", &[(1, "a", 90, 0, 0), (1, "a", 0, 0, 0), (1, "a", 2, 0, 2)]),
        ];
        for (name, looks) in cases {
            let mut watch = DeleteWatch::default();
            for &(term, server, deletes, own_deletes, foreign) in looks {
                let count = DeleteCount { server: server.into(), deletes, delay: Duration::ZERO };
                assert_eq!(watch.compare(term, count, own_deletes), foreign, "{name}, at {deletes}");
            }
        }
    }
}
