//! The leader's writes: it deletes sent rows or names them in a receipt, and moves other rows to the retry
//! table. A row that cannot leave the table is passed by.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consign_core::event::{Event, NewEvent};
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::intake::Intake;
use super::table::{Key, Layout, ROWS_MAX};
use crate::driver::database::Purpose;
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::append::Appending;
use crate::outbox::leader_lease::{LeaderLease, hex};
use crate::outbox::prepared::Prepared;
use crate::outbox::rejected_rows::{check_count, is_rejection};
use crate::outbox::settling::micros;
use crate::sql;
use crate::statement::text::Text;
use crate::table::append::AppendError;
use crate::table::diagnostic::cut;

/// Maximum size of the events that one transaction moves, unless it moves only one.
const MOVE_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a receipt, which is below any usual packet limit.
const RECEIPT_BYTES_MAX: usize = 512 << 10;
/// The wait before a row is tried again doubles up to 2 to the power of this, in seconds.
const DOUBLINGS_MAX: i64 = 8;
const DELETE_IGNORED: &str = "the row cannot be deleted: the DELETE succeeded but left it in the table, so check the \
    table's row security policies, rules and triggers";

/// An append-only table under one leader lease.
#[derive(Clone)]
pub(super) struct Leased {
    pub(super) intake: Intake,
    pub(super) layout: Arc<Layout>,
    pub(super) lease: LeaderLease,
    pub(super) token: u128,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Removal {
    Delete,
    /// Move the rows to the retry table, as claims with this lease token.
    Claim(u128),
    /// Move the rows to the retry table, as events that a crashed relay had claimed.
    Inherit,
}

impl Leased {
    /// Sets the parameters of `@is_leader`.
    pub(super) fn bind_leader(&self, statement: Query) -> Query {
        statement.set("leased", &self.lease.outbox).set("token", hex(self.token))
    }

    /// Removes the rows that are still there and unchanged. Returns the ids of those that were passed by
    /// instead, or `None` if the lease is lost. It is safe to repeat.
    pub(super) async fn remove(&self, rows: &[Key], how: Removal) -> Result<Option<Vec<String>>, StoreError> {
        let mut groups = Vec::<Vec<Key>>::new();
        let mut passed = Vec::new();
        let mut bytes = 0;
        for row in rows {
            let weight = if how == Removal::Delete { 0 } else { row.bytes };
            bytes += weight;
            if let Some(group) =
                groups.last_mut().filter(|group| group.len() < ROWS_MAX && bytes <= MOVE_BYTES_MAX)
            {
                group.push(row.clone());
            } else {
                groups.push(vec![row.clone()]);
                bytes = weight;
            }
        }
        while let Some(mut group) = groups.pop() {
            let result = self.remove_group(&group, how).await;
            if result != Ok(true) {
                // The table's columns may have changed.
                self.intake.layout.clear();
                if !self.is_leader().await? {
                    return Ok(None);
                }
            }
            match result {
                Ok(all) if how == Removal::Delete && (!all || self.intake.delete_read_back.is_due()) => {
                    let remaining = self.remaining(&group).await?;
                    if !remaining.is_empty() {
                        self.intake.delete_read_back.record_fault();
                    }
                    group.retain(|row| remaining.iter().all(|other| other.id != row.id));
                    self.forget(&group).await?;
                    passed.extend(remaining.into_iter().map(|row| (row, DELETE_IGNORED.to_owned())));
                }
                Ok(_) => self.forget(&group).await?,
                Err(error) if is_rejection(&error) && group.len() > 1 => {
                    groups.extend(group.into_iter().map(|row| vec![row]));
                }
                Err(error) if is_rejection(&error) => {
                    let step = if how == Removal::Delete { "deleted" } else { "moved to the retry table" };
                    passed.push((group.remove(0), format!("the row cannot be {step}: {error}")));
                }
                // A paused leader may keep its rows locked for hours. Looking for locks needs a privilege that
                // the account may lack, and the caller then simply tries again.
                Err(error @ StoreError::Contended(_)) => {
                    let select = self.layout.list_query(sql::INTAKE_IDS, &group, ("unlocked", true));
                    let Ok(free) = self.intake.list(select, |row| self.layout.id(row)).await else {
                        return Err(error);
                    };
                    if free.len() == group.len() {
                        return Err(error);
                    }
                    let locked = group.extract_if(.., |row| !free.contains(&row.id));
                    passed
                        .extend(locked.map(|row| (row, "another transaction has locked the row".to_owned())));
                    groups.extend((!group.is_empty()).then_some(group));
                }
                Err(error) => return Err(error),
            }
        }
        if !passed.is_empty() {
            // The operator may widen a column of the retry table before the next try.
            self.intake.outbox.look_again();
        }
        self.pass_by(&passed).await?;
        Ok(Some(passed.into_iter().map(|(row, _)| row.id).collect()))
    }

