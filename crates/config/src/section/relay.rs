//! `[relay]`: the relay's mode, limits and timeouts.

use std::time::Duration;

use consign::service::assembly::{ModeChoice, ModeOrigin};
use consign::wakeup::Address;
use consign_core::lease::PublishLimits;
use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::RetryPolicy;

use super::mode::Mode;
use crate::broker::{Destinations, RawBroker};
use crate::checker::Checker;
use crate::raw::{Raw, RawRelay, milliseconds};
use crate::{Database, OutboxConfig, StoreConfig};

/// The upper bound for the relay's durations, in seconds.
const DAY: u64 = 86_400;
/// The upper bound for the polling interval, in milliseconds.
const POLL_MAX: u64 = 30_000;

#[derive(Clone, Debug)]
pub struct RelayConfig {
    /// The name used in database records, messages and metrics.
    pub name: String,
    /// The engine's settings, the retry policy included.
    pub settings: RelaySettings,
    /// Whether one leader publishes while the other relays stand by.
    pub exclusive: bool,
    /// Whether the config states the mode.
    pub mode_origin: ModeOrigin,
    /// Number of partitions across which ordered relays distribute aggregates. With 0, any relay takes any aggregate.
    pub partitions: u16,
    /// How long a relay keeps its partitions without renewing the lease.
    pub partition_lease: Duration,
    /// The address on which producers signal a commit. With `None`, the relay relies on polling.
    pub wakeup: Option<Address>,
    /// The PostgreSQL channel on which producers notify the relay.
    pub listen_channel: Option<String>,
    /// Whether the config sets `held_bytes`. Otherwise all outboxes of a process also share a limit.
    pub sets_held_bytes: bool,
    /// Whether the config sets `poll_max_milliseconds`. Otherwise many outboxes are polled together.
    pub sets_poll_max: bool,
}

pub fn read_relay(checker: &mut Checker<'_>, raw: RawRelay, mode: Mode, retry: RetryPolicy) -> RelayConfig {
    checker.name("relay.name", &raw.name);
    let order = read_order(checker, &raw, mode);
    let defaults = match order {
        Order::Pipelined => RelaySettings::default(),
        Order::PerAggregate { dead } => RelaySettings::ordered(dead),
    };
    let sweep_every = raw.sweep_seconds.unwrap_or(defaults.sweep_every.as_secs());
    let sweep_delay = raw.sweep_delay_seconds.unwrap_or(defaults.sweep_delay.as_secs());
    let held_rows = raw.held_rows.unwrap_or(defaults.held_rows as u64);
    // Each default yields to the other key, so that a config need not set both.
    let [busy_poll, idle_poll] = [defaults.poll_min, defaults.poll_max].map(milliseconds);
    let poll_min = raw
        .poll_min_milliseconds
        .unwrap_or(raw.poll_max_milliseconds.unwrap_or(idle_poll).clamp(1, busy_poll));
    let poll_max = raw.poll_max_milliseconds.unwrap_or(poll_min.clamp(idle_poll, POLL_MAX));

    let settings = RelaySettings {
        batch_rows: checker.within("relay.batch_rows", raw.batch_rows, 1..=10_000),
        batch_bytes: checker.within("relay.batch_bytes", raw.batch_bytes, 1..=1 << 30),
        window: checker.within("relay.window", raw.window, 1..=100_000),
        window_bytes: checker.within("relay.window_bytes", raw.window_bytes, 1..=1 << 30),
        held_rows: checker.within("relay.held_rows", held_rows, 1..=1_000_000),
        held_bytes: checker.within("relay.held_bytes", raw.held_bytes, 1..=1 << 32),
        lease: checker.seconds("relay.lease_seconds", raw.lease_seconds, 1..=DAY),
        publish: PublishLimits {
            deadline: checker.seconds(
                "relay.publish_deadline_seconds",
                raw.publish_deadline_seconds,
                1..=DAY,
            ),
            margin: checker.seconds("relay.margin_seconds", raw.margin_seconds, 1..=DAY),
        },
        poll_min: checker.milliseconds("relay.poll_min_milliseconds", poll_min, 1..=POLL_MAX),
        poll_max: checker.milliseconds("relay.poll_max_milliseconds", poll_max, 1..=POLL_MAX),
        settle_linger: checker.milliseconds(
            "relay.settle_linger_milliseconds",
            raw.settle_linger_milliseconds,
            0..=1000,
        ),
        sweep_every: checker.seconds("relay.sweep_seconds", sweep_every, 1..=DAY),
        sweep_rows: checker.within("relay.sweep_rows", raw.sweep_rows, 1..=10_000),
        sweep_delay: checker.seconds("relay.sweep_delay_seconds", sweep_delay, 0..=DAY),
        drain: checker.seconds("relay.drain_seconds", raw.drain_seconds, 1..=DAY),
        retry,
        order,
    };
    check_consistency(checker, &settings);

    let partitions = checker.within("relay.partitions", raw.partitions, 1..=1024);
    let partition_lease =
        checker.seconds("relay.partition_lease_seconds", raw.partition_lease_seconds, 3..=3600);
    let wakeup = read_wakeup(checker, raw.wakeup.as_deref());
    RelayConfig {
        name: raw.name,
        exclusive: mode.choice == ModeChoice::Exclusive,
        mode_origin: mode.origin,
        settings,
        partitions,
        partition_lease,
        wakeup,
        listen_channel: raw.listen_channel,
        sets_held_bytes: checker.has("relay.held_bytes"),
        sets_poll_max: raw.poll_max_milliseconds.is_some(),
    }
}

