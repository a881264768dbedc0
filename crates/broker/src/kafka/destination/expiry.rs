//! Measures how long the oldest unconfirmed record of a Kafka producer has waited, and decides how long it may wait.
//!
//! librdkafka's own timeout and retry limit would each fail that record alone, and then deliver the younger ones
//! ahead of its retry (`rd_kafka_broker_toppar_msgq_scan`, `rd_kafka_retry_msgq`). So both are off, and
//! `producers.rs` fails all records together once the oldest has waited too long.
//!
//! Each record holds a strong reference to its [`Stamp`], and [`UnconfirmedStamps`] holds only weak ones. A stamp
//! therefore disappears when its last record has a result.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The records that are sent within this time share one stamp.
const PRECISION: Duration = Duration::from_millis(50);
/// The timeout while a partition lacks replicas. librdkafka tries a record five times within it.
const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// When a record was sent. It goes with the record, and is dropped with its delivery report.
pub(super) type Stamp = Arc<Instant>;

/// The stamps of one producer, oldest first.
#[derive(Default)]
pub(super) struct UnconfirmedStamps(Mutex<VecDeque<Weak<Instant>>>);

impl UnconfirmedStamps {
    /// Returns the stamp for a record that is sent now.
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

    /// Locks the list, and removes the leading stamps that no record holds any more.
    fn live(&self) -> MutexGuard<'_, VecDeque<Weak<Instant>>> {
        let mut stamps = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while stamps.front().is_some_and(|stamp| stamp.strong_count() == 0) {
            stamps.pop_front();
        }
        stamps
    }
}

/// When a broker last answered that a partition has too few in-sync replicas.
///
/// The waiting records of that partition can use up the relay's limit on publishes in flight, and so stop all other
/// topics. They therefore expire early. Without such an answer, the broker or the network may only be slow.
#[derive(Default)]
pub(super) struct ReplicaShortage(Mutex<Option<Instant>>);

impl ReplicaShortage {
    /// Reads a line of librdkafka's debug context `broker`. Only the log shows an error that librdkafka retries
    /// (`rd_kafka_err_action`). If its wording changes, records wait for the whole delivery timeout.
    pub(super) fn read_log(&self, facility: &str, message: &str) {
        // This matches NOT_ENOUGH_REPLICAS and NOT_ENOUGH_REPLICAS_AFTER_APPEND.
        if facility == "REQERR" && message.contains("in-sync replicas") {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        }
    }

    /// Returns the timeout of a record that has `waited` so far. An answer from before its time does not count.
    pub(super) fn timeout(&self, waited: Duration, delivery_timeout: Duration) -> Duration {
        let answered_at = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if answered_at.is_some_and(|at| at.elapsed() < waited) {
            delivery_timeout.min(SHORTAGE_TIMEOUT)
        } else {
            delivery_timeout
        }
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::error::RDKafkaErrorCode as Code;

    use super::*;

    #[test]
    fn only_missing_replicas_during_the_wait_shorten_the_timeout() {
        const LONG: Duration = Duration::from_hours(1);
        for (code, waited, expected) in [
            (Code::NotEnoughReplicas, LONG, SHORTAGE_TIMEOUT),
            (Code::NotEnoughReplicasAfterAppend, LONG, SHORTAGE_TIMEOUT),
            (Code::NotEnoughReplicas, Duration::ZERO, LONG),
            (Code::RequestTimedOut, LONG, LONG),
        ] {
            let shortage = ReplicaShortage::default();

            // A code prints with librdkafka's own description.
            shortage.read_log("REQERR", &code.to_string());

            assert_eq!(shortage.timeout(waited, LONG), expected, "{code} after {waited:?}");
        }
    }
}
