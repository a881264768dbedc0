//! `cargo xtask dump`: drives the binary of a release into the states that an upgrade must preserve, and writes its
//! tables, its embedded queue and its config for the upgrade tests.
//!
//! - [`scenario`] reads the steps, and [`stage`] runs them. [`handler`] is the HTTP endpoint that they use.
//! - [`database`] runs SQL and writes the dumps, through [`server`] or [`sqlite`].
//!
//! An existing file stands for data that users have, so the command writes only the files that a format lacks.

mod database;
mod handler;
mod scenario;
mod server;
mod sqlite;
mod stage;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use crate::services::catalog::Service;
use crate::services::server::{UpResult, up};
use crate::services::site::Site;
use crate::{services, workspace};
use database::{Database, Dialect};
use scenario::Scenario;
use stage::Stage;

/// The folder of the scenarios, and of a subfolder for each format.
const TESTS: &str = "crates/cli/tests/chain/upgrade";
/// The first format whose release can run the scenario.
const FIRST_FORMAT: i64 = 3;
/// Replaces the stage's folder in a dump, because a relay records the absolute path of its embedded queue.
const NEUTRAL_FOLDER: &str = "/srv/shop";

const SERVERS: &[Dialect] = &[Dialect::Postgres, Dialect::Mysql];
const ALL: &[Dialect] = &[Dialect::Postgres, Dialect::Mysql, Dialect::Sqlite];

/// A scenario, and the place of its dumps.
struct ScenarioFile {
    name: &'static str,
    /// The folder within that of the format.
    subfolder: &'static str,
    first_format: i64,
    databases: &'static [Dialect],
}

/// SQLite has no exclusive mode, and a worker needs a server.
const SCENARIOS: [ScenarioFile; 8] = [
    ScenarioFile { name: "scenario.toml", subfolder: "", first_format: FIRST_FORMAT, databases: ALL },
    ScenarioFile { name: "ordered.toml", subfolder: "ordered", first_format: 5, databases: ALL },
    ScenarioFile { name: "exclusive.toml", subfolder: "exclusive", first_format: 5, databases: SERVERS },
    ScenarioFile { name: "records.toml", subfolder: "records", first_format: 9, databases: ALL },
    ScenarioFile { name: "worker.toml", subfolder: "worker", first_format: 9, databases: SERVERS },
    ScenarioFile { name: "tasks.toml", subfolder: "tasks", first_format: 10, databases: SERVERS },
    ScenarioFile { name: "pushes.toml", subfolder: "pushes", first_format: 10, databases: ALL },
    ScenarioFile { name: "consumers.toml", subfolder: "consumers", first_format: 10, databases: ALL },
];

struct Options {
    binary: PathBuf,
    /// An interpreter that has the release's Python package.
    python: Option<PathBuf>,
    /// `library.rs`, built with the release's crate.
    library: Option<PathBuf>,
    format: i64,
    release: Option<String>,
}

/// One scenario on one database.
struct Dump {
    scenario: &'static ScenarioFile,
    dialect: Dialect,
    folder: PathBuf,
}

impl Dump {
    fn file(&self, extension: &str) -> PathBuf {
        self.folder.join(format!("{}.{extension}", self.dialect.name()))
    }
}

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let options = match parse(words) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("xtask: {error:#}; `cargo xtask help` lists the options");
            return Ok(ExitCode::from(2));
        }
    };
    let dumps = missing_dumps(options.format);
    ensure!(!dumps.is_empty(), "format {} already has all its dumps", options.format);
    let site = Site::from_environment()?;
    // A second run would use the same databases.
    let _lock = site.lock("dump")?;

    let mut started = Vec::new();
    let outcome =
        start_servers(&site, &dumps, &mut started).and_then(|()| write_dumps(&site, &options, &dumps));
    let stopped = services::down(&site, &started);
    outcome.and(stopped)
}

fn parse(mut words: &[&str]) -> Result<Options> {
    let mut binary = None;
    let mut python = None;
    let mut library = None;
    let mut format = None;
    let mut release = None;
    loop {
        words = match words {
            [] => break,
            ["--binary", file, rest @ ..] => {
                binary = Some(fs::canonicalize(file).with_context(|| format!("cannot find {file}"))?);
                rest
            }
            ["--python", file, rest @ ..] => {
                // Following the link would leave a virtual environment.
                python = Some(std::path::absolute(file)?);
                rest
            }
            ["--library", file, rest @ ..] => {
                library = Some(std::path::absolute(file)?);
                rest
            }
            ["--format", number, rest @ ..] => {
                format = number.parse().ok().filter(|number| *number >= FIRST_FORMAT);
                ensure!(format.is_some(), "--format needs a number from {FIRST_FORMAT} on, not `{number}`");
                rest
            }
            ["--release", name, rest @ ..] => {
                release = Some((*name).to_owned());
                rest
            }
            [option @ ("--binary" | "--python" | "--library" | "--format" | "--release")] => {
                bail!("{option} needs a value")
            }
            [option, ..] => bail!("unknown option `{option}`"),
        };
    }
    let (binary, format) = binary.zip(format).context("dump needs --binary and --format")?;
    Ok(Options { binary, python, library, format, release })
}

