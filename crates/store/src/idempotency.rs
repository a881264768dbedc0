//! Idempotent API requests: the marker, the business changes and the response are committed in one
//! transaction.
//!
//! The open transaction acts as the lock on the request's token. The database ends it if the process crashes
//! or hangs. The *token* is the client's idempotency key, and the *marker* is the row that records its use.
//!
//! A request starts with [`Idempotency::begin`], which tries to insert the marker:
//!
//! | The token | Result |
//! |---|---|
//! | is new | [`Begun::Run`]: the caller makes its changes, and [`Run::finish`] commits them |
//! | has a stored response, an [`Answer`] | [`Begun::Replayed`] |
//! | belongs to a running request | waits for it, and is refused after [`IdempotencySettings::wait`] |
//! | was used for a different request, or its response is purged | [`Begun::Refused`] |

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use consign_core::idempotency::{Answer, Call, Refusal};
use consign_core::ports::{CommitError, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout};

use crate::driver::SqlxBackend;
use crate::driver::database::{Backend, Database, Live, Purpose};
use crate::driver::failure::{store_error, with_migration_advice};
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Insertion, Query, Row, Session, query};
use crate::driver::unit::{UnitError, run_uncancelled};
use crate::operators::clock::check_clocks;
use crate::sql::{
    REQUEST_ANSWER, REQUEST_COUNT, REQUEST_EXPIRE, REQUEST_FORGET, REQUEST_INSERT, REQUEST_SELECT,
    TRANSACTION_NOW,
};
use crate::table::append::AppendError;
use crate::table::numbers::{count, micros};

/// How often a duplicate request checks whether the original has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Settings for idempotent requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IdempotencySettings {
    /// How long a duplicate waits for the original request to finish.
    pub wait: Duration,
    /// How long responses are kept. After that, a duplicate learns only that the request was completed.
    pub answers_kept: Duration,
    /// How long markers are kept. After that, a duplicate runs again, unless `dated_tokens` is set.
    pub markers_kept: Duration,
    /// Accepts only version 7 UUIDs newer than `markers_kept` as tokens, so that no request ever runs twice.
    pub dated_tokens: bool,
    /// Maximum number of concurrent requests on a database server.
    pub connections: u32,
    /// A database server rolls back a request that sends no statement for this long.
    pub silent_max: Duration,
}

impl Default for IdempotencySettings {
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

/// Runs each request at most once per token. Clones share the same connections.
#[derive(Clone, Debug)]
pub struct Idempotency<D = Database> {
    requests: Arc<OnceState>,
    backend: PhantomData<fn() -> D>,
}

#[derive(Debug)]
struct OnceState {
    database: Database,
    settings: IdempotencySettings,
    select: Sql,
    insert: Sql,
    /// The UPDATE that stores the response in the marker.
    answer: Sql,
}

/// The result of [`Idempotency::begin`].
#[must_use]
pub enum Begun<D> {
    /// The token is new: do the work, then call [`Run::finish`].
    Run(Run<D>),
    /// The request was already completed, with this response.
    Replayed(Answer),
    /// The request can be neither run nor replayed.
    Refused(Refusal),
}

/// A running request. Dropping it rolls back and records nothing, so the same token can run again.
#[must_use = "a dropped run is rolled back"]
pub struct Run<D> {
    once: Idempotency<D>,
    call: Call,
    transaction: Live,
}

/// The numbers of responses and markers that were purged, or are due for purging.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Purged {
    pub answers: u64,
    pub markers: u64,
}

impl<D: Backend> Idempotency<D> {
    /// Creates the store in the business database, which needs the table from
    /// [`Schema::with_requests`](crate::schema::Schema::with_requests). Requires a tokio runtime.
    pub fn new(database: D, settings: IdempotencySettings) -> Self {
        let database = database.into().driver().for_requests(settings.connections, settings.silent_max);
        let [select, insert, answer] = [REQUEST_SELECT, REQUEST_INSERT, REQUEST_ANSWER]
            .map(|file| Sql::own(Database::dialect(&database), file));
        Self {
            requests: OnceState { database, settings, select, insert, answer }.into(),
            backend: PhantomData,
        }
    }

