//! The configuration that is derived from a seed. Each seed enables a random subset of the faults (swarm
//! testing), which reaches more rare situations than enabling all faults together.

use std::fmt;
use std::time::Duration;

use consign_core::lease::PublishLimits;
use consign_core::relay::{DeadHead, Order, RelaySettings};
use consign_core::retry::{RetryPolicy, UnroutablePolicy};

use crate::draw::Seeded;
use crate::guard::StoreGuard;
use crate::inbox::options::ConsumerOptions;

macro_rules! faults {
    ($($fault:ident $name:literal $meaning:literal,)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Fault {
            $(#[doc = $meaning] $fault,)+
        }

        impl Fault {
            pub const ALL: &[Self] = &[$(Self::$fault,)+];

            /// Returns the id of the fault, for example `deadlocks`.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$fault => $name,)+ }
            }

            /// Returns a sentence that describes the fault.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$fault => $meaning,)+ }
            }
        }

        const FAULTS: usize = [$($name,)+].len();
    };
}

faults! {
    Deadlocks "deadlocks" "A relay's transaction is rolled back as a deadlock victim.",
    LockWaits "lock-waits" "A relay's transaction is rolled back after a lock wait timeout.",
    StoreFailures "store-failures" "A relay's transaction fails because the database is unavailable or read-only.",
    LostCommits "lost-commits" "The reply to a COMMIT is lost, whether or not the COMMIT was applied.",
    SlowStore "slow-store" "A request to the store, or its reply, is delayed by seconds.",
    LockedRows "locked-rows" "Another session keeps rows locked for a while.",
    ClockJumps "clock-jumps" "The database's clock jumps, forwards or backwards.",
    Rollbacks "rollbacks" "A producer's transaction rolls back after it inserted its event.",
    Crashes "crashes" "A relay process is killed at any moment.",
    CrashPoints "crash-points" "A relay process is killed between two steps of its work.",
    Pauses "pauses" "A relay process is suspended, as by SIGSTOP.",
    Drains "drains" "A relay is shut down gracefully and replaced.",
    Reconfigurations "reconfigurations" "The settings of a running relay change.",
    Wakeups "wakeups" "A relay is woken up although there is no new work.",
    Refusals "refusals" "The broker nacks a valid message.",
    LostConfirms "lost-confirms" "A confirm is lost, whether or not the message arrived.",
    SlowConfirms "slow-confirms" "A confirm arrives shortly before the deadline.",
    Poison "poison" "Some messages cause the broker to close their channel.",
    LostConnections "lost-connections" "A relay's connection breaks after the broker accepted some of its messages.",
    Outages "outages" "A destination is unavailable to all relays for a while.",
    BlockedBroker "blocked-broker" "A destination blocks its publishers and does not answer for a while.",
    TopologyChanges "topology-changes" "A destination has no queue bound for a while.",
    OddRows "odd-rows" "Some events are invalid, unroutable, malformed or have no route.",
    Operators "operators" "Operators requeue, discard and replay events.",
    Purges "purges" "Sent events are deleted while the relays run.",
    HotAggregate "hot-aggregate" "Most events belong to one aggregate.",
    DeadRelays "dead-relays" "Some relays, but never all, stay down after the faults stop.",
    SlowInbox "slow-inbox" "A request to the consumers' database, or its reply, is delayed by seconds.",
    LostSessions "lost-sessions" "A consumer's database connection breaks during a statement.",
    InboxDeadlocks "inbox-deadlocks" "A consumer's transaction is rolled back as a deadlock victim.",
    InboxLockWaits "inbox-lock-waits" "A consumer's statement fails with an early lock wait timeout.",
    LostInboxCommits "lost-inbox-commits" "The reply to a consumer's COMMIT is lost. The COMMIT is applied now, later or never.",
    RolledBackCommits "rolled-back-commits" "The server answers a consumer's COMMIT with a rollback.",
    ReadOnlyInbox "read-only-inbox" "The consumers' database is read-only for a while.",
    SlowDisconnects "slow-farewells" "The server is slow to detect that a transaction's client has disconnected.",
    ForeignLocks "foreign-locks" "Another session keeps accounts locked for a while.",
    ConsumerCrashes "consumer-crashes" "A consumer process is killed at any moment.",
    ConsumerStalls "consumer-stalls" "A consumer process is suspended, as by SIGSTOP.",
    ConsumerDrains "consumer-drains" "A consumer is shut down gracefully and replaced.",
    LostChannels "lost-channels" "A consumer's channel is replaced, and its unacknowledged messages are redelivered.",
    LostAcks "lost-acks" "An acknowledgement is lost because its channel closes.",
    Reordering "reordering" "Messages arrive in any order and are requeued at any position.",
    Duplicates "duplicates" "Identical duplicates of a message arrive.",
    Conflicts "conflicts" "The same business key arrives with different content.",
    Rewraps "rewraps" "The same fact arrives under another event id.",
    OddMessages "odd-messages" "Some messages are undecodable or always fail in the handler.",
    LateAccounts "late-accounts" "A message fails until the account that it needs is opened.",
    LyingFilter "lying-filter" "The duplicate filter gives random answers.",
    DeadLetterFailures "dead-letter-failures" "The broker does not accept a dead letter, or its confirm is lost.",
    GoneDestinations "gone-destinations" "One of two destinations stays down permanently.",
    RefusedStatuses "refused-statuses" "The store rejects the status SENT or DEAD for some events until the table is fixed.",
    BrokenHandlers "broken-handlers" "A column is missing for a while, so every delivery fails.",
    MisleadingErrors "misleading-errors" "The statement for some messages always fails with the code of an outage, a schema error or a deadlock.",
    FullTables "full-tables" "Every handler statement fails for a while with an outage error code, although the connection works.",
    MarkerPurges "marker-purges" "An operator purges markers, and old events arrive again.",
    OldRelays "old-relays" "Relays of a release without exclusive mode run alongside a leader.",
    FailingPayloads "failing-payloads" "An HTTP provider always fails for some events: an error status, a hang or a reset.",
    Declines "declines" "An HTTP provider declines an event with 400, 402 or 422.",
    ProviderOutages "provider-outages" "An HTTP provider fails for all events, up to three times in a row.",
    EarlySweeps "early-sweeps" "In ordered mode, the database clock jumps ahead by one lease just before a sweep, so running relays lose their rows.",
    RefusedMoves "refused-moves" "The retry table refuses a row of the append-only table.",
    IgnoredDeletes "ignored-deletes" "A DELETE leaves a sent row in the append-only table, without an error.",
    SlowTraffic "slow-traffic" "Messages arrive seconds apart, too slowly to open a circuit, and a missing column lasts until the faults stop.",
    FifoGroups "fifo-groups" "The queue delivers one message of each stream at a time, and a failed message stays in it.",
}

