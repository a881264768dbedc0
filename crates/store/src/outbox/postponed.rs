//! Finds the events that a relay has postponed, and makes them due for an operator's retry or resume. Events
//! that their producer has scheduled are never among them.

use std::collections::HashSet;
use std::hash::BuildHasher;

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_core::relay::{BEHIND, Order, PAUSE_PREFIX, pause_reason};
use consign_core::route::DestinationName;
use futures_util::FutureExt;

use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Query, Row, query};
use crate::operators::criteria::Criteria;
use crate::outbox::Outbox;
use crate::sql::{EVENT_RETRY, POSTPONED_FIND, POSTPONED_PAGE};
use crate::statement::text::Text;

const PAGE_ROWS: u32 = 1_000;

/// The position of a scan over the events that are not due.
#[derive(Clone, Debug, Default)]
pub struct Scan {
    behind: Option<(String, String)>,
    ended: bool,
    /// Hashes of the ids found so far. A relay may postpone an event again, and the scan must still end.
    found: HashSet<u64>,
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
        self.scan(criteria, &[], |select| select.set("pause", PAUSE_PREFIX), scan).await
    }

    /// Returns whether the table has the columns by which [`Self::wake`] finds all rows that a pause postpones.
    pub async fn can_wake(&self, order: Order) -> Result<bool, StoreError> {
        let prepared = self.prepared().await?;
        Ok(prepared.shape.has("last_error") && (order == Order::Competing || prepared.shape.saves_delays()))
    }

    /// Makes the events due that were postponed by a pause of the `resumed` destinations. In ordered mode, also
    /// those that wait for an earlier event of their aggregate; a claim postpones them again if they still must.
    pub async fn wake(&self, resumed: &[DestinationName], order: Order) -> Result<(), StoreError> {
        let (prepared, ordered) = (self.prepared().await?, order != Order::Competing);
        let reasons = resumed.iter().map(pause_reason).chain(ordered.then(|| BEHIND.to_owned()));
        let errors: Vec<String> = reasons.filter_map(|reason| prepared.last_error(&reason)).collect();
        let update = Text::with_words(
            self.dialect(),
            EVENT_RETRY,
            &prepared.names,
            &prepared.shape,
            prepared.update_words(),
        );
        let (flags, mut scan) = ([("waking", true), ("followers", ordered)], Scan::default());
        while !scan.ended && (ordered || !errors.is_empty()) {
            let mut ids = self
                .scan(&Criteria::new("NEW"), &flags, |select| select.cases("errors", &errors), &mut scan)
                .await?;
            // Change rows in key order to avoid deadlocks.
            ids.sort_unstable_by(|one, other| one.as_str().cmp(other.as_str()));
            if !ids.is_empty() {
                let update =
                    query(&update).list("ids", prepared.ids.bind_all(ids.iter().map(EventId::as_str)));
                let unit = self.store().transact(Purpose::General, move |session| {
                    async move { Ok(update.execute(session).await?) }.boxed()
                });
                unit.await?;
            }
        }
        Ok(())
    }

    async fn scan(
        &self,
        criteria: &Criteria,
        flags: &[(&'static str, bool)],
        bind: impl FnOnce(Query) -> Query,
        scan: &mut Scan,
    ) -> Result<Vec<EventId>, StoreError> {
        let prepared = self.prepared().await?;
        let flags = [&criteria.flags(), flags, &[("behind", scan.behind.is_some())]].concat();
        let select = self.search_query(POSTPONED_PAGE, &prepared, flags).set("limit", PAGE_ROWS);
        let mut select = bind(criteria.bind(select));
        if let Some((due_at, id)) = &scan.behind {
            select = select.set("due_at", due_at).set("id", prepared.ids.bind(id));
        }
        let read =
            |row: &Row| Ok((prepared.ids.find(row, "event_id")?, row.get("due_at")?, row.get("chosen")?));
        let rows: Vec<(Option<String>, Option<String>, bool)> = self.store().list(select, read).await?;
        scan.behind = rows.iter().rev().find_map(|(id, due_at, _)| due_at.clone().zip(id.clone()));
        scan.ended = rows.len() < PAGE_ROWS as usize || scan.behind.is_none();
        let chosen = rows.into_iter().filter_map(|(id, _, chosen)| id.filter(|_| chosen));
        Ok(chosen
            .filter(|id| scan.found.insert(scan.found.hasher().hash_one(id)))
            .map(EventId::stored)
            .collect())
    }
}
