//! `cargo xtask cost`: counts the relay's instructions and allocations per event, from PostgreSQL to Kafka.
//!
//! The relay drains two backlogs under [`callgrind`]. The difference between them excludes its start and its
//! shutdown. Unlike a rate, the result hardly depends on the machine's speed or load.

mod callgrind;

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Map, Value, json};

use crate::services::catalog::Service;
use crate::services::host;
use crate::services::server::{self, UpResult};
use crate::services::site::Site;
use crate::test::succeeds;
use crate::{services, workspace};
use callgrind::Counts;

const SMALL_BACKLOG: u64 = 2_000;
const LARGE_BACKLOG: u64 = 14_000;
const DATABASE: &str = "consign_cost";
const TOPIC_PREFIX: &str = "consign.cost";
/// Variables with this prefix reach the relay, as in `xtask compare`.
const TUNING: &str = "CONSIGN__RELAY__";
const RELAY_TIMEOUT: Duration = Duration::from_mins(5);

struct Mode {
    name: &'static str,
    /// Creates the application's table, if the mode has one.
    schema: Option<&'static str>,
    /// The end of the config, after the keys of the destination.
    config: &'static str,
    /// The table, with its columns for id, aggregate type, aggregate id, event type and payload.
    insert_into: &'static str,
    /// The rows that the relay has yet to settle.
    pending: &'static str,
}

const APPEND_ONLY: Mode = Mode {
    name: "append_only",
    schema: Some(
        "CREATE TABLE outboxevent (id UUID PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL,
            aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload JSONB)",
    ),
    config: "[destination.broker.debezium]\nkey_converter = 'string'\nvalue_converter = 'string'\n\
        [relay]\nmode = 'exclusive'\n\
        [[outbox]]\nname = 'outboxevent'\ntable = 'outboxevent_retry'\n\
        [outbox.append_only]\ntable = 'outboxevent'\n",
    insert_into: "outboxevent (id, aggregatetype, aggregateid, type, payload)",
    pending: "outboxevent",
};

/// The config that both modes of a source table share. It ends in the table of columns.
macro_rules! source_config {
    () => {
        "[[outbox]]\nname = 'outbox'\ntable = 'outbox_retry'\n\
        [outbox.source]\ntable = 'outbox'\npending = { sent_at = 'NULL' }\nsent = { sent_at = 'NOW' }\n\
        [outbox.source.columns]\nevent_id = 'id'\naggregate_type = 'aggregate_type'\n\
        aggregate_id = 'aggregate_id'\nevent_type = 'type'\npayload = 'payload'\n"
    };
}

const SOURCE_TABLE: Mode = Mode {
    name: "source_table",
    schema: Some(
        "CREATE TABLE outbox (id UUID PRIMARY KEY, aggregate_type VARCHAR(255) NOT NULL,
            aggregate_id VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload JSONB, sent_at TIMESTAMPTZ);
        CREATE INDEX ON outbox (id) WHERE sent_at IS NULL",
    ),
    config: source_config!(),
    insert_into: "outbox (id, aggregate_type, aggregate_id, type, payload)",
    pending: "outbox WHERE sent_at IS NULL",
};

/// Ordered mode needs a sequence. Each event has its own aggregate, so none waits for another.
const SOURCE_ORDERED: Mode = Mode {
    name: "source_ordered",
    schema: Some(
        "CREATE TABLE outbox (id UUID PRIMARY KEY, seq BIGSERIAL, aggregate_type VARCHAR(255) NOT NULL,
            aggregate_id VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload JSONB, sent_at TIMESTAMPTZ);
        CREATE INDEX ON outbox (seq, id) WHERE sent_at IS NULL",
    ),
    config: concat!(source_config!(), "sequence = 'seq'\n[relay]\nmode = 'ordered'\n"),
    ..SOURCE_TABLE
};

const EXCLUSIVE: Mode = Mode { name: "exclusive", config: "[relay]\nmode = 'exclusive'\n", ..COMPETING };

const COMPETING: Mode = Mode {
    name: "competing",
    schema: None,
    config: "[relay]\nmode = 'competing'\n",
    insert_into: "outbox_event (event_id, aggregate_type, aggregate_id, event_type, payload)",
    pending: "outbox_event WHERE status <> 'SENT'",
};

const MODES: [&Mode; 5] = [&APPEND_ONLY, &SOURCE_TABLE, &SOURCE_ORDERED, &EXCLUSIVE, &COMPETING];

