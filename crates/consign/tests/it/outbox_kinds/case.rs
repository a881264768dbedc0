//! An outbox of one kind, with its relays and its destinations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign::clock::ProcessClock;
use consign::partitions;
use consign::relay::{DeadHead, RelayRuntime, RelaySettings, Totals};
use consign::reload::Reload;
use consign::service::assembly::{RelayMode, RelayOptions};
use consign::shutdown::{ShutdownTrigger, shutdown};
use consign::wakeup::Wakeup;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::{ColumnValue, Database, SourceTable, WhenSent};
use consign_testkit::waiting::{PATIENCE, QUICKLY, poll};
use futures_util::future::join;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::broker::Broker;
use super::kind::{Kind, Mode, Sequence};
use super::site::Site;
use crate::world::LONG;

/// The limits are small, so that a few dozen rows are a backlog of several batches.
pub const BATCH_ROWS: u32 = 8;
pub const WINDOW: usize = 4;
pub const PAYLOAD_BYTES_MAX: usize = 50_000;
pub const PAST: &str = "'2020-01-01 00:00:00'";
pub const FUTURE: &str = "'2037-01-01 00:00:00'";

pub struct Case {
    pub kind: Kind,
    pub site: Arc<Site>,
    /// The table into which the application inserts.
    pub table: String,
    /// consign's own outbox table: `table`, or the retry table of a source table.
    pub outbox_table: String,
    pub options: RelayOptions,
    pub broker: Arc<Broker>,
    /// If set, the destination of the keys that start with `x`.
    pub second_broker: Option<Arc<Broker>>,
}

/// A running relay. Dropping it stops the relay at once, as a crash does.
pub struct Relay {
    table: String,
    trigger: ShutdownTrigger,
    publishing: JoinHandle<Totals>,
    renewing: JoinHandle<()>,
}

impl Relay {
    pub fn request_shutdown(&self) {
        self.trigger.request();
    }

    pub async fn drain(mut self) -> Totals {
        self.request_shutdown();
        let stopped = timeout(PATIENCE, join(&mut self.publishing, &mut self.renewing)).await;
        let (totals, renewal) = stopped.unwrap_or_else(|_| panic!("{}: the relay does not stop", self.table));
        renewal.expect("the lease renewal panicked");
        totals.expect("the relay panicked")
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.publishing.abort();
        self.renewing.abort();
    }
}

/// Returns the ids of `versions` events of each key, in the order in which concurrent writers would insert them.
pub fn events(keys: &str, versions: std::ops::RangeInclusive<u32>) -> Vec<String> {
    versions.flat_map(|version| keys.split(' ').map(move |key| format!("{key}-{version}"))).collect()
}

/// Splits a list of ids at its spaces.
pub fn ids(list: &str) -> Vec<String> {
    list.split_whitespace().map(Into::into).collect()
}

pub fn key_and_version(id: &str) -> (&str, u32) {
    let (key, version) = id.split_once('-').unwrap();
    (key, version.parse().unwrap())
}

fn sorted(mut ids: Vec<String>) -> Vec<String> {
    ids.sort();
    ids
}

fn source_table(kind: Kind, table: &str) -> SourceTable {
    let name = |name| Identifier::column(name).unwrap();
    let table = Identifier::table(table).unwrap();
    let mut source = if kind.deletes_rows() {
        SourceTable::minimal(table, Vec::new(), WhenSent::Delete)
    } else {
        let sent = WhenSent::Set(vec![(name("sent_at"), ColumnValue::Now)]);
        let mut source = SourceTable::minimal(table, vec![(name("sent_at"), vec![ColumnValue::Null])], sent);
        source.available_at = Some(name("available_at"));
        source
    };
    for column in ["event_id", "aggregate_id", "event_type"] {
        assert!(source.set_column(column, name(column)));
    }
    source.sequence = kind.sequence.map(|sequence| match sequence {
        Sequence::Serial => name("serial_number"),
        Sequence::Version => name("aggregate_version"),
    });
    source
}

fn relay_options(kind: Kind, table: &str) -> RelayOptions {
    let mut settings = if kind.is_ordered_mode() {
        RelaySettings::ordered(DeadHead::Block)
    } else {
        RelaySettings::default()
    };
    settings.batch_rows = BATCH_ROWS;
    settings.held_rows = 2 * BATCH_ROWS as usize;
    settings.window = WINDOW;
    // No lease or deadline ends unless a behaviour ends it.
    settings.lease = 2 * LONG;
    settings.publish.deadline = LONG;
    settings.drain = LONG;
    settings.poll_max = Duration::from_millis(200);
    settings.sweep_every = Duration::from_secs(1);
    settings.sweep_delay = Duration::ZERO;
    settings.retry.base = Duration::from_millis(100);
    settings.retry.cap = Duration::from_secs(1);
    let source = kind.is_source_table().then(|| source_table(kind, table));
    let mode = RelayMode::select(settings.order, kind.mode == Mode::Exclusive, source.as_ref());
    let mut options = RelayOptions::new(table, "relay", mode, settings);
    options.partitions = 2;
    options.partition_lease = LONG;
    options.payload_bytes_max = Some(PAYLOAD_BYTES_MAX as u64);
    options
}

