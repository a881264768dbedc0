//! The environment of one round: a new database, queues or a topic, proxies, configs, processes and producers.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use consign_testkit::process::{isolated, output};
use consign_testkit::proxy::Proxy;
use consign_testkit::random::{Random, unique_suffix};
use consign_testkit::servers::{address, with_address, with_database};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::collector::{Collector, TRACEPARENT};
use crate::database::{Database, Kind};
use crate::fault::Setup;
use crate::fleet::{Fleet, Mode, Paths};
use crate::kafka::Cluster;
use crate::load::Load;
use crate::round::Plan;
use crate::servers::{Broker, Servers};
use crate::sqs::{self, Tap};
use crate::tenants;

/// The time limit for one database query.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time after a fault ends within which every committed event must be sent and applied.
const RECOVERY_LIMIT: Duration = Duration::from_mins(3);
/// The interval at which a slow recovery prints what it is still waiting for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RELAYS: usize = 2;
const CONSUMERS: usize = 2;

/// The application's tables. `effect.number` deliberately has no unique key, so that a duplicate effect is visible.
pub const TABLES: &str = "
CREATE TABLE purchase_order (number BIGINT PRIMARY KEY, user_id BIGINT NOT NULL, amount BIGINT NOT NULL);
CREATE TABLE ledger (number BIGINT PRIMARY KEY, event_id VARCHAR(64) NOT NULL UNIQUE);
CREATE TABLE acknowledged (number BIGINT PRIMARY KEY);
CREATE TABLE effect (id SERIAL, number BIGINT NOT NULL, user_id BIGINT NOT NULL, amount BIGINT NOT NULL);
CREATE INDEX idx_number ON effect (number);
CREATE TABLE copy (id SERIAL, event_id VARCHAR(64) NOT NULL, body TEXT NOT NULL, marked BOOL NOT NULL DEFAULT FALSE,
    partition_number INT NOT NULL DEFAULT 0, resent BOOL NOT NULL DEFAULT FALSE);
CREATE INDEX idx_event ON copy (event_id);";

/// Returns the SQL for Debezium's table, and for a view that gives each committed event the status and payload
/// that it would have in an ordinary outbox. An event that is pending in neither table counts as SENT.
pub fn source_tables(kind: Kind, mode: Mode) -> String {
    let [uuid, json, object] =
        kind.either(["CHAR(36)", "JSON", "JSON_OBJECT"], ["uuid", "jsonb", "jsonb_build_object"]);
    let (more_columns, index) = if mode == Mode::SourceTable {
        let columns = format!(
            ", seq SERIAL, inserted_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
            traceparent VARCHAR(55) NOT NULL DEFAULT '{TRACEPARENT}'"
        );
        (columns, "CREATE INDEX idx_unsent ON outboxevent (sent_at, seq, id);")
    } else {
        (String::new(), "")
    };
    format!(
        "CREATE TABLE outboxevent (id {uuid} PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL,
            aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload {json}, sent_at TIMESTAMP(6) NULL
            {more_columns});
        {index}
        CREATE VIEW all_events AS
        SELECT ledger.event_id,
            CASE WHEN outboxevent.id IS NULL OR outboxevent.sent_at IS NOT NULL THEN COALESCE(status, 'SENT') ELSE 'NEW' END
                AS status,
            {object}('number', number, 'userId', user_id, 'amount', amount) AS payload
        FROM ledger JOIN purchase_order USING (number) LEFT JOIN outbox_event USING (event_id)
        LEFT JOIN outboxevent ON outboxevent.id = {};",
        kind.either("ledger.event_id", "CAST(ledger.event_id AS uuid)")
    )
}

/// Counts, by outbox status, the events in a range of numbers that are not yet both sent and applied. A count under SENT
/// means that no consumer has applied those events.
const UNFINISHED: &str = "
SELECT CONCAT(COUNT(*), ' ', COALESCE(outbox_event.status, 'missing')) FROM ledger
LEFT JOIN outbox_event USING (event_id)
LEFT JOIN consumed_operation
    ON consumer_name = 'effects' AND consumed_operation.business_key = CONCAT('event:', ledger.number)
WHERE ledger.number >= :first AND ledger.number < :end
    AND (outbox_event.status IS NULL OR outbox_event.status <> 'SENT' OR consumed_operation.business_key IS NULL)
GROUP BY outbox_event.status";

