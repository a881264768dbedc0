//! Finds the events that a relay has postponed, and makes them due for an operator's retry or resume. Events
//! that their producer has scheduled are never among them.
//!
//! A relay postpones an event by moving its due time into the future: after a failed publish, or because its
//! destination is paused. To *wake* an event is to make it due now. The events of a pause are recognized by
//! the reason in their `last_error`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_core::relay::{BEHIND, Order, PAUSE_PREFIX, pause_reason};
use consign_core::route::DestinationName;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::operators::criteria::Criteria;
use crate::outbox::Outbox;
use crate::sql::{EVENT_RETRY, POSTPONED_FIND, POSTPONED_PAGE};

const PAGE_ROWS: u32 = 1_000;
/// Bounds the memory of one call of [`Outbox::wake`].
const WOKEN_MAX: usize = 250_000;

/// The destinations whose paused events become due.
#[derive(Clone, Copy)]
enum Resumed<'a> {
    Only(&'a [DestinationName]),
    Except(&'a [DestinationName]),
}

/// The position of a scan over the events that are not due.
#[derive(Clone, Debug, Default)]
pub struct Scan {
    /// The due time and id of the last row read.
    after: Option<(String, String)>,
    ended: bool,
    /// Whether some match was not a marked follower (`ordered/followers.rs`).
    has_unmarked_match: bool,
}

impl Scan {
    /// Returns whether the last page has been read.
    pub const fn has_ended(&self) -> bool {
        self.ended
    }
}

impl<D: Backend> Outbox<D> {
    /// Returns whether an event waits for a retry, and not for its producer's time or for a resume.
    pub async fn can_retry(&self, id: &EventId) -> Result<bool, StoreError> {
        let prepared = self.prepared().await?;
        let select = self.search_query(POSTPONED_FIND, &prepared, []).set("pause", PAUSE_PREFIX);
        let select = select.set("id", prepared.ids.bind(id.as_str()));
        Ok(!self.store().list(select, |_| Ok(())).await?.is_empty())
    }

    /// Reads the next 1,000 events that are not due. Returns those that match and wait for a retry.
    pub async fn retriable(&self, criteria: &Criteria, scan: &mut Scan) -> Result<Vec<EventId>, StoreError> {
        let rows = self.scan(criteria, &[], |select| select.set("pause", PAUSE_PREFIX), scan).await?;
        Ok(rows.into_iter().map(|(_, id)| EventId::stored(id)).collect())
    }

    /// Returns whether the table has the columns by which [`Self::wake`] finds all rows that a pause postpones.
    pub async fn can_wake(&self, order: Order) -> Result<bool, StoreError> {
        let prepared = self.prepared().await?;
        Ok(prepared.shape.has("last_error") && (order == Order::Pipelined || prepared.shape.saves_delays()))
    }

    /// Makes up to 250,000 events due that were postponed by a pause of the `resumed` destinations. In ordered
    /// mode, also those that wait for an earlier event of their aggregate; a claim postpones them again if they
    /// still must. Returns a hash of their ids, or `None` if there were none. A caller that repeats the call can
    /// stop when the hash stays the same.
    pub async fn wake(&self, resumed: &[DestinationName], order: Order) -> Result<Option<u64>, StoreError> {
        self.wake_paused(Resumed::Only(resumed), order).await
    }

    /// Like [`Self::wake`], for the events of all destinations that are not `paused`. That includes destinations
    /// which the config no longer has. Every start of a relay calls this, so it wakes marked followers only with other events.
    pub async fn wake_except(
        &self,
        paused: &[DestinationName],
        order: Order,
    ) -> Result<Option<u64>, StoreError> {
        self.wake_paused(Resumed::Except(paused), order).await
    }

    async fn wake_paused(&self, resumed: Resumed<'_>, order: Order) -> Result<Option<u64>, StoreError> {
        let prepared = self.prepared().await?;
        let ordered = order != Order::Pipelined;
        let (Resumed::Only(listed) | Resumed::Except(listed)) = resumed;
        let is_except = matches!(resumed, Resumed::Except(_));

        // The statement gets a list of `last_error` texts, each with whether its rows are woken. `BEHIND`
        // marks a row that waits for an earlier event of its aggregate. The list must not be empty.
        let reasons =
            listed.iter().map(|name| (pause_reason(name), !is_except)).chain([(BEHIND.to_owned(), ordered)]);
        let (errors, wakes): (Vec<String>, Vec<i64>) = reasons
            .filter_map(|(reason, wakes)| Some((prepared.last_error(&reason)?, i64::from(wakes))))
            .unzip();
        let flags = [(Flag::WAKING, true), (Flag::FOLLOWERS, ordered), (Flag::OTHER_PAUSES, is_except)];
        let bind =
            |select: Query| select.cases("errors", &errors).cases("wakes", &wakes).set("pause", PAUSE_PREFIX);

        let all = Criteria::new("NEW");
        // Outside ordered mode, only `last_error` identifies the rows, and some destination must be resumed.
        let may_find_rows = ordered || !errors.is_empty() && (is_except || !listed.is_empty());
        let mut rows = Vec::new();
        let mut scan = Scan::default();
        while may_find_rows && !scan.ended {
            rows.extend(self.scan(&all, &flags, bind, &mut scan).await?);
            if scan.ended || rows.len() >= 2 * WOKEN_MAX {
                // Oldest first: a claim would postpone an event again if an earlier one were not due yet.
                rows.sort_unstable();
                rows.truncate(WOKEN_MAX);
            }
        }

        if is_except && !scan.has_unmarked_match {
            return Ok(None);
        }

        let names = &prepared.names;
        let shape = &prepared.shape;
        let update = Sql::with_flags(self.dialect(), EVENT_RETRY, names, shape, prepared.table_flags());
        for page in rows.chunks(PAGE_ROWS as usize) {
            let mut ids: Vec<&str> = page.iter().map(|(_, id)| id.as_str()).collect();
            // Change rows in key order to avoid deadlocks.
            ids.sort_unstable();
            let update = query(&update).list("ids", prepared.ids.bind_all(ids));
            let transaction = self.store().transact(Purpose::Settle, move |session| {
                async move { Ok(update.execute(session).await?) }.boxed()
            });
            transaction.await?;
        }

        Ok((!rows.is_empty()).then(|| BuildHasherDefault::<DefaultHasher>::default().hash_one(&rows)))
    }

    /// Reads the next page of events that are not due. Returns those that match, each as its position in
    /// insertion order and its id.
    async fn scan(
        &self,
        criteria: &Criteria,
        flags: &[(Flag, bool)],
        bind: impl FnOnce(Query) -> Query,
        scan: &mut Scan,
    ) -> Result<Vec<(Option<i64>, String)>, StoreError> {
        let prepared = self.prepared().await?;
        // `Flag::BEHIND` continues after the previous page. It is unrelated to the `last_error` text `BEHIND`.
        let flags = [&criteria.flags(), flags, &[(Flag::BEHIND, scan.after.is_some())]].concat();
        let select = self.search_query(POSTPONED_PAGE, &prepared, flags).set("limit", PAGE_ROWS);
        let mut select = bind(criteria.bind(select));
        if let Some((due_at, id)) = &scan.after {
            select = select.set("due_at", due_at).set("id", prepared.ids.bind(id));
        }
        // The query also returns the rows that do not match (`chosen` is false), so that the scan moves past them.
        let read = |row: &Row| {
            let chosen = row.get::<bool>("chosen")?.then_some(row.get::<Option<i64>>("place")?);
            let is_marked: bool = row.get("is_marked")?;
            Ok((prepared.ids.find(row, "event_id")?, row.get::<Option<String>>("due_at")?, chosen, is_marked))
        };
        let rows = self.store().list(select, read).await?;
        scan.after = rows.iter().rev().find_map(|(id, due_at, ..)| due_at.clone().zip(id.clone()));
        scan.ended = rows.len() < PAGE_ROWS as usize || scan.after.is_none();
        scan.has_unmarked_match |= rows.iter().any(|(.., chosen, is_marked)| chosen.is_some() && !is_marked);
        Ok(rows.into_iter().filter_map(|(id, _, chosen, _)| chosen.zip(id)).collect())
    }
}