impl Case {
    /// Creates the tables, and adopts a source table while it is empty.
    pub async fn new(site: Arc<Site>, kind: Kind) -> Self {
        let table = kind.name();
        let outbox_table = if kind.is_source_table() { format!("{table}_retry") } else { table.clone() };
        if kind.is_source_table() {
            site.run(&format!(
                "CREATE TABLE {table} (serial_number {}, event_id VARCHAR(20) NOT NULL UNIQUE,
                    aggregate_id VARCHAR(20) NOT NULL, aggregate_version BIGINT NOT NULL, event_type VARCHAR(20) NOT NULL,
                    payload TEXT, available_at TIMESTAMP NULL, sent_at TIMESTAMP NULL)",
                site.serial_column()
            ))
            .await;
        }
        let options = relay_options(kind, &table);
        let case =
            Self { kind, site, table, outbox_table, options, broker: Broker::new(), second_broker: None };
        let database = &case.site.database;
        // A table of another mode has no order index.
        let lacks_index = kind.lacks_order_index();
        let creator = relay_options(
            if lacks_index { Kind { mode: Mode::Competing, ..kind } } else { kind },
            &case.table,
        );
        creator.schema(database.clone(), case.mapping(), false).apply().await.unwrap();
        if kind.deletes_rows() {
            case.options.open_outbox(database.clone(), case.mapping()).check_schema().await.unwrap();
        }
        case
    }

    fn mapping(&self) -> OutboxMapping {
        OutboxMapping::new(Identifier::table(&self.outbox_table).unwrap())
    }

    pub async fn start_relay(&self) -> Relay {
        self.start_relay_on(self.site.database.clone(), "relay").await
    }

    pub async fn start_relay_on(&self, database: Database, name: &str) -> Relay {
        let mut options = self.options.clone();
        options.relay_name = name.into();
        let store = Arc::new(options.open_outbox(database, self.mapping()).check_schema().await.unwrap());
        let second = self.second_broker.as_ref().map(|broker| ("second", "Exported", broker));
        let mut destinations = BTreeMap::new();
        let mut rules = Vec::new();
        for (name, event_type, broker) in second.into_iter().chain([("main", "*", &self.broker)]) {
            let destination = DestinationName::new(name);
            destinations.insert(destination.clone(), Arc::clone(broker));
            let key = Template::parse("{event_type}").unwrap();
            rules.push(Rule { event_type: event_type.into(), destination, key, retry: None });
        }
        let (trigger, requested) = shutdown();
        let renewing = partitions::keep(
            self.table.clone(),
            Arc::clone(&store),
            destinations.values().cloned().collect(),
            options.partition_lease,
            requested.clone(),
        );
        let runtime = RelayRuntime {
            name: self.table.clone(),
            store,
            routes: RouteTable::new(rules, destinations.keys().cloned().collect()),
            destinations,
            settings: options.settings,
            clock: ProcessClock::start(),
            wakeup: Wakeup::default(),
            reload: Reload::default(),
        };
        Relay {
            table: self.table.clone(),
            trigger,
            renewing: tokio::spawn(renewing),
            publishing: tokio::spawn(runtime.run(requested)),
        }
    }

    /// Returns the INSERT of these events. A payload is a JSON string.
    pub fn insertion(&self, ids: &[String], payload: impl Fn(&str) -> String) -> String {
        let row = |id: &String| {
            let (key, version) = key_and_version(id);
            let event_type = if key.starts_with('x') { "Exported" } else { "Paid" };
            format!("('{id}', '{key}', {version}, '{event_type}', '\"{}\"')", payload(id))
        };
        format!(
            "INSERT INTO {} (event_id, aggregate_id, aggregate_version, event_type, payload) VALUES {}",
            self.table,
            ids.iter().map(row).collect::<Vec<_>>().join(", ")
        )
    }

    /// Commits these events, with the payload `"original"`.
    pub async fn insert(&self, ids: &[String]) {
        self.site.run(&self.insertion(ids, |_| "original".into())).await;
    }

    /// Changes the application's row. `change` is the part of the statement after `SET`.
    pub async fn update(&self, id: &str, change: &str) {
        let update = format!("UPDATE {} SET {change} WHERE event_id = '{id}'", self.table);
        assert_eq!(self.site.attempt(&update).await, Ok(1), "{update}");
    }

    /// Returns a query for the ids of the events that are not recorded as sent. It includes dead letters.
    pub fn pending_query(&self) -> String {
        let Self { table, outbox_table, .. } = self;
        let unsent = format!("SELECT event_id FROM {outbox_table} WHERE status <> 'SENT'");
        if self.kind.deletes_rows() {
            format!("SELECT event_id FROM {table} UNION ALL {unsent}")
        } else if self.kind.is_source_table() {
            format!("SELECT event_id FROM {table} WHERE sent_at IS NULL")
        } else {
            unsent
        }
    }

    pub async fn pending(&self) -> Vec<String> {
        let mut pending = sorted(self.site.lines(&self.pending_query()).await);
        pending.dedup();
        pending
    }

    /// Waits for a condition. The failure message has the state of the outbox and its destination.
    pub async fn until(&self, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        if poll(PATIENCE, 20 * QUICKLY, async || condition().await.then_some(())).await.is_none() {
            let rows = format!(
                "SELECT event_id, status, last_error FROM {} WHERE status <> 'SENT'",
                self.outbox_table
            );
            panic!(
                "{}: timed out waiting until {what}\n pending: {:?}\n arrived: {:?}\n in flight: {:?}\n outbox: {:?}",
                self.table,
                self.pending().await,
                self.broker.stored_ids(),
                self.broker.in_flight_ids(),
                self.site.rows(&rows).await,
            );
        }
    }

    /// Waits until exactly these events are pending.
    pub async fn until_pending(&self, ids: &[String]) {
        let ids = sorted(ids.to_vec());
        self.until(&format!("only {ids:?} are pending"), async || self.pending().await == ids).await;
    }

    pub async fn until_arrived(&self, ids: &[String]) {
        let have_arrived = async || {
            let stored = self.broker.stored_ids();
            ids.iter().all(|id| stored.contains(id))
        };
        self.until(&format!("{ids:?} have arrived"), have_arrived).await;
    }

    pub async fn until_in_flight(&self, broker: &Broker, count: usize) {
        self.until("publishes are in flight", async || broker.in_flight_ids().len() >= count).await;
    }

    /// Returns the messages of all destinations by id, with their duplicates.
    pub fn arrivals(&self) -> Vec<String> {
        self.second_broker.iter().chain([&self.broker]).flat_map(|broker| broker.stored_ids()).collect()
    }

    /// Returns each id at the place where it first arrived.
    pub fn first_arrivals(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        self.arrivals().into_iter().filter(|id| seen.insert(id.clone())).collect()
    }

    #[track_caller]
    pub fn assert_arrived_once(&self, ids: &[String]) {
        assert_eq!(sorted(self.arrivals()), sorted(ids.to_vec()), "{}", self.table);
    }

    #[track_caller]
    pub fn assert_arrived_at_least_once(&self, ids: &[String]) {
        assert_eq!(sorted(self.first_arrivals()), sorted(ids.to_vec()), "{}", self.table);
    }

    /// Asserts each key's order of first arrival, if this kind keeps it.
    #[track_caller]
    pub fn assert_order(&self) {
        self.assert_order_except(&[]);
    }

    /// Like [`Self::assert_order`], without the events that may have arrived `early`.
    #[track_caller]
    pub fn assert_order_except(&self, early: &[String]) {
        if !self.kind.keeps_order() {
            return;
        }
        let arrivals = self.first_arrivals();
        let mut latest = BTreeMap::new();
        for id in arrivals.iter().filter(|id| !early.contains(id)) {
            let (key, version) = key_and_version(id);
            let before = latest.insert(key, version).unwrap_or(0);
            assert!(before < version, "{}: {key}-{before} overtook {id}: {arrivals:?}", self.table);
        }
    }

    /// Starts to record the rows that are written to the retry table of a source table.
    pub async fn record_retry_rows(&self) {
        if self.kind.is_source_table() {
            let log = format!("{}_log", self.outbox_table);
            self.site.run(&format!("CREATE TABLE {log} (event_id VARCHAR(20))")).await;
            let action = format!("INSERT INTO {log} VALUES (NEW.event_id)");
            self.site.add_trigger(&self.outbox_table, "INSERT", "TRUE", &action).await;
        }
    }

    /// Asserts that no other events than the `allowed` ones were written to the retry table since
    /// [`Self::record_retry_rows`]. A table without a sequence is exempt, because it has no order in which rows could wait.
    pub async fn assert_retry_rows_only_for(&self, allowed: &[String]) {
        if self.kind.is_source_table() && self.kind.keeps_order() {
            let mut written =
                self.site.lines(&format!("SELECT event_id FROM {}_log", self.outbox_table)).await;
            written.retain(|id| !allowed.contains(id));
            assert!(written.is_empty(), "{}: {written:?} were written to the retry table", self.table);
        }
    }
}
