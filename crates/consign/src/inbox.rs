//! Idempotent consumers written in Rust. Define a business key, optionally the values that duplicates must
//! share, and a handler for the typed payload.
//!
//! ```no_run
//! # #[cfg(feature = "mysql")]
//! # mod example {
//! use consign::HandlerError;
//! use consign::inbox::{column, consumer};
//! use consign::mysql;
//! use sqlx::{MySql, Transaction};
//!
//! #[derive(serde::Deserialize)]
//! struct OrderPaid {
//!     order: i64,
//!     user: i64,
//!     amount: i64,
//! }
//!
//! /// Runs in the transaction that records the business key.
//! async fn award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError> {
//!     let award = sqlx::query("UPDATE account SET points = points + ? WHERE user = ?");
//!     match award.bind(paid.amount).bind(paid.user).execute(&mut **tx).await?.rows_affected() {
//!         1 => Ok(()),
//!         rows => Err(HandlerError::Refused(format!("expected 1 account, found {rows}"))),
//!     }
//! }
//!
//! # fn example() -> impl consign::consumer::Interpret<mysql::Transaction> {
//! consumer::<mysql::Transaction, OrderPaid>("points")
//!     .key(|event| format!("order:{}:paid", event.payload.order))
//!     .compare(|event| vec![column("user", event.payload.user), column("amount", event.payload.amount)])
//!     .run(award)
//! # }
//! # }
//! ```
//!
//! Pass the result to [`Consign::subscribe`](crate::Consign::subscribe).
//! The handler may run several times before one run
//! commits, and anything that it does outside the transaction is not undone. It can append events to an
//! outbox in the same database.
//!
//! # Errors in handlers
//!
//! Propagate errors with `?`. consign recognises a database error even as the source of your own error type,
//! but not after you convert it to text for [`HandlerError::Refused`].
//!
//! - After a deadlock, a lock timeout or a lost connection, the message is retried and no attempt is counted.
//! - An application error, a missing row, or a value that the database rejects fails the message.
//! - Any other database error, even one whose code suggests an outage, counts as a failed attempt once later
//!   messages of the same type succeed.
//! - A panic fails only its message. A panic in `key`, `compare` or `guard` is treated like an invalid payload.
//!
//! `?` cannot convert an `anyhow::Error` or a `Box<dyn Error + Send + Sync>`. Use [`HandlerError::from_dyn`], to which
//! the same rules apply:
//!
//! ```
//! # use consign::HandlerError;
//! # async fn add_points() -> anyhow::Result<()> { Ok(()) }
//! # async fn award() -> Result<(), HandlerError> {
//! add_points().await.map_err(HandlerError::from_dyn)?;
//! # Ok(())
//! # }
//! ```
//!
//! # Handlers with state
//!
//! [`Keyed::run_with_state`] passes a value of yours to the handler, such as settings or an outbox.
//!
//! [`Keyed::handle`] takes a closure that receives the whole message and returns a boxed future. It gets
//! consign's transaction type: [`inner`](consign_store::Transaction::inner) returns the sqlx transaction, and
//! [`execute`](InboxTransaction::execute) runs a statement on any database.
//!
//! # Using your own consumer loop
//!
//! With your own broker client and transactions, use the inbox only for deduplication. Run each transaction
//! in a spawned task: if a future is dropped, sqlx may return its connection to the pool with the transaction
//! open.
//!
//! ```no_run
//! # #[cfg(feature = "mysql")]
//! # async fn example(
//! #     pool: sqlx::MySqlPool,
//! #     inbox: consign::inbox::MySqlInbox,
//! #     body: Vec<u8>,
//! # ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
//! use consign::inbox::{Comparison, Message, Operation, Processed};
//!
//! let message = Message { body: body.into(), source: "points".into(), ..Message::default() };
//! let operation = Operation {
//!     consumer: "points".into(),
//!     key: "order:42:paid".into(),
//!     comparison: Comparison::Columns(Vec::new()), // the key alone identifies a duplicate
//!     ..Operation::default()
//! };
//! let task = tokio::spawn(async move {
//!     let mut tx = pool.begin().await?;
//!     if inbox.apply(&mut tx, &operation, &message).await? == Processed::Applied {
//!         sqlx::query("UPDATE account SET points = points + 5 WHERE user = 7").execute(&mut *tx).await?;
//!     }
//!     tx.commit().await?;
//!     Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
//! });
//! task.await??;
//! // Acknowledge the delivery now.
//! # Ok(())
//! # }
//! ```

