//! Consumers in Rust: a key, a comparison and a handler, over typed payloads.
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
//! /// In the transaction that holds the marker of the order.
//! async fn award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError> {
//!     let award = sqlx::query("UPDATE account SET points = points + ? WHERE user = ?");
//!     match award.bind(paid.amount).bind(paid.user).execute(&mut **tx).await?.rows_affected() {
//!         1 => Ok(()),
//!         rows => Err(HandlerError::Refused(format!("{rows} accounts, not 1"))),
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
//! A [service](crate::service) takes it, and so does a [`ConsumerRuntime`](crate::consumer::ConsumerRuntime). The handler may
//! run more than once before one run commits: what it does outside its transaction is not undone. It can append events to an
//! outbox in the same database.
//!
//! **Errors.** Use `?` on every error. One of the database is judged as consign judges its own, also when an error of the
//! application has it as its source: after a deadlock, a lock that was waited for in vain or a lost connection the delivery
//! stays in hand and is tried again, and no attempt counts. Anything else refuses the delivery, and so do a row that is not
//! there and a value that the database does not take. Turning an error into text for [`HandlerError::Refused`] hides which it was.
//! Any other error that the database answers with, even one with the code of an outage, counts against the message once other
//! messages of its type are applied afterwards.
//!
//! **More than a function.** [`Keyed::handle`] takes a closure that captures things, gets the whole message, and answers with a
//! boxed future. There the transaction is consign's: [`inner`](consign_store::Transaction::inner) gives what is inside, and
//! [`execute`](InboxTransaction::execute) runs a statement on any store.
//!
//! **A loop of your own**, with its own client of the broker and its own transactions, takes just the marker. Run it in a task
//! that nothing aborts, since sqlx may put a connection back with its transaction open when a future is dropped:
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
//!     comparison: Comparison::Columns(Vec::new()), // whatever has this key is the same
//!     ..Operation::default()
//! };
//! let unit = tokio::spawn(async move {
//!     let mut tx = pool.begin().await?;
//!     if inbox.apply(&mut tx, &operation, &message).await? == Processed::Applied {
//!         sqlx::query("UPDATE account SET points = points + 5 WHERE user = 7").execute(&mut *tx).await?;
//!     }
//!     tx.commit().await?;
//!     Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
//! });
//! unit.await??;
//! // Acknowledge the delivery now.
//! # Ok(())
//! # }
//! ```

use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{EventId, Headers};
use consign_core::inbox::Handler;
use consign_core::json::{Json, unmarked};
use consign_core::ports::InboxStore;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;

use crate::consumer::Interpret;
#[cfg(any(feature = "mysql", feature = "sqlite"))]
use crate::dialect::{Change, Dialect};

pub use consign_core::delivery::Message;
pub use consign_core::guard::{Guard, Step};
pub use consign_core::inbox::{HandlerError, Inbox, Processed};
pub use consign_core::operation::{Compared, Comparison, Operation};
pub use consign_core::ports::InboxTransaction;
pub use consign_core::value::{Value, ValueType};
pub use consign_store::mapping::{ComparisonColumn, MarkerMapping};
#[cfg(feature = "mysql")]
pub use consign_store::mysql::Inbox as MySqlInbox;
#[cfg(feature = "sqlite")]
pub use consign_store::sqlite::Inbox as SqliteInbox;

/// How long a handler may take unless [`Keyed::timeout`] says otherwise.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A message with its payload read.
#[derive(Clone, Debug)]
pub struct Received<T> {
    /// The payload.
    pub payload: T,
    /// The message id: the event id, when consign published it.
    pub id: Option<String>,
    /// The message type: the event's type.
    pub message_type: Option<String>,
    /// Headers with a text form.
    pub headers: Headers,
}

/// A comparison column and its value.
pub fn column(name: &str, value: impl Into<Value>) -> Compared {
    Compared { column: name.into(), value: value.into() }
}

/// Builds consumers over an inbox.
pub trait BuildConsumer<S: InboxStore> {
    /// A consumer of payloads of type `T`. Its name is part of every marker, so it never changes.
    fn consumer<T>(&self, name: &str) -> Unkeyed<S::Transaction, T>;
}

impl<S: InboxStore> BuildConsumer<S> for Inbox<S> {
    fn consumer<T>(&self, name: &str) -> Unkeyed<S::Transaction, T> {
        consumer(name)
    }
}

#[cfg(any(feature = "mysql", feature = "sqlite"))]
impl<D: consign_store::Backend> BuildConsumer<Self> for consign_store::Inbox<D> {
    fn consumer<T>(&self, name: &str) -> Unkeyed<consign_store::Transaction<D>, T> {
        consumer(name)
    }
}

/// A consumer of payloads of type `T` in transactions of type `Tx`. Its name is part of every marker, so it never changes.
pub fn consumer<Tx, T>(name: &str) -> Unkeyed<Tx, T> {
    Unkeyed { name: name.into(), types: PhantomData }
}

type Types<Tx, T> = PhantomData<fn(&mut Tx, T)>;
type KeyOf<T> = Box<dyn Fn(&Received<T>) -> String + Send + Sync>;
type ColumnsOf<T> = Box<dyn Fn(&Received<T>) -> Vec<Compared> + Send + Sync>;
type GuardOf<T> = Box<dyn Fn(&Received<T>) -> Guard + Send + Sync>;
type BoxedChange<Tx, T> =
    Box<dyn for<'a> Fn(&'a mut Tx, &'a Received<T>) -> BoxFuture<'a, Result<(), HandlerError>> + Send + Sync>;

