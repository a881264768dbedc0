//! Writes the in-doubt record before each HTTP call. If the relay crashes during the call, that record shows
//! that the provider may have executed it.
//!
//! The methods of [`InDoubtLog`] follow one attempt: `depart` commits the record before the request is sent,
//! `depart_again` renews it for a retry, and `land` records that the attempt has ended. A [`Departure`]
//! describes the attempt.
//!
//! One writer task commits all new records, so the calls that arrive during a COMMIT share the next one.

use std::sync::Arc;

use consign_core::effect::{Departure, Ending, Fingerprint, IdConflict, InDoubtLog, Past};
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use super::before_call::{Call, Departed, depart};
use super::results;
use super::tables::Tables;
use crate::driver::database::{Backend, Purpose};
use crate::driver::failure::with_migration_advice;
use crate::driver::session::{Query, query};
use crate::outbox::Outbox;
use crate::outbox::settling::micros;
use crate::sql::{IN_DOUBT_ATTEMPT_ENDED, IN_DOUBT_RETRY};
use crate::statement::flag::Flag;
use crate::statement::rendered::Sql;

/// Maximum number of calls per INSERT, so that the statement fits one packet.
const BATCH_MAX: usize = 64;

/// A call that waits for the writer, with the channel for its result.
type QueuedCall = (Call, oneshot::Sender<Result<Departed, StoreError>>);

/// The log of in-doubt HTTP calls for one outbox. Clones share the same writer.
#[derive(Clone, Debug)]
pub struct InDoubtTable {
    outbox: Outbox,
    departures: mpsc::Sender<QueuedCall>,
}

impl<D: Backend> Outbox<D> {
    /// Returns the log of in-doubt HTTP calls for this outbox. Requires a tokio runtime.
    pub fn doubts(&self) -> InDoubtTable {
        let (departures, waiting) = mpsc::channel(BATCH_MAX);
        tokio::spawn(run_writer(self.without_backend_type(), waiting));
        InDoubtTable { outbox: self.without_backend_type(), departures }
    }
}

/// Commits the queued calls in batches, until every [`InDoubtTable`] is dropped.
async fn run_writer(outbox: Outbox, mut waiting: mpsc::Receiver<QueuedCall>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        // Change rows in key order to avoid deadlocks.
        batch.sort_by(|(one, _), (other, _)| one.departure.id.cmp(&other.departure.id));
        let (calls, replies): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        let calls = Arc::from(calls);
        let mut departed = commit(&outbox, Arc::clone(&calls)).await;
        // Two outboxes that use the same id concurrently deadlock. The retry sees the other outbox's row.
        if matches!(departed, Err(StoreError::Contended(_))) {
            departed = commit(&outbox, calls).await;
        }
        failpoint::pass("effect.after_doubt");
        for (index, reply) in replies.into_iter().enumerate() {
            // A caller that has stopped waiting sends no request, so a failed send is harmless.
            let _ = reply.send(departed.as_ref().map(|all| all[index].clone()).map_err(Clone::clone));
        }
    }
}

async fn commit(outbox: &Outbox, calls: Arc<[Call]>) -> Result<Vec<Departed>, StoreError> {
    let prepared = outbox.prepared().await?;
    let unit = outbox.store().transact(Purpose::Claim, move |session| {
        async move { depart(session, &prepared, &calls).await.map_err(with_migration_advice) }.boxed()
    });
    outbox.reset_if_stale(unit.await)
}

impl InDoubtTable {
    /// Records a provider's response that will not be part of any settle.
    pub async fn hear(&self, ending: Arc<Ending>) -> Result<(), StoreError> {
        let prepared = self.outbox.prepared().await?;
        let unit = self.outbox.store().transact(Purpose::Settle, |session| {
            async move {
                let tables = Tables::of(session, &prepared).await?;
                Ok(results::save_response(session, tables, &ending).await?)
            }
            .boxed()
        });
        unit.await
    }

    /// Passes a call to the writer, and waits until its record is committed.
    async fn enqueue(
        &self,
        departure: &Departure,
        request: Option<Fingerprint>,
    ) -> Result<Departed, StoreError> {
        let (reply, answer) = oneshot::channel();
        // If the writer task has ended, the reply channel is dropped and the wait below fails.
        drop(self.departures.send((Call { departure: departure.clone(), request }, reply)).await);
        answer.await.unwrap_or_else(|_| Err(StoreError::CommitUnknown("the async runtime shut down".into())))
    }

    /// Runs `update` on the in-doubt record that has `token`, and returns whether it matched.
    async fn update_record(
        &self,
        update: Query,
        departure: &Departure,
        token: &str,
    ) -> Result<bool, StoreError> {
        let update = update
            .set("id", &departure.id)
            .set("outbox", self.outbox.mapping().table().as_str())
            .set("token", token);
        let store = self.outbox.store();
        store
            .transact(Purpose::Claim, |session| async { Ok(update.execute(session).await? == 1) }.boxed())
            .await
    }
}

impl InDoubtLog for InDoubtTable {
    async fn depart(&self, departure: &Departure) -> Result<(String, Past), StoreError> {
        self.enqueue(departure, None)
            .await?
            .map_err(|conflict| StoreError::Schema(format!("{conflict}: run `consign migrate`")))
    }

    async fn depart_checked(
        &self,
        departure: &Departure,
        request: &Fingerprint,
    ) -> Result<Result<(String, Past), IdConflict>, StoreError> {
        self.enqueue(departure, Some(request.clone())).await
    }

    /// Returns false if another attempt has started or an answer has arrived, so that no retry may be sent.
    async fn depart_again(&self, departure: &Departure, previous_token: &str) -> Result<bool, StoreError> {
        let update =
            query(&Sql::own(self.outbox.dialect(), IN_DOUBT_RETRY)).set("within", micros(departure.within));
        self.update_record(update.set("next_token", &departure.token), departure, previous_token).await
    }

    /// `cleared` means that no call can have taken effect, so the event is no longer in doubt.
    async fn land(&self, departure: &Departure, cleared: bool) -> Result<(), StoreError> {
        let update = query(&Sql::own_with_flags(
            self.outbox.dialect(),
            IN_DOUBT_ATTEMPT_ENDED,
            [(Flag::CLEARED, cleared)],
        ));
        self.update_record(update, departure, &departure.token).await.map(drop)
    }
}
