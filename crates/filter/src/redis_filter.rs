//! Looks up and stores operations in Redis, guarded by a deadline and a circuit breaker.
//!
//! Each applied operation has one Redis key, made from its consumer and business key. The value is a digest of its
//! comparison: the values that must be equal in a duplicate. A lookup gives only a [`Hint`], which the consumer
//! verifies in the database, so no failure of Redis is returned as an error.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use consign_core::filter::{DuplicateFilter, Hint, digest};
use consign_core::operation::{Comparison, Operation};
use consign_core::time::Monotonic;
use redis::{FromRedisValue, Pipeline};

use crate::circuit::{FilterCircuit, RequestPermit};
use crate::key::key;
use crate::link::{RedisFailure, RedisLink};
use crate::options::{FilterError, FilterOptions};
use crate::totals::{FilterTotals, Tally};

/// A [`DuplicateFilter`] on Redis. Clones share the connection, the circuit breaker and the totals.
#[derive(Clone)]
pub struct RedisFilter {
    shared: Arc<SharedParts>,
}

struct SharedParts {
    options: FilterOptions,
    link: RedisLink,
    circuit: Mutex<FilterCircuit>,
    tally: Tally,
    /// The zero of the circuit breaker's clock.
    origin: Instant,
}

impl RedisFilter {
    /// Validates the options. The filter connects on first use, which must be inside a tokio runtime.
    pub fn new(options: FilterOptions) -> Result<Self, FilterError> {
        let link = RedisLink::new(options.clone())?;
        let shared = SharedParts {
            options,
            link,
            circuit: Mutex::new(FilterCircuit::new()),
            tally: Tally::default(),
            origin: Instant::now(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Returns the counts since the filter was created.
    pub fn totals(&self) -> FilterTotals {
        self.shared.tally.totals()
    }
}

impl DuplicateFilter for RedisFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        let shared = &*self.shared;
        let mut commands = Pipeline::with_capacity(1);
        let command = commands.cmd("MGET");
        for operation in operations {
            command.arg(key(&shared.options.prefix, operation));
        }
        let answer = shared.exchange::<(Vec<Option<Vec<u8>>>,)>(&commands, operations.len()).await;
        let stored = answer.map(|(values,)| values).filter(|values| values.len() == operations.len());
        let Some(stored) = stored else { return vec![Hint::Unknown; operations.len()] };
        let hint = |(operation, stored): (&&Operation, Option<Vec<u8>>)| {
            let hint = stored.map_or(Hint::Unknown, |stored| compare(operation, &stored));
            shared.tally.count_answer(hint);
            hint
        };
        operations.iter().zip(stored).map(hint).collect()
    }

    async fn remember(&self, operations: &[&Operation]) {
        let shared = &*self.shared;
        let seconds = shared.options.ttl_seconds();
        let mut commands = Pipeline::with_capacity(operations.len());
        for operation in operations {
            let command = commands.cmd("SET").arg(key(&shared.options.prefix, operation));
            command
                .arg(digest(operation.comparison_version, &operation.comparison))
                .arg("EX")
                .arg(seconds)
                .ignore();
        }
        shared.exchange::<()>(&commands, operations.len()).await;
    }
}

/// Compares a stored digest under every comparison version. A malformed digest yields `Unknown`.
fn compare(operation: &Operation, stored: &[u8]) -> Hint {
    const DIGEST_HEX_DIGITS: usize = 64;
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    if stored.len() != DIGEST_HEX_DIGITS || !stored.iter().all(is_digit) {
        return Hint::Unknown;
    }
    let current = (operation.comparison_version, &operation.comparison);
    let earlier = operation.earlier.iter().map(|earlier| (earlier.version, &earlier.comparison));
    let is_same =
        |(version, comparison): (u32, &Comparison)| digest(version, comparison).as_bytes() == stored;
    if std::iter::once(current).chain(earlier).any(is_same) { Hint::Repeat } else { Hint::Contradiction }
}

impl SharedParts {
    /// Makes one round trip for a batch of `operations`. Returns `None` if it failed or was skipped.
    async fn exchange<T: FromRedisValue>(&self, commands: &Pipeline, operations: usize) -> Option<T> {
        if operations == 0 {
            return None;
        }
        let Some(pass) = self.circuit().admit(self.now()) else {
            self.tally.count_skipped(operations);
            return None;
        };
        let request = RunningRequest { shared: self, pass, ended: false };
        let deadline = tokio::time::Instant::now() + self.options.deadline;
        match self.link.exchange(commands, deadline).await {
            Ok(answer) => {
                request.record_success();
                Some(answer)
            }
            Err(failure) => {
                request.record_failure(&failure);
                None
            }
        }
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.origin.elapsed())
    }

    fn circuit(&self) -> MutexGuard<'_, FilterCircuit> {
        self.circuit.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An in-flight request. Dropping it early reports the cancellation to the circuit breaker.
struct RunningRequest<'a> {
    shared: &'a SharedParts,
    pass: RequestPermit,
    ended: bool,
}

impl RunningRequest<'_> {
    fn record_success(mut self) {
        self.ended = true;
        if self.shared.circuit().record_success(self.pass) {
            tracing::info!("circuit closed for the duplicate filter: Redis is available again");
        }
    }

    fn record_failure(mut self, failure: &RedisFailure) {
        self.ended = true;
        self.shared.tally.count_failure();
        let opened = self.shared.circuit().record_failure(self.shared.now(), self.pass);
        if let Some(pause) = opened {
            let seconds = pause.as_secs();
            tracing::warn!(
                "circuit opened for the duplicate filter: {failure}; next probe in {seconds} s, and the \
                 database still detects all duplicates"
            );
        }
    }
}

impl Drop for RunningRequest<'_> {
    fn drop(&mut self) {
        if !self.ended {
            self.shared.circuit().record_cancellation(self.pass);
        }
    }
}

impl fmt::Debug for RedisFilter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RedisFilter")
            .field("options", &self.shared.options)
            .field("totals", &self.totals())
            .finish_non_exhaustive()
    }
}
