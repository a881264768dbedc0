//! The path of one row, set up as a user would: `init --yes`, `migrate`, `topology apply`, and two relays.
//!
//! No line that `init` wrote is changed, except to get a queue without a single active consumer. Environment
//! variables give each relay its name and its addresses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_testkit::process::isolated;
use consign_testkit::proxy::Proxy;
use consign_testkit::random::{Random, unique_suffix};
use consign_testkit::servers::{proxied, with_database};
use consign_testkit::waiting::poll;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use super::Run;
use super::destination::Destination;
use super::endpoint::{self, Endpoint, count_unapplied};
use super::order::{APPLIED_TABLE, read_applied};
use super::table::{Broker, Extra, Fault, Row, Table};
use super::writes::log_writes;
use crate::audit::Received;
use crate::database::{Database, Kind};
use crate::fleet::{Fleet, Host, Mode, Paths, Role};
use crate::load::{EVENT_TYPE, Load, SECOND_EVENT_TYPE, SECOND_ID_PREFIX, SecondType, Shape};
use crate::stage::{self, LEADER, TABLES};

const OWNER_OF_FIRST_PARTITION: &str =
    "SELECT relay FROM consign_partition WHERE partition_count > 0 AND partition_number = 0";

/// The time limit for any progress. A takeover may wait for a silent connection (30 s) and for two leader leases.
pub const PROGRESS_LIMIT: Duration = Duration::from_secs(90);
pub const SCHEDULED_ROWS: u64 = 5000;
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);
const STORE_URL: &str = "CONSIGN__STORE__URL";
const INIT_CONFIG: &str = "consign.toml";
/// The processes share one machine, so they cannot all use the port that `init` writes.
const ANY_PORT: (&str, &str) = ("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0");
/// The keys with which an HTTP destination reaches the endpoint, and gives it the header by which it deduplicates.
const WEBHOOK_KEYS: &str = "proxy = \"none\"\nkey_header = \"webhook-id\"\n";

impl Table {
    /// The table that the producers write.
    pub fn name(self) -> &'static str {
        if self == Self::New { "outbox_event" } else { "outbox" }
    }

    /// The table in which consign keeps failed events.
    pub fn retry_table(self) -> &'static str {
        if self == Self::New { "outbox_event" } else { "consign_retry_outbox" }
    }

    pub fn mode(self) -> Mode {
        if self == Self::New { Mode::Exclusive } else { Mode::SourceTable }
    }
}

/// The proxies of one relay.
pub struct Links {
    pub store: Proxy,
    /// In the order of the destination's nodes.
    pub broker: Vec<Proxy>,
    host: Host,
}

pub struct Deployment {
    pub row: Row,
    pub database: Database,
    /// The database's URL for consign's processes.
    pub process_url: String,
    pub destination: Destination,
    pub endpoint: Endpoint,
    /// The relays have the first two slots.
    pub fleet: Fleet,
    /// Indexed by the relay's slot.
    pub links: Vec<Links>,
    pub load: Load,
    pub random: Random,
    pub has_consumer: bool,
    /// The ids of the events that the fault has kept waiting longest.
    pub waiting_events: BTreeSet<String>,
    /// The times from INSERT to SENT of the events that a partial outage did not affect.
    pub healthy_waits: Vec<Duration>,
    name: String,
    server: Database,
    folder: TempDir,
}

