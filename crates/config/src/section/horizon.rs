//! The deduplication horizon: the longest time between an event's first delivery and a duplicate.
//!
//! Purging a deduplication record earlier would let a late duplicate be applied again. Expiring a filter
//! entry earlier only makes the filter less effective.

use std::fmt;
use std::time::Duration;

use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;

use super::store::InboxConfig;
use super::transaction::TransactionConfig;
use crate::checker::Checker;
use crate::consumer::ConsumerConfig;
use crate::outbox::OutboxConfig;

/// The cap on a consumer's exponential backoff.
const CONSUMER_PAUSE_MAX: Duration = Duration::from_mins(1);

const DAY: u64 = 86_400;

/// The longest time between an event's first delivery and a duplicate, broken down by cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon {
    /// How long the relay may keep publishing an event: all attempts, each with the longest lease and delay.
    /// If a transactional message can be resent for longer, that duration counts instead.
    pub publishing: Duration,
    /// How long a consumer may keep retrying a delivery, including the wait for a missing version.
    pub consuming: Duration,
    /// How far back operators may replay events.
    pub replay: Duration,
}

impl Horizon {
    /// Computes the horizon. `others` are the retry policies of destinations and routes; the longest counts.
    ///
    /// Database and broker outages use up no attempts, so `replay_horizon_days` must exceed the longest
    /// outage.
    pub fn of<'a>(
        relay: &'a RelaySettings,
        others: impl IntoIterator<Item = &'a RetryPolicy>,
        transaction: Option<&TransactionConfig>,
        inbox: &InboxConfig,
        consumers: &[ConsumerConfig],
    ) -> Self {
        // The longest time for which one retry policy can keep publishing an event.
        let publishing = |retry: &RetryPolicy| {
            let attempt = retry.cap.max(relay.sweep_delay).saturating_add(relay.lease);
            let attempts = attempt.saturating_mul(retry.attempts_max);
            attempts.max(retry.min_age_before_dead.saturating_add(attempt))
        };
        let longest_publishing =
            others.into_iter().map(publishing).fold(publishing(&relay.retry), Duration::max);
        let longest_publishing =
            transaction.map(TransactionConfig::publishing).unwrap_or_default().max(longest_publishing);

        let consuming = consumers.iter().map(|consumer| {
            let pause = consumer.retry_delay.max(CONSUMER_PAUSE_MAX);
            let tries = pause.saturating_mul(consumer.attempts_max);
            // During a rollout, a process with an older config may not handle this consumer's types yet. It then
            // parks their messages for up to `inbox.unhandled_seconds`.
            let unhandled =
                if consumer.events.is_empty() { Duration::ZERO } else { inbox.unhandled_patience };
            tries.saturating_add(consumer.gap_wait.unwrap_or_default()).saturating_add(unhandled)
        });

        Self {
            publishing: longest_publishing,
            consuming: consuming.max().unwrap_or_default(),
            replay: inbox.replay_horizon,
        }
    }

    pub fn total(self) -> Duration {
        self.publishing.saturating_add(self.consuming).saturating_add(self.replay)
    }
}

impl fmt::Display for Horizon {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} s ({} s of publish retries, {} s of consumer retries and {} s of replay)",
            self.total().as_secs(),
            self.publishing.as_secs(),
            self.consuming.as_secs(),
            self.replay.as_secs()
        )
    }
}

/// Rejects a retention that would purge sent events within the replay horizon.
pub fn check_sent_retention(checker: &mut Checker<'_>, outboxes: &[OutboxConfig], inbox: &InboxConfig) {
    let days = |duration: Duration| duration.as_secs() / DAY;
    for (index, outbox) in outboxes.iter().enumerate() {
        if let Some(retention) = outbox.retention.filter(|retention| *retention < inbox.replay_horizon) {
            checker.reject(
                &format!("{}.retention_days", checker.outbox_key(index)),
                format!(
                    "{} is less than inbox.replay_horizon_days ({}), and purged events cannot be replayed: \
                     raise retention_days to at least {}, or lower replay_horizon_days",
                    days(retention),
                    days(inbox.replay_horizon),
                    days(inbox.replay_horizon)
                ),
            );
        }
    }
}

/// Rejects a retention that would purge deduplication records while duplicates can still arrive.
pub fn check_retention(checker: &mut Checker<'_>, inbox: &InboxConfig, horizon: Horizon) {
    let Some(retention) = inbox.retention.filter(|retention| *retention < horizon.total()) else { return };
    checker.reject(
        "inbox.retention_days",
        format!(
            "{} keeps deduplication records for only {} s, but duplicates can arrive for {horizon}: raise \
             retention_days to at least {}, or lower replay_horizon_days",
            retention.as_secs() / DAY,
            retention.as_secs(),
            horizon.total().as_secs().div_ceil(DAY)
        ),
    );
}
