//! Remembers the routing keys that the user's topic permissions deny. The broker closes the channel for each such
//! message, which would interrupt the messages with other keys.
//!
//! The RabbitMQ publisher therefore refuses messages with a denied key without sending them. At intervals it sends
//! one alone as a *probe*, and forgets the key unless the broker denies it again.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::outcome::Outcome;
use tokio::time::Instant;

use super::outcome::is_denied_key;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// A routing key can contain an aggregate's id, so their number needs a limit.
const KEYS_MAX: usize = 4096;

/// What to do with a message.
pub(super) enum KeyPermission {
    NotDenied,
    /// Publish it on a channel of its own, to find out whether the key is still denied.
    Probe,
    Denied(Outcome),
}

/// Each denied key, with the broker's answer and the time of the next probe.
#[derive(Debug, Default)]
pub(super) struct DeniedKeys(Mutex<HashMap<String, (Outcome, Instant)>>);

impl DeniedKeys {
    pub(super) fn check(&self, key: &str) -> KeyPermission {
        match self.keys().get_mut(key) {
            None => KeyPermission::NotDenied,
            Some((denial, probe_at)) if Instant::now() < *probe_at => KeyPermission::Denied(denial.clone()),
            Some((_, probe_at)) => {
                *probe_at = Instant::now() + PROBE_INTERVAL;
                KeyPermission::Probe
            }
        }
    }

    /// Records an outcome that concerns only this message.
    pub(super) fn record(&self, key: String, outcome: &Outcome) {
        let mut keys = self.keys();
        if !is_denied_key(outcome) {
            keys.remove(&key);
            return;
        }
        if keys.len() >= KEYS_MAX {
            keys.clear();
        }
        keys.insert(key, (outcome.clone(), Instant::now() + PROBE_INTERVAL));
    }

    fn keys(&self) -> MutexGuard<'_, HashMap<String, (Outcome, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