impl Deployment {
    /// Creates the database, the configs and the topology. Starts no process.
    pub async fn create(run: &Run, row: Row) -> Result<Self> {
        let name = format!("promises_{}", unique_suffix());
        let server_url = run.servers.url(row.database.server()).await?;
        let server = Database::open(row.database, &server_url)?;
        server.create_database(&name).await?;
        let url = with_database(&server_url, &name);
        let database = Database::open(row.database, &url)?;
        if row.table == Table::Existing {
            database.run(&pollers_table(row.database)).await?;
        }
        let destination =
            Destination::connect(&run.servers, &run.program, row, format!("{name}-events")).await?;
        let programs = [Extra::EarlierLeader, Extra::EarlierStandby]
            .map(|extra| run.earlier_program.as_ref().filter(|_| row.has(extra)).unwrap_or(&run.program));

        let folder = tempfile::tempdir()?;
        let init_config = folder.path().join(INIT_CONFIG);
        let endpoint = Endpoint::start().await?;
        let endpoint_url = endpoint.url();
        let mut init = vec!["init", "--yes", "--database", url.as_str()];
        init.extend(destination.init_arguments(&endpoint_url));
        stage::run(programs[0], &init, &init_config).await?;
        adapt_init_config(row, &init_config)?;
        let written = if row.has(Extra::Worker) {
            // The signing key is the one that `init` has written.
            worker_config(&run.program, &endpoint_url)?.replace("${DATABASE_URL}", &url)
        } else {
            std::fs::read_to_string(&init_config)?
        };
        ensure!(
            row.states_mode() || !written.contains("\nmode ="),
            "the config has a mode, so the row would not test the default"
        );
        let paths = Paths {
            program: run.program.clone(),
            relay_config: folder.path().join("relay.toml"),
            consumer_config: folder.path().join("consumer.toml"),
            folder: folder.path().into(),
            collector_url: None,
        };
        // The first matching route applies, so the second route precedes the one that `init` wrote.
        let config =
            second_route(row, &destination, &endpoint) + &written + &destination.push_config(&endpoint_url);
        // A leader keeps the order for the broker but not for the pushes, and an earlier release has another default.
        let is_unordered_queue = row.pushes_from_queue() && !row.has(Extra::Ordered);
        let needs_mode = (is_unordered_queue || row.earlier_relay().is_some()) && !config.contains("[relay]");
        let config = config + if needs_mode { "[relay]\nmode = \"exclusive\"\n" } else { "" };
        std::fs::write(&paths.relay_config, &config)?;
        stage::run(programs[0], &["migrate"], &paths.relay_config).await?;
        if row.has(Extra::EarlierLeader) {
            stage::run(&run.program, &["migrate"], &paths.relay_config).await?;
        }
        let consumer =
            if row.pushes_from_queue() { Some(config) } else { destination.consumer_config(&written) };
        if let Some(text) = &consumer {
            std::fs::write(&paths.consumer_config, text)?;
            stage::run(&run.program, &["migrate"], &paths.consumer_config).await?;
        }
        destination.prepare(&init_config).await?;
        database.run(&format!("{TABLES} {APPLIED_TABLE}")).await?;
        log_writes(&database, row.table).await?;
        if row.has(Extra::Scheduled) {
            database.run(&scheduled_rows(row.table)).await?;
        }

        let process_url = if row.fault == Fault::FullServer {
            create_limited_role(&server, &name, &url).await?
        } else {
            url
        };
        let mut links = Vec::new();
        for program in programs {
            let (store, store_url) = proxied(&process_url).await;
            let (broker, address) = destination.start_proxies().await?;
            let mut variables = vec![(STORE_URL, store_url), (ANY_PORT.0, ANY_PORT.1.into())];
            variables.extend(address);
            let host = Host { program: Some(program.clone()), command: None, variables };
            links.push(Links { store, broker, host });
        }

        let mut random = Random::new(run.seed);
        Ok(Self {
            row,
            load: Load::start_shaped(database.clone(), row.table.mode(), shape(row), &mut random),
            database,
            process_url,
            destination,
            endpoint,
            fleet: Fleet::start(paths, 0, 0)?,
            links,
            random,
            has_consumer: consumer.is_some(),
            waiting_events: BTreeSet::new(),
            healthy_waits: Vec::new(),
            name,
            server,
            folder,
        })
    }

    pub fn init_config(&self) -> PathBuf {
        self.folder.path().join(INIT_CONFIG)
    }

    /// Starts the next relay, and waits until it runs.
    pub async fn start_relay(&mut self) -> Result<()> {
        let slot = self.fleet.slots(Role::Relay).len();
        self.fleet.add_on(Role::Relay, self.links[slot].host.clone())?;
        self.wait_until_running(slot).await
    }

    pub fn has_sql_consumer(&self) -> bool {
        self.has_consumer && !self.row.has(Extra::Push)
    }

