//! The test programs: cargo names them, and they run side by side, since most of them wait for leases, locks and servers.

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

/// The word that makes this runner the launcher through which cargo starts test programs.
pub const LAUNCH: &str = "launch-test";
/// Names the file into which the launcher writes programs instead of starting them.
const LIST: &str = "CONSIGN_TEST_LIST";
/// Programs that run at once.
const SIDE_BY_SIDE: usize = 2;
/// Their tests wait for servers most of the time: with so many at once they take a third of the time.
const WAITING: [&str; 6] =
    ["consign-amqp", "consign-broker", "consign-cli", "consign-filter", "consign-rocketmq", "consign-store"];
const WAITING_THREADS: &str = "4";
/// The longest begins, and beside it those that mostly wait, while the simulator can use what they leave. The last of these fills
/// both cores by itself.
const FIRST: [&str; 6] = [
    "consign-cli chain",
    "consign-broker it",
    "consign-cli lab",
    "consign it",
    "consign-rocketmq it",
    "consign-store it",
];
/// It breaks servers, so it has some of its own. It waits for them most of the time, and runs beside all others.
const BREAKING: &str = "consign-cli outage";

/// A test program as cargo would start it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// Package and target.
    pub name: String,
    path: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    /// What cargo tells it.
    environment: BTreeMap<String, String>,
}

/// How a program went.
#[derive(Debug)]
pub struct Finished {
    pub name: String,
    /// Tests that passed, as it says.
    pub passed: u64,
    /// From its start to its end.
    pub took: Duration,
    /// Why it failed.
    pub failure: Option<String>,
}

/// Cargo's setting for starting test programs through [`launch`].
fn launcher() -> String {
    format!("target.'cfg(unix)'.runner = [{:?}, {LAUNCH:?}]", workspace::runner().display().to_string())
}

/// Has cargo write down the programs that `cargo test` with these words would start. It starts the doc tests itself.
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

/// What cargo calls for each test program in `words`: writes it down, or becomes it.
pub fn launch(words: &[&str]) -> Result<ExitCode> {
    let [path, arguments @ ..] = words else { anyhow::bail!("there is no test program to start") };
    // A doc test is deleted as soon as it has run.
    let lasts = Path::new(path).parent().is_some_and(|folder| folder.ends_with("deps"));
    if let Some(list) = std::env::var_os(LIST).filter(|_| lasts) {
        let program = Program::called(path, arguments)?;
        writeln!(File::options().append(true).open(list)?, "{}", program.line())?;
        return Ok(ExitCode::SUCCESS);
    }
    Err(Command::new(path).args(arguments).exec()).with_context(|| format!("cannot start {path}"))
}

