//! `cargo xtask dump`: drives the binary of a release into the states that an upgrade must preserve, and writes its
//! tables, its embedded queue and its config for the upgrade tests.
//!
//! - [`scenario`] reads the steps, and [`stage`] runs them. [`handler`] is the HTTP endpoint that they use.
//! - [`database`] and [`queue`] run SQL and write the dumps.

mod database;
mod handler;
mod queue;
mod scenario;
mod stage;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use crate::services::catalog::Service;
use crate::services::server::{self, UpResult};
use crate::services::site::Site;
use crate::{services, workspace};
use database::Database;
use scenario::Scenario;
use stage::Stage;

/// The folder of the scenarios, and of a subfolder for each format.
const TESTS: &str = "crates/cli/tests/chain/upgrade";
/// The first format whose release can run the scenario.
const FIRST_FORMAT: i64 = 3;
const SERVERS: [Service; 2] = [Service::Postgres, Service::Mysql];

/// A scenario, and the place of its dumps.
struct ScenarioFile {
    name: &'static str,
    /// The folder within that of the format.
    subfolder: &'static str,
    first_format: i64,
}

const SCENARIOS: [ScenarioFile; 3] = [
    ScenarioFile { name: "scenario.toml", subfolder: "", first_format: FIRST_FORMAT },
    ScenarioFile { name: "ordered.toml", subfolder: "ordered", first_format: 5 },
    ScenarioFile { name: "exclusive.toml", subfolder: "exclusive", first_format: 5 },
];

struct Options {
    binary: PathBuf,
    format: i64,
    release: Option<String>,
}

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let options = match parse(words) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("xtask: {error:#}; `cargo xtask help` lists the options");
            return Ok(ExitCode::from(2));
        }
    };
    let target = workspace::root().join(TESTS).join(format!("format{}", options.format));
    ensure!(
        !target.exists(),
        "{} exists, and stands for data that users have: delete it first if you mean to replace it",
        target.display()
    );
    let site = Site::from_environment()?;
    // A second run would use the same databases.
    let _lock = site.lock("dump")?;

    let mut started = Vec::new();
    let outcome = start_servers(&site, &mut started).and_then(|()| write_dumps(&site, &options, &target));
    let stopped = services::down(&site, &started);
    outcome.and(stopped)
}

fn parse(mut words: &[&str]) -> Result<Options> {
    let mut binary = None;
    let mut format = None;
    let mut release = None;
    loop {
        words = match words {
            [] => break,
            ["--binary", file, rest @ ..] => {
                binary = Some(fs::canonicalize(file).with_context(|| format!("cannot find {file}"))?);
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
            [option @ ("--binary" | "--format" | "--release")] => bail!("{option} needs a value"),
            [option, ..] => bail!("unknown option `{option}`"),
        };
    }
    let (binary, format) = binary.zip(format).context("dump needs --binary and --format")?;
    Ok(Options { binary, format, release })
}

fn start_servers(site: &Site, started: &mut Vec<Service>) -> Result<()> {
    for service in SERVERS {
        if matches!(server::up(site, service)?, UpResult::Started(_)) {
            started.push(service);
        }
    }
    Ok(())
}

/// Writes no file unless every scenario has reached its states on every server.
fn write_dumps(site: &Site, options: &Options, target: &Path) -> Result<()> {
    let release = match &options.release {
        Some(name) => name.clone(),
        None => output(Command::new(&options.binary).arg("--version"))?.trim().to_owned(),
    };
    let origin = format!("Written by `cargo xtask dump` with release {release}. Do not edit.");
    let mut dumps = Vec::new();
    for scenario in SCENARIOS.iter().filter(|scenario| scenario.first_format <= options.format) {
        dumps.push((target.join(scenario.subfolder), dump_scenario(site, options, scenario.name, &origin)?));
    }

    for (folder, files) in dumps {
        fs::create_dir(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        for (file, text) in files {
            fs::write(folder.join(file), text.trim_end().to_owned() + "\n")?;
        }
    }
    eprintln!("dump: wrote {}", target.display());
    Ok(())
}

/// Runs the scenario in `file` on every server, and returns the name and the text of each file of its dump.
fn dump_scenario(site: &Site, options: &Options, file: &str, origin: &str) -> Result<Vec<(String, String)>> {
    let scenario = Scenario::read(&workspace::root().join(TESTS).join(file), options.format)?;
    let mut files = vec![("consign.toml".to_owned(), format!("# {origin}\n\n{}", scenario.config))];

    for service in SERVERS {
        let name = service.name();
        let folder = workspace::root().join("target/dump").join(name);
        let database = Database::create(site, service)?;
        let mut stage = Stage::new(&options.binary, &database, &folder, &scenario.config)?;
        let states = stage.play(&scenario).with_context(|| {
            format!("{file} failed on {name}; the processes' logs are in {}", folder.display())
        })?;
        eprintln!("dump: {file} on {name}: reached {states} states");

        // The tests move the dump's times by the difference between this time and their own.
        let header =
            format!("-- {origin}\n-- Unix time: {}\n\n", stage.queue.query("SELECT unixepoch()")?.trim());
        files.push((format!("{name}.sql"), format!("{header}{}", database.dump()?)));
        files.push((format!("{name}.queue.sql"), format!("{header}{}", stage.queue.dump()?)));
        database.remove()?;
    }

    Ok(files)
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
