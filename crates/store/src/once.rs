//! Requests that run once: marker, business rows and answer in one transaction. The transaction is the lease, and the database
//! ends it when its process dies or hangs.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use consign_core::once::{Answer, Call, Refusal};
use consign_core::ports::{CommitError, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout};

use crate::append::AppendError;
use crate::database::{Backend, Database, Live, Purpose};
use crate::failure::{is_duplicate, migrated, store_error};
use crate::session::{Bind, Query, Row, Session, query};
use crate::settling::{count, micros};
use crate::sql::{
    REQUEST_ANSWER, REQUEST_COUNT, REQUEST_FORGET, REQUEST_INSERT, REQUEST_SELECT, TRANSACTION_NOW,
};
use crate::text::Text;
use crate::unit::{UnitError, shielded};

/// How often a repeat looks whether the first request has ended.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// How requests are run and kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OnceSettings {
    /// How long a repeat waits for a request that is still running.
    pub wait: Duration,
    /// How long answers are kept. Later a repeat only hears that it was done.
    pub answers_kept: Duration,
    /// How long markers are kept. Later a repeat runs again, unless tokens are dated.
    pub markers_kept: Duration,
    /// Tokens must be UUIDs of version 7, and one that is older than markers is refused: none ever runs twice.
    pub dated_tokens: bool,
    /// Requests that run at once on a server.
    pub connections: u32,
    /// A server rolls back a request that sends no statement for so long.
    pub silent_max: Duration,
}

impl Default for OnceSettings {
    fn default() -> Self {
        Self {
            wait: Duration::from_secs(1),
            answers_kept: Duration::from_hours(24),
            markers_kept: Duration::from_hours(30 * 24),
            dated_tokens: false,
            connections: 16,
            silent_max: Duration::from_mins(1),
        }
    }
}

/// Runs each request once. Cloning it shares the connections.
#[derive(Clone, Debug)]
pub struct Once<D = Database> {
    requests: Arc<Requests>,
    backend: PhantomData<fn() -> D>,
}

#[derive(Debug)]
struct Requests {
    database: Database,
    settings: OnceSettings,
    select: Text,
    insert: Text,
    answer: Text,
}

/// What a request comes to.
#[must_use]
pub enum Begun<D> {
    /// It is the first: do the work, and finish it.
    Run(Run<D>),
    /// It was done before, with this answer.
    Replayed(Answer),
    /// Neither.
    Refused(Refusal),
}

/// A request at work. Dropping it rolls back and records nothing: the same token runs again.
#[must_use = "a dropped run is rolled back"]
pub struct Run<D> {
    once: Once<D>,
    call: Call,
    live: Live,
}

/// Answers that were dropped and markers that were deleted, or would be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Forgotten {
    pub answers: u64,
    pub markers: u64,
}

impl<D: Backend> Once<D> {
    /// On the database of the business tables, which has [`Schema::with_requests`](crate::Schema::with_requests). Needs a tokio runtime.
    pub fn new(database: D, settings: OnceSettings) -> Self {
        let database = match database.into() {
            #[cfg(feature = "mysql")]
            Database::MySql(server) => server.for_requests(settings.connections, settings.silent_max).into(),
            #[cfg(feature = "sqlite")]
            Database::Sqlite(file) => Database::Sqlite(file),
        };
        let [select, insert, answer] = [REQUEST_SELECT, REQUEST_INSERT, REQUEST_ANSWER]
            .map(|file| Text::own(Database::dialect(&database), file));
        Self {
            requests: Requests { database, settings, select, insert, answer }.into(),
            backend: PhantomData,
        }
    }

    /// Begins the business transaction with the request's marker, unless its token has been here. Dropping the future rolls back.
    ///
    /// # Errors
    /// The database cannot be reached or is busy, or the table is missing. Nothing was done.
    pub async fn begin(&self, call: Call) -> Result<Begun<D>, StoreError> {
        let until = Instant::now() + self.requests.settings.wait;
        loop {
            let begun = shielded(self.clone().try_begin(call.clone())).await;
            match begun.unwrap_or_else(|| Err(StoreError::Unavailable("the runtime ended".into())))? {
                Begun::Refused(Refusal::Running) if Instant::now() < until => sleep(LOOK_EVERY).await,
                begun => return Ok(begun),
            }
        }
    }

