//! The limits, intervals and ordering mode of the relay engine, with their defaults.

use std::time::Duration;

use crate::lease::PublishLimits;
use crate::retry::RetryPolicy;

use super::path::sizing::{AUTOMATIC_BATCH_ROWS, AUTOMATIC_HELD_ROWS, Sizes};

/// Shorter intervals gain little latency under a steady load, and cost the database much more.
const DEFAULT_POLL_MIN: Duration = Duration::from_millis(25);
const DEFAULT_POLL_MAX: Duration = Duration::from_millis(90);
/// The interval between the polls of a relay that the database wakes. They find what plain SQL has changed.
const SLEEP_MAX: Duration = Duration::from_secs(3);

/// The settings of one relay. Each has a key in the config file.
#[derive(Clone, Debug)]
pub struct RelaySettings {
    /// Maximum rows per claim. With the default, a relay starts with 500 rows, and takes more in a backlog that
    /// drains quickly. Any other value is used from the start.
    pub batch_rows: u32,
    /// Maximum payload bytes per claim. A larger row is claimed alone.
    pub batch_bytes: usize,
    /// Maximum in-flight publishes per destination.
    pub window: usize,
    /// Maximum in-flight payload bytes per destination. A larger event is published alone.
    pub window_bytes: usize,
    /// Maximum rows held in memory, and so the most duplicates that a crash can cause. With the default, a relay
    /// starts with 1,000 rows, and holds more as its batches grow. If `batch_rows` is not the default, two batches
    /// always fit, so that claiming overlaps with publishing.
    pub held_rows: usize,
    /// Maximum payload bytes held in memory.
    pub held_bytes: usize,
    /// The length of a lease.
    pub lease: Duration,
    /// The publish timeout, and the lease time reserved for recording the result.
    pub publish: PublishLimits,
    /// Poll interval after a claim that found less than a full batch.
    pub poll_min: Duration,
    /// Maximum poll interval while the outbox is idle. A longer `poll_min` overrides it, unless that
    /// has its default value.
    pub poll_max: Duration,
    /// Minimum interval between writes of successful results, unless a delivery depends on them.
    pub settle_linger: Duration,
    /// Interval between sweeps for expired leases.
    pub sweep_every: Duration,
    /// Maximum rows per sweep.
    pub sweep_rows: u32,
    /// How long a swept row waits before it may be claimed again.
    pub sweep_delay: Duration,
    /// How long a shutdown waits for in-flight publishes.
    pub drain: Duration,
    /// When and how failed publishes are retried.
    pub retry: RetryPolicy,
    /// The ordering mode.
    pub order: Order,
}

/// The order in which events are published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// No event waits for the confirmation of an earlier one. Competing relays then keep no order, and a leader that of its reads.
    #[default]
    Pipelined,
    /// Each event is published only after the previous event of its aggregate has been delivered. The store must
    /// claim in this order too.
    PerAggregate {
        /// How a DEAD event affects the later events of its aggregate.
        dead: DeadHead,
    },
}

/// How a DEAD event affects the later events of its aggregate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeadHead {
    /// Later events wait until an operator requeues or discards the DEAD event.
    #[default]
    Block,
    /// Later events are published without the DEAD event.
    Skip,
}

impl Default for RelaySettings {
    fn default() -> Self {
        Self {
            batch_rows: AUTOMATIC_BATCH_ROWS,
            batch_bytes: 4 << 20,
            window: 256,
            window_bytes: 8 << 20,
            held_rows: AUTOMATIC_HELD_ROWS,
            held_bytes: 16 << 20,
            lease: Duration::from_secs(30),
            publish: PublishLimits { deadline: Duration::from_secs(15), margin: Duration::from_secs(5) },
            poll_min: DEFAULT_POLL_MIN,
            poll_max: DEFAULT_POLL_MAX,
            settle_linger: Duration::from_millis(250),
            sweep_every: Duration::from_secs(2),
            sweep_rows: 500,
            sweep_delay: Duration::from_secs(10),
            drain: Duration::from_secs(20),
            retry: RetryPolicy::default(),
            order: Order::default(),
        }
    }
}

impl RelaySettings {
    /// Returns the maximum number of rows that the relay holds.
    pub fn held_max(&self) -> usize {
        Sizes::largest(self).held_rows
    }

    /// Returns the maximum number of rows that the relay holds while its batches have not grown.
    pub fn held_at_first(&self) -> usize {
        Sizes::smallest(self).held_rows
    }

    pub(crate) fn bounded_poll(&self, interval: Duration) -> Duration {
        interval.min(self.poll_max).max(self.shortest_poll())
    }

    /// Returns how long a relay sleeps if it is woken for every row that becomes due within `quiet_for`.
    pub(crate) fn bounded_sleep(&self, quiet_for: Duration) -> Duration {
        let longest = if self.poll_max == DEFAULT_POLL_MAX { SLEEP_MAX } else { self.poll_max };
        quiet_for.min(longest).max(self.shortest_poll())
    }

    /// Returns `poll_min`, except that its default yields to a shorter `poll_max`.
    pub(crate) fn shortest_poll(&self) -> Duration {
        if self.poll_min == DEFAULT_POLL_MIN { self.poll_min.min(self.poll_max) } else { self.poll_min }
    }

    /// Returns the defaults for ordered mode. Swept rows are due at once, because later events wait for them,
    /// and more rows are held, because many of them are waiting.
    pub fn ordered(dead: DeadHead) -> Self {
        Self {
            held_rows: 2000,
            sweep_every: Duration::from_secs(1),
            sweep_delay: Duration::ZERO,
            order: Order::PerAggregate { dead },
            ..Self::default()
        }
    }
}
