//! Pauses a master that leaves messages in doubt, and then probes it with one event at a time.
//!
//! Each request to a master without its slave stores duplicates, and the events for a silent master fill the relay's
//! window. The relay's circuit breaker would stop the other masters too. A refusal is quick and stores nothing, so it
//! needs no pause.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::outcome::Outcome;
use tokio::time::Instant;

use super::outcome::{Health, postponed};

/// Within these bounds, a pause is as long as the master has failed so far.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(4);

struct Pause {
    refusal: Outcome,
    since: Instant,
    probe_at: Instant,
}

/// By broker name.
#[derive(Default)]
pub(super) struct Pauses(HashMap<String, Pause>);

impl Pauses {
    /// Records the end of a request.
    pub fn record(&mut self, broker: &str, health: Health) {
        let now = Instant::now();
        match health {
            Health::Confirms => {
                if self.0.remove(broker).is_some() {
                    tracing::info!(broker, "the RocketMQ master confirms messages again");
                }
            }
            Health::LeavesInDoubt(reason) => {
                self.0.entry(broker.to_owned()).or_insert_with(|| {
                    tracing::warn!(broker, reason, "pausing a RocketMQ master until it confirms a probe");
                    Pause { refusal: postponed(&reason), since: now, probe_at: now }
                });
            }
            Health::Undecided => {}
        }
        if let Some(pause) = self.0.get_mut(broker) {
            pause.probe_at = now + (now - pause.since).clamp(PAUSE_MIN, PAUSE_MAX);
        }
    }

    /// Returns the outcome for the events of a paused master.
    pub fn refusal(&self, broker: &str) -> Option<Outcome> {
        self.0.get(broker).map(|pause| pause.refusal.clone())
    }

    /// Admits an event with this deadline if the master is not paused, or if a probe is due.
    pub fn admit(&mut self, broker: &str, deadline: Instant) -> Result<(), Outcome> {
        let Some(pause) = self.0.get_mut(broker) else { return Ok(()) };
        if Instant::now() < pause.probe_at {
            return Err(pause.refusal.clone());
        }
        // This event is the probe. Admit no other until a request to the master ends, or the probe's deadline
        // passes.
        pause.probe_at = deadline;
        Ok(())
    }
}