impl Program {
    /// The program that cargo starts by this runner.
    fn called(path: &str, arguments: &[&str]) -> Result<Self> {
        let path = std::path::absolute(path)?;
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        // Cargo adds a dash and a hash.
        let target = file.rsplit_once('-').map_or(&*file, |(target, _)| target);
        let told = |name: &str| name.starts_with("CARGO") || name == "LD_LIBRARY_PATH";
        Ok(Self {
            name: format!("{} {target}", std::env::var("CARGO_PKG_NAME").unwrap_or_default()),
            arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
            folder: std::env::current_dir()?,
            environment: std::env::vars().filter(|(name, _)| told(name)).collect(),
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
        let line: Value = serde_json::from_str(line).context("the list of test programs is broken")?;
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

    /// Runs it to its end, then tells what it said in one piece.
    fn run(&self, variables: &BTreeMap<String, String>, folder: &Path, tell: Tell<'_>) -> Finished {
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
        let said = fs::read(&log).map(|said| String::from_utf8_lossy(&said).into_owned()).unwrap_or_default();
        let took = started.elapsed();
        let mut text = format!("\n-- {} --\n{said}", self.name);
        let _ = writeln!(text, "-- {}: {:.1} s --", self.name, took.as_secs_f64());
        tell(&text);
        let failure = match status {
            Ok(status) if status.success() => None,
            Ok(status) => Some(status.to_string()),
            Err(error) => Some(format!("cannot run {}: {error}", self.path.display())),
        };
        Finished { name: self.name.clone(), passed: passed(&said), took, failure }
    }
}

/// Hears what a program said.
type Tell<'a> = &'a (dyn Fn(&str) + Sync);

/// Prints in one piece. A reader that went away ends no test.
pub fn print(text: &str) {
    let _ = io::stdout().lock().write_all(text.as_bytes());
}

/// Where programs find their servers.
#[derive(Debug)]
pub struct Environment {
    pub usual: BTreeMap<String, String>,
    /// For the program that breaks its servers.
    pub apart: BTreeMap<String, String>,
}

/// Runs the programs, several at a time, and tells what each said. Their logs stay in `folder`. `spare` is called when the
/// servers apart are needed no more.
pub fn run(
    programs: Vec<Program>,
    environment: &Environment,
    folder: &Path,
    tell: Tell<'_>,
    spare: &(dyn Fn() + Sync),
) -> Result<Vec<Finished>> {
    fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    let (breaking, mut others): (Vec<_>, Vec<_>) =
        programs.into_iter().partition(|program| program.name == BREAKING);
    others.sort_by_key(|program| FIRST.iter().position(|&name| name == program.name).unwrap_or(FIRST.len()));
    let waiting = Mutex::new(VecDeque::from(others));
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    let run_all = |programs: &mut dyn Iterator<Item = Program>, variables| {
        programs.map(|program| program.run(variables, folder, tell)).collect::<Vec<_>>()
    };
    Ok(thread::scope(|scope| {
        let usual = || run_all(&mut std::iter::from_fn(next), &environment.usual);
        let mut workers: Vec<_> = (0..SIDE_BY_SIDE).map(|_| scope.spawn(usual)).collect();
        workers.push(scope.spawn(|| {
            let finished = run_all(&mut breaking.into_iter(), &environment.apart);
            spare();
            finished
        }));
        let join = |worker: thread::ScopedJoinHandle<'_, Vec<Finished>>| {
            worker.join().expect("running a program reports errors, it never panics")
        };
        workers.into_iter().flat_map(join).collect()
    }))
}

/// The tests that passed, by the closing lines of a test program.
fn passed(said: &str) -> u64 {
    let count = |line: &str| line.strip_prefix("test result: ")?.split(' ').nth(1)?.parse::<u64>().ok();
    said.lines().filter_map(count).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_is_read_as_it_was_written_down() {
        let program = Program::called("target/debug/deps/chain-0a1b", &["storm", "--nocapture"]).unwrap();

        let read = Program::read(&program.line().to_string()).unwrap();

        assert_eq!(read, program);
        assert_eq!(read.name, "xtask chain");
        assert!(read.environment.contains_key("CARGO_PKG_NAME"));
    }

    #[test]
    fn programs_that_fail_or_are_missing_are_told_and_the_rest_runs() {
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

        let told = Mutex::new(String::new());

        let tell = |text: &str| told.lock().unwrap().push_str(text);
        let servers = |number: &str| BTreeMap::from([("SERVERS".to_owned(), number.to_owned())]);
        let environment = Environment { usual: servers("0"), apart: servers("3") };
        let mut finished = run(programs, &environment, &folder, &tell, &|| ()).unwrap();

        fs::remove_dir_all(&folder).unwrap();
        finished.sort_by(|one, other| one.name.cmp(&other.name));
        let [outage, absent, it] = &finished[..] else { panic!("{finished:?}") };
        assert!(outage.failure.as_ref().is_some_and(|failure| failure.contains('3')), "{outage:?}");
        assert!(absent.failure.as_ref().is_some_and(|failure| failure.contains("nowhere")), "{absent:?}");
        assert_eq!((&it.failure, it.passed), (&None, 7));
        assert!(told.into_inner().unwrap().contains("7 passed"));
    }
}
