//! Decides whether a failed HTTP call was caused by its event or by the provider (`docs/internals/decisions/0014`).
//!
//! The status code does not say: a firewall answers 403 to one payload, and a revoked key gets 403 for all. So a failure
//! is compared with what happened to other events. A *strike* is a repeated failure of an event while the provider was
//! shown to work, and several strikes prove that the event is the cause.
//!
//! For example, A fails, B succeeds, and A fails again: that is A's first strike. The relay asks
//! [`CallEvidence::provider_works_for_others`] before a call, and `judge.rs` uses that answer to set
//! [`FailedCall::strike`] if the call fails.

use std::time::Duration;

use crate::event::EventId;
use crate::failure::{FailureHistory, FailureVerdict};
use crate::time::Monotonic;

use crate::safeguard::Safeguard;

/// Strikes that prove an event to be the cause. A first failure is none, and an outage adds at most one, so a healthy
/// event would have to be tried during four outages in a row, and never between them.
const STRIKES_TO_PROVE: u32 = 3;
/// Maximum number of failed events tracked per failure domain. Further events get no strikes until there is space.
const FAILED_MAX: usize = 10_000;
/// How long [`CallEvidence::recovery`] is kept. Failed events of this age are evicted once there are [`FAILED_MAX`].
const MEMORY: Duration = Duration::from_hours(1);

/// The recent results of this relay's calls in one *failure domain*: the events of an HTTP destination that are
/// expected to fail together (`domain.rs`).
#[derive(Debug)]
pub(super) struct CallEvidence {
    failed: FailureHistory<EventId, LastFailedCall>,
    /// When the latest successful call started. Its answer may arrive after an outage has begun, so the end proves less.
    success_started: Option<Monotonic>,
    /// When the latest failed first attempt of any event started. An outage may have begun then, so earlier
    /// successes no longer show that the provider works.
    failed_first_attempt_started: Option<Monotonic>,
    /// The highest strike count after which an event recently succeeded, and when that happened.
    recovery: Option<(u32, Monotonic)>,
    /// The provider has sent `Retry-After` for a single event while it accepted others. That header then need not
    /// pause all calls.
    delays_single_events: bool,
    /// An event was retried after an in-doubt call, so such calls do not dead-letter events at this provider.
    retries_in_doubt_calls: bool,
}

/// An event whose last attempt failed.
#[derive(Debug)]
pub(super) struct LastFailedCall {
    /// When the attempt ended.
    pub(super) at: Monotonic,
    pub(super) strikes: u32,
    pub(super) error: String,
    in_doubt: bool,
    attempt: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FailedCall<'a> {
    pub(super) event: &'a EventId,
    pub(super) attempt: u32,
    pub(super) error: &'a str,
    pub(super) started: Monotonic,
    /// The failure is a strike against the event.
    pub(super) strike: bool,
    /// The call may have had its effect.
    pub(super) in_doubt: bool,
    /// The answer had a `Retry-After`.
    pub(super) asks_to_wait: bool,
}

impl Default for CallEvidence {
    fn default() -> Self {
        Self {
            failed: FailureHistory::new(FAILED_MAX, MEMORY),
            success_started: None,
            failed_first_attempt_started: None,
            recovery: None,
            delays_single_events: false,
            retries_in_doubt_calls: false,
        }
    }
}

impl CallEvidence {
    /// Returns the event's last failure, unless a lower attempt count shows that an operator has requeued it.
    pub(super) fn last_failure(&self, event: &EventId, attempt: u32) -> Option<&LastFailedCall> {
        self.failed.get(event).filter(|failed| failed.attempt <= attempt)
    }

    /// Returns true if a failure now would be a strike: another event has succeeded since this one failed,
    /// and no event has failed its first attempt since that success.
    pub(super) fn provider_works_for_others(&self, event: &EventId, attempt: u32) -> bool {
        self.last_failure(event, attempt).is_some_and(|failed| {
            self.success_started >= Some(failed.at).max(self.failed_first_attempt_started)
                || Safeguard::StrikeNeedsSuccess.is_disabled_by_test()
        })
    }

    /// Records a failure, and returns `Poison` once the event has enough strikes. The destination's circuits decide
    /// whether the failure is systemic.
    pub(super) fn record_failure(&mut self, now: Monotonic, call: FailedCall<'_>) -> FailureVerdict {
        let before = self.failed.remove(call.event).filter(|failed| failed.attempt <= call.attempt);
        if before.is_none() && call.attempt <= 1 && !Safeguard::FreshSuccess.is_disabled_by_test() {
            self.failed_first_attempt_started = self.failed_first_attempt_started.max(Some(call.started));
        }
        let strikes = before.as_ref().map_or(0, |failed| failed.strikes).saturating_add(call.strike.into());
        let failed = LastFailedCall {
            at: now,
            strikes,
            error: call.error.into(),
            in_doubt: call.in_doubt,
            attempt: call.attempt,
        };
        self.failed.record(now, call.event.clone(), failed);
        self.retries_in_doubt_calls |= call.in_doubt && before.is_some_and(|failed| failed.in_doubt);
        let recovered = self.recovered_after(now);
        self.delays_single_events |= call.strike && call.asks_to_wait && recovered.is_none();
        // A *recovery* is an event that failed and later succeeded. It shows that this provider also fails
        // for healthy events, as under a rate limit or while it flaps. The proof must then be much longer
        // than any run of bad luck that was seen: after a recovery from n strikes, it takes 3 * (n + 2).
        let recovered = recovered.filter(|_| !Safeguard::Flapping.is_disabled_by_test());
        let needed = STRIKES_TO_PROVE.saturating_mul(recovered.map_or(1, |most| most.saturating_add(2)));
        let is_proven =
            strikes >= needed || (strikes > 0 && Safeguard::RepeatedStrikes.is_disabled_by_test());
        if is_proven { FailureVerdict::Poison } else { FailureVerdict::Undecided }
    }

    pub(super) fn record_success(&mut self, now: Monotonic, event: &EventId, started: Monotonic) {
        self.success_started = self.success_started.max(Some(started));
        if let Some(LastFailedCall { strikes, .. }) = self.failed.remove(event) {
            self.delays_single_events = false;
            if self.recovered_after(now) <= Some(strikes) {
                self.recovery = Some((strikes, now));
            }
        }
    }

    pub(super) fn forget_event(&mut self, event: &EventId) {
        self.failed.remove(event);
    }

    pub(super) fn delays_single_events(&self) -> bool {
        self.delays_single_events && !Safeguard::SingleRetryAfter.is_disabled_by_test()
    }

    pub(super) fn retries_in_doubt_calls(&self) -> bool {
        self.retries_in_doubt_calls || Safeguard::HarmlessSearch.is_disabled_by_test()
    }

    pub(super) fn has_success_since(&self, moment: Monotonic) -> bool {
        self.success_started >= Some(moment)
    }

    /// Returns the highest strike count after which an event recently succeeded.
    pub(super) fn recovered_after(&self, now: Monotonic) -> Option<u32> {
        self.recovery.filter(|(_, at)| now.since(*at) < MEMORY).map(|(strikes, _)| strikes)
    }
}