    async fn try_begin(self, call: Call) -> Result<Begun<D>, StoreError> {
        let database = &self.requests.database;
        let (mut live, _) = database.clone().begin().await?;
        let marked = timeout(database.unit_timeout(), self.requests.mark(&mut live.session(), &call)).await;
        match marked.map_err(|_| silent())?.map_err(|error| database.judge(&error)) {
            Ok(None) => {
                failpoint::pass("once.after_marker");
                Ok(Begun::Run(Run { once: self, call, live }))
            }
            Ok(Some(earlier)) => Ok(earlier.map_or_else(Begun::Refused, Begun::Replayed)),
            Err(StoreError::Contended(_)) => Ok(Begun::Refused(Refusal::Running)),
            Err(error) => Err(error),
        }
    }

    /// What is older than it is kept.
    ///
    /// # Errors
    /// The database cannot be reached, or the table is missing.
    pub async fn old(&self) -> Result<Forgotten, StoreError> {
        let Requests { database, settings, .. } = &*self.requests;
        let ages = [settings.answers_kept, settings.markers_kept].map(|kept| Bind::Before(micros(kept)));
        let read = |row: &Row| {
            Ok(Forgotten { answers: count(row.get("answers")?), markers: count(row.get("markers")?) })
        };
        let counted =
            database.list(query(&Text::own(database.dialect(), REQUEST_COUNT)).bind_all(ages), read).await?;
        Ok(counted.first().copied().unwrap_or_default())
    }

    /// Drops up to so many old answers and deletes as many old markers, in one short transaction.
    ///
    /// # Errors
    /// As [`Once::old`].
    pub async fn forget(&self, rows: u32) -> Result<Forgotten, StoreError> {
        let Requests { database, settings, .. } = &*self.requests;
        let [answers, markers] =
            [(false, settings.answers_kept), (true, settings.markers_kept)].map(|(spent, kept)| {
                let text = Text::own_where(database.dialect(), REQUEST_FORGET, [("markers", spent)]);
                query(&text).bind(spent).bind(Bind::Before(micros(kept))).bind(rows)
            });
        let unit = database.transact(Purpose::General, |session| {
            async {
                let answers = answers.execute(session).await.map_err(migrated)?;
                Ok(Forgotten { answers, markers: markers.execute(session).await? })
            }
            .boxed()
        });
        unit.await
    }
}

impl Requests {
    /// Writes the marker, or tells what the request gets instead of a run.
    async fn mark(
        &self,
        session: &mut Session<'_>,
        call: &Call,
    ) -> Result<Option<Result<Answer, Refusal>>, UnitError> {
        let keyed = |statement: Query| statement.bind(caller(call)).bind(call.token());
        let insert = keyed(keyed(query(&self.insert)).bind(&call.fingerprint().0[..]));
        let marked = match insert.execute(session).await {
            Ok(rows) => rows == 1,
            // Another one came between its look and its write, and has committed.
            Err(error) if is_duplicate(&error) => false,
            Err(error) => return Err(migrated(error)),
        };
        if !marked {
            // One that was purged this very moment is as good as one that is running: the next try finds neither.
            let marker = keyed(query(&self.select)).fetch_optional(session).await?;
            return Ok(Some(marker.map_or(Ok(Err(Refusal::Running)), |marker| earlier(&marker, call))?));
        }
        if !self.settings.dated_tokens {
            return Ok(None);
        }
        let now = count(query(&session.own(TRANSACTION_NOW)).fetch_one(session).await?.get(0)?);
        Ok(call.check_date(Duration::from_micros(now), self.settings.markers_kept).err().map(Err))
    }
}

/// The value of the column `caller`. A short name is bound as text, because SQLite never finds a text by a blob.
fn caller(call: &Call) -> Bind<'_> {
    call.hashed_caller().map_or_else(|| call.caller().into(), |hash| Bind::Bytes(hash.into()))
}