fn missing_dumps(format: i64) -> Vec<Dump> {
    let target = workspace::root().join(TESTS).join(format!("format{format}"));
    let mut dumps = Vec::new();
    for scenario in SCENARIOS.iter().filter(|scenario| scenario.first_format <= format) {
        let dump = |&dialect| Dump { scenario, dialect, folder: target.join(scenario.subfolder) };
        dumps.extend(scenario.databases.iter().map(dump).filter(|dump| !dump.file("sql").exists()));
    }
    dumps
}

fn start_servers(site: &Site, dumps: &[Dump], started: &mut Vec<Service>) -> Result<()> {
    let needed = SERVERS.iter().filter(|&&dialect| dumps.iter().any(|dump| dump.dialect == dialect));
    for service in needed.filter_map(|dialect| dialect.service()) {
        if matches!(up(site, service)?, UpResult::Started(_)) {
            started.push(service);
        }
    }
    Ok(())
}

/// Writes each dump once its scenario has reached all states. After a failure, the next run continues with that dump.
fn write_dumps(site: &Site, options: &Options, dumps: &[Dump]) -> Result<()> {
    let release = match &options.release {
        Some(name) => name.clone(),
        None => output(Command::new(&options.binary).arg("--version"))?.trim().to_owned(),
    };
    let origin = format!("Written by `cargo xtask dump` with release {release}. Do not edit.");

    dumps.iter().try_for_each(|dump| write_dump(site, options, dump, &origin))
}

fn write_dump(site: &Site, options: &Options, dump: &Dump, origin: &str) -> Result<()> {
    let (file, name) = (dump.scenario.name, dump.dialect.name());
    let scenario = Scenario::read(&workspace::root().join(TESTS).join(file), options.format, dump.dialect)?;
    let config_text = dump.dialect.adapt_config(&scenario.config);
    // Both servers share a config.
    let config =
        if dump.dialect == Dialect::Sqlite { dump.file("toml") } else { dump.folder.join("consign.toml") };
    let has_config = config.exists();
    ensure!(
        !has_config || fs::read_to_string(&config)?.trim_end().ends_with(config_text.trim_end()),
        "the config of {file} differs from {}: give the changed entry `since`",
        config.display()
    );

    let folder = workspace::root().join("target/dump").join(name);
    let database = Database::create(site, dump.dialect, &folder)?;
    let mut stage = Stage::new(options, &database, &folder, &config_text)?;
    let states = stage.play(&scenario).with_context(|| {
        format!("{file} failed on {name}; the processes' logs are in {}", folder.display())
    })?;

    // The tests move the dump's times by the difference between this time and their own.
    let header =
        format!("-- {origin}\n-- Unix time: {}\n\n", stage.queue.query("SELECT unixepoch()")?.trim());
    let tables = database.dump()?.replace(&*folder.canonicalize()?.to_string_lossy(), NEUTRAL_FOLDER);
    let queue = stage.queue.dump()?;
    database.remove()?;

    if !has_config {
        write_new(&config, &format!("# {origin}\n\n{config_text}"))?;
    }
    if !queue.is_empty() {
        write_new(&dump.file("queue.sql"), &format!("{header}{queue}"))?;
    }
    write_new(&dump.file("sql"), &format!("{header}{tables}"))?;
    eprintln!("dump: {file} on {name} reached {states} states; wrote {}", dump.file("sql").display());
    Ok(())
}

/// Fails if the file exists.
fn write_new(file: &Path, text: &str) -> Result<()> {
    let write = || {
        file.parent().map_or(Ok(()), fs::create_dir_all)?;
        writeln!(fs::File::create_new(file)?, "{}", text.trim_end())
    };
    write().with_context(|| format!("cannot create {}", file.display()))
}

/// Runs a command, and returns its standard output.
fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "{program} failed:\n{stdout}{stderr}");
    String::from_utf8(output.stdout).with_context(|| format!("the output of {program} is not UTF-8"))
}

/// Returns an INSERT with a line for each line of `rows`, or nothing if there are none.
fn insert_statement(table: &str, columns: &[&str], rows: &str) -> String {
    let rows: Vec<String> = rows.lines().map(|row| format!("    ({row})")).collect();
    if rows.is_empty() {
        return String::new();
    }
    format!("INSERT INTO {table} ({}) VALUES\n{};\n", columns.join(", "), rows.join(",\n"))
}
