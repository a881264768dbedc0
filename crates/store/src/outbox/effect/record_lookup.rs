//! Finds the events of a claim whose id has no record of an HTTP call, which `first_push.rs` may then push.
//!
//! The lookup is a separate read, so that its failure affects no claim. It must not begin before the claim has its
//! rows, because the result of an earlier push could otherwise be missed. If the last claim had pushes, an *early*
//! lookup begins as soon as the next claim has locked its rows, and runs while that claim writes and commits.
//!
//! A quick claim (`outbox/ordered/quick.rs`) makes the lookup itself. Its rows have no attempt, and have not changed since
//! its snapshot, so that misses no push of theirs either.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use consign_core::event::{Event, EventId};
use consign_core::lease::Claim;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use tokio::sync::{Semaphore, oneshot};

use super::tables::{CallTables, StoredCalls};
use crate::driver::database::Database;
use crate::driver::session::{Row, Session};
use crate::driver::unit::UnitError;
use crate::outbox::Outbox;
use crate::outbox::effect::push_cutoff::PushCutoff;
use crate::outbox::prepared::Prepared;
use crate::sql::FIRST_PUSH_CHECK;
use crate::table::mapping::OutboxMapping;

/// Maximum number of lookups that run ahead of their pushes. Any further one starts when a push needs it.
const LOOKUPS_AHEAD_MAX: usize = 2;

/// A lookup that all pushes of a claim share. If it fails, it finds no ids. Each push then commits its record first,
/// and reports any error.
pub(crate) type Lookup = Shared<BoxFuture<'static, Arc<Unrecorded>>>;

/// The result of a lookup.
#[derive(Debug, Default)]
pub(crate) struct Unrecorded {
    ids: HashSet<String>,
    /// Whether another outbox has results in the same table.
    has_other_outboxes: bool,
}

impl Unrecorded {
    /// Returns whether the event may be pushed without a record.
    pub(super) fn admits(&self, event: &Event) -> bool {
        // If another outbox recorded the id after an unrecorded push, the retry of that push would get a new key. That
        // cannot happen to an event that a consumer has stored from its queue, because consign derives its id.
        let may_share_id = self.has_other_outboxes && event.pushed_by().is_none();
        self.ids.contains(event.id.as_str()) && !may_share_id
    }
}

/// Starts the lookups of one outbox.
#[derive(Debug)]
pub(crate) struct RecordLookups {
    database: Database,
    state: Mutex<LookupState>,
    ahead: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct LookupState {
    /// Whether the last claim with rows had pushes, so that the next one probably has some too.
    expects_pushes: bool,
    /// The purge cut-off that those pushes check.
    cutoff: Weak<PushCutoff>,
    /// The latest early lookup, and the claimed events for which it is valid.
    early: Option<(Lookup, HashMap<EventId, Weak<Event>>)>,
}

impl RecordLookups {
    pub(crate) fn new(database: Database) -> Self {
        Self { database, state: Mutex::default(), ahead: Arc::new(Semaphore::new(LOOKUPS_AHEAD_MAX)) }
    }

    /// Returns the lookup for the pushes of a claim, and starts it unless that claim has.
    pub(super) fn for_pushes(
        &self,
        outbox: &Outbox,
        pushes: &[&Arc<Event>],
        cutoff: Option<&Arc<PushCutoff>>,
    ) -> Lookup {
        let mut state = self.state();
        state.expects_pushes = true;
        state.cutoff = cutoff.map(Arc::downgrade).unwrap_or_default();

        if let Some((lookup, events)) = &state.early {
            let is_covered = |push: &&Arc<Event>| {
                events.get(&push.id).is_some_and(|event| event.as_ptr() == Arc::as_ptr(push))
            };
            if pushes.iter().all(is_covered) {
                return lookup.clone();
            }
        }

        let outbox = outbox.clone();
        let ids = pushes.iter().map(|event| event.id.as_str().into()).collect();
        self.start(async move { read(outbox.store().clone(), outbox.prepared().await.ok()?, ids).await })
    }