use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{EventId, Headers, OUTBOX_HEADER};
use consign_core::inbox::Handler;
use consign_core::json::{Json, unmarked};
use consign_core::ports::InboxStore;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;

use crate::consumer::Interpret;
use crate::dialect::{Change, ChangeWithState, Dialect};

pub use consign_core::delivery::Message;
pub use consign_core::guard::{Guard, Step};
pub use consign_core::inbox::{HandlerError, Inbox, Processed};
pub use consign_core::operation::{Compared, Comparison, EarlierComparison, Operation};
pub use consign_core::ports::InboxTransaction;
pub use consign_core::value::{Value, ValueType};
pub use consign_store::mapping::{ComparisonColumn, MarkerMapping};
#[cfg(feature = "mysql")]
pub use consign_store::mysql::Inbox as MySqlInbox;
#[cfg(feature = "postgres")]
pub use consign_store::postgres::Inbox as PostgresInbox;
#[cfg(feature = "sqlite")]
pub use consign_store::sqlite::Inbox as SqliteInbox;

const DEFAULT_HANDLER_TIMEOUT: Duration = Duration::from_secs(30);

/// A message with its deserialized payload.
#[derive(Clone, Debug)]
pub struct Received<T> {
    /// The payload.
    pub payload: T,
    /// The message id. For a message that consign published, this is the event id.
    pub id: Option<String>,
    /// The event type.
    pub message_type: Option<String>,
    /// The headers whose values can be represented as text.
    pub headers: Headers,
}

/// Pairs a comparison column with its value, for [`Keyed::compare`].
pub fn column(name: &str, value: impl Into<Value>) -> Compared {
    Compared { column: name.into(), value: value.into() }
}

/// Builds consumers with the transaction type of an inbox.
pub trait BuildConsumer<S: InboxStore> {
    /// Starts building a consumer. See [`consumer`].
    fn consumer<T>(&self, name: &str) -> Unkeyed<S::Transaction, T>;
}

impl<S: InboxStore> BuildConsumer<S> for Inbox<S> {
    fn consumer<T>(&self, name: &str) -> Unkeyed<S::Transaction, T> {
        consumer(name)
    }
}

impl<D: consign_store::Backend> BuildConsumer<Self> for consign_store::Inbox<D> {
    fn consumer<T>(&self, name: &str) -> Unkeyed<consign_store::Transaction<D>, T> {
        consumer(name)
    }
}

/// Starts building a consumer for payloads of type `T`. Never change `name`: it is part of every marker.
pub fn consumer<Tx, T>(name: &str) -> Unkeyed<Tx, T> {
    Unkeyed { name: name.into(), types: PhantomData }
}

/// Fixes the transaction and payload types of a builder, without affecting whether it is `Send` or `Sync`.
type Types<Tx, T> = PhantomData<fn(&mut Tx, T)>;
type KeyOf<T> = Box<dyn Fn(&Received<T>) -> String + Send + Sync>;
type ColumnsOf<T> = Box<dyn Fn(&Received<T>) -> Vec<Compared> + Send + Sync>;
type GuardOf<T> = Box<dyn Fn(&Received<T>) -> Guard + Send + Sync>;
type BoxedChange<Tx, T> =
    Box<dyn for<'a> Fn(&'a mut Tx, &'a Received<T>) -> BoxFuture<'a, Result<(), HandlerError>> + Send + Sync>;

/// A consumer builder that still needs its business key.
#[derive(Debug)]
pub struct Unkeyed<Tx, T> {
    name: String,
    types: Types<Tx, T>,
}

/// A consumer builder that still needs its handler.
pub struct Keyed<Tx, T> {
    name: String,
    key: KeyOf<T>,
    columns: Option<ColumnsOf<T>>,
    guard: Option<GuardOf<T>>,
    timeout: Duration,
    types: Types<Tx, T>,
}