    pub async fn start_consumers(&mut self) -> Result<()> {
        let variables = vec![(STORE_URL, self.process_url.clone()), (ANY_PORT.0, ANY_PORT.1.into())];
        let host = Host { variables, ..Host::default() };
        if self.row.has(Extra::TwoProcesses) {
            // Their relays have no proxies, so only a fault that needs none can have this extra.
            for _ in 0..2 {
                self.fleet.add_on(Role::Consumer, Host { command: Some("run"), ..host.clone() })?;
            }
            for slot in self.fleet.slots(Role::Consumer) {
                self.wait_until_running(slot).await?;
            }
        } else if self.has_consumer {
            self.fleet.add_on(Role::Consumer, host)?;
        }
        Ok(())
    }

    pub async fn wait_until_running(&self, slot: usize) -> Result<()> {
        ensure!(
            self.fleet.came_up(slot, PROGRESS_LIMIT).await?,
            "a process did not start: {}",
            self.fleet.log(slot)
        );
        Ok(())
    }

    /// Waits until one of the relays leads, and returns its slot. In ordered mode, that is the owner of the first partition.
    pub async fn leader(&self) -> Result<usize> {
        let owner = if self.row.has_leader() { LEADER } else { OWNER_OF_FIRST_PARTITION };
        let query = format!("{owner} AND relay IS NOT NULL");
        let find = async || self.fleet.slot_of(self.database.column(&query).await.ok()?.first()?);
        poll(PROGRESS_LIMIT, POLL_INTERVAL, find).await.context("no relay leads")
    }

