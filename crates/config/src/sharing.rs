//! The settings that depend on how many outboxes one process relays.

use std::time::Duration;

use consign_core::relay::Order;

use crate::{Config, ConnectionUrl};

/// From this number of outboxes on, they are polled together, and commands and pages show only the worst.
pub const MANY_OUTBOXES: usize = 10;
/// With fewer connections, claims, settles and other work would wait for each other.
const RELAY_CONNECTIONS_MIN: u32 = 3;

/// What the relays of one process share.
pub struct Sharing {
    /// Whether messages get a header with the name of their outbox.
    pub names_outboxes: bool,
    /// The bound on the bytes that all relays hold, if their own limits add up to more.
    pub held_bytes: Option<usize>,
    /// Set if one shared task polls the idle outboxes. Each relay then uses this longer interval as its `poll_max`.
    pub own_poll_max: Option<Duration>,
    /// Whether a relay may keep a connection on which its outbox's trigger wakes it, in ordered mode. With several outboxes, that would be
    /// too many connections, and a `listen_channel` has one already.
    pub may_sleep: bool,
}

impl Sharing {
    pub fn of(config: &Config) -> Self {
        const HELD_BYTES: usize = 64 << 20;
        let outboxes = config.outboxes.len();
        let needs_bound =
            !config.relay.sets_held_bytes && outboxes * config.relay.settings.held_bytes > HELD_BYTES;
        let polls_together = !config.relay.sets_poll_max && outboxes >= MANY_OUTBOXES;
        let is_postgres = config.store.database.server_url().is_some_and(ConnectionUrl::is_postgres);
        let has_spare_connection = config.store.server_connections > RELAY_CONNECTIONS_MIN;
        Self {
            // An `[[outbox]]` with `each` stands for a list of outboxes, even if that list has only one item now.
            names_outboxes: config.has_each || outboxes > 1,
            held_bytes: needs_bound.then_some(HELD_BYTES),
            own_poll_max: polls_together.then_some(Duration::from_secs(30)),
            may_sleep: is_postgres
                && has_spare_connection
                && matches!(&config.outboxes[..], [only] if only.source.is_none())
                && config.relay.settings.order != Order::Pipelined
                && config.relay.listen_channel.is_none(),
        }
    }
}