impl<Tx, T> Unkeyed<Tx, T> {
    /// Sets the business key, such as `order:42:paid`. All messages about the same business fact must have
    /// the same key, even if their message ids differ.
    pub fn key(self, key: impl Fn(&Received<T>) -> String + Send + Sync + 'static) -> Keyed<Tx, T> {
        Keyed {
            name: self.name,
            key: Box::new(key),
            columns: None,
            guard: None,
            timeout: DEFAULT_HANDLER_TIMEOUT,
            types: PhantomData,
        }
    }
}

impl<Tx, T> Keyed<Tx, T> {
    /// Sets the values that two messages with the same key must share to be duplicates rather than a
    /// conflict. They are stored in columns of the marker table. By default, a hash of the canonical payload
    /// is compared, and also the message's type if the key contains the message's id.
    #[must_use]
    pub fn compare(
        mut self,
        columns: impl Fn(&Received<T>) -> Vec<Compared> + Send + Sync + 'static,
    ) -> Self {
        self.columns = Some(Box::new(columns));
        self
    }

    /// Sets a version guard, which keeps outdated messages from being applied.
    #[must_use]
    pub fn guard(mut self, guard: impl Fn(&Received<T>) -> Guard + Send + Sync + 'static) -> Self {
        self.guard = Some(Box::new(guard));
        self
    }

    /// Changes nothing: a message with a new key and the version that the guard applied last is always a conflict.
    #[must_use]
    pub const fn conflict_on_reused_version(self) -> Self {
        self
    }

    /// Sets the handler's time limit (default 30 s). A timeout rolls back and fails the message.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the handler. It may run several times before one run commits. Its changes in the transaction are
    /// rolled back if it fails, panics or times out.
    pub fn handle<F>(self, change: F) -> HandledConsumer<Tx, T>
    where
        F: for<'a> Fn(&'a mut Tx, &'a Received<T>) -> BoxFuture<'a, Result<(), HandlerError>>
            + Send
            + Sync
            + 'static,
    {
        HandledConsumer { parts: Arc::new(ConsumerParts { keyed: self, change: Box::new(change) }) }
    }
}

