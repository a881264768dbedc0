//! Finds the parked messages whose wait behind an earlier one has ended.
//!
//! A poll searches only the aggregates in which this process has ended a parked message. A rarer search of all
//! aggregates finds the waits that an operator, another process or a crash has ended.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::ports::{FollowerSearch, ParkedDelivery, Parking, StoreError};
use tokio::time::Instant;

/// The search of all aggregates reads every waiting message, so the next one waits this many times its duration.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The most aggregates that one poll searches.
const AGGREGATES_MAX: usize = 100;

/// The search for one consumer's waiting messages.
#[derive(Debug)]
pub(super) struct Followers {
    /// All consumers of its queue.
    consumers: Vec<String>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    freed: BTreeSet<String>,
    search_all_at: Instant,
}

impl Followers {
    pub(super) fn new(consumers: Vec<String>) -> Self {
        Self { consumers, state: Mutex::new(State { freed: BTreeSet::new(), search_all_at: Instant::now() }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add_freed(&self, aggregates: impl IntoIterator<Item = String>) {
        self.state().freed.extend(aggregates);
    }

    pub(super) fn has_freed(&self) -> bool {
        !self.state().freed.is_empty()
    }

    /// Leases up to `limit` messages whose turn has come.
    pub(super) async fn lease(
        &self,
        store: &impl Parking,
        consumer: &str,
        limit: u32,
        lease: Duration,
    ) -> Result<Vec<ParkedDelivery>, StoreError> {
        let began = Instant::now();
        let aggregates: Option<Vec<String>> = {
            let mut state = self.state();
            let searches_all = state.search_all_at <= began;
            (!searches_all)
                .then(|| std::iter::from_fn(|| state.freed.pop_first()).take(AGGREGATES_MAX).collect())
        };
        if aggregates.as_ref().is_some_and(Vec::is_empty) {
            return Ok(Vec::new());
        }

        let search =
            FollowerSearch { consumer, consumers: &self.consumers, aggregates: aggregates.as_deref() };
        let leased = store.followers_in_turn(search, limit, lease).await?;
        let may_have_more = leased.len() >= limit as usize;
        match aggregates {
            Some(aggregates) if may_have_more => self.add_freed(aggregates),
            None if !may_have_more => {
                let pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
                self.state().search_all_at = Instant::now() + pause;
            }
            Some(_) | None => {}
        }
        Ok(leased)
    }
}
