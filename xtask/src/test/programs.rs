//! Runs cargo's test binaries in parallel, because most of them wait for leases, locks or servers.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::workspace;

/// The xtask subcommand through which cargo starts test binaries.
pub const LAUNCH: &str = "launch-test";
/// If set, the launcher appends each binary to this file instead of running it.
const LIST: &str = "CONSIGN_TEST_LIST";
/// Number of test binaries that run in parallel.
const PARALLELISM: usize = 2;
/// Packages whose tests mostly wait for servers, and run three times as fast with `WAITING_THREADS`.
const WAITING: [&str; 6] =
    ["consign-amqp", "consign-broker", "consign-cli", "consign-filter", "consign-rocketmq", "consign-store"];
const WAITING_THREADS: &str = "4";
/// The start order: the longest binary, then those that mostly wait and leave CPU time for the simulator. The
/// last one uses both cores.
const FIRST: [&str; 6] = [
    "consign-cli chain",
    "consign-broker it",
    "consign-cli lab",
    "consign it",
    "consign-rocketmq it",
    "consign-store it",
];
/// The binary that breaks servers and so has its own. It mostly waits, and runs in parallel with all others.
const BREAKING: &str = "consign-cli outage";

/// A test binary, with the arguments and environment that cargo would use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The package and target, separated by a space.
    pub name: String,
    path: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    environment: BTreeMap<String, String>,
}

/// The result of one test binary.
#[derive(Debug)]
pub struct Finished {
    pub name: String,
    /// Number of passed tests, parsed from the output.
    pub passed: u64,
    pub took: Duration,
    pub failure: Option<String>,
    /// The start of each panic message, which names the test.
    pub panics: Vec<String>,
}

/// Returns the cargo setting that starts test binaries through [`launch`].
fn launcher() -> String {
    format!("target.'cfg(unix)'.runner = [{:?}, {LAUNCH:?}]", workspace::runner().display().to_string())
}

/// Returns the binaries that `cargo test` would run with these arguments. Cargo runs the doc tests itself.
pub fn listed(mut cargo_test: Command, words: &[String], folder: &Path) -> Result<Vec<Program>> {
    let list = folder.join(format!("tests-{}", std::process::id()));
    File::create(&list).with_context(|| format!("cannot write {}", list.display()))?;
    let status = cargo_test.arg("--config").arg(launcher()).args(words).env(LIST, &list).status();
    let written = fs::read_to_string(&list)?;
    fs::remove_file(&list)?;
    let status = status.context("cannot run cargo")?;
    ensure!(status.success(), "cargo test: {status}");
    written.lines().map(Program::read).collect()
}

/// Handles cargo's request to run a test binary: adds the binary to the list, or executes it.
pub fn launch(words: &[&str]) -> Result<ExitCode> {
    let [path, arguments @ ..] = words else { anyhow::bail!("no test binary was given") };
    // Doc tests must run now, because their binaries are deleted immediately afterwards.
    let lasts = Path::new(path).parent().is_some_and(|folder| folder.ends_with("deps"));
    if let Some(list) = std::env::var_os(LIST).filter(|_| lasts) {
        let program = Program::called(path, arguments)?;
        writeln!(File::options().append(true).open(list)?, "{}", program.line())?;
        return Ok(ExitCode::SUCCESS);
    }
    Err(Command::new(path).args(arguments).exec()).with_context(|| format!("cannot start {path}"))
}

impl Program {
    /// Captures a binary with the current environment, as cargo passed it to the launcher.
    fn called(path: &str, arguments: &[&str]) -> Result<Self> {
        let path = std::path::absolute(path)?;
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        // Cargo appends a dash and a hash to the target name.
        let target = file.rsplit_once('-').map_or(&*file, |(target, _)| target);
        let captured = |name: &str| name.starts_with("CARGO") || name == "LD_LIBRARY_PATH";
        Ok(Self {
            name: format!("{} {target}", std::env::var("CARGO_PKG_NAME").unwrap_or_default()),
            arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
            folder: std::env::current_dir()?,
            environment: std::env::vars().filter(|(name, _)| captured(name)).collect(),
            path,
        })
    }

