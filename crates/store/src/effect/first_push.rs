//! Sends the first push of an event without committing an in-doubt record (`docs/internals/decisions/0018`).
//!
//! An HTTP call normally costs a commit before it is sent; see `in_doubt.rs`. A push to a handler that deduplicates
//! can save that commit if its event id has no record, neither an in-doubt call nor a result. Its idempotency key
//! then derives from the id. After a crash, the next relay derives the same key, and the handler drops the
//! duplicate.
//!
//! 1. [`FirstPushes::prefetch`] starts one read for each claim, which finds the ids without a record.
//! 2. [`FirstPushes::take`] waits for that read, and returns a [`FirstPush`] for such an id.
//! 3. [`FirstPush::run`] sends the push, and writes the record only if the push fails or is slow.

use std::collections::{HashMap, HashSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use consign_core::effect::{
    Attempt, Conversation, Fingerprint, IdConflict, InDoubtLog, OutgoingCall, Past, key_of,
};
use consign_core::event::{Event, EventId};
use consign_core::outcome::Outcome;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::join;
use tokio::sync::{OnceCell, Semaphore, oneshot};
use tokio::time::timeout;

use super::InDoubtTable;
use super::before_call::StartingCall;
use super::tables::{CallTables, StoredCalls};
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::FIRST_PUSH_CHECK;

/// Maximum number of reads that run ahead of their pushes. Any further read starts when a push needs it.
const READS_AHEAD_MAX: usize = 2;

/// Finds the claimed pushes whose event id has no record. Use it only for a handler whose duplicates are harmless.
#[derive(Debug)]
pub struct FirstPushes {
    table: InDoubtTable,
    /// Each claim removes the events that the relay has dropped, so the relay's limits bound this map.
    held: Mutex<HashMap<EventId, HeldClaims>>,
    reads_ahead: Arc<Semaphore>,
}

/// The claims of one event id that the relay holds.
#[derive(Debug, Default)]
struct HeldClaims {
    /// The event of each claim. Its reference is dead once the relay has dropped the event.
    events: Vec<Weak<Event>>,
    /// `None` once a push has used the read, or if the id was claimed twice: one push makes the read stale for the other.
    read: Option<Arc<ClaimRead>>,
}

/// The read for the pushes of one claim.
#[derive(Debug)]
struct ClaimRead {
    ids: Arc<[EventId]>,
    /// Whether another outbox can have other events with these ids. That is so for a producer's events, but not for
    /// those that a consumer has stored from its queue, whose ids consign derives.
    may_share_ids: bool,
    /// The result of the read: those of `ids` that have no record.
    unrecorded: OnceCell<HashSet<EventId>>,
}

impl FirstPushes {
    pub fn new(table: InDoubtTable) -> Self {
        Self { table, held: Mutex::default(), reads_ahead: Arc::new(Semaphore::new(READS_AHEAD_MAX)) }
    }

    /// Starts the read for the pushes of a claim. It writes nothing.
    pub fn prefetch(&self, events: &[&Arc<Event>]) {
        let mut held = self.held();
        held.retain(|_, entry| {
            entry.events.retain(|event| event.strong_count() > 0);
            !entry.events.is_empty()
        });
        if events.is_empty() {
            return;
        }
        let read = Arc::new(ClaimRead {
            ids: events.iter().map(|event| event.id.clone()).collect(),
            may_share_ids: events.iter().any(|event| event.pushed_by().is_none()),
            unrecorded: OnceCell::new(),
        });
        for &event in events {
            let entry = held.entry(event.id.clone()).or_default();
            entry.read = entry.events.is_empty().then(|| Arc::clone(&read));
            entry.events.push(Arc::downgrade(event));
        }
        if let Ok(permit) = Arc::clone(&self.reads_ahead).try_acquire_owned() {
            let outbox = self.table.outbox.clone();
            tokio::spawn(async move {
                read.unrecorded(&outbox).await;
                drop(permit);
            });
        }
    }

    /// Returns the right to push this claimed event without a record, at most once for each claim.
    pub async fn take(&self, event: &Arc<Event>) -> Option<FirstPush> {
        let read = self.take_read(event)?;
        let is_first = read.unrecorded(&self.table.outbox).await.contains(&event.id);
        is_first.then(|| FirstPush {
            table: self.table.clone(),
            call: OnceLock::new(),
            recorded: OnceCell::new(),
        })
    }

    fn take_read(&self, event: &Arc<Event>) -> Option<Arc<ClaimRead>> {
        let mut held = self.held();
        let entry = held.get_mut(&event.id)?;
        let is_same_claim = entry.events.first()?.ptr_eq(&Arc::downgrade(event));
        entry.read.take().filter(|_| is_same_claim)
    }

    fn held(&self) -> MutexGuard<'_, HashMap<EventId, HeldClaims>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClaimRead {
    /// Returns no ids if the read fails. Each push then commits its record first, and reports any error.
    async fn unrecorded(&self, outbox: &Outbox) -> &HashSet<EventId> {
        self.unrecorded.get_or_init(|| self.run(outbox).map(Option::unwrap_or_default).boxed()).await
    }

    /// Returns as soon as the ids are known, so that no push waits for the COMMIT of the read.
    async fn run(&self, outbox: &Outbox) -> Option<HashSet<EventId>> {
        let prepared = outbox.prepared().await.ok()?;
        let ids = Arc::clone(&self.ids);
        let may_share_ids = self.may_share_ids;
        let store = outbox.store().clone();
        let (to_pushes, unrecorded) = oneshot::channel();
        tokio::spawn(async move {
            let reading = store.read(move |session| {
                async move {
                    let _ = to_pushes.send(find_unrecorded(session, &prepared, &ids, may_share_ids).await?);
                    Ok(())
                }
                .boxed()
            });
            reading.await
        });
        unrecorded.await.ok()
    }
}

async fn find_unrecorded(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: &[EventId],
    may_share_ids: bool,
) -> Result<HashSet<EventId>, UnitError> {
    let tables = CallTables::of(session, prepared).await?;
    if !tables.migrated {
        return Ok(HashSet::new());
    }

    // A long list is split, and each part returns one row.
    let texts: Vec<&str> = ids.iter().map(EventId::as_str).collect();
    let mut has_records = false;
    for row in tables.query(session, FIRST_PUSH_CHECK).list("ids", &texts).fetch_all(session).await? {
        let outboxes: [Option<String>; 2] = [row.get("first_outbox")?, row.get("last_outbox")?];
        // If another outbox recorded the id after an unrecorded push, the retry of that push would get a new key.
        if may_share_ids && outboxes.into_iter().flatten().any(|name| name != tables.outbox) {
            return Ok(HashSet::new());
        }
        has_records |= row.get::<bool>("has_records")?;
    }

    let known = if has_records { tables.read(session, &texts, false).await? } else { StoredCalls::default() };
    Ok(ids.iter().filter(|id| !known.contains(id.as_str())).cloned().collect())
}

/// One push that is recorded as in doubt only if it fails or is slow.
#[derive(Debug)]
pub struct FirstPush {
    table: InDoubtTable,
    /// The call, once it has started.
    call: OnceLock<StartingCall>,
    /// The result of writing the in-doubt record, which happens at most once.
    recorded: OnceCell<Result<(), StoreError>>,
}

impl FirstPush {
    /// Runs the attempt. After half of its time, the push is recorded, so that a late response has a record to go to.
    pub async fn run(self, attempt: &Attempt, handler: &mut impl Conversation) -> Outcome {
        let slow_after = handler.left() / 2;
        let mut running = pin!(attempt.run(handler, &self));
        if let Ok(outcome) = timeout(slow_after, &mut running).await {
            return outcome;
        }
        // A failure to write the record is ignored: at worst, the handler gets a duplicate.
        let (outcome, _recorded) = join(running, self.record()).await;
        outcome
    }

    async fn record(&self) -> Result<(), StoreError> {
        let Some(call) = self.call.get() else { return Ok(()) };
        self.recorded.get_or_init(|| self.table.record_sent(call.clone()).boxed()).await.clone()
    }
}

impl InDoubtLog for FirstPush {
    /// The trait requires this method, but an [`Attempt`] calls only `depart_checked`.
    async fn depart(&self, call: &OutgoingCall) -> Result<(String, Past), StoreError> {
        self.table.depart(call).await
    }

    /// Runs before the request is sent. It only remembers the call, where [`InDoubtTable`] would commit a record.
    async fn depart_checked(
        &self,
        call: &OutgoingCall,
        request: &Fingerprint,
    ) -> Result<Result<(String, Past), IdConflict>, StoreError> {
        self.call.get_or_init(|| StartingCall { outgoing: call.clone(), request: Some(request.clone()) });
        Ok(Ok((key_of(&call.id), Past::Clear)))
    }

    async fn depart_again(&self, call: &OutgoingCall, last: &str) -> Result<bool, StoreError> {
        self.table.depart_again(call, last).await
    }

    /// Runs only if the push got no final answer, and writes the record that `depart_checked` left out.
    async fn land(&self, call: &OutgoingCall, cleared: bool) -> Result<(), StoreError> {
        self.record().await?;
        self.table.land(call, cleared).await
    }
}
