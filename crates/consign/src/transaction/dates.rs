//! Estimates the database's clock for the producer of transactional messages, to avoid one query per transaction.
//!
//! Each message carries the start time of its transaction. That time is later compared with the database's clock to
//! decide whether the transaction has timed out, so it must come from the same clock.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::transaction::marker::MarkerStore;
use tokio::time::Instant;

/// How long a reading of the database's clock is reused.
const REFRESH_AFTER: Duration = Duration::from_mins(1);

/// When the last reading arrived, and its value.
#[derive(Debug, Default)]
pub(super) struct Dates(Mutex<Option<(Instant, i64)>>);

impl Dates {
    /// Returns the database's time at `now`, in microseconds since the Unix epoch. The estimate is never
    /// ahead, because elapsed time is counted from when the reading arrived.
    pub async fn at<M: MarkerStore>(&self, now: Instant, store: &M) -> Result<i64, StoreError> {
        let known = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (answered, micros) = match known {
            Some((answered, micros)) if now.duration_since(answered) < REFRESH_AFTER => (answered, micros),
            _ => {
                let micros = store.now().await?;
                let answer = (Instant::now(), micros);
                *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(answer);
                answer
            }
        };
        // Zero if the reading was taken after `now`.
        let passed = now.saturating_duration_since(answered);
        Ok(micros.saturating_add(i64::try_from(passed.as_micros()).unwrap_or(i64::MAX)))
    }
}