    /// Starts an early lookup for the rows that a claim has locked, if pushes are expected. Their cut-off is read too.
    pub(crate) fn start_early(&self, prepared: &Arc<Prepared>, ids: &[String]) -> Option<Lookup> {
        let mut state = self.state();
        state.early = None;
        // Without a unique key, the relay may be pushing another row with one of these ids, which the lock does not show.
        if !std::mem::take(&mut state.expects_pushes) || prepared.repeated_ids.is_some() {
            return None;
        }
        drop(state);
        self.refresh_cutoff();
        Some(self.start(read(self.database.clone(), Arc::clone(prepared), ids.to_vec())))
    }

    /// Starts to read the cut-off that the next pushes will check.
    pub(crate) fn refresh_cutoff(&self) {
        if let Some(cutoff) = self.state().cutoff.upgrade() {
            tokio::spawn(async move { cutoff.refresh().await });
        }
    }

    /// Returns whether a quick claim should make the lookup.
    pub(crate) fn can_join_claim(&self, prepared: &Prepared) -> bool {
        self.state().expects_pushes && prepared.has_current_call_tables.load(Ordering::Relaxed)
    }

    /// Keeps the result of a quick claim's lookup, which is in its `rows`.
    pub(crate) fn keep_from_claim(
        &self,
        prepared: &Prepared,
        rows: &[Row],
        claims: &[Claim],
    ) -> sqlx::Result<()> {
        let mut found = Unrecorded::default();
        for row in rows.iter().filter(|_| !claims.is_empty()) {
            found.has_other_outboxes |=
                names_other_outbox(row, prepared.names[OutboxMapping::TABLE].as_str())?;
            if !row.get::<bool>("has_records")? {
                found.ids.insert(row.get("public_id")?);
            }
        }
        self.keep_early(std::future::ready(Arc::new(found)).boxed().shared(), claims);
        Ok(())
    }

    /// Keeps an early lookup for the events that its claim has read.
    pub(crate) fn keep_early(&self, lookup: Lookup, claims: &[Claim]) {
        let events =
            claims.iter().map(Claim::shared_event).map(|event| (event.id.clone(), Arc::downgrade(event)));
        self.state().early = Some((lookup, events.collect()));
    }

    fn start(&self, reading: impl Future<Output = Option<Unrecorded>> + Send + 'static) -> Lookup {
        let lookup = reading.map(|found| Arc::new(found.unwrap_or_default())).boxed().shared();
        if let Ok(permit) = Arc::clone(&self.ahead).try_acquire_owned() {
            tokio::spawn(lookup.clone().map(|_| drop(permit)));
        }
        lookup
    }

    fn state(&self) -> MutexGuard<'_, LookupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns as soon as the ids are known, so that no push waits for the COMMIT of the read.
async fn read(database: Database, prepared: Arc<Prepared>, ids: Vec<String>) -> Option<Unrecorded> {
    let (to_pushes, found) = oneshot::channel();
    tokio::spawn(async move {
        let reading = database.read(move |session| {
            async move {
                let _ = to_pushes.send(find_unrecorded(session, &prepared, ids).await?);
                Ok(())
            }
            .boxed()
        });
        reading.await
    });
    found.await.ok()
}

async fn find_unrecorded(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: Vec<String>,
) -> Result<Unrecorded, UnitError> {
    let tables = CallTables::of(session, prepared).await?;

    // A long list is split, and each part returns one row.
    let texts: Vec<&str> = ids.iter().map(String::as_str).collect();
    let mut has_records = false;
    let mut has_other_outboxes = false;
    for row in tables.query(session, FIRST_PUSH_CHECK).list("ids", &texts).fetch_all(session).await? {
        has_other_outboxes |= names_other_outbox(&row, tables.outbox)?;
        has_records |= row.get::<bool>("has_records")?;
    }

    let known = if has_records { tables.read(session, &texts, false).await? } else { StoredCalls::default() };
    let ids = ids.into_iter().filter(|id| !known.contains(id)).collect();
    Ok(Unrecorded { ids, has_other_outboxes })
}

/// Returns whether the first or the last of the outboxes that have results is not `outbox`.
fn names_other_outbox(row: &Row, outbox: &str) -> sqlx::Result<bool> {
    let outboxes: [Option<String>; 2] = [row.get("first_outbox")?, row.get("last_outbox")?];
    Ok(outboxes.into_iter().flatten().any(|name| name != outbox))
}
