//! The configuration of a run on a source table, which is derived from the seed.

use std::fmt;
use std::time::Duration;

use consign_core::lease::PublishLimits;
use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::source::{Sequence, Table};

use crate::draw::Seeded;
use crate::options::millis;

use super::application::Change;

/// Enough rows for the batches of the default settings to grow twice.
const LARGE_BACKLOG: usize = 4_500;

#[derive(Debug)]
pub(crate) struct Setup {
    pub(super) table: Table,
    /// Whether a read can leave out event types.
    pub(super) has_type_column: bool,
    pub(super) settings: RelaySettings,
    pub(super) leader_lease: Duration,
    pub(super) relays: usize,
    pub(super) destinations: usize,
    pub(super) aggregates: usize,
    /// The number of rows that exist when the first relay starts.
    pub(super) backlog: usize,
    pub(super) transactions: usize,
    /// The time within which the transactions begin.
    pub(super) writes_end: Duration,
    pub(super) faults_end: Duration,
    /// The longest usual time in milliseconds that a message or its confirm travels.
    pub(super) broker_latency: u64,
    /// What the application does with its rows.
    pub(super) changes: Vec<Change>,
}

impl Setup {
    pub(crate) fn draw(seed: u64) -> Self {
        const OF_SOURCE_TABLES: u64 = 0x736f_7572_6365;
        let mut draw = Seeded::new(seed ^ OF_SOURCE_TABLES);
        let is_large = draw.chance(2);
        // Only a long run can show a stall that yields, or one that must not.
        let is_long = !is_large && draw.chance(8);

        let order = match draw.below(6) {
            0 => Order::PerAggregate { dead: DeadHead::Block },
            1 => Order::PerAggregate { dead: DeadHead::Skip },
            _ => Order::Pipelined,
        };
        let sequence = match draw.below(5) {
            0 if order == Order::Pipelined => Sequence::Absent,
            0..3 => Sequence::Serial,
            _ => Sequence::PerAggregate,
        };

        let keeps_rows = draw.chance(60);
        let table = Table {
            sequence,
            keeps_rows,
            has_unique_id: true,
            has_schedule: draw.chance(35),
            takes_receipts: !keeps_rows && draw.chance(70),
            ..Table::default()
        };

        let faults_end = millis(if is_long { 100_000 } else { 1_000 + draw.below(5_000) });
        let is_possible = |change: &Change| match change {
            Change::Postpone => table.has_schedule,
            Change::Cancel | Change::Reset => keeps_rows,
            Change::Edit | Change::Delete | Change::Reuse => true,
        };

        Self {
            table: Table { has_failed_marker: keeps_rows && draw.chance(50), ..table },
            has_type_column: draw.chance(80),
            settings: if is_large { default_settings(order) } else { small_settings(&mut draw, order) },
            leader_lease: millis(if is_long { 10_000 } else { draw.pick(&[1_000, 1_000, 3_000]) }),
            relays: 1 + draw.index(2),
            destinations: 1 + draw.index(2),
            aggregates: if is_large { 200 } else { 1 + draw.index(5) },
            backlog: if is_large { LARGE_BACKLOG } else { draw.pick(&[0, 0, 5, 15]) },
            transactions: 3 + draw.index(10),
            writes_end: if !is_long && draw.chance(40) { millis(400) } else { faults_end },
            faults_end,
            broker_latency: if is_large { 2 } else { draw.pick(&[2, 10, 40]) },
            changes: Change::ALL.into_iter().filter(is_possible).filter(|_| draw.chance(40)).collect(),
        }
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.settings.order != Order::Pipelined
    }

    pub(super) fn is_large(&self) -> bool {
        self.backlog == LARGE_BACKLOG
    }

    pub(super) fn blocks_behind_dead(&self) -> bool {
        self.settings.order == Order::PerAggregate { dead: DeadHead::Block }
    }
}

fn default_settings(order: Order) -> RelaySettings {
    let defaults = match order {
        Order::Pipelined => RelaySettings::default(),
        Order::PerAggregate { dead } => RelaySettings::ordered(dead),
    };
    RelaySettings {
        // Idle polls test nothing, and would take most of a run's steps.
        poll_max: Duration::from_secs(1),
        sweep_delay: Duration::from_secs(1),
        retry: RetryPolicy {
            base: millis(200),
            cap: Duration::from_secs(2),
            attempts_max: 3,
            min_age_before_dead: Duration::from_secs(1),
            ..RetryPolicy::default()
        },
        ..defaults
    }
}

fn small_settings(draw: &mut Seeded, order: Order) -> RelaySettings {
    let (lease, deadline, margin) = draw.pick(&[(2_000, 1_000, 300), (6_000, 2_000, 1_000)]);
    let batch_rows = 1 + draw.below_u32(6);
    RelaySettings {
        batch_rows,
        batch_bytes: 600 + draw.index(2_000) * batch_rows as usize,
        window: 1 + draw.index(4),
        window_bytes: 400 + draw.index(2_000) * batch_rows as usize,
        held_rows: draw.index(16),
        lease: millis(lease),
        publish: PublishLimits { deadline: millis(deadline), margin: millis(margin) },
        poll_min: millis(40),
        drain: Duration::from_secs(2),
        ..default_settings(order)
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { table, settings, .. } = self;
        let sent_rows = match (table.keeps_rows, table.has_failed_marker, table.takes_receipts) {
            (true, true, _) => "marks sent and failed rows",
            (true, false, _) => "marks sent rows",
            (false, _, true) => "takes receipts",
            (false, _, false) => "deletes sent rows",
        };
        writeln!(
            formatter,
            "source table: {sent_rows}, sequence: {:?}, backlog: {}, changes: {:?}",
            table.sequence, self.backlog, self.changes
        )?;
        write!(
            formatter,
            "relays: {}, destinations: {}, order: {:?}, lease: {:?}, window: {}, batch: {}",
            self.relays,
            self.destinations,
            settings.order,
            settings.lease,
            settings.window,
            settings.batch_rows
        )
    }
}