    /// Begins the business transaction and inserts the request's marker, unless its token was already used.
    /// An error or a dropped future changes nothing.
    pub async fn begin(&self, call: Call) -> Result<Begun<D>, StoreError> {
        let deadline = Instant::now() + self.requests.settings.wait;
        loop {
            let begun = run_uncancelled(self.clone().try_begin(call.clone())).await;
            match begun
                .unwrap_or_else(|| Err(StoreError::Unavailable("the async runtime shut down".into())))?
            {
                Begun::Refused(Refusal::Running) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                begun => return Ok(begun),
            }
        }
    }

    /// Makes one attempt to insert the marker. A lock error means that the original request is still running.
    async fn try_begin(self, call: Call) -> Result<Begun<D>, StoreError> {
        let database = &self.requests.database;
        let (mut transaction, _) = database.clone().begin().await?;
        let marked =
            timeout(database.unit_timeout(), self.requests.insert_marker(&mut transaction.session(), &call))
                .await;
        match marked.map_err(|_| timeout_error())?.map_err(|error| database.classify(&error)) {
            Ok(None) => {
                failpoint::pass("once.after_marker");
                Ok(Begun::Run(Run { once: self, call, transaction }))
            }
            Ok(Some(earlier)) => Ok(earlier.map_or_else(Begun::Refused, Begun::Replayed)),
            Err(StoreError::Contended(_)) => Ok(Begun::Refused(Refusal::Running)),
            Err(error) => Err(error),
        }
    }

    /// Counts the responses and markers that are older than their retention periods.
    pub async fn old(&self) -> Result<Purged, StoreError> {
        let OnceState { database, settings, .. } = &*self.requests;
        let select = query(&Sql::own(database.dialect(), REQUEST_COUNT))
            .set("answer_age", micros(settings.answers_kept))
            .set("marker_age", micros(settings.markers_kept));
        let read = |row: &Row| {
            Ok(Purged { answers: count(row.get("answers")?), markers: count(row.get("markers")?) })
        };
        Ok(database.list(select, read).await?.pop().unwrap_or_default())
    }

    /// Purges up to `rows` expired responses and up to `rows` expired markers in one short transaction.
    pub async fn forget(&self, rows: u32) -> Result<Purged, StoreError> {
        let OnceState { database, settings, .. } = &*self.requests;
        check_clocks(database).await?;
        let [answers, markers] =
            [(REQUEST_EXPIRE, settings.answers_kept), (REQUEST_FORGET, settings.markers_kept)].map(
                |(file, kept)| {
                    query(&Sql::own(database.dialect(), file)).set("age", micros(kept)).set("limit", rows)
                },
            );
        let unit = database.transact(Purpose::General, |session| {
            async {
                let answers = answers.execute(session).await.map_err(with_migration_advice)?;
                Ok(Purged { answers, markers: markers.execute(session).await? })
            }
            .boxed()
        });
        unit.await
    }
}

impl OnceState {
    /// Inserts the marker. Returns `None` if the request may run. Otherwise returns the stored response of
    /// the original request, or the reason for a refusal.
    async fn insert_marker(
        &self,
        session: &mut Session<'_>,
        call: &Call,
    ) -> Result<Option<Result<Answer, Refusal>>, UnitError> {
        let insert = bind_key(&self.insert, call).set("fingerprint", &call.fingerprint().0[..]);
        if let Insertion::Taken { .. } = insert.insert_new(session).await.map_err(with_migration_advice)? {
            // Without a visible marker, the request is running, or its marker was purged just now and the next
            // try succeeds.
            let marker = bind_key(&self.select, call).fetch_optional(session).await?;
            return Ok(Some(
                marker.map_or(Ok(Err(Refusal::Running)), |marker| earlier_answer(&marker, call))?,
            ));
        }
        if !self.settings.dated_tokens {
            return Ok(None);
        }
        // A token that is older than `markers_kept` may have lost its marker, and would run again.
        let now = count(query(&session.own(TRANSACTION_NOW)).fetch_one(session).await?.get(0)?);
        Ok(call.check_date(Duration::from_micros(now), self.settings.markers_kept).err().map(Err))
    }
}

/// Binds the request's key: its caller and token. A long caller name is bound as its hash. A short one must be
/// bound as text, because in SQLite a blob never equals text.
fn bind_key(text: &Sql, call: &Call) -> Query {
    let caller: Bind<'_> = call.hashed_caller().map_or_else(|| call.caller().into(), Into::into);
    query(text).set("caller", caller).set("token", call.token())
}

