//! Finds the oldest record that a producer still has.
//!
//! librdkafka would expire each record by itself, and then deliver the younger ones behind it
//! (`rd_kafka_broker_toppar_msgq_scan`). So the supervisor in `producers.rs` expires all records of a producer together.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The records that are sent within this time share one stamp.
const PRECISION: Duration = Duration::from_millis(50);

/// When a record was sent. It goes with the record, and is dropped with its delivery report.
pub(super) type Stamp = Arc<Instant>;

/// The stamps of one producer, oldest first.
#[derive(Default)]
pub(super) struct Unconfirmed(Mutex<VecDeque<Weak<Instant>>>);

impl Unconfirmed {
    pub(super) fn stamp(&self) -> Stamp {
        let mut stamps = self.live();
        stamps.back().and_then(Weak::upgrade).filter(|stamp| stamp.elapsed() < PRECISION).unwrap_or_else(
            || {
                let stamp = Arc::new(Instant::now());
                stamps.push_back(Arc::downgrade(&stamp));
                stamp
            },
        )
    }

    /// Returns how long the oldest record has waited; zero if there is none.
    pub(super) fn longest_wait(&self) -> Duration {
        self.live().iter().find_map(Weak::upgrade).map_or(Duration::ZERO, |stamp| stamp.elapsed())
    }

    fn live(&self) -> MutexGuard<'_, VecDeque<Weak<Instant>>> {
        let mut stamps = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while stamps.front().is_some_and(|stamp| stamp.strong_count() == 0) {
            stamps.pop_front();
        }
        stamps
    }
}