    /// Returns whether every row was removed.
    async fn remove_group(&self, rows: &[Key], how: Removal) -> Result<bool, StoreError> {
        self.intake.deletes.fetch_add(rows.len() as u64, Ordering::SeqCst);
        if how == Removal::Delete {
            let delete = self.bind_leader(self.layout.delete(rows, true));
            return Ok(self.intake.execute(delete).await? == rows.len() as u64);
        }
        let this = self.clone();
        let rows = rows.to_vec();
        let outbox = &self.intake.outbox;
        let retries = outbox.prepared().await?;
        let moving = outbox.store().transact(Purpose::Settle, move |session| {
            async move { this.move_in(session, &retries, &rows, how).await }.boxed()
        });
        outbox.reset_if_stale(moving.await)
    }

    /// Returns the rows that are still in the table, unchanged. The next read would publish them again.
    async fn remaining(&self, rows: &[Key]) -> Result<Vec<Key>, StoreError> {
        let layout = Arc::clone(&self.layout);
        let rows = rows.to_vec();
        let store = self.intake.outbox.store();
        let found =
            store.read(|session| async move { layout.fetch_up_to(session, &rows, 0).await }.boxed()).await?;
        Ok(found.into_iter().map(|row| row.key).collect())
    }

    async fn move_in(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        rows: &[Key],
        how: Removal,
    ) -> Result<bool, UnitError> {
        let mut keys = Vec::new();
        let mut ages = Vec::new();
        let mut events = Vec::new();
        for found in self.layout.fetch(session, rows).await? {
            let Event { id, aggregate, event_type, payload, headers, .. } =
                found.event.map_err(StoreError::Data)?;
            events.push(NewEvent {
                id: Some(id),
                aggregate,
                payload,
                headers,
                ..NewEvent::new(event_type, "", "")
            });
            ages.push(micros(found.age));
            keys.push(found.key);
        }
        if keys.is_empty() {
            return Ok(false);
        }
        Appending { prepared: retries }.run(session, events).await.map_err(|error| match error {
            AppendError::Store(error) => error,
            refusal => StoreError::Data(refusal.to_string()),
        })?;
        let token = if let Removal::Claim(token) = how { Some(hex(token)) } else { None };
        let words = retries.update_words().chain([("claimed", token.is_some())]);
        query(&Text::with_words(session.dialect(), sql::INTAKE_MOVED, &retries.names, &retries.shape, words))
            .list("ids", retries.ids.bind_all(keys.iter().map(|key| key.id.as_str())))
            .list("ages", ages)
            .set("token", token)
            .set("lease", micros(self.intake.outbox.shared.keeping.lease))
            .execute(session)
            .await?;
        let deleted = self.layout.delete(&keys, false).execute(session).await?;
        // The fence is a query of its own here, because a paused leader must keep no lock on the lease.
        check_count("the move", if self.owns_in(session).await? { deleted } else { 0 }, keys.len())?;
        failpoint::pass("settle.after_update_before_commit");
        Ok(keys.len() == rows.len())
    }

