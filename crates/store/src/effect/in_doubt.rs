//! Writes the in-doubt record before each HTTP call. Calls that arrive during a COMMIT share the next one.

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
use crate::statement::text::Text;

/// Maximum number of calls per INSERT, so that the statement fits one packet.
const BATCH_MAX: usize = 64;

type Waiting = (Call, oneshot::Sender<Result<Departed, StoreError>>);

/// The log of in-doubt HTTP calls for one outbox. Clones share the same writer.
#[derive(Clone, Debug)]
pub struct InDoubtTable {
    outbox: Outbox,
    departures: mpsc::Sender<Waiting>,
}

impl<D: Backend> Outbox<D> {
    /// Returns the log of in-doubt HTTP calls for this outbox. Requires a tokio runtime.
    pub fn doubts(&self) -> InDoubtTable {
        let (departures, waiting) = mpsc::channel(BATCH_MAX);
        tokio::spawn(write(self.without_backend_type(), waiting));
        InDoubtTable { outbox: self.without_backend_type(), departures }
    }
}

async fn write(outbox: Outbox, mut waiting: mpsc::Receiver<Waiting>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH_MAX).await > 0 {
        // Change rows in key order to avoid deadlocks.
        batch.sort_by(|one, other| one.0.copy.id.cmp(&other.0.copy.id));
        let (calls, replies): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        let calls = Arc::from(calls);
        let mut departed = commit(&outbox, Arc::clone(&calls)).await;
        // Two outboxes that use the same id concurrently deadlock. The retry sees the other outbox's row.
        if matches!(departed, Err(StoreError::Contended(_))) {
            departed = commit(&outbox, calls).await;
        }
        failpoint::pass("effect.after_doubt");
        for (place, reply) in replies.into_iter().enumerate() {
            // A caller that has stopped waiting sends no request, so a failed send is harmless.
            let _ = reply.send(departed.as_ref().map(|all| all[place].clone()).map_err(Clone::clone));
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

    async fn enqueue(&self, copy: &Departure, request: Option<Fingerprint>) -> Result<Departed, StoreError> {
        let (reply, answer) = oneshot::channel();
        // If the writer task has ended, the reply channel is dropped and the wait below fails.
        drop(self.departures.send((Call { copy: copy.clone(), request }, reply)).await);
        answer.await.unwrap_or_else(|_| Err(StoreError::CommitUnknown("the async runtime shut down".into())))
    }

    /// Runs `update` on the in-doubt record that has `token`, and returns whether it matched.
    async fn change(&self, update: Query, copy: &Departure, token: &str) -> Result<bool, StoreError> {
        let update = update
            .set("id", &copy.id)
            .set("outbox", self.outbox.mapping().table().as_str())
            .set("token", token);
        let store = self.outbox.store();
        store
            .transact(Purpose::Claim, |session| async { Ok(update.execute(session).await? == 1) }.boxed())
            .await
    }
}

impl InDoubtLog for InDoubtTable {
    async fn depart(&self, copy: &Departure) -> Result<(String, Past), StoreError> {
        self.enqueue(copy, None)
            .await?
            .map_err(|conflict| StoreError::Schema(format!("{conflict}: run `consign migrate`")))
    }

    async fn depart_checked(
        &self,
        copy: &Departure,
        request: &Fingerprint,
    ) -> Result<Result<(String, Past), IdConflict>, StoreError> {
        self.enqueue(copy, Some(request.clone())).await
    }

    async fn depart_again(&self, copy: &Departure, last: &str) -> Result<bool, StoreError> {
        let update =
            query(&Text::own(self.outbox.dialect(), IN_DOUBT_RETRY)).set("within", micros(copy.within));
        self.change(update.set("next_token", &copy.token), copy, last).await
    }

    async fn land(&self, copy: &Departure, cleared: bool) -> Result<(), StoreError> {
        let update =
            query(&Text::own_where(self.outbox.dialect(), IN_DOUBT_ATTEMPT_ENDED, [("cleared", cleared)]));
        self.change(update, copy, &copy.token).await.map(drop)
    }
}
