//! Runs database work to completion, even if the caller is cancelled. A *unit* of work is a closure that runs
//! statements on one connection, usually as one transaction.
//!
//! An `async fn` is compiled again in every crate that awaits it, and a generic one for each of its types. All
//! work is therefore boxed into one task type. For the same reason, the large functions behind the stores'
//! methods return a `BoxFuture`, which is compiled once, in this crate.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{RwLock, oneshot};
use tokio::task::JoinHandle;

use crate::driver::failure;
use crate::driver::session::Session;

/// Each running unit holds a read lock.
static RUNNING: RwLock<()> = RwLock::const_new(());

/// Type-erased database work. Its result is returned through a [`ResultReceiver`].
pub(crate) type ErasedWork =
    Box<dyn for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<(), UnitError>> + Send + 'static>;

/// The boxed future that the methods of the drivers' traits return.
pub(crate) type Pending<'a, T> = BoxFuture<'a, Result<T, UnitError>>;

/// Why a unit failed. It keeps sqlx's error, so that the pools can still recognize a failover.
#[derive(Debug)]
pub(crate) enum UnitError {
    /// A statement failed.
    Sql(sqlx::Error),
    /// consign's own code detected a problem.
    Store(StoreError),
}

impl UnitError {
    /// Classifies the error, without checking for a failover.
    pub(crate) fn meaning(&self) -> StoreError {
        match self {
            Self::Sql(error) => failure::store_error(error),
            Self::Store(error) => error.clone(),
        }
    }
}

impl From<sqlx::Error> for UnitError {
    fn from(error: sqlx::Error) -> Self {
        Self::Sql(error)
    }
}

impl From<StoreError> for UnitError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Receives the result of successful work.
pub(crate) struct ResultReceiver<T>(oneshot::Receiver<T>);

impl<T> ResultReceiver<T> {
    /// Returns the result. Panics unless the work has succeeded.
    pub(crate) fn take(mut self) -> T {
        self.0.try_recv().expect("successful work sends its result before it ends")
    }
}

/// Erases the result type of `unit` by sending the result through a channel.
pub(crate) fn work<T, W>(unit: W) -> (ErasedWork, ResultReceiver<T>)
where
    T: Send + 'static,
    W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
{
    let (sender, found) = oneshot::channel();
    let work: ErasedWork = Box::new(move |session| {
        let unit = unit(session);
        async move {
            // The receiver is gone if the caller was cancelled.
            sender.send(unit.await?).ok();
            Ok(())
        }
        .boxed()
    });
    (work, ResultReceiver(found))
}

/// Runs `unit` in a task that is never aborted. Returns `None` if the runtime shuts down first.
pub(crate) async fn run_uncancelled<T: Send + 'static>(
    unit: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let (sender, found) = oneshot::channel();
    let task = spawn(async move { drop(sender.send(unit.await)) }.boxed());
    match task.await {
        Ok(()) => found.await.ok(),
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => None,
        },
    }
}

/// Not generic, so that tokio's task code is compiled only once.
fn spawn(unit: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(async move {
        let _running = RUNNING.read().await;
        unit.await;
    })
}

/// Waits up to `limit` for the running units, and lets no further one start. Call it only just before the process exits. The
/// exit would cut off the transaction of a periodic read, which the server counts as a rollback.
pub async fn finish_before_exit(limit: Duration) {
    if let Ok(exclusion) = tokio::time::timeout(limit, RUNNING.write()).await {
        std::mem::forget(exclusion);
    }
}
