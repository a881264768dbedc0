//! A circuit breaker for each RocketMQ *master*, the node of a broker that takes writes. The dispatcher needs it if
//! there are several masters, because the relay's own circuit breaker would stop all of them.
//!
//! ```text
//! sending ─ a request ends in doubt ─► paused ─ a request is confirmed ─► sending
//! ```
//!
//! The events for a paused master are refused without being sent, except for one *probe* at a time.
//!
//! A request ends in doubt in two ways, and both are costly to repeat. If the master stores messages without the
//! required durability, as when its replica is down, each retry stores a duplicate. If the master does not respond,
//! its events use up the relay's limit on publishes in flight. A refusal by the master is quick and stores nothing,
//! so it starts no pause.

use std::collections::HashMap;
use std::time::Duration;

use consign_core::outcome::Outcome;
use tokio::time::Instant;

use super::outcome::{MasterHealth, postponed};

/// The wait for the next probe equals the time for which the master has been paused, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(4);

struct MasterPause {
    refusal: Outcome,
    since: Instant,
    probe_at: Instant,
}

/// By broker name.
#[derive(Default)]
pub(super) struct MasterPauses(HashMap<String, MasterPause>);

impl MasterPauses {
    /// Records the end of a request.
    pub fn record(&mut self, broker: &str, health: MasterHealth) {
        let now = Instant::now();
        match health {
            MasterHealth::Confirms => {
                if self.0.remove(broker).is_some() {
                    tracing::info!(broker, "the RocketMQ master confirms messages again");
                }
            }
            MasterHealth::LeavesInDoubt(reason) => {
                self.0.entry(broker.to_owned()).or_insert_with(|| {
                    tracing::warn!(broker, reason, "pausing a RocketMQ master until it confirms a probe");
                    MasterPause { refusal: postponed(&reason), since: now, probe_at: now }
                });
            }
            MasterHealth::Undecided => {}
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
