//! Writes the in-doubt record before each HTTP call. If the relay crashes during the call, that record shows
//! that the provider may have executed it.
//!
//! The methods of [`InDoubtLog`] follow one attempt: `depart` commits the record before the request is sent,
//! `depart_again` renews it for a retry, and `land` records that the attempt has ended. An [`OutgoingCall`]
//! describes the attempt. Its random *token* is stored in the record, so that an earlier attempt cannot change the
//! record of a later one. A final answer needs no `land`: the event's settle deletes the record.
//!
//! One writer task commits all new records, so the calls that arrive during a COMMIT share the next one.

use std::sync::Arc;

use consign_core::effect::{Ending, Fingerprint, IdConflict, InDoubtLog, OutgoingCall, Past};
use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use super::before_call::{CallHistory, StartingCall, insert, record_calls};
use super::results;
use super::tables::CallTables;
use crate::driver::database::{Backend, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::sql::{IN_DOUBT_ATTEMPT_ENDED, IN_DOUBT_RETRY, REQUEUE_TIME};
use crate::table::numbers::micros;

/// Maximum number of calls per INSERT, so that the statement fits one packet.
const BATCH_MAX: usize = 64;

/// A call that waits for the writer, with the channel for its result.
type QueuedCall = (StartingCall, oneshot::Sender<Result<CallHistory, StoreError>>);

/// The log of in-doubt HTTP calls for one outbox. Clones share the same writer.
#[derive(Clone, Debug)]
pub struct InDoubtTable {
    pub(super) outbox: Outbox,
    writer: mpsc::Sender<QueuedCall>,
}

impl<D: Backend> Outbox<D> {
    /// Returns the log of in-doubt HTTP calls for this outbox. Requires a tokio runtime.
    pub fn doubts(&self) -> InDoubtTable {
        let (writer, waiting) = mpsc::channel(BATCH_MAX);
        tokio::spawn(run_writer(self.without_backend_type(), waiting));
        InDoubtTable { outbox: self.without_backend_type(), writer }
    }
}

/// Commits the queued calls in batches, until every [`InDoubtTable`] is dropped.
async fn run_writer(outbox: Outbox, mut waiting: mpsc::Receiver<QueuedCall>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        // Change rows in key order to avoid deadlocks.
        batch.sort_by(|(one, _), (other, _)| one.outgoing.id.cmp(&other.outgoing.id));
        let (calls, replies): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        let calls = Arc::from(calls);
        let mut histories = commit(&outbox, Arc::clone(&calls)).await;
        // Two outboxes that use the same id concurrently deadlock. The retry sees the other outbox's row.
        if matches!(histories, Err(StoreError::Contended(_))) {
            histories = commit(&outbox, calls).await;
        }
        failpoint::pass("effect.after_doubt");
        for (index, reply) in replies.into_iter().enumerate() {
            // A caller that has stopped waiting sends no request, so a failed send is harmless.
            let _ = reply.send(histories.as_ref().map(|all| all[index].clone()).map_err(Clone::clone));
        }
    }
}

async fn commit(outbox: &Outbox, calls: Arc<[StartingCall]>) -> Result<Vec<CallHistory>, StoreError> {
    let prepared = outbox.prepared().await?;
    let unit = outbox.store().transact(Purpose::Claim, move |session| {
        async move { record_calls(session, &prepared, &calls).await }.boxed()
    });
    outbox.reset_if_stale(unit.await)
}

impl InDoubtTable {
    /// Adds a response that came after the relay stopped waiting to the in-doubt record, where the next attempt
    /// finds it.
    pub async fn hear(&self, ending: Arc<Ending>) -> Result<(), StoreError> {
        let prepared = self.outbox.prepared().await?;
        let unit = self.outbox.store().transact(Purpose::Settle, |session| {
            async move {
                let tables = CallTables::of(session, &prepared).await?;
                Ok(results::save_response(session, tables, &ending).await?)
            }
            .boxed()
        });
        unit.await
    }