    fn line(&self) -> Value {
        json!({
            "name": self.name, "path": self.path, "arguments": self.arguments, "folder": self.folder,
            "environment": self.environment,
        })
    }

    fn read(line: &str) -> Result<Self> {
        let line: Value = serde_json::from_str(line).context("cannot parse the list of test binaries")?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let arguments = line["arguments"].as_array().into_iter().flatten().map(text).collect();
        let environment = line["environment"].as_object().into_iter().flatten();
        Ok(Self {
            name: text(&line["name"]),
            path: text(&line["path"]).into(),
            arguments,
            folder: text(&line["folder"]).into(),
            environment: environment.map(|(name, value)| (name.clone(), text(value))).collect(),
        })
    }

    /// Runs the binary to completion and then prints its output as one block.
    fn run(&self, variables: &BTreeMap<String, String>, folder: &Path, emit: Emit<'_>) -> Finished {
        let started = Instant::now();
        let log = folder.join(format!("{}.log", self.name.replace(' ', "-")));
        let status = File::create(&log).and_then(|output| {
            let mut command = Command::new(&self.path);
            command.args(&self.arguments).current_dir(&self.folder).envs(&self.environment).envs(variables);
            let package = self.name.split(' ').next().unwrap_or_default();
            if WAITING.contains(&package) && std::env::var_os("RUST_TEST_THREADS").is_none() {
                command.env("RUST_TEST_THREADS", WAITING_THREADS);
            }
            command.stderr(output.try_clone()?).stdout(output).status()
        });
        let output_text = fs::read(&log)
            .map(|output_text| String::from_utf8_lossy(&output_text).into_owned())
            .unwrap_or_default();
        let took = started.elapsed();
        let mut text = format!("\n-- {} --\n{output_text}", self.name);
        let _ = writeln!(text, "-- {}: {:.1} s --", self.name, took.as_secs_f64());
        emit(&text);
        let failure = match status {
            Ok(status) if status.success() => None,
            Ok(status) => Some(status.to_string()),
            Err(error) => Some(format!("cannot run {}: {error}", self.path.display())),
        };
        let panics = if failure.is_some() { panics(&output_text) } else { Vec::new() };
        Finished { name: self.name.clone(), passed: passed(&output_text), took, failure, panics }
    }
}

type Emit<'a> = &'a (dyn Fn(&str) + Sync);

/// Prints the text as one block. Ignores write errors, so that a closed pipe does not stop the tests.
pub fn print(text: &str) {
    let _ = io::stdout().lock().write_all(text.as_bytes());
}

/// The environment variables through which test binaries find their servers.
#[derive(Debug)]
pub struct Environment {
    pub usual: BTreeMap<String, String>,
    /// For the binary that breaks its servers.
    pub isolated: BTreeMap<String, String>,
}

/// Runs the binaries in parallel and keeps their logs in `folder`. Calls `stop_unused` once the isolated servers
/// are no longer needed.
pub fn run(
    programs: Vec<Program>,
    environment: &Environment,
    folder: &Path,
    emit: Emit<'_>,
    stop_unused: &(dyn Fn() + Sync),
) -> Result<Vec<Finished>> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let (breaking, mut others): (Vec<_>, Vec<_>) =
        programs.into_iter().partition(|program| program.name == BREAKING);
    others.sort_by_key(|program| FIRST.iter().position(|&name| name == program.name).unwrap_or(FIRST.len()));
    let waiting = Mutex::new(VecDeque::from(others));
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    let run_all = |programs: &mut dyn Iterator<Item = Program>, variables| {
        programs.map(|program| program.run(variables, folder, emit)).collect::<Vec<_>>()
    };
    Ok(thread::scope(|scope| {
        let usual = || run_all(&mut std::iter::from_fn(next), &environment.usual);
        let mut workers: Vec<_> = (0..PARALLELISM).map(|_| scope.spawn(usual)).collect();
        workers.push(scope.spawn(|| {
            let finished = run_all(&mut breaking.into_iter(), &environment.isolated);
            stop_unused();
            finished
        }));
        let join = |worker: thread::ScopedJoinHandle<'_, Vec<Finished>>| {
            worker.join().expect("running a test binary returns errors instead of panicking")
        };
        workers.into_iter().flat_map(join).collect()
    }))
}

