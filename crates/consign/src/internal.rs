//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use std::sync::Arc;

pub use crate::consumer::unordered::warn_if_unordered;
pub use crate::group::leaders::{LedOutbox, share_leaderships};
pub use crate::group::{RelayGroup, shard_subject};
use crate::metrics::Registry;
pub use crate::problems::stalls::Stalls;
use crate::service::assembly::RelaySpec;

/// Makes the relay share the limits of `group`.
pub fn join_group(relay: &mut RelaySpec, group: &Arc<RelayGroup>) {
    relay.group = Arc::clone(group);
}

/// Says that the relay's outbox is not in the database in which its problems are reported.
pub const fn mark_as_shard(relay: &mut RelaySpec) {
    relay.is_shard = true;
}

/// Removes every series that has this label.
pub fn remove_series(registry: &Registry, label: &str, value: &str) {
    registry.remove(label, value);
}
pub use crate::retention::markers::purge_markers;