#[derive(Default)]
struct Options {
    binary: Option<PathBuf>,
    modes: Vec<&'static Mode>,
    json: bool,
}

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let options = match parse(words) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("xtask: {error:#}; `cargo xtask help` lists the options");
            return Ok(ExitCode::from(2));
        }
    };
    ensure!(host::on_path("valgrind").is_some(), "valgrind is not installed: run `apt-get install valgrind`");
    host::program("kcat", &["kcat"])?;
    let binary = options.binary.clone().map_or_else(build, Ok)?;
    let site = Site::from_environment()?;
    // A second run would use the same database and topic.
    let _lock = site.lock("cost")?;
    let folder = workspace::root().join("target/cost");
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;

    let mut started = Vec::new();
    let outcome = start_servers(&site, &mut started)
        .and_then(|()| report(&Bench { site: &site, binary: &binary, folder: &folder }, &options));
    let stopped = services::down(&site, &started);
    outcome.and_then(|code| stopped.map(|_| code))
}

fn parse(mut words: &[&str]) -> Result<Options> {
    let mut options = Options::default();
    loop {
        words = match words {
            [] => break,
            ["--json", rest @ ..] => {
                options.json = true;
                rest
            }
            ["--binary", file, rest @ ..] => {
                options.binary = Some(fs::canonicalize(file).with_context(|| format!("cannot find {file}"))?);
                rest
            }
            ["--only", name, rest @ ..] => {
                let mode = MODES.into_iter().find(|mode| mode.name == *name);
                options.modes.push(mode.with_context(|| format!("unknown mode `{name}`"))?);
                rest
            }
            [option @ ("--binary" | "--only")] => bail!("{option} needs a value"),
            [option, ..] => bail!("unknown option `{option}`"),
        };
    }
    if options.modes.is_empty() {
        options.modes = MODES.to_vec();
    }
    Ok(options)
}

/// Builds the release binary with its symbols, which name the functions in the profile.
fn build() -> Result<PathBuf> {
    host::kafka_toolchain()?;
    let mut cargo = workspace::cargo();
    cargo.args(["rustc", "--release", "--package", "consign-cli", "--bin", "consign", "--features", "kafka"]);
    succeeds(cargo.args(["--", "-C", "strip=none"])).context("cannot build the binary")?;
    Ok(workspace::target_folder()?.join("release/consign"))
}

fn start_servers(site: &Site, started: &mut Vec<Service>) -> Result<()> {
    for service in [Service::Postgres, Service::Kafka] {
        if matches!(server::up(site, service)?, UpResult::Started(_)) {
            started.push(service);
        }
    }
    Ok(())
}

/// Measures each mode, also after another has failed: an older binary may lack one.
fn report(bench: &Bench, options: &Options) -> Result<ExitCode> {
    let mut code = ExitCode::SUCCESS;
    let mut document = Map::new();
    for mode in &options.modes {
        let Counts { instructions, allocations } = match bench.measure(mode) {
            Ok(counts) => counts,
            Err(error) => {
                eprintln!("cost: cannot measure {}: {error:#}", mode.name);
                code = ExitCode::FAILURE;
                continue;
            }
        };
        let events = LARGE_BACKLOG - SMALL_BACKLOG;
        let instructions = instructions / events;
        let allocations = f64::from(u32::try_from(allocations * 10 / events)?) / 10.0;
        let line = format!(
            "{:<14} {instructions:>7} instructions {allocations:>6.1} allocations per event",
            mode.name
        );
        if options.json {
            eprintln!("cost: {line}");
        } else {
            println!("{line}");
        }
        document
            .insert(mode.name.into(), json!({ "instructions": instructions, "allocations": allocations }));
    }
    if options.json {
        println!("{:#}", Value::Object(document));
    }
    eprintln!("cost: the profiles for callgrind_annotate are in {}", bench.folder.display());
    bench.drop_database()?;
    Ok(code)
}

struct Bench<'a> {
    site: &'a Site,
    binary: &'a Path,
    folder: &'a Path,
}

