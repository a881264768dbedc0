//! The deduplication ids of messages to FIFO queues and topics.
//!
//! For five minutes, the services confirm and drop a message with a known id, even if the first one was consumed.
//! An id that is derived from the event would therefore swallow a replay, which looks like a retry to a
//! destination. So an event gets a random id, and keeps it until a publish is confirmed.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The deduplication interval of SQS and SNS.
const INTERVAL: Duration = Duration::from_mins(5);
/// Beyond this many unconfirmed events, a retry gets a new id, which can cause a duplicate but no loss.
const EVENTS_MAX: usize = 100_000;

/// The ids of unconfirmed events, by their fingerprints.
#[derive(Debug, Default)]
pub struct DeduplicationIds(Mutex<Unconfirmed>);

#[derive(Debug, Default)]
struct Unconfirmed {
    /// Each id, and when it was last used.
    ids: HashMap<[u8; 32], ([u8; 16], Instant)>,
    pruned_at: Option<Instant>,
}

impl DeduplicationIds {
    /// Returns the event's id, which is new unless an earlier publish is unconfirmed.
    pub fn assign(&self, fingerprint: [u8; 32]) -> Result<String, getrandom::Error> {
        let mut fresh = [0; 16];
        getrandom::fill(&mut fresh)?;
        let mut unconfirmed = self.lock();
        let now = Instant::now();
        if unconfirmed.pruned_at.is_none_or(|at| now - at >= INTERVAL) {
            unconfirmed.ids.retain(|_, (_, used)| now - *used < INTERVAL);
            unconfirmed.pruned_at = Some(now);
        }
        let known = unconfirmed.ids.get(&fingerprint).map(|(id, _)| *id);
        let id = known.unwrap_or(fresh);
        if known.is_some() || unconfirmed.ids.len() < EVENTS_MAX {
            unconfirmed.ids.insert(fingerprint, (id, now));
        }
        Ok(hex::encode(id))
    }

    /// Records that the event was confirmed.
    pub fn forget(&self, fingerprint: &[u8; 32]) {
        self.lock().ids.remove(fingerprint);
    }

    fn lock(&self) -> MutexGuard<'_, Unconfirmed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
