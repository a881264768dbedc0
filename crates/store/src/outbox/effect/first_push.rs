//! Sends the first push of an event without committing an in-doubt record (`docs/internals/decisions/0018`).
//!
//! An HTTP call normally costs a commit before it is sent; see `in_doubt.rs`. A push to a handler that deduplicates
//! can save that commit if its event id has no record, neither an in-doubt call nor a result. Its idempotency key
//! then derives from the id. After a crash, the next relay derives the same key, and the handler drops the
//! duplicate.
//!
//! 1. [`FirstPushes::prefetch`] gets one lookup for each claim, which finds the ids without a record (`record_lookup.rs`).
//! 2. [`FirstPushes::take`] waits for that lookup, and returns a [`FirstPush`] for such an id.
//! 3. [`FirstPush::run`] sends the push, and writes the record only if the push fails or is slow.

use std::collections::HashMap;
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
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::InDoubtTable;
use super::before_call::StartingCall;
use super::record_lookup::Lookup;
use crate::outbox::effect::push_cutoff::PushCutoff;

/// Finds the claimed pushes whose event id has no record. Use it only for a handler whose duplicates are harmless.
#[derive(Debug)]
pub struct FirstPushes {
    table: InDoubtTable,
    /// Each claim removes the events that the relay has dropped, so the relay's limits bound this map.
    held: Mutex<HashMap<EventId, HeldClaims>>,
}

/// The claims of one event id that the relay holds.
#[derive(Debug, Default)]
struct HeldClaims {
    /// The event of each claim. Its reference is dead once the relay has dropped the event.
    events: Vec<Weak<Event>>,
    /// `None` once a push has used the lookup, or if the id was claimed twice: one push makes it stale for the other.
    lookup: Option<Lookup>,
}

impl FirstPushes {
    pub fn new(table: InDoubtTable) -> Self {
        Self { table, held: Mutex::default() }
    }

    /// Starts the lookup for the pushes of a claim. It writes nothing. `cutoff` is the one that they will check.
    pub fn prefetch(&self, events: &[&Arc<Event>], cutoff: Option<&Arc<PushCutoff>>) {
        let mut held = self.held();
        held.retain(|_, entry| {
            entry.events.retain(|event| event.strong_count() > 0);
            !entry.events.is_empty()
        });
        if events.is_empty() {
            return;
        }

        let outbox = &self.table.outbox;
        let lookup = outbox.record_lookups().for_pushes(outbox, events, cutoff);
        for &event in events {
            let entry = held.entry(event.id.clone()).or_default();
            entry.lookup = entry.events.is_empty().then(|| lookup.clone());
            entry.events.push(Arc::downgrade(event));
        }
    }

    /// Returns the right to push this claimed event without a record, at most once for each claim.
    pub async fn take(&self, event: &Arc<Event>) -> Option<FirstPush> {
        let is_first = self.take_lookup(event)?.await.admits(event);
        is_first.then(|| FirstPush {
            table: self.table.clone(),
            call: OnceLock::new(),
            recorded: OnceCell::new(),
        })
    }

    fn take_lookup(&self, event: &Arc<Event>) -> Option<Lookup> {
        let mut held = self.held();
        let entry = held.get_mut(&event.id)?;
        let is_same_claim = entry.events.first()?.ptr_eq(&Arc::downgrade(event));
        entry.lookup.take().filter(|_| is_same_claim)
    }

    fn held(&self) -> MutexGuard<'_, HashMap<EventId, HeldClaims>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