impl<D: Dialect, T: Sync + 'static> Keyed<consign_store::Transaction<D>, T> {
    /// Like [`handle`](Self::handle), but takes a plain function over a sqlx transaction, such as `async fn
    /// award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError>`.
    pub fn run<F>(self, change: F) -> HandledConsumer<consign_store::Transaction<D>, T>
    where
        // The first bound lets closures omit their types. The second requires a `Send` future.
        F: AsyncFn(&mut sqlx::Transaction<'static, D::Sqlx>, &T) -> Result<(), HandlerError>
            + for<'a> Change<'a, sqlx::Transaction<'static, D::Sqlx>, T>
            + 'static,
    {
        let change = Arc::new(change);
        self.handle(move |tx, event| {
            let change = Arc::clone(&change);
            Box::pin(async move { change.begin(D::inner(tx).await?, &event.payload).await })
        })
    }

    /// Like [`run`](Self::run), but the function also receives `&state` as its third argument.
    ///
    /// Concurrent runs share the state, and a rollback does not undo changes to it.
    pub fn run_with_state<S, F>(
        self,
        state: S,
        change: F,
    ) -> HandledConsumer<consign_store::Transaction<D>, T>
    where
        S: Send + Sync + 'static,
        F: AsyncFn(&mut sqlx::Transaction<'static, D::Sqlx>, &T, &S) -> Result<(), HandlerError>
            + for<'a> ChangeWithState<'a, sqlx::Transaction<'static, D::Sqlx>, T, S>
            + 'static,
    {
        let change = Arc::new(change);
        let state = Arc::new(state);
        self.handle(move |tx, event| {
            let change = Arc::clone(&change);
            let state = Arc::clone(&state);
            Box::pin(async move { change.begin_with(D::inner(tx).await?, &event.payload, &*state).await })
        })
    }
}

struct ConsumerParts<Tx, T> {
    keyed: Keyed<Tx, T>,
    change: BoxedChange<Tx, T>,
}

/// A complete consumer with a Rust handler.
pub struct HandledConsumer<Tx, T> {
    parts: Arc<ConsumerParts<Tx, T>>,
}

/// A handler bound to one parsed message.
pub struct HandledChange<Tx, T> {
    parts: Arc<ConsumerParts<Tx, T>>,
    received: Received<T>,
}

impl<Tx, T> Interpret<Tx> for HandledConsumer<Tx, T>
where
    Tx: Send + 'static,
    T: DeserializeOwned + Send + Sync + 'static,
{
    type Handler = HandledChange<Tx, T>;

    fn name(&self) -> &str {
        &self.parts.keyed.name
    }

    fn interpret(&self, message: &Message) -> Result<(Operation, Self::Handler), String> {
        let keyed = &self.parts.keyed;
        let deserialize = || serde_json::from_slice::<T>(unmarked(&message.body));
        let payload = catch_panic("deserialize", deserialize)?
            // Report the JSON type and the position, but never the content, which may be sensitive.
            .map_err(|error| match Json::parse(&message.body) {
                Err(invalid) => format!("the payload is {invalid}"),
                Ok(json) => {
                    let kind = json.kind();
                    let line = error.line();
                    let column = error.column();
                    format!(
                        "the payload is {kind} that does not match the expected type at line {line} column \
                         {column}"
                    )
                }
            })?;
        let received = Received {
            payload,
            id: message.id.clone(),
            message_type: message.message_type.clone(),
            headers: message.headers.clone(),
        };

        let key = catch_panic("key", || (keyed.key)(&received))?;
        let (comparison, earlier) = match &keyed.columns {
            Some(columns) => {
                (Comparison::Columns(catch_panic("compare", || columns(&received))?), Vec::new())
            }
            None => fingerprints(message, &key)?,
        };

        let event_id = message.id.as_deref().filter(|id| !id.is_empty()).map(EventId::new).transpose();
        let operation = Operation {
            consumer: keyed.name.clone(),
            key,
            event_id: event_id
                .map_err(|invalid| format!("the message id is not a valid event id: {invalid}"))?,
            outbox: message.last_header(OUTBOX_HEADER).map(Into::into),
            comparison,
            earlier,
            guard: catch_panic("guard", || keyed.guard.as_ref().map(|guard| guard(&received)))?,
            ..Operation::default()
        };
        Ok((operation, HandledChange { parts: Arc::clone(&self.parts), received }))
    }
}

/// Calls one of the application's functions, and turns a panic into the reason why the message fails. The reason
/// omits the panic's text, which may quote the payload.
fn catch_panic<R>(name: &str, function: impl FnOnce() -> R) -> Result<R, String> {
    // Unwind safe: the function has no access to consign's state.
    catch_unwind(AssertUnwindSafe(function)).map_err(|_| format!("the consumer's `{name}` function panicked"))
}

/// Returns the fingerprint to store in a new marker, and another that an existing marker may have instead. A
/// *fingerprint* is the hash that distinguishes a duplicate from a conflict.
///
/// The stored one covers the payload and, if the key contains the message's id, also the message's type. The other
/// kind is accepted too, because an earlier message or version of consign may have stored it.
fn fingerprints(message: &Message, key: &str) -> Result<(Comparison, Vec<EarlierComparison>), String> {
    let json = Json::parse(&message.body).map_err(|error| format!("the payload is {error}"))?;
    let payload = Comparison::fingerprint_of(&json);
    let payload_and_type = payload.with_type_of(message);
    let key_contains_id = message.id.as_deref().is_some_and(|id| !id.is_empty() && key.contains(id));
    let (stored, comparison) =
        if key_contains_id { (payload_and_type, payload) } else { (payload, payload_and_type) };
    Ok((stored, vec![EarlierComparison { version: 1, comparison }]))
}

impl<Tx, T> Handler<Tx> for HandledChange<Tx, T>
where
    Tx: Send + 'static,
    T: Send + Sync + 'static,
{
    async fn apply(&self, tx: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        let limit = self.parts.keyed.timeout;
        // The closure is called inside the block, because it may panic before it returns its future.
        let change = async move { (self.parts.change)(tx, &self.received).await };
        // Unwind safe: the handler's partial changes are in the transaction, which is rolled back.
        let change = AssertUnwindSafe(change).catch_unwind();
        match tokio::time::timeout(limit, change).await {
            Ok(Ok(result)) => result,
            // Not `HandlerError::Refused`, which means bad data. A consumer keeps fetching at full speed during a
            // run of such errors, but should slow down if every message panics.
            Ok(Err(_)) => Err(std::io::Error::other("the handler panicked").into()),
            Err(_) => Err(std::io::Error::other(format!("the handler took longer than {limit:?}")).into()),
        }
    }
}
