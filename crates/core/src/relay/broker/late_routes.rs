//! Decides how long a leader's unroutable rows *keep their place*: they stay pending without using up attempts, and
//! their aggregates' later rows with the same route key wait behind them (`stall.rs`).
//!
//! A topic or binding is often created a little after its first events. Those events should wait, as in any outage.
//! But it may never be created, and the leader reads all waiting rows again for each retry. So a route key
//! counts as *late*, and is *awaited*, only for a while. After that, its failures count as attempts, and later
//! events overtake the rows.
//!
//! ```text
//! no incident ─ unroutable event ─► awaited ─ `awaited_until` passes ─► no longer awaited
//! ```
//!
//! An [`Incident`] ends when its first event is confirmed. If another event of the key is confirmed, the key is not
//! awaited until its next failure. That failure continues the incident, unless [`PATIENCE`] has passed since the
//! previous one.

use std::time::Duration;

use crate::event::EventId;
use crate::failure::FailureHistory;
use crate::relay::destination::InFlight;
use crate::retry::{RetryPolicy, UnroutablePolicy};
use crate::route::Route;
use crate::source::LISTED_MAX;
use crate::time::Monotonic;

use super::stall::PATIENCE;

/// How long a route key is awaited while its destination confirms nothing. If it confirms other events, the
/// remaining wait is cut to [`PATIENCE`], one minute.
const WAIT_MAX: Duration = Duration::from_mins(5);

/// The time from a route key's first unroutable event until that event is confirmed.
#[derive(Debug)]
struct Incident {
    first_event: EventId,
    began: Monotonic,
    awaited_until: Monotonic,
    last_failure: Monotonic,
    /// Whether the key's latest outcome is a success. A broker can also route by headers, and fail for single events.
    has_recovered: bool,
}

/// The route keys of one destination that have had an unroutable event.
#[derive(Debug)]
pub(super) struct LateRoutes {
    incidents: FailureHistory<String, Incident>,
    /// When the latest confirmed publish to the destination started.
    last_success: Monotonic,
}

impl Default for LateRoutes {
    fn default() -> Self {
        Self { incidents: FailureHistory::new(LISTED_MAX, WAIT_MAX), last_success: Monotonic::default() }
    }
}

/// Returns how long rows may wait, without postponing the dead letters that the policy asks for.
pub(super) fn longest_wait(policy: &RetryPolicy) -> Duration {
    match policy.unroutable {
        UnroutablePolicy::Dead => Duration::ZERO,
        UnroutablePolicy::Retry => {
            WAIT_MAX.min(policy.min_age_before_dead).min(policy.max_age.unwrap_or(WAIT_MAX))
        }
    }
}

impl LateRoutes {
    /// Records an unroutable event. Returns whether its key is awaited, which lasts at most `wait_max` from now.
    pub(super) fn record_failure(&mut self, now: Monotonic, publish: &InFlight, wait_max: Duration) -> bool {
        let key = &publish.route.key;
        let is_over =
            |incident: &Incident| incident.has_recovered && now.since(incident.last_failure) >= PATIENCE;
        let mut incident = match self.incidents.remove(key).filter(|incident| !is_over(incident)) {
            Some(incident) => Incident { last_failure: now, has_recovered: false, ..incident },
            // An earlier attempt was counted, so later events may have overtaken this one. Waiting would keep no
            // order.
            None if publish.pending.attempt > 1 => return false,
            None => Incident {
                first_event: publish.pending.event.id.clone(),
                began: now,
                awaited_until: now.plus(wait_max),
                last_failure: now,
                has_recovered: false,
            },
        };
        // Wait less if the destination confirms other events, because reading the waiting rows again delays those.
        let wait_max = if self.last_success > incident.began { wait_max.min(PATIENCE) } else { wait_max };
        incident.awaited_until = incident.awaited_until.min(now.plus(wait_max));
        self.incidents.record(now, key.clone(), incident);
        self.awaited_for(now, &publish.route).is_some()
    }

    /// Records a confirmed event. Returns whether its key was awaited.
    pub(super) fn record_success(&mut self, now: Monotonic, publish: &InFlight) -> bool {
        self.last_success = self.last_success.max(publish.started);
        let key = &publish.route.key;
        let was_awaited = self.awaited_for(now, &publish.route).is_some();
        if let Some(incident) = self.incidents.remove(key)
            && incident.first_event != publish.pending.event.id
        {
            self.incidents.record(now, key.clone(), Incident { has_recovered: true, ..incident });
        }
        was_awaited
    }

    /// Returns how long the route's key has been awaited, if it still is.
    pub(super) fn awaited_for(&self, now: Monotonic, route: &Route) -> Option<Duration> {
        let incident = self.incidents.get(&route.key)?;
        (!incident.has_recovered && now < incident.awaited_until).then(|| now.since(incident.began))
    }
}