/// A consumer that lacks its key.
#[derive(Debug)]
pub struct Unkeyed<Tx, T> {
    name: String,
    types: Types<Tx, T>,
}

/// A consumer that lacks its handler.
pub struct Keyed<Tx, T> {
    name: String,
    key: KeyOf<T>,
    columns: Option<ColumnsOf<T>>,
    guard: Option<GuardOf<T>>,
    timeout: Duration,
    types: Types<Tx, T>,
}

impl<Tx, T> Unkeyed<Tx, T> {
    /// The business key: the same for every copy and every re-wrapping of the fact.
    pub fn key(self, key: impl Fn(&Received<T>) -> String + Send + Sync + 'static) -> Keyed<Tx, T> {
        Keyed {
            name: self.name,
            key: Box::new(key),
            columns: None,
            guard: None,
            timeout: TIMEOUT,
            types: PhantomData,
        }
    }
}

impl<Tx, T> Keyed<Tx, T> {
    /// The columns of the marker table that must be equal for a repeat to be a duplicate. Without this, the whole
    /// payload must be equal in canonical form, kept as a fingerprint.
    #[must_use]
    pub fn compare(
        mut self,
        columns: impl Fn(&Received<T>) -> Vec<Compared> + Send + Sync + 'static,
    ) -> Self {
        self.columns = Some(Box::new(columns));
        self
    }

    /// The guard against old versions.
    #[must_use]
    pub fn guard(mut self, guard: impl Fn(&Received<T>) -> Guard + Send + Sync + 'static) -> Self {
        self.guard = Some(Box::new(guard));
        self
    }

    /// How long the handler may take: beyond it the transaction is rolled back and the delivery refused. 30 s by
    /// default.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// The business change. It may run more than once before one run commits, and everything it does in `tx` is
    /// rolled back when it fails, panics or takes too long.
    pub fn handle<F>(self, change: F) -> HandledConsumer<Tx, T>
    where
        F: for<'a> Fn(&'a mut Tx, &'a Received<T>) -> BoxFuture<'a, Result<(), HandlerError>>
            + Send
            + Sync
            + 'static,
    {
        HandledConsumer { parts: Arc::new(Parts { keyed: self, change: Box::new(change) }) }
    }
}

#[cfg(any(feature = "mysql", feature = "sqlite"))]
impl<D: Dialect, T: Sync + 'static> Keyed<consign_store::Transaction<D>, T> {
    /// The business change as a plain `async fn` over sqlx's own transaction, such as
    /// `async fn award(tx: &mut Transaction<'_, MySql>, paid: &OrderPaid) -> Result<(), HandlerError>`. The rest is as with
    /// [`handle`](Self::handle).
    pub fn run<F>(self, change: F) -> HandledConsumer<consign_store::Transaction<D>, T>
    where
        // The first bound lets closures leave out their types, the second one wants futures that move between threads.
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
}

struct Parts<Tx, T> {
    keyed: Keyed<Tx, T>,
    change: BoxedChange<Tx, T>,
}

/// A consumer whose change is Rust code.
pub struct HandledConsumer<Tx, T> {
    parts: Arc<Parts<Tx, T>>,
}

/// The change of one message.
pub struct HandledChange<Tx, T> {
    parts: Arc<Parts<Tx, T>>,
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
        let payload = serde_json::from_slice(unmarked(&message.body))
            // What it is and where it failed, and never what stood there.
            .map_err(|error| match Json::parse(&message.body) {
                Err(invalid) => format!("the payload is {invalid}"),
                Ok(json) => {
                    let (kind, line, column) = (json.kind(), error.line(), error.column());
                    format!("the payload is {kind} and does not fit at line {line} column {column}")
                }
            })?;
        let received = Received {
            payload,
            id: message.id.clone(),
            message_type: message.message_type.clone(),
            headers: message.headers.clone(),
        };
        let comparison = if let Some(columns) = &keyed.columns {
            Comparison::Columns(columns(&received))
        } else {
            let json = Json::parse(&message.body).map_err(|error| format!("the payload is {error}"))?;
            Comparison::fingerprint_of(&json)
        };
        let event_id = message.id.as_deref().filter(|id| !id.is_empty()).map(EventId::new).transpose();
        let operation = Operation {
            consumer: keyed.name.clone(),
            key: (keyed.key)(&received),
            event_id: event_id.map_err(|invalid| format!("the message id is no event id: {invalid}"))?,
            comparison,
            guard: keyed.guard.as_ref().map(|guard| guard(&received)),
            ..Operation::default()
        };
        Ok((operation, HandledChange { parts: Arc::clone(&self.parts), received }))
    }
}

impl<Tx, T> Handler<Tx> for HandledChange<Tx, T>
where
    Tx: Send + 'static,
    T: Send + Sync + 'static,
{
    async fn apply(&self, tx: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        let limit = self.parts.keyed.timeout;
        // What a panic leaves half done is in the transaction, which is rolled back.
        let change = AssertUnwindSafe((self.parts.change)(tx, &self.received)).catch_unwind();
        match tokio::time::timeout(limit, change).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(HandlerError::Refused("the handler panicked".into())),
            Err(_) => Err(HandlerError::Refused(format!("the handler took longer than {limit:?}"))),
        }
    }
}
