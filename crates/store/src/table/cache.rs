//! Caches a value derived from a table's definition until a schema error invalidates it.
//!
//! The outbox and the inbox keep their rendered statements here. If a change of the table makes one fail, the
//! next call reads the definition again, so the process needs no restart.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use consign_core::ports::StoreError;

#[derive(Debug)]
pub(crate) struct Cached<T>(Mutex<State<T>>);

#[derive(Debug)]
struct State<T> {
    value: Option<Arc<T>>,
    /// How often the cache has been cleared.
    clears: u64,
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self(Mutex::new(State { value: None, clears: 0 }))
    }
}

impl<T> Cached<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cached value, or computes it with `make`. Concurrent callers may each compute it. If the cache is
    /// cleared meanwhile, the value may be outdated, and is not kept.
    pub(crate) async fn get(
        &self,
        make: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<Arc<T>, StoreError> {
        if let Some(value) = self.peek() {
            return Ok(value);
        }
        let clears = self.state().clears;
        let made = Arc::new(make.await?);

        let mut state = self.state();
        if state.clears == clears {
            state.value = Some(Arc::clone(&made));
        }
        Ok(made)
    }

    pub(crate) fn peek(&self) -> Option<Arc<T>> {
        self.state().value.clone()
    }

    /// Returns `result` unchanged, and invalidates the cache if it is a schema error.
    pub(crate) fn reset_if_stale<R>(&self, result: Result<R, StoreError>) -> Result<R, StoreError> {
        if matches!(result, Err(StoreError::Schema(_))) {
            self.clear();
        }
        result
    }

    pub(crate) fn clear(&self) {
        let mut state = self.state();
        state.value = None;
        state.clears += 1;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_value_is_not_kept_if_the_cache_was_cleared_while_it_was_computed() {
        let cached = Cached::default();
        let outdated = async {
            cached.clear();
            Ok(1)
        };

        cached.get(outdated).now_or_never().unwrap().unwrap();
        assert_eq!(cached.peek(), None);

        cached.get(async { Ok(2) }).now_or_never().unwrap().unwrap();
        assert_eq!(cached.peek(), Some(Arc::new(2)));
    }
}