/// The set of enabled faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Faults([bool; FAULTS]);

impl Faults {
    pub const NONE: Self = Self([false; FAULTS]);

    fn draw(seed: u64, draw: &mut Seeded) -> Self {
        /// These faults have their own generators, so that adding one does not change a seed's other faults.
        const OF_ENDINGS: u64 = 0x656e_6469_6e67;
        const OF_TABLES: u64 = 0x7461_626c_6573;
        const OF_HANDLERS: u64 = 0x6861_6e64_6c65;
        const OF_ERRORS: u64 = 0x6572_726f_7273;
        const OF_RELEASES: u64 = 0x7265_6c65_6173;
        const OF_SWEEPS: u64 = 0x7377_6565_7073;
        const OF_MOVES: u64 = 0x6d6f_7665;
        const OF_DELETES: u64 = 0x6465_6c65_7465;
        const OF_PROVIDERS: u64 = 0x7072_6f76_6964;
        const OF_QUEUES: u64 = 0x7175_6575_6573;

        if draw.chance(3) {
            return Self::NONE;
        }

        let percent = 8 + draw.below(45);
        let mut faults = Self::NONE;
        for enabled in &mut faults.0[..Fault::GoneDestinations as usize] {
            *enabled = draw.chance(percent);
        }

        faults.0[Fault::GoneDestinations as usize] = Seeded::new(seed ^ OF_ENDINGS).chance(30);
        faults.0[Fault::RefusedStatuses as usize] = Seeded::new(seed ^ OF_TABLES).chance(5);
        faults.0[Fault::BrokenHandlers as usize] = Seeded::new(seed ^ OF_HANDLERS).chance(15);
        let mut apart = Seeded::new(seed ^ OF_ERRORS);
        for fault in [Fault::MisleadingErrors, Fault::FullTables, Fault::MarkerPurges] {
            faults.0[fault as usize] = apart.chance(12);
        }
        faults.0[Fault::OldRelays as usize] = Seeded::new(seed ^ OF_RELEASES).chance(10);

        let mut of_providers = Seeded::new(seed ^ OF_PROVIDERS);
        if of_providers.chance(5) {
            for fault in [Fault::FailingPayloads, Fault::Declines, Fault::ProviderOutages] {
                faults.0[fault as usize] = of_providers.chance(50);
            }
        }

        faults.0[Fault::EarlySweeps as usize] = Seeded::new(seed ^ OF_SWEEPS).chance(20);
        faults.0[Fault::RefusedMoves as usize] = Seeded::new(seed ^ OF_MOVES).chance(30);
        faults.0[Fault::IgnoredDeletes as usize] = Seeded::new(seed ^ OF_DELETES).chance(20);

        let mut of_queues = Seeded::new(seed ^ OF_QUEUES);
        if of_queues.chance(12) {
            for fault in [Fault::SlowTraffic, Fault::FifoGroups] {
                faults.0[fault as usize] = of_queues.chance(65);
            }
        }
        faults
    }