fn earlier(marker: &Row, call: &Call) -> Result<Result<Answer, Refusal>, sqlx::Error> {
    let bytes = |column| marker.get::<Option<Vec<u8>>>(column).map(Option::unwrap_or_default);
    if bytes("fingerprint")? != call.fingerprint().0 {
        return Ok(Err(Refusal::OtherRequest));
    }
    Ok(match marker.get::<Option<i64>>("status")?.and_then(|status| status.try_into().ok()) {
        Some(status) => Ok(Answer { status, headers: bytes("headers")?, body: bytes("body")?.into() }),
        None => Err(Refusal::Spent(marker.get("dated")?)),
    })
}

/// What a handler's error means, when the database is among its causes.
pub fn meaning(error: &(dyn std::error::Error + 'static)) -> Option<StoreError> {
    std::iter::successors(Some(error), |error| error.source()).find_map(|cause| match cause.downcast_ref() {
        Some(AppendError::Store(error)) => Some(error.clone()),
        _ => cause.downcast_ref().cloned().or_else(|| cause.downcast_ref().map(store_error)),
    })
}

fn silent() -> StoreError {
    StoreError::Unavailable("the database does not answer".into())
}

/// Each dialect's handlers get a transaction of its own type.
macro_rules! handlers {
    ($backend:ty, $database:ty, $live:ident) => {
        impl Run<$backend> {
            /// The business transaction, which holds the marker. It stays the run's to end.
            pub fn tx(&mut self) -> &mut sqlx::Transaction<'static, $database> {
                match &mut self.live {
                    Live::$live(live) => live,
                    #[cfg(all(feature = "mysql", feature = "sqlite"))]
                    _ => unreachable!("a request begins in its own database"),
                }
            }
        }
    };
}

#[cfg(feature = "mysql")]
handlers!(crate::mysql::Database, sqlx::MySql, MySql);
#[cfg(feature = "sqlite")]
handlers!(crate::sqlite::Database, sqlx::Sqlite, Sqlite);

impl<D: Backend> Run<D> {
    /// Commits the work with its answer, which may be sent then. Dropping the future does not stop that.
    ///
    /// # Errors
    /// After [`StoreError::CommitUnknown`] a repeat with the same token finds out. After any other one nothing was committed: the
    /// answer is too long, or the transaction had ended before.
    pub async fn finish(self, answer: Answer) -> Result<Answer, StoreError> {
        let sizes = [
            ("headers", answer.headers.len(), Answer::HEADER_BYTES_MAX),
            ("body", answer.body.len(), Answer::BODY_BYTES_MAX),
        ];
        if let Some((part, bytes, max)) = sizes.into_iter().find(|(_, bytes, max)| bytes > max) {
            return Err(StoreError::Data(format!(
                "the answer has {bytes} bytes of {part}, and {max} are kept: answer with a link"
            )));
        }
        let limit = self.once.requests.database.unit_timeout();
        let committed = shielded(timeout(limit, self.commit(answer))).await.and_then(Result::ok);
        committed.unwrap_or_else(|| Err(StoreError::CommitUnknown("no answer came".into())))
    }

    async fn commit(self, answer: Answer) -> Result<Answer, StoreError> {
        let Self { once, call, mut live } = self;
        let database = &once.requests.database;
        let update =
            query(&once.requests.answer).bind(answer.status).bind(&*answer.headers).bind(&*answer.body);
        let changed = update.bind(caller(&call)).bind(call.token()).execute(&mut live.session()).await;
        if changed.map_err(|error| database.judge_sql(&error))? != 1 {
            return Err(StoreError::Contended(
                "the transaction was rolled back before its answer, as after a deadlock".into(),
            ));
        }
        failpoint::pass("once.before_commit");
        live.commit(false).await.map_err(|error| match database.judge_commit(&error) {
            CommitError::RolledBack(error) | CommitError::Unknown(error) => error,
        })?;
        failpoint::pass("once.after_commit");
        Ok(answer)
    }
}