/// Returns the response that a marker stores. Refuses if the token was used for a different request, or if
/// the response has been purged.
fn earlier_answer(marker: &Row, call: &Call) -> Result<Result<Answer, Refusal>, sqlx::Error> {
    let bytes = |column| marker.get::<Option<Vec<u8>>>(column).map(Option::unwrap_or_default);
    if bytes("fingerprint")? != call.fingerprint().0 {
        return Ok(Err(Refusal::OtherRequest));
    }
    Ok(match marker.get::<Option<i64>>("status")?.and_then(|status| status.try_into().ok()) {
        Some(status) => Ok(Answer { status, headers: bytes("headers")?, body: bytes("body")?.into() }),
        // The response was purged. `dated` is the time of the original request.
        None => Err(Refusal::Spent(marker.get("dated")?)),
    })
}

/// Classifies a handler's error if its source chain contains a database error.
pub fn meaning(error: &(dyn std::error::Error + 'static)) -> Option<StoreError> {
    std::iter::successors(Some(error), |error| error.source()).find_map(|cause| match cause.downcast_ref() {
        Some(AppendError::Store(error)) => Some(error.clone()),
        // The cause may also be a `StoreError` or a `sqlx::Error`.
        _ => cause.downcast_ref().cloned().or_else(|| cause.downcast_ref().map(store_error)),
    })
}

fn timeout_error() -> StoreError {
    StoreError::Unavailable("the database did not respond in time".into())
}

impl<D: SqlxBackend> Run<D> {
    /// Returns the business transaction. Do not commit it; call [`Run::finish`] instead.
    pub fn tx(&mut self) -> &mut sqlx::Transaction<'static, D::Sqlx> {
        self.transaction.sqlx::<D>()
    }
}

impl<D: Backend> Run<D> {
    /// Stores the response and commits, after which the response may be sent. Dropping the future does not
    /// cancel the commit.
    ///
    /// After [`StoreError::CommitUnknown`], a retry with the same token finds out the result. After any other
    /// error, such as an oversized response, nothing was committed.
    pub async fn finish(self, answer: Answer) -> Result<Answer, StoreError> {
        let sizes = [
            ("headers", answer.headers.len(), Answer::HEADER_BYTES_MAX),
            ("body", answer.body.len(), Answer::BODY_BYTES_MAX),
        ];
        if let Some((part, bytes, max)) = sizes.into_iter().find(|(_, bytes, max)| bytes > max) {
            return Err(StoreError::Data(format!(
                "the response has {bytes} bytes of {part}, but at most {max} can be stored: respond with a \
                 link instead"
            )));
        }
        let database = self.once.requests.database.clone();
        let committed = run_uncancelled(async move {
            timeout(database.unit_timeout(), self.commit(answer)).await.unwrap_or_else(|_| {
                database.driver().record_abandoned_commit();
                Err(StoreError::CommitUnknown("the database did not respond in time".into()))
            })
        });
        committed
            .await
            .unwrap_or_else(|| Err(StoreError::CommitUnknown("the async runtime shut down".into())))
    }

    async fn commit(self, answer: Answer) -> Result<Answer, StoreError> {
        let Self { once, call, mut transaction } = self;
        let database = &once.requests.database;
        let update = bind_key(&once.requests.answer, &call).set("status", answer.status);
        let update = update.set("headers", &*answer.headers).set("body", &*answer.body);
        // This also fails if the handler ignored an error that aborted the transaction.
        let changed = update.execute(&mut transaction.session()).await;
        if changed.map_err(|error| database.classify_sql(&error))? != 1 {
            return Err(StoreError::Contended(
                "the transaction was rolled back before the response was stored, for example after a \
                 deadlock"
                    .into(),
            ));
        }
        failpoint::pass("once.before_commit");
        // `false` skips the check of the inbox's guard savepoint. The UPDATE above has found the marker instead.
        transaction.commit(false).await.map_err(|error| match database.classify_commit(&error) {
            CommitError::RolledBack(error) | CommitError::Unknown(error) => error,
        })?;
        failpoint::pass("once.after_commit");
        Ok(answer)
    }
}