    /// Returns true if the fault is enabled.
    pub const fn may(&self, fault: Fault) -> bool {
        self.0[fault as usize]
    }

    #[must_use]
    pub fn without(mut self, fault: Fault) -> Self {
        self.0[fault as usize] = false;
        self
    }

    /// Returns the enabled faults.
    pub fn kinds(&self) -> impl Iterator<Item = Fault> {
        Fault::ALL.iter().copied().filter(|fault| self.may(*fault))
    }
}

impl fmt::Debug for Faults {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.kinds()).finish()
    }
}

/// The number of injections of each kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Injections([u64; FAULTS]);

impl Default for Injections {
    fn default() -> Self {
        Self([0; FAULTS])
    }
}

impl Injections {
    pub const fn count(&mut self, fault: Fault) {
        self.0[fault as usize] += 1;
    }

    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Self) {
        for (sum, count) in self.0.iter_mut().zip(other.0) {
            *sum += count;
        }
    }

    pub fn by_kind(&self) -> impl Iterator<Item = (Fault, u64)> {
        Fault::ALL.iter().copied().zip(self.0)
    }
}

/// The configuration of one run.
#[derive(Clone, Debug)]
pub struct Options {
    pub seed: u64,
    /// Number of relay processes.
    pub relays: usize,
    /// Number of events that producers insert.
    pub rows: usize,
    /// Number of destinations, at most two.
    pub destinations: usize,
    /// Number of aggregates.
    pub aggregates: usize,
    /// Time from the start of the run until the faults stop.
    pub faults_end: Duration,
    pub faults: Faults,
    pub settings: RelaySettings,
    /// Set if the relays run in exclusive mode.
    pub owners: Option<ExclusiveOptions>,
    /// The store guard that mutation testing has disabled.
    pub missing: Option<StoreGuard>,
    /// Set if the run includes consumers.
    pub consumers: Option<ConsumerOptions>,
}

impl Options {
    pub fn is_append_only(&self) -> bool {
        self.owners.is_some_and(|owners| owners.append_only)
    }

    /// Returns whether the scenario of source tables takes the place of the main simulation.
    pub(crate) fn has_source_table(&self) -> bool {
        self.is_append_only() && self.relays > 0
    }

    /// Returns whether ordered mode is the default, in which an event waits only for the confirmation of the one before it. The
    /// simulated table has one order for all destinations, and consumers expect that of a stated mode.
    pub(crate) fn has_default_order(&self) -> bool {
        const OF_DEFAULTS: u64 = 0x64_6566_6175;
        self.settings.order != Order::Pipelined
            && self.destinations == 1
            && self.consumers.is_none()
            && Seeded::new(self.seed ^ OF_DEFAULTS).chance(60)
    }

    /// Derives the configuration from a seed.
    pub fn draw(seed: u64) -> Self {
        let mut draw = Seeded::new(seed);
        let faults = Faults::draw(seed, &mut draw);

        // Most runs are small, so that many seeds can run per minute.
        let (rows, aggregates) = match draw.below(200) {
            0 => (60 + draw.index(140), 1 + draw.index(50)),
            1..8 => (12 + draw.index(40), 1 + draw.index(12)),
            _ => (1 + draw.index(12), 1 + draw.index(4)),
        };
        let relays = if draw.chance(8) { 3 + draw.index(3) } else { 1 + draw.index(2) };
        let stage = Stage::draw(seed);
        let (relays, rows) = if stage == Stage::Consumers { (0, 0) } else { (relays, rows) };

        let destinations = 1 + draw.index(2);
        let faults_end = millis(1_000 + draw.below(8_000));
        let settings = settings(&mut draw, rows > 12);
        Self {
            seed,
            relays,
            rows,
            destinations,
            aggregates,
            faults_end,
            faults,
            owners: ExclusiveOptions::draw(seed).filter(|_| settings.order == Order::Pipelined),
            settings,
            missing: None,
            consumers: (stage != Stage::Relays).then(|| ConsumerOptions::draw(seed)),
        }
    }
}