/// Sums the passed tests in the `test result:` lines of the output.
fn passed(output_text: &str) -> u64 {
    let count = |line: &str| line.strip_prefix("test result: ")?.split(' ').nth(1)?.parse::<u64>().ok();
    output_text.lines().filter_map(count).sum()
}

/// Returns the first lines of the first panics in the output.
fn panics(output_text: &str) -> Vec<String> {
    const PANICS_MAX: usize = 5;
    const LINES_MAX: usize = 4;
    const WIDTH_MAX: usize = 300;
    let lines: Vec<&str> = output_text.lines().collect();
    let starts = (0..lines.len()).filter(|&at| lines[at].contains(" panicked at ")).take(PANICS_MAX);
    let message = |start: usize| lines[start..].iter().take(LINES_MAX).take_while(|line| !line.is_empty());
    starts.flat_map(message).map(|line| line.chars().take(WIDTH_MAX).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_messages_are_cut_out_of_the_output() {
        let output =
            "test a ... FAILED\n\nthread 'a' (7) panicked at a.rs:1:1:\ntimed out\n\nfailures:\n    a\n";

        assert_eq!(panics(output), ["thread 'a' (7) panicked at a.rs:1:1:", "timed out"]);
    }

    #[test]
    fn program_round_trips_through_the_list() {
        let program = Program::called("target/debug/deps/chain-0a1b", &["storm", "--nocapture"]).unwrap();

        let read = Program::read(&program.line().to_string()).unwrap();

        assert_eq!(read, program);
        assert_eq!(read.name, "xtask chain");
        assert!(read.environment.contains_key("CARGO_PKG_NAME"));
    }

    #[test]
    fn failed_or_missing_binaries_are_reported_and_the_others_still_run() {
        let folder = std::env::temp_dir().join(format!("consign-programs-{}", std::process::id()));
        let program = |name: &str, path: &str, arguments: &[&str]| Program {
            name: name.into(),
            path: path.into(),
            arguments: arguments.iter().map(|&word| word.into()).collect(),
            folder: "/".into(),
            environment: BTreeMap::new(),
        };
        let programs = vec![
            program(BREAKING, "/bin/sh", &["-c", "exit $SERVERS"]),
            program("some absent", "/nowhere/to/be/found", &[]),
            program("some it", "/bin/echo", &["test result: ok. 7 passed; 0 failed"]),
        ];

        let captured = Mutex::new(String::new());

        let emit = |text: &str| captured.lock().unwrap().push_str(text);
        let servers = |number: &str| BTreeMap::from([("SERVERS".to_owned(), number.to_owned())]);
        let environment = Environment { usual: servers("0"), isolated: servers("3") };
        let mut finished = run(programs, &environment, &folder, &emit, &|| ()).unwrap();

        fs::remove_dir_all(&folder).unwrap();
        finished.sort_by(|one, other| one.name.cmp(&other.name));
        let [outage, absent, it] = &finished[..] else { panic!("{finished:?}") };
        assert!(outage.failure.as_ref().is_some_and(|failure| failure.contains('3')), "{outage:?}");
        assert!(absent.failure.as_ref().is_some_and(|failure| failure.contains("nowhere")), "{absent:?}");
        assert_eq!((&it.failure, it.passed), (&None, 7));
        assert!(captured.into_inner().unwrap().contains("7 passed"));
    }
}