    /// Waits until the result of a counting query satisfies `is_reached`. The error has the last count, before `what`.
    pub async fn wait_for_count(&self, query: &str, is_reached: fn(u64) -> bool, what: &str) -> Result<()> {
        let started = Instant::now();
        loop {
            let count = self.database.number(query).await?;
            if is_reached(count) {
                return Ok(());
            }
            ensure!(started.elapsed() < PROGRESS_LIMIT, "{count} {what} after {PROGRESS_LIMIT:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the endpoint has applied the events whose ids a query returns.
    pub async fn wait_until_applied(&self, query: &str) -> Result<()> {
        let ids = self.database.column(query).await?;
        let unapplied = || count_unapplied(&self.endpoint.calls(), &ids);
        let applied = poll(PROGRESS_LIMIT, POLL_INTERVAL, async || (unapplied() == 0).then_some(())).await;
        applied.with_context(|| {
            format!("the endpoint had not applied {} events after {PROGRESS_LIMIT:?}", unapplied())
        })
    }

    /// Returns the messages of the second type that have reached their receiver so far.
    pub async fn read_second_type(&mut self) -> Result<Vec<Received>> {
        if self.row.has(Extra::TwoConsumers) {
            let applied =
                read_applied(self).await?.into_iter().filter(|(id, _)| id.starts_with(SECOND_ID_PREFIX));
            let copy = |(event_id, number): (String, u64)| Received {
                event_id,
                body: json!({ "number": number }).to_string(),
                ..Received::default()
            };
            return Ok(applied.map(copy).collect());
        }
        if !self.row.has(Extra::SecondTopic) {
            return Ok(endpoint::copies(self.endpoint.calls(), SECOND_EVENT_TYPE));
        }
        timeout(PROGRESS_LIMIT, self.destination.read_second_topic())
            .await
            .context("timed out reading the second topic")?
    }

    pub async fn remove(self) -> Result<()> {
        self.server.drop_database(&self.name).await?;
        if self.row.fault == Fault::FullServer {
            self.server.run(&format!("DROP ROLE {}", self.name)).await?;
        }
        self.destination.remove().await
    }

    /// Keeps the database, the configs and the logs, and says where they are.
    pub fn keep(self) -> String {
        format!("database {} and the logs in {} were kept", self.name, self.folder.keep().display())
    }
}

/// Creates a PostgreSQL role with the tables' privileges and few connections, and returns `url` with its login. The limit
/// has the error code of a full server, but does not affect the other rows.
async fn create_limited_role(server: &Database, name: &str, url: &str) -> Result<String> {
    server
        .run(&format!("CREATE ROLE {name} LOGIN PASSWORD '{name}' CONNECTION LIMIT 40 IN ROLE CURRENT_USER"))
        .await?;
    let (_, address) = url.split_once('@').context("the database's URL has no user")?;
    Ok(format!("postgres://{name}:{name}@{address}"))
}

/// Makes the changes to the config of `init` that no flag of that command makes.
fn adapt_init_config(row: Row, config: &Path) -> Result<()> {
    const DESTINATION: &str = "[destination.main]\n";
    let (old, new) = if row.has(Extra::TwoProcesses) {
        // The queue is created before the config has a consumer, so it gets no single active consumer by default.
        ("single_active_consumer = true\n", String::new())
    } else if row.broker == Broker::Direct && row.has(Extra::Webhook) {
        (DESTINATION, format!("{DESTINATION}{WEBHOOK_KEYS}"))
    } else {
        return Ok(());
    };

    let text = std::fs::read_to_string(config)?;
    ensure!(text.contains(old), "`init` has not written {old:?}");
    Ok(std::fs::write(config, text.replace(old, &new))?)
}

fn shape(row: Row) -> Shape {
    let second_type =
        if row.fault == Fault::HandlerOutage && row.has(Extra::Ordered) || row.holds_back_second_topic() {
            // A failed event must hold back its whole aggregate at its receiver, so no healthy event would be left.
            SecondType::OwnAggregates
        } else if row.has_second_route() || row.shares_receiver() {
            SecondType::SharedAggregates
        } else {
            SecondType::Absent
        };

    let aggregates_per_writer = if row.fault.is_brief_kafka_error() {
        // A brief error can reorder only events that follow each other closely.
        1
    } else {
        4
    };

    Shape {
        table: Some(row.table.name()),
        aggregates_per_writer,
        large_one_in: row.has(Extra::Large).then_some(2),
        second_type,
    }
}

fn pollers_table(kind: Kind) -> String {
    let [serial, json, time] =
        kind.either(["BIGINT AUTO_INCREMENT", "JSON", "DATETIME(6)"], ["BIGSERIAL", "jsonb", "timestamptz"]);
    format!(
        "CREATE TABLE outbox (id {serial} PRIMARY KEY, event_id VARCHAR(64) NOT NULL UNIQUE,
            aggregate_id VARCHAR(64) NOT NULL, event_type VARCHAR(64) NOT NULL, payload {json} NOT NULL,
            available_at {time} NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
            created_at {time} NOT NULL DEFAULT CURRENT_TIMESTAMP(6), sent_at {time} NULL);
        CREATE INDEX idx_unsent ON outbox (sent_at, id);"
    )
}

/// The rows belong to aggregates that also get due events, which they must not hold back.
fn scheduled_rows(table: Table) -> String {
    let row = |number| {
        format!(
            "('scheduled-{number}', '0-{}', '{EVENT_TYPE}', '{{}}', CURRENT_TIMESTAMP(6) + INTERVAL '1' DAY)",
            number % 4
        )
    };
    let rows: Vec<_> = (0..SCHEDULED_ROWS).map(row).collect();
    format!(
        "INSERT INTO {} (event_id, aggregate_id, event_type, payload, available_at) VALUES {}",
        table.name(),
        rows.join(", ")
    )
}

fn second_route(row: Row, destination: &Destination, webhook: &Endpoint) -> String {
    if row.has(Extra::SecondTopic) {
        destination.second_route()
    } else if row.has_second_route() {
        format!(
            "[destination.webhook]\ntype = \"http\"\nurl = \"{}\"\nduplicates = \"harmless\"\n{WEBHOOK_KEYS}\
             allow_networks = [\"127.0.0.1/32\"]\n\
             [[route]]\nevent_type = \"{SECOND_EVENT_TYPE}\"\ndestination = \"webhook\"\n",
            webhook.url()
        )
    } else {
        String::new()
    }
}

/// Returns the config that a client package gets for a worker without options.
fn worker_config(program: &Path, endpoint: &str) -> Result<String> {
    let mut child =
        isolated(program).arg("worker-config").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = child.stdin.take().context("the child has no standard input")?;
    serde_json::to_writer(input, &json!({ "name": "app", "endpoint": endpoint }))?;

    let answer: Value = serde_json::from_slice(&child.wait_with_output()?.stdout)?;
    Ok(answer["config"].as_str().with_context(|| format!("`worker-config` has answered {answer}"))?.into())
}