    async fn is_leader(&self) -> Result<bool, StoreError> {
        let this = self.clone();
        self.intake.outbox.store().read(|session| async move { this.owns_in(session).await }.boxed()).await
    }

    async fn owns_in(&self, session: &mut Session<'_>) -> Result<bool, UnitError> {
        let lease = self.lease.lease(session).await?;
        Ok(lease.live && lease.token == Some(hex(self.token)))
    }

    /// Records and logs rows that stay in the table, each with its reason.
    pub(super) async fn pass_by(&self, rows: &[(Key, String)]) -> Result<(), StoreError> {
        let Some((Key { id: event_id, .. }, reason)) = rows.first() else { return Ok(()) };
        tracing::error!(
            table = self.layout.name,
            rows = rows.len(),
            event_id,
            reason,
            "rows stay in the append-only table and will be tried again; the table consign_passed_by lists them"
        );
        let rows: BTreeMap<_, _> =
            rows.iter().filter_map(|row| Some((self.layout.row_key(&row.0.id)?, row))).collect();
        let delay = |row: &Key| micros(Duration::from_secs(1 << (row.tries + 1).clamp(1, DOUBLINGS_MAX)));
        let insert = (self.layout.query(sql::PASSED_INSERT, &[]).list("row_keys", rows.keys()))
            .list("event_ids", rows.values().map(|(row, _)| cut(&row.id, 255)))
            .list("reasons", rows.values().map(|(_, reason)| Bind::lossy(cut(reason, 1024))))
            .list("tries", rows.values().map(|(row, _)| row.tries + 1))
            .list("delays", rows.values().map(|(row, _)| delay(row)));
        self.intake.passing.store(true, Ordering::Relaxed);
        self.intake.execute(insert).await.map(drop)
    }

    async fn forget(&self, rows: &[Key]) -> Result<(), StoreError> {
        let keys: Vec<_> =
            rows.iter().filter(|row| row.tries > 0).map(|row| self.layout.row_key(&row.id)).collect();
        if !keys.is_empty() {
            self.intake
                .execute(self.layout.query(sql::PASSED_DELETE, &[("listed", true)]).list("row_keys", keys))
                .await?;
        }
        Ok(())
    }

    /// Returns the statement that writes a receipt for the rows, if a receipt can name them.
    pub(super) fn receipt(&self, rows: &[Key]) -> Option<Query> {
        let lines = rows.iter().flat_map(|row| ["\n".into(), row.id.clone(), format!("\t{}", row.checksum)]);
        let lines: String = lines.collect();
        let is_plain = |row: &Key| row.tries == 0 && !row.id.contains(['\n', '\t']);
        (lines.len() <= RECEIPT_BYTES_MAX && rows.iter().all(is_plain)).then(|| {
            let insert = self.bind_leader(self.layout.query(sql::RECEIPT_INSERT, &[]));
            insert.set("row_count", rows.len() as u64).set("sent_rows", lines.into_bytes())
        })
    }

    /// Deletes the rows of up to `limit` receipts, each receipt after its rows. Returns true if none is left.
    pub(super) async fn clear_receipts(&self, limit: usize) -> Result<bool, StoreError> {
        let mut after = 0_i64;
        for _ in 0..limit {
            let select = self.layout.query(sql::RECEIPT_SELECT, &[]).set("after", after);
            let found = self.intake.list(select, |row| Ok((row.get("id")?, row.get::<String>("sent_rows")?)));
            let Some((id, lines)) = found.await?.pop() else { return Ok(true) };
            let key = |line: &str| {
                let (id, checksum) = line.rsplit_once('\t')?;
                Some(Key { id: id.into(), checksum: checksum.parse().ok()?, ..Key::default() })
            };
            let rows: Vec<Key> = lines.split('\n').filter_map(key).collect();
            if self.remove(&rows, Removal::Delete).await?.is_none() {
                break;
            }
            failpoint::pass("receipt.after_delete");
            self.intake.execute(self.layout.query(sql::RECEIPT_DELETE, &[]).set("id", id)).await?;
            after = id;
        }
        Ok(false)
    }
}
