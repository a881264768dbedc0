//! The interface through which a consumer's own SQL statements run. Each driver implements it.
//!
//! `transaction.rs` calls it for the business writes, and for the steps around them that differ between databases.
//! A *plan* here is a driver's own note about a statement, and not the database's query plan.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::declared::Statement;
use consign_core::ports::EachError;
use consign_core::value::Value;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::Statements;
use crate::driver::transaction::TransactionState;
use crate::driver::unit::Pending;

/// Maximum number of cached plans. A config has a few statements per consumer.
const PLANS_MAX: usize = 256;

/// Runs statements from a config or a handler. Their parameters are `?` in every database.
pub(crate) trait Handlers: Statements + Send {
    /// Prepares a statement, and counts its placeholders.
    fn placeholders<'a>(&'a mut self, sql: &'a str) -> Pending<'a, usize>;

    /// Runs a statement, and counts the rows that it matched.
    fn handle<'a>(&'a mut self, plans: &'a Plans, sql: &'a str, values: &'a [Value]) -> Pending<'a, u64>;

    /// Called before a transaction first runs a statement, for a driver that caches the types of its parameters.
    fn refresh_parameter_types<'a>(&'a mut self, _sql: &'a str) -> Pending<'a, ()> {
        async { Ok(()) }.boxed()
    }

    /// Checks the constraints that the database would otherwise check at the commit, if it can.
    fn check_deferred_constraints(&mut self) -> Pending<'_, ()> {
        async { Ok(()) }.boxed()
    }

    /// Sets the savepoint that detects a handler's own COMMIT or ROLLBACK, if the driver did not set it when
    /// the transaction began.
    fn watch(&mut self) -> Pending<'_, ()> {
        async { Ok(self.script("SAVEPOINT consign_unit").await?) }.boxed()
    }

    /// Makes the rest of the transaction use indexes, whatever the statistics say. No handler may run after it.
    fn prefer_indexes(&mut self) -> Pending<'_, ()> {
        async { Ok(()) }.boxed()
    }

    /// Sets a savepoint in the caller's transaction. Fails if the session would silently alter values.
    fn begin_operation<'a>(&'a mut self, savepoint: &'a str) -> Pending<'a, ()> {
        async { Ok(self.script(savepoint).await?) }.boxed()
    }
}

/// Runs a statement once for each list of values, and returns the row counts. It works on the transaction and
/// not on one connection, so that each of its steps has a time limit of its own.
pub(crate) type ExecuteEach =
    for<'a> fn(&'a mut TransactionState, &'a Statement, &'a [&'a [Value]]) -> RowCountsFuture<'a>;

pub(crate) type RowCountsFuture<'a> = BoxFuture<'a, Result<Vec<u64>, EachError>>;

/// A cache of what a driver has learned about each statement, such as whether it can be batched. The key is
/// the SQL text, and each driver chooses the type of the value.
#[derive(Debug, Default)]
pub(crate) struct Plans(Mutex<HashMap<String, Arc<dyn Any + Send + Sync>>>);

impl Plans {
    /// Returns the cached plan, if there is one and it has the type `T`.
    pub(crate) fn known<T: Any + Send + Sync>(&self, sql: &str) -> Option<Arc<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(sql).cloned()?.downcast().ok()
    }

    /// Caches a plan, replacing any other for this statement. A full cache is emptied first.
    pub(crate) fn keep<T: Any + Send + Sync>(&self, sql: &str, plan: T) -> Arc<T> {
        let plan = Arc::new(plan);
        let mut plans = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if plans.len() >= PLANS_MAX {
            plans.clear();
        }
        plans.insert(sql.to_owned(), Arc::clone(&plan) as _);
        plan
    }
}
