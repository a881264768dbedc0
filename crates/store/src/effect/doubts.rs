//! What attempts write: a doubt before each call. Calls that arrive while one COMMIT is under way share the next.

use std::sync::Arc;

use consign_core::effect::{Departure, Ending, Fingerprint, IdConflict, InDoubtLog, Past};
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use super::departure::{Call, Departed, depart};
use super::ending;
use super::tables::Tables;
use crate::database::{Backend, Purpose};
use crate::failure::migrated;
use crate::outbox::Outbox;
use crate::session::{Bind, Query, query};
use crate::settling::micros;
use crate::sql::{DOUBT_AGAIN, DOUBT_LAND};
use crate::text::Text;

/// Departures of one statement, which is to stay one packet.
const TOGETHER_MAX: usize = 64;

type Waiting = (Call, oneshot::Sender<Result<Departed, StoreError>>);

/// The doubts about the effects of one outbox. Cloning it shares everything.
#[derive(Clone, Debug)]
pub struct InDoubtTable {
    outbox: Outbox,
    departures: mpsc::Sender<Waiting>,
}

impl<D: Backend> Outbox<D> {
    /// Where attempts keep their doubts. Needs a tokio runtime.
    pub fn doubts(&self) -> InDoubtTable {
        let (departures, waiting) = mpsc::channel(TOGETHER_MAX);
        tokio::spawn(write(self.erased(), waiting));
        InDoubtTable { outbox: self.erased(), departures }
    }
}

async fn write(outbox: Outbox, mut waiting: mpsc::Receiver<Waiting>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, TOGETHER_MAX).await > 0 {
        // Rows are changed in key order, as everywhere.
        batch.sort_by(|one, other| one.0.copy.id.cmp(&other.0.copy.id));
        let (calls, askers): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        let calls = Arc::from(calls);
        let mut departed = commit(&outbox, Arc::clone(&calls)).await;
        // Two outboxes that use one id at the same moment deadlock, and the second try sees the other's row.
        if matches!(departed, Err(StoreError::Contended(_))) {
            departed = commit(&outbox, calls).await;
        }
        failpoint::pass("effect.after_doubt");
        for (place, asker) in askers.into_iter().enumerate() {
            // An attempt that has stopped waiting sends no request.
            let _ = asker.send(departed.as_ref().map(|all| all[place].clone()).map_err(Clone::clone));
        }
    }
}

async fn commit(outbox: &Outbox, calls: Arc<[Call]>) -> Result<Vec<Departed>, StoreError> {
    let prepared = outbox.prepared().await?;
    let unit = outbox.store().transact(Purpose::Claim, move |session| {
        async move { depart(session, &prepared, &calls).await.map_err(migrated) }.boxed()
    });
    outbox.noting(unit.await)
}

impl InDoubtTable {
    /// Keeps an answer that no settle will bring.
    pub async fn hear(&self, ending: Arc<Ending>) -> Result<(), StoreError> {
        let prepared = self.outbox.prepared().await?;
        let unit = self.outbox.store().transact(Purpose::Settle, |session| {
            async move {
                let tables = Tables::of(session, &prepared).await?;
                Ok(ending::hear(session, tables, &ending).await?)
            }
            .boxed()
        });
        unit.await
    }

    async fn enqueue(&self, copy: &Departure, request: Option<Fingerprint>) -> Result<Departed, StoreError> {
        let (asker, answer) = oneshot::channel();
        // Without a writer the asker is dropped.
        drop(self.departures.send((Call { copy: copy.clone(), request }, asker)).await);
        answer.await.unwrap_or_else(|_| Err(StoreError::CommitUnknown("the runtime ended".into())))
    }

    /// Completes `update` with the key and the token of a doubt, and runs it.
    async fn change(&self, update: Query, copy: &Departure, token: &str) -> Result<bool, StoreError> {
        let update = update.bind(&copy.id).bind(self.outbox.mapping().table().as_str()).bind(token);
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
            query(&Text::own(self.outbox.dialect(), DOUBT_AGAIN)).bind(Bind::After(micros(copy.within)));
        self.change(update.bind(&copy.token), copy, last).await
    }

    async fn land(&self, copy: &Departure, cleared: bool) -> Result<(), StoreError> {
        let update = query(&Text::own_where(self.outbox.dialect(), DOUBT_LAND, [("cleared", cleared)]));
        self.change(update, copy, &copy.token).await.map(drop)
    }
}
