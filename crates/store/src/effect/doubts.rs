//! What attempts write: a doubt before each copy. Those that come while one COMMIT is under way share the next.

use std::sync::Arc;

use consign_core::effect::{Departure, Doubts, Ending, Past};
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use super::{EffectRecords, ending};
use crate::database::{Backend, Database, Purpose};
use crate::failure::migrated;
use crate::outbox::Outbox;
use crate::session::{Bind, Query, Session, query};
use crate::settling::micros;
use crate::sql::{DOUBT_AGAIN, DOUBT_DEPART, DOUBT_LAND};
use crate::statement::padded;
use crate::text::Text;

/// Departures of one statement, which is to stay one packet.
const TOGETHER_MAX: usize = 64;

type Waiting = (Departure, oneshot::Sender<Result<(String, Past), StoreError>>);

/// The doubts about the effects of one outbox. Cloning it shares everything.
#[derive(Clone, Debug)]
pub struct EffectDoubts {
    database: Database,
    departures: mpsc::Sender<Waiting>,
}

impl<D: Backend> Outbox<D> {
    /// Where attempts keep their doubts. Needs a tokio runtime.
    pub fn doubts(&self) -> EffectDoubts {
        let (departures, waiting) = mpsc::channel(TOGETHER_MAX);
        tokio::spawn(write(self.store().clone(), self.mapping().table().as_str().into(), waiting));
        EffectDoubts { database: self.store().clone(), departures }
    }
}

async fn write(database: Database, outbox: Arc<str>, mut waiting: mpsc::Receiver<Waiting>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, TOGETHER_MAX).await > 0 {
        // Rows are changed in key order, as everywhere.
        batch.sort_by(|one, other| one.0.id.cmp(&other.0.id));
        let (copies, outbox): (Vec<_>, _) =
            (batch.iter().map(|(copy, _)| copy.clone()).collect(), Arc::clone(&outbox));
        let unit = database.transact(Purpose::Claim, move |session| {
            async move { depart(session, &outbox, &copies).await.map_err(migrated) }.boxed()
        });
        let records = unit.await;
        failpoint::pass("effect.after_doubt");
        for (copy, asker) in batch.drain(..) {
            let known = records
                .as_ref()
                .map_err(Clone::clone)
                .and_then(|records| Ok((records.key(&copy.id), past(records, &copy)?)));
            // Who is gone sends nothing.
            let _ = asker.send(known);
        }
    }
}

async fn depart(
    session: &mut Session<'_>,
    outbox: &str,
    copies: &[Departure],
) -> Result<EffectRecords, sqlx::Error> {
    let insert = padded(copies).fold(query(&session.own_list(DOUBT_DEPART, copies.len())), |insert, copy| {
        let insert = insert.bind(&copy.id).bind(outbox).bind(copy.destination.as_str());
        insert.bind(&copy.token).bind(Bind::After(micros(copy.within)))
    });
    insert.execute(session).await?;
    failpoint::pass("effect.before_doubt");
    let ids: Vec<&str> = copies.iter().map(|copy| copy.id.as_str()).collect();
    EffectRecords::read(session, &ids, false).await
}

fn past(records: &EffectRecords, copy: &Departure) -> Result<Past, StoreError> {
    let (id, here) = (copy.id.as_str(), copy.destination.as_str());
    match (records.done(id), records.doubt(id)) {
        (Some(result), _) if result.destination == here => {
            Ok(Past::Done(result.answer.clone(), result.since))
        }
        // No other provider knows its key.
        (Some(result), _) => Ok(Past::Done(result.answer.clone(), std::time::Duration::MAX)),
        (None, Some(doubt)) if doubt.token == copy.token => Ok(Past::Clear),
        (None, Some(doubt)) => Ok(Past::Doubted(doubt.clone())),
        (None, None) => {
            Err(StoreError::Mismatch(format!("the doubt about {id:?} was written and is not there")))
        }
    }
}

impl EffectDoubts {
    /// Keeps an answer that no settle will bring.
    pub async fn hear(&self, ending: Arc<Ending>) -> Result<(), StoreError> {
        self.database
            .transact(Purpose::Settle, |session| {
                async move { Ok(ending::hear(session, &ending).await?) }.boxed()
            })
            .await
    }

    async fn change(&self, update: Query) -> Result<bool, StoreError> {
        self.database
            .transact(Purpose::Claim, |session| async { Ok(update.execute(session).await? == 1) }.boxed())
            .await
    }
}

impl Doubts for EffectDoubts {
    async fn depart(&self, copy: &Departure) -> Result<(String, Past), StoreError> {
        let (asker, answer) = oneshot::channel();
        // Without a writer the asker is dropped.
        drop(self.departures.send((copy.clone(), asker)).await);
        answer.await.unwrap_or_else(|_| Err(StoreError::CommitUnknown("the runtime ended".into())))
    }

    async fn depart_again(&self, copy: &Departure, last: &str) -> Result<bool, StoreError> {
        let update =
            query(&Text::own(self.database.dialect(), DOUBT_AGAIN)).bind(Bind::After(micros(copy.within)));
        self.change(update.bind(&copy.token).bind(&copy.id).bind(last)).await
    }

    async fn land(&self, copy: &Departure, cleared: bool) -> Result<(), StoreError> {
        let update = query(&Text::own_where(self.database.dialect(), DOUBT_LAND, [("cleared", cleared)]));
        self.change(update.bind(&copy.id).bind(&copy.token)).await.map(drop)
    }
}