/// The configuration of exclusive mode.
#[derive(Clone, Copy, Debug)]
pub struct ExclusiveOptions {
    /// The length of the leader's lease on the outbox.
    pub lease: Duration,
    /// Whether some relays run in competing mode, as they do while the mode is being changed.
    pub mixed: bool,
    /// Whether the relays publish a source table, append-only or not. That run draws its own configuration.
    pub append_only: bool,
}

impl ExclusiveOptions {
    fn draw(seed: u64) -> Option<Self> {
        const OF_OWNERS: u64 = 0x6f77_6e65_7273;
        let mut draw = Seeded::new(seed ^ OF_OWNERS);
        let lease = millis(draw.pick(&[1_000, 1_000, 3_000, 10_000]));
        let mixed = draw.chance(20);
        draw.chance(40).then_some(Self { lease, mixed, append_only: draw.chance(33) })
    }
}

/// The part of the system that a seed simulates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// From the outbox to the broker.
    Relays,
    /// From the queue to the consumer's database.
    Consumers,
    /// From the outbox to the consumer's database.
    Both,
}

impl Stage {
    /// Chooses `Relays` for half of the seeds and each other stage for a quarter.
    fn draw(seed: u64) -> Self {
        const OF_STAGES: u64 = 0x7374_6167_6573;
        match Seeded::new(seed ^ OF_STAGES).below(4) {
            0 => Self::Consumers,
            1 => Self::Both,
            _ => Self::Relays,
        }
    }
}

fn settings(draw: &mut Seeded, large: bool) -> RelaySettings {
    let (lease, deadline, margin) = match draw.below(10) {
        0 => (30_000, 15_000, 5_000),
        1..5 => (2_000, 1_000, 300),
        _ => (6_000, 3_000, 1_000),
    };
    let batch_rows = if large { 4 + draw.below_u32(60) } else { 1 + draw.below_u32(5) };

    RelaySettings {
        batch_rows,
        batch_bytes: 600 + draw.index(4_000) * batch_rows as usize,
        window: 1 + draw.index(if large { 16 } else { 4 }),
        window_bytes: 400 + draw.index(3_000) * batch_rows as usize,
        held_rows: draw.index(if large { 200 } else { 12 }),
        held_bytes: 800 + draw.index(6_000) * batch_rows as usize,
        lease: millis(lease),
        publish: PublishLimits { deadline: millis(deadline), margin: millis(margin) },
        // Most leases here have a fifth of the default length, and so do these intervals.
        poll_min: millis(5),
        settle_linger: millis(50),
        // Idle polls test nothing, and would take most of a run's steps.
        poll_max: Duration::from_secs(1),
        sweep_rows: 1 + draw.below_u32(if large { 60 } else { 6 }),
        sweep_delay: Duration::from_secs(1),
        drain: Duration::from_secs(2 + draw.below(4)),
        retry: RetryPolicy {
            base: millis(200),
            cap: Duration::from_secs(2),
            // Keep this low, so that runs reach the case where a second sweep marks a row DEAD.
            attempts_max: 2 + draw.below_u32(5),
            min_age_before_dead: Duration::from_secs(10),
            jitter: 1.0,
            max_age: None,
            unroutable: if draw.chance(20) { UnroutablePolicy::Dead } else { UnroutablePolicy::Retry },
        },
        order: match draw.below(5) {
            0 => Order::PerAggregate { dead: DeadHead::Block },
            1 => Order::PerAggregate { dead: DeadHead::Skip },
            _ => Order::Pipelined,
        },
        ..RelaySettings::default()
    }
}

pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The parts of a run that the shrinker has removed. Empty in a normal run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// Kinds of faults that are disabled.
    pub faults: Vec<Fault>,
    /// Individual relay-side fault injections to skip, numbered in the order they are drawn.
    pub injections: Vec<u32>,
    /// Events that are not inserted.
    pub rows: Vec<usize>,
    /// Relays that never start.
    pub relays: Vec<usize>,
    /// Individual consumer-side fault injections to skip, numbered separately.
    pub consumer_injections: Vec<u32>,
    /// Consumers that never start.
    pub consumers: Vec<usize>,
    /// Messages from other producers that are not sent.
    pub messages: Vec<usize>,
}