/// The keys of the SQL consumer that follow its queue or group.
pub const CONSUMER: &str = r#"name = "effects"
source = "main"
key = "event:{number}"
fingerprint = ["user_id", "amount"]
bind.number = { pointer = "/number", type = "integer" }
bind.user_id = { pointer = "/userId", type = "integer" }
bind.amount = { pointer = "/amount", type = "integer" }

[[consumer.statement]]
sql = "INSERT INTO effect (number, user_id, amount) VALUES (:number, :user_id, :amount)"
"#;

pub const LEADER: &str = "SELECT relay FROM consign_partition WHERE partition_count = 0";

/// The proxies between the processes and the servers.
pub struct Network {
    pub relays_store: Proxy,
    pub relays_broker: Proxy,
    pub consumers_store: Proxy,
    pub consumers_broker: Proxy,
}

impl Network {
    async fn start(store: SocketAddr, relays: SocketAddr, consumers: SocketAddr) -> Result<Self> {
        Ok(Self {
            relays_store: Proxy::start(store).await?,
            relays_broker: Proxy::start(relays).await?,
            consumers_store: Proxy::start(store).await?,
            consumers_broker: Proxy::start(consumers).await?,
        })
    }
}

/// The servers a round uses.
#[derive(Clone, Debug)]
pub struct Scenery {
    /// The set of servers that hosts the database.
    pub store: Arc<Servers>,
    pub broker: Arc<Servers>,
    /// The broker nodes that relays and consumers connect to, in that order. The audit uses the consumers' node.
    pub nodes: [&'static str; 2],
    /// The mount point of the database's file system, if the round uses a small disk.
    pub disk: Option<PathBuf>,
}

pub struct Stage {
    /// The name of the database, and of the exchange or the topic.
    pub name: String,
    pub database: Database,
    /// Connections to the server outside the round's database.
    pub server: Database,
    pub scenery: Scenery,
    pub mode: Mode,
    pub broker: Broker,
    pub broker_url: String,
    /// On SQS, the task that records the messages for the audit.
    pub tap: Option<Tap>,
    /// For a leader that keeps the order, the server that records the relays' publishes for the audit.
    pub collector: Option<Collector>,
    /// The event id of each replay so far.
    pub replays: Vec<String>,
    /// In exclusive mode, the Unix times at which the torture itself kept rows locked.
    pub locks: Vec<Range<Duration>>,
    /// The Unix times of the faults that make a broker refuse single messages, each until the recovery.
    pub refusals: Vec<Range<Duration>>,
    pub network: Network,
    pub fleet: Fleet,
    pub load: Load,
    pub random: Random,
    /// The number of servers killed so far.
    pub server_kills: u64,
    /// When the queues were declared.
    declared: Instant,
    /// The total number of events in the round.
    events: u64,
    folder: TempDir,
    /// All events below this number are known to be sent and applied.
    pub finished: u64,
}

impl Stage {
    /// Creates the database, the queues and the configs, and starts the processes and producers.
    pub async fn set(scenery: &Scenery, program: &Path, plan: &Plan) -> Result<Self> {
        let kind = plan.database;
        let mode = plan.mode;
        let events = plan.events;
        let mut random = Random::new(plan.seed);
        let name = format!("torture_{}", unique_suffix());
        let store_url = scenery.store.url(kind.server()).await?;
        let [relays, consumers] = scenery.nodes;
        let relays_url = scenery.broker.url(relays).await?;
        let broker_url = scenery.broker.url(consumers).await?;
        let cluster = match plan.broker {
            Broker::Rabbitmq | Broker::Sqs => None,
            Broker::Kafka => Some(Cluster::of(&scenery.broker).await?),
        };
        let server = Database::open(kind, &store_url)?;
        server.create_database(&name).await?;
        let database = Database::open(kind, &with_database(&store_url, &name))?;
        database.run(TABLES).await?;

        let network = Network::start(address(&store_url), address(&relays_url), address(&broker_url)).await?;
        let folder = tempfile::tempdir()?;
        let config = |file: &str, store: &Proxy, broker: &Proxy| {
            let store = with_address(&store_url, store.address());
            let broker = match &cluster {
                None if plan.broker == Broker::Sqs => sqs::sections(&name, mode, broker.address()),
                None => rabbitmq(&name, &with_address(&broker_url, broker.address()), plan),
                Some(cluster) => kafka(&name, &cluster.addresses(), plan.place),
            };
            let path = folder.path().join(file);
            let text = config(&name, &store, &broker, plan);
            std::fs::write(&path, text).map(|()| path)
        };
        let leader_keeps_order = matches!(mode, Mode::Exclusive | Mode::SourceTable);
        let collector = if leader_keeps_order { Some(Collector::start().await?) } else { None };
        let paths = Paths {
            program: program.to_owned(),
            relay_config: config("relay.toml", &network.relays_store, &network.relays_broker)?,
            consumer_config: config("consumer.toml", &network.consumers_store, &network.consumers_broker)?,
            folder: folder.path().into(),
            collector_url: collector.as_ref().map(Collector::url),
        };
        run(program, &["migrate"], &paths.relay_config).await?;
        if mode.has_source_table() {
            database.run(&source_tables(kind, mode)).await?;
        }
        if mode == Mode::AppendOnly {
            // The producers may write before the first relay could adopt the empty table.
            run(program, &["adopt", "--existing-rows", "publish"], &paths.relay_config).await?;
        }
        run(program, &["topology", "apply"], &paths.relay_config).await?;
        let declared = Instant::now();
        let tap = (plan.broker == Broker::Sqs).then(|| Tap::start(address(&broker_url), &name, mode));
        let fleet = Fleet::start(paths, RELAYS, CONSUMERS)?;
        let load = Load::start(database.clone(), mode, &mut random);
        Ok(Self {
            name,
            database,
            server,
            scenery: scenery.clone(),
            mode,
            broker: plan.broker,
            broker_url,
            tap,
            collector,
            replays: Vec::new(),
            locks: Vec::new(),
            refusals: Vec::new(),
            network,
            fleet,
            load,
            random,
            server_kills: 0,
            declared,
            events,
            folder,
            finished: 1,
        })
    }