    /// Returns when a pending event was last requeued, in microseconds since the Unix epoch.
    pub async fn requeued_micros(&self, id: &EventId) -> Result<Option<i64>, StoreError> {
        let select = query(&Sql::own(self.outbox.dialect(), REQUEUE_TIME))
            .set("id", id)
            .set("outbox", self.outbox.mapping().table().as_str());
        let read = |row: &Row| {
            let requeued = row.get::<Option<String>>("requeued_micros")?.and_then(|text| text.parse().ok());
            Ok(requeued.max(row.get::<Option<i64>>("rejected_micros")?))
        };
        Ok(self.outbox.store().list(select, read).await?.pop().flatten())
    }

    /// Records a push that `first_push.rs` has already sent without a record. Its idempotency key therefore stays
    /// the same, whatever other records exist by now.
    pub(super) async fn record_sent(&self, call: StartingCall) -> Result<(), StoreError> {
        let prepared = self.outbox.prepared().await?;
        let unit = self.outbox.store().transact(Purpose::Claim, |session| {
            async move {
                let tables = CallTables::of(session, &prepared).await?;
                Ok(insert(session, tables, &[call]).await?)
            }
            .boxed()
        });
        unit.await
    }

    /// Passes a call to the writer, and waits until its record is committed.
    async fn enqueue(
        &self,
        outgoing: &OutgoingCall,
        request: Option<Fingerprint>,
    ) -> Result<CallHistory, StoreError> {
        let (reply, answer) = oneshot::channel();
        // If the writer task has ended, the reply channel is dropped and the wait below fails.
        drop(self.writer.send((StartingCall { outgoing: outgoing.clone(), request }, reply)).await);
        answer.await.unwrap_or_else(|_| Err(StoreError::CommitUnknown("the async runtime shut down".into())))
    }

    /// Runs `update` on the in-doubt record that has `token`, and returns whether it matched.
    async fn update_record(
        &self,
        update: Query,
        outgoing: &OutgoingCall,
        token: &str,
    ) -> Result<bool, StoreError> {
        let update = update
            .set("id", &outgoing.id)
            .set("outbox", self.outbox.mapping().table().as_str())
            .set("token", token);
        let store = self.outbox.store();
        store
            .transact(Purpose::Claim, |session| async { Ok(update.execute(session).await? == 1) }.boxed())
            .await
    }
}

impl InDoubtLog for InDoubtTable {
    /// Returns the call's idempotency key, and what is known about earlier calls for its event.
    async fn depart(&self, outgoing: &OutgoingCall) -> Result<(String, Past), StoreError> {
        // Only a call with a fingerprint can have a conflict.
        self.enqueue(outgoing, None).await?.map_err(|conflict| StoreError::Data(conflict.to_string()))
    }

    /// Like `depart`, and also detects a different request under the same event id. The relay uses this one.
    async fn depart_checked(
        &self,
        outgoing: &OutgoingCall,
        request: &Fingerprint,
    ) -> Result<Result<(String, Past), IdConflict>, StoreError> {
        self.enqueue(outgoing, Some(request.clone())).await
    }

    /// Returns false if another attempt has started or an answer has arrived, so that no retry may be sent.
    async fn depart_again(&self, outgoing: &OutgoingCall, previous_token: &str) -> Result<bool, StoreError> {
        let update =
            query(&Sql::own(self.outbox.dialect(), IN_DOUBT_RETRY)).set("within", micros(outgoing.within));
        self.update_record(update.set("next_token", &outgoing.token), outgoing, previous_token).await
    }

    /// `cleared` means that no call can have taken effect, so the event is no longer in doubt.
    async fn land(&self, outgoing: &OutgoingCall, cleared: bool) -> Result<(), StoreError> {
        let update = query(&Sql::own_with_flags(
            self.outbox.dialect(),
            IN_DOUBT_ATTEMPT_ENDED,
            [(Flag::CLEARED, cleared)],
        ));
        self.update_record(update.set("reference", &outgoing.reference), outgoing, &outgoing.token)
            .await
            .map(drop)
    }
}