impl Bench<'_> {
    /// Returns how much more the large backlog costs than the small one.
    fn measure(&self, mode: &Mode) -> Result<Counts> {
        let small = self.drain(mode, SMALL_BACKLOG, &format!("{}.small.callgrind", mode.name))?;
        let large = self.drain(mode, LARGE_BACKLOG, &format!("{}.callgrind", mode.name))?;
        large.above(small).context("the large backlog cost less than the small one; compare their profiles")
    }

    fn drain(&self, mode: &Mode, events: u64, profile: &str) -> Result<Counts> {
        self.prepare(mode)?;
        let since_millis = self.sql(DATABASE, "SELECT floor(extract(epoch FROM now()) * 1000)")?;
        self.fill(mode, events)?;
        let profile = self.folder.join(profile);
        let mut command = callgrind::command(&profile);
        command.arg(self.binary).arg("relay");
        let mut relay = Relay(self.isolate(&mut command).spawn().context("cannot start valgrind")?);
        let any_pending = format!("SELECT 1 FROM {} LIMIT 1", mode.pending);
        wait_until("the relay to drain the backlog", || {
            ensure!(relay.0.try_wait()?.is_none(), "the relay exited early; its error is above");
            Ok(self.sql(DATABASE, &any_pending)?.is_empty())
        })?;
        relay.stop()?;
        self.verify(events, since_millis.trim())?;
        callgrind::read(&profile)
    }

    /// Creates an empty database, the config, the tables and the topic.
    fn prepare(&self, mode: &Mode) -> Result<()> {
        self.drop_database()?;
        self.sql("postgres", &format!("CREATE DATABASE {DATABASE}"))?;
        if let Some(schema) = mode.schema {
            self.sql(DATABASE, schema)?;
        }
        let config = format!(
            "[store]\nurl = 'postgres://postgres@127.0.0.1:{}/{DATABASE}?sslmode=disable'\n\
             [[route]]\nevent_type = '*'\ndestination = 'broker'\nkey = '{TOPIC_PREFIX}.{{aggregate_type}}'\n\
             [destination.broker]\ntype = 'kafka'\nurl = '{}'\n\
             topic = [{{ name = '{TOPIC_PREFIX}.order', partitions = 12, replicas = 1 }}]\n{}",
            Service::Postgres.port(self.site.port_base),
            Service::Kafka.url(self.site.port_base),
            mode.config
        );
        fs::write(self.folder.join("consign.toml"), config)?;
        self.consign(&["migrate"])?;
        self.consign(&["topology", "apply"])?;
        if mode.name == APPEND_ONLY.name {
            self.consign(&["adopt", "--existing-rows", "publish"])?;
        }
        Ok(())
    }

    /// Inserts events as `xtask compare --random-ids` does: a UUID, and a JSON payload of 255 bytes with a number.
    fn fill(&self, mode: &Mode, events: u64) -> Result<()> {
        let insert = format!(
            "INSERT INTO {} SELECT gen_random_uuid(), 'order', n, 'OrderPaid',
                jsonb_build_object('n', lpad(n::text, 8, '0'), 'pad', repeat('x', 227))
            FROM generate_series(1, {events}) AS n; ANALYZE",
            mode.insert_into
        );
        self.sql(DATABASE, &insert).map(drop)
    }

    /// Checks that each event arrived once, because a repeated publish would distort the counts.
    fn verify(&self, events: u64, since_millis: &str) -> Result<()> {
        let mut kcat = Command::new("kcat");
        kcat.arg("-b").arg(format!("127.0.0.1:{}", Service::Kafka.port(self.site.port_base)));
        kcat.args(["-C", "-e", "-q", "-X", "fetch.wait.max.ms=10", "-t", &format!("{TOPIC_PREFIX}.order")]);
        let payloads = output(kcat.arg("-o").arg(format!("s@{since_millis}")))?;
        let records = payloads.lines().count() as u64;
        let distinct = payloads.lines().collect::<HashSet<_>>().len() as u64;
        ensure!(
            records == events && distinct == events,
            "the relay settled {events} events, but Kafka has {records} records of {distinct} events"
        );
        Ok(())
    }

    fn drop_database(&self) -> Result<()> {
        self.sql("postgres", &format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")).map(drop)
    }

    fn sql(&self, database: &str, statements: &str) -> Result<String> {
        let mut psql = Command::new(workspace::runner());
        psql.envs(self.site.variables()).args(["services", "ctl", "postgres"]);
        output(psql.args(["-qAt", "-d", database, "-c", statements]))
    }

    fn consign(&self, arguments: &[&str]) -> Result<()> {
        output(self.isolate(Command::new(self.binary).args(arguments))).map(drop)
    }

    /// Removes the variables that could point consign at another database, or tune its allocator.
    fn isolate<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        let kept = std::env::vars_os()
            .filter(|(name, _)| name == "PATH" || name.to_string_lossy().starts_with(TUNING));
        command.env_clear().envs(kept).env("CONSIGN_LOG", "warn").current_dir(self.folder)
    }
}

/// The relay's process, which is killed if the measurement fails.
struct Relay(Child);

impl Relay {
    /// Stops the relay gracefully, so that callgrind writes the profile.
    fn stop(&mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.0), Signal::TERM)?;
        wait_until("the relay to stop", || Ok(self.0.try_wait()?.is_some()))?;
        let status = self.0.wait()?;
        ensure!(status.success(), "the relay did not stop cleanly: {status}");
        Ok(())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn wait_until(what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + RELAY_TIMEOUT;
    while !condition()? {
        ensure!(Instant::now() < deadline, "timed out after {RELAY_TIMEOUT:?} waiting for {what}");
        thread::sleep(Duration::from_millis(250));
    }
    Ok(())
}

/// Runs a command, and returns its standard output.
fn output(command: &mut Command) -> Result<String> {
    let words: Vec<_> =
        [command.get_program()].into_iter().chain(command.get_args()).map(OsStr::to_string_lossy).collect();
    let line = words.join(" ");
    let output = command.output().with_context(|| format!("cannot run `{line}`"))?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "`{line}` failed:\n{stdout}{stderr}");
    Ok(stdout.into_owned())
}