    /// Waits until every event committed so far is sent and applied.
    pub async fn recovered(&mut self) -> Result<()> {
        let started = Instant::now();
        let end = self.load.next_number();
        let query = self
            .mode
            .query(UNFINISHED)
            .replace(":first", &self.finished.to_string())
            .replace(":end", &end.to_string());
        let mut last_report = started;
        loop {
            self.fleet.tend()?;
            let unfinished = timeout(QUERY_TIMEOUT, self.database.column(&query)).await;
            if unfinished.as_ref().is_ok_and(|rows| rows.as_ref().is_ok_and(Vec::is_empty)) {
                self.finished = end;
                return Ok(());
            }
            if started.elapsed() > RECOVERY_LIMIT {
                bail!("some events were still not sent and applied {RECOVERY_LIMIT:?} after the fault ended");
            }
            if last_report.elapsed() > PROGRESS_INTERVAL {
                last_report = Instant::now();
                eprint!(" [after {} s: {unfinished:?}]", started.elapsed().as_secs());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes one event, and returns the seconds until that event and all earlier ones are sent and applied. Without
    /// the new event, a fault that left no backlog would seem to be over while the relays are still unable to publish.
    pub async fn time_recovery(&mut self) -> Result<f64> {
        let started = Instant::now();
        let recovery = async {
            self.load.write_at_once(1, &mut self.random).await;
            self.recovered().await
        };
        timeout(RECOVERY_LIMIT, recovery).await.with_context(|| {
            format!(
                "some events were not committed, sent and applied {RECOVERY_LIMIT:?} after the fault ended"
            )
        })??;
        Ok(started.elapsed().as_secs_f64())
    }

    /// Waits until the broker has persisted the queue declarations. If RabbitMQ 4.0.5 is killed within a second of
    /// declaring a quorum queue, it loses the queue's member, and the queue never responds again.
    pub async fn declaration_is_durable(&self) {
        const SETTLED: Duration = Duration::from_secs(10);
        sleep(SETTLED.saturating_sub(self.declared.elapsed())).await;
    }

    /// Runs a short command of the program with the relays' config.
    pub async fn run_command(&self, words: &[&str]) -> Result<()> {
        let paths = self.fleet.paths();
        run(&paths.program, words, &paths.relay_config).await
    }

    /// Waits until the relays have exported their spans, if the round records them.
    pub async fn wait_for_spans(&self) {
        if let Some(collector) = &self.collector {
            collector.wait_for_exports().await;
        }
    }

    /// Returns the slot of the current or most recent leader in exclusive mode.
    pub async fn owner(&self) -> Option<usize> {
        let leaders = timeout(QUERY_TIMEOUT, self.database.column(LEADER)).await.ok()?.ok()?;
        self.fleet.slot_of(leaders.first()?)
    }

    /// Returns the number of events of the round that have not been granted to producers yet.
    pub fn spare(&self) -> u64 {
        self.events.saturating_sub(self.load.granted())
    }

    /// Keeps the configs and logs after the run, and returns their folder.
    pub fn keep_folder(self) -> PathBuf {
        self.folder.keep()
    }
}

/// Runs a short command of the program.
pub async fn run(program: &Path, words: &[&str], config: &Path) -> Result<()> {
    let mut command = isolated(program);
    command.args(words).arg("--config").arg(config).envs(sqs::CLIENT_VARIABLES);
    tokio::task::spawn_blocking(move || output(&mut command)).await??;
    Ok(())
}

fn config(name: &str, store: &str, broker: &str, plan: &Plan) -> String {
    let tenants = tenants::section();
    // Small limits make a backlog of a thousand events large enough for receipts.
    let (mode, limits, outbox) = match plan.mode {
        Mode::AppendOnly => (
            "exclusive".into(),
            "batch_rows = 50\nheld_rows = 150",
            "[[outbox]]\n[outbox.append_only]\ntable = \"outboxevent\"",
        ),
        Mode::SourceTable => (
            "exclusive".into(),
            "batch_rows = 50\nheld_rows = 150",
            "[[outbox]]\n[outbox.source]\ntable = \"outboxevent\"\npending.sent_at = \"NULL\"\nsent.sent_at = \"NOW\"\n\
             header_columns.traceparent = \"traceparent\"\n\
             columns = { aggregate_type = \"aggregatetype\", aggregate_id = \"aggregateid\", event_type = \"type\", \
             sequence = \"seq\" }",
        ),
        Mode::Tenants => ("competing".into(), "batch_rows = 50", tenants.as_str()),
        mode => (format!("{mode:?}").to_lowercase(), "batch_rows = 200", ""),
    };
    let verification = crate::verification::SECTION;
    // Exclusive mode must keep the order with the default delay, which `consign init` does not change.
    let sweep_delay = if plan.mode == Mode::Exclusive { "" } else { "sweep_delay_seconds = 0" };
    let slowness = plan.broker.slowness();
    let lease = 2 * slowness;
    let partition_lease = 3 * slowness;
    let store = with_database(store, name);
    format!(
        r#"[store]
url = "{store}"

{outbox}

[relay]
mode = "{mode}"
partition_lease_seconds = {partition_lease}
{limits}
lease_seconds = {lease}
publish_deadline_seconds = {slowness}
margin_seconds = {slowness}
sweep_seconds = 1
{sweep_delay}
poll_max_milliseconds = 100
drain_seconds = 5

{verification}

[retry]
base_seconds = 1
cap_seconds = 2
attempts_max = 1000

[destination.main]
{broker}
{CONSUMER}"#
    )
}

/// Returns the destination, the route and the start of the consumer.
fn rabbitmq(name: &str, url: &str, plan: &Plan) -> String {
    // A classic queue is unavailable while its node is down.
    let audit = if plan.place == Setup::Cluster { "quorum" } else { "classic" };
    let single_active_consumer = plan.mode == Mode::Exclusive;
    format!(
        r##"type = "rabbitmq"
url = "{url}"
exchange = {{ name = "{name}", type = "topic", durable = true }}

# Consumers are killed so often that a delivery limit would mistake healthy messages for poison messages.
[[destination.main.queue]]
name = "{name}-effects"
type = "quorum"
delivery_limit = -1
single_active_consumer = {single_active_consumer}
bindings = ["OrderPaid"]

[[destination.main.queue]]
name = "{name}-audit"
type = "{audit}"
bindings = ["#"]

[[route]]
event_type = "*"
destination = "main"

[[consumer]]
queue = "{name}-effects""##
    )
}

/// Like [`rabbitmq`]. A topic with two replicas has the cluster's `min.insync.replicas`, which is 2.
fn kafka(name: &str, addresses: &str, place: Setup) -> String {
    let replicas = if place == Setup::TwoReplicas { 2 } else { 3 };
    format!(
        r#"type = "kafka"
url = "kafka://{addresses}"
topic = [{{ name = "{name}", partitions = 6, replicas = {replicas} }}]
group = [{{ name = "{name}", topic = "{name}", session_timeout_seconds = 6 }}]

[[route]]
event_type = "*"
destination = "main"
key = "{name}"

[[consumer]]
group = "{name}""#
    )
}
