//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.
//!
//! The functions give the crates `dashboard` and `config` access to private members of public types.

pub use crate::consumer::unordered::warn_if_unordered;
pub use crate::group::leaders::{LedOutbox, share_leaderships};
pub use crate::group::{RelayGroup, shard_subject};
use crate::metrics::Registry;
use crate::metrics::consumed::MeasuredConsumer;
pub use crate::problems::stalls::Stalls;
pub use crate::retention::markers::purge_markers;
pub use crate::retention::reported::ReportedPurge;
#[cfg(any(feature = "embedded", feature = "kafka", feature = "rabbitmq", feature = "rocketmq"))]
pub use crate::service::assembly::relay::{join_group, mark_as_shard};

/// Removes every metric series with this label value, as when a reload removes an outbox.
pub fn remove_series(registry: &Registry, label: &str, value: &str) {
    registry.remove(label, value);
}

/// Returns whether a consumer is stalled by more than the retries of a single parked message. Health checks use it.
pub fn is_unable_to_work(consumer: &MeasuredConsumer) -> bool {
    consumer.is_unable_to_work()
}

/// What a consumer has done in this process.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerActivity {
    /// Whether a batch is running.
    pub is_busy: bool,
    /// The number of deliveries, with any result.
    pub deliveries: u64,
    /// The number of dead letters.
    pub dead: u64,
}

impl ConsumerActivity {
    /// Reads the current values.
    pub fn of(consumer: &MeasuredConsumer) -> Self {
        consumer.activity()
    }
}

/// Makes this HTTP destination dead-letter the events that are older than `cutoff`, instead of pushing them.
///
/// The handler's markers from before that time may have been purged, so it could apply such an event twice.
#[cfg(feature = "http")]
pub fn hold_old_pushes(
    pushes: &mut crate::effects::Effects,
    cutoff: consign_store::outbox::effect::push_cutoff::PushCutoff,
) {
    pushes.cutoff = Some(cutoff.into());
}