/// Raises the default of `relay.window` if a destination needs more publishes in flight to fill its batches.
pub fn fit_window(checker: &Checker<'_>, raw: &mut Raw) {
    const BATCHING_WINDOW: u64 = 4000;
    let mut brokers = raw.destination.values().filter_map(|destination| destination.broker.as_ref());
    if brokers.any(RawBroker::publishes_large_batches) && !checker.has("relay.window") {
        raw.relay.window = BATCHING_WINDOW;
    }
}

fn read_wakeup(checker: &mut Checker<'_>, text: Option<&str>) -> Option<Address> {
    let address = match text?.parse() {
        Ok(Address::Unix(path)) => Address::unix(checker.path(&path.to_string_lossy())),
        other => other,
    };
    checker.valid("relay.wakeup", address)
}

/// Requires a direct connection to PostgreSQL for every outbox.
pub fn check_listen_channel(
    checker: &mut Checker<'_>,
    raw: &RawRelay,
    store: Option<&StoreConfig>,
    outboxes: &[OutboxConfig],
) {
    const KEY: &str = "relay.listen_channel";
    let (Some(channel), Some(store)) = (&raw.listen_channel, store) else { return };
    let mut databases = outboxes.iter().map(|outbox| outbox.database.as_ref().unwrap_or(&store.database));
    if store.database.postgres_url().is_none() {
        checker.reject(KEY, "applies only to PostgreSQL: remove it, or use wakeup");
    } else if databases.any(Database::is_pooled) {
        checker.reject(KEY, "LISTEN does not work through a pooler: remove this key, or connect the relay directly to the server");
    } else if !(1..=63).contains(&channel.len()) {
        checker.reject(KEY, "must be a name of 1 to 63 bytes, such as \"consign\"");
    }
}

/// Validates `on_dead`.
fn read_order(checker: &mut Checker<'_>, raw: &RawRelay, mode: Mode) -> Order {
    let heads = [("block", DeadHead::Block), ("skip", DeadHead::Skip)];
    let dead = checker.choice("relay.on_dead", &raw.on_dead, &heads).unwrap_or_default();
    let dead = if checker.has("relay.on_dead") { dead } else { mode.origin.dead_head() };
    match mode.choice {
        ModeChoice::Ordered => Order::PerAggregate { dead },
        ModeChoice::Competing | ModeChoice::Exclusive => Order::Pipelined,
    }
}

/// Adapts the relay to its destinations, and checks that its lease suits them.
pub fn fit_to_destinations(checker: &mut Checker<'_>, relay: &mut RelayConfig, destinations: &Destinations) {
    let has_only_calls = !destinations.is_empty() && destinations.values().all(|it| it.provider().is_some());
    // A call takes much longer than a claim, so any relay with a free slot should get it.
    if has_only_calls && !checker.has("relay.partitions") || relay.mode_origin == ModeOrigin::DefaultForCalls
    {
        relay.partitions = 0;
    }

    let settings = &relay.settings;
    let PublishLimits { deadline, margin } = settings.publish;
    // The lease of an HTTP call is renewed, so it only has to last until the call starts.
    let deadline = if has_only_calls { deadline.min(margin) } else { deadline };
    let lease = settings.lease.as_secs();
    let needed = deadline.as_secs() + margin.as_secs();
    if needed > lease {
        checker.reject(
            "relay.lease_seconds",
            format!(
                "a lease of {lease} s is too short for a publish deadline of {} s plus a margin of {} s: \
                 raise lease_seconds to at least {needed}, or lower publish_deadline_seconds or \
                 margin_seconds",
                deadline.as_secs(),
                margin.as_secs()
            ),
        );
    }
}

fn check_consistency(checker: &mut Checker<'_>, settings: &RelaySettings) {
    if settings.poll_min > settings.poll_max {
        let low = settings.poll_min.as_millis();
        let high = settings.poll_max.as_millis();
        checker.reject(
            "relay.poll_min_milliseconds",
            format!("{low} exceeds poll_max_milliseconds ({high}): lower this value or raise the maximum"),
        );
    }

    for (key, bytes) in [("batch_bytes", settings.batch_bytes), ("window_bytes", settings.window_bytes)] {
        if bytes > settings.held_bytes {
            checker.reject(
                &format!("relay.{key}"),
                format!(
                    "{bytes} exceeds held_bytes ({}): lower this value or raise held_bytes",
                    settings.held_bytes
                ),
            );
        }
    }
}
