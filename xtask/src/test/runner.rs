//! Runs each test in its own process, so that it has a timeout, a log and a CPU time of its own.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};

use super::cpu_time;
use super::summary::TestTime;
use crate::services::process::Leader;

/// Names the file in which `servers::environment` of testkit lists the variables that a test reads.
const READ_LOG: &str = "CONSIGN_TEST_READ_LOG";
/// Names the file in which a process of pytest lists its cases. See `clients/conformance/case_log.py`.
const CASE_LOG: &str = "CONSIGN_TEST_CASE_LOG";

/// A test that is ready to run.
#[derive(Debug)]
pub struct Job {
    group: String,
    name: String,
    command: Command,
    timeout: Duration,
    /// Reads the time of a case from a line of the output.
    case_in_line: fn(&str) -> Option<TestTime>,
}

#[derive(Debug)]
pub struct Finished {
    /// The test binary.
    pub group: String,
    pub name: String,
    pub took: Duration,
    /// The CPU time of a passed test and its child processes. Servers are not included.
    pub cpu: Duration,
    /// How the process ended, followed by the start of its first panic message.
    pub failure: Option<String>,
    /// The environment variables through which the test has looked for servers.
    pub variables_read: Vec<String>,
    /// The cases of a process of pytest or of `cargo test`. Empty for a single test.
    pub cases: Vec<TestTime>,
}

impl Finished {
    pub fn id(&self) -> String {
        format!("{} {}", self.group, self.name)
    }
}

impl Job {
    pub fn new(group: &str, name: &str, command: Command, timeout: Duration) -> Self {
        Self { group: group.into(), name: name.into(), command, timeout, case_in_line: |_| None }
    }

    pub fn with_cases_in_output(self, case_in_line: fn(&str) -> Option<TestTime>) -> Self {
        Self { case_in_line, ..self }
    }

    fn run(self, logs: &Path) -> Finished {
        let Self { group, name, mut command, timeout, case_in_line } = self;
        let log = logs.join(format!("{group} {name}.log").replace("::", ".").replace(' ', "."));
        let read_log = log.with_extension("env");
        let case_log = log.with_extension("cases.tsv");
        command.env(READ_LOG, &read_log).env(CASE_LOG, &case_log);
        let started = Instant::now();
        let outcome = File::create(&log).context("cannot create the test's log").and_then(|file| {
            command.stdin(Stdio::null()).stderr(file.try_clone()?).stdout(file);
            run_with_timeout(&mut command, timeout, Some(&case_log))
        });
        let took = started.elapsed();
        let variables_read =
            fs::read_to_string(&read_log).unwrap_or_default().lines().map(str::to_owned).collect();
        let _ = fs::remove_file(read_log);

        let output = String::from_utf8_lossy(&fs::read(&log).unwrap_or_default()).into_owned();
        let mut cases = read_cases(&group, &fs::read_to_string(case_log).unwrap_or_default());
        cases.extend(output.lines().filter_map(case_in_line));

        let heading = format!("{:>6.1} s  {group} {name}", took.as_secs_f64());
        match outcome {
            Ok(cpu) => {
                print(&format!("ok     {heading} (CPU {:.1} s)\n", cpu.as_secs_f64()));
                Finished { group, name, took, cpu, failure: None, variables_read, cases }
            }
            Err(error) => {
                print(&format!("FAILED {heading}: {error:#}\n{output}\n"));
                let failure = format!("{error:#}; see {}\n{}", log.display(), first_panic(&output));
                Finished {
                    group,
                    name,
                    took,
                    cpu: Duration::ZERO,
                    failure: Some(failure),
                    variables_read,
                    cases,
                }
            }
        }
    }
}

fn read_cases(group: &str, log: &str) -> Vec<TestTime> {
    let duration = |seconds: &str| Duration::try_from_secs_f64(seconds.parse().ok()?).ok();
    let read = |line: &str| {
        let [took, cpu, name] = line.splitn(3, '\t').collect::<Vec<_>>()[..] else { return None };
        Some(TestTime { name: format!("{group} {name}"), took: duration(took)?, cpu: duration(cpu) })
    };
    log.lines().filter_map(read).collect()
}

/// Creates the folder for the logs, and deletes those of an earlier run.
pub fn empty_log_folder(folder: PathBuf) -> Result<PathBuf> {
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    Ok(folder)
}

/// Starts the jobs in order, `parallel` at a time, and passes each result to `record` at once. A failed test is never retried.
pub fn run(
    jobs: Vec<Job>,
    parallel: usize,
    logs: &Path,
    record: &(impl Fn(&Finished) + Sync),
) -> Vec<Finished> {
    let waiting = Mutex::new(jobs.into_iter());
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || std::iter::from_fn(next).map(|job| job.run(logs)).inspect(record).collect::<Vec<_>>();
    thread::scope(|scope| {
        let workers: Vec<_> = (0..parallel).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a job does not panic")).collect()
    })
}

/// Runs a command that must succeed, and returns its CPU time. After `timeout`, kills it and its descendants.
///
/// The time begins again if `case_log` has grown meanwhile. A suite's duration depends on the machine and on the tests
/// beside it, so only a case that does not end shows a hang.
pub fn run_with_timeout(
    command: &mut Command,
    timeout: Duration,
    case_log: Option<&Path>,
) -> Result<Duration> {
    let mut child =
        command.spawn().with_context(|| format!("cannot run {}", command.get_program().display()))?;
    let pid = Pid::from_child(&child);
    let (exited, exit) = mpsc::channel();
    thread::spawn(move || {
        // NOWAIT keeps the process in /proc, where its CPU time is read below.
        let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
        let _ = exited.send(());
    });
    let logged_bytes = || case_log.and_then(|path| fs::metadata(path).ok()).map_or(0, |file| file.len());
    let mut seen_bytes = 0;
    let timed_out = loop {
        if exit.recv_timeout(timeout).is_ok() {
            break false;
        }
        let bytes = logged_bytes();
        if bytes == seen_bytes {
            break true;
        }
        seen_bytes = bytes;
    };
    if timed_out {
        // Without /proc, only the process itself can be found.
        let _ = Leader::of(child.id()).and_then(|leader| leader.signal_all(Signal::KILL));
        child.kill()?;
    }
    let cpu = cpu_time::of_process(child.id());
    let status = child.wait()?;
    ensure!(!timed_out, "timed out after {timeout:?}");
    ensure!(status.success(), "{status}");
    Ok(cpu)
}

/// Prints the text as one block. Ignores write errors, so that a closed pipe does not stop the tests.
fn print(text: &str) {
    // The failures that this module's tests provoke would look real in the output of `cargo test`.
    if cfg!(not(test)) {
        let _ = io::stdout().lock().write_all(text.as_bytes());
    }
}

fn first_panic(output: &str) -> String {
    const LINES_MAX: usize = 4;
    const WIDTH_MAX: usize = 300;
    let message = output.lines().skip_while(|line| !line.contains(" panicked at ")).take(LINES_MAX);
    let lines = message
        .take_while(|line| !matches!(*line, "" | "stack backtrace:"))
        .map(|line| line.chars().take(WIDTH_MAX).collect());
    lines.collect::<Vec<String>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_panic_message_is_cut_out_of_the_output() {
        let output =
            "test a ... FAILED\n\nthread 'a' (7) panicked at a.rs:1:1:\ntimed out\n\nfailures:\n    a\n";

        assert_eq!(first_panic(output), "thread 'a' (7) panicked at a.rs:1:1:\ntimed out");
    }

    #[test]
    fn a_suite_outlasts_its_timeout_until_a_case_hangs() {
        const TIMEOUT: Duration = Duration::from_secs(2);
        let case_log = std::env::temp_dir().join(format!("consign-cases-{}", std::process::id()));
        let mut suite = Command::new("sh");
        suite.args(["-c", r#"echo case > "$0"; exec sleep 600"#]).arg(&case_log);
        let started = Instant::now();

        let outcome = run_with_timeout(&mut suite, TIMEOUT, Some(&case_log));

        // A shell that was stalled for the whole timeout has logged no case.
        let periods = 1 + u32::from(fs::remove_file(case_log).is_ok());
        assert!(outcome.unwrap_err().to_string().starts_with("timed out"));
        assert!(started.elapsed() >= periods * TIMEOUT);
    }

    #[test]
    fn tests_that_hang_fail_or_cannot_start_are_named_and_the_others_still_run() {
        let folder = std::env::temp_dir().join(format!("consign-runner-{}", std::process::id()));
        let logs = empty_log_folder(folder).unwrap();
        let job = |name: &str, program: &str, script: &str, timeout| {
            let mut command = Command::new(program);
            command.args(["-c", script]);
            Job::new("some it", name, command, timeout)
        };
        let long = Duration::from_mins(1);
        let jobs = vec![
            job("hangs", "sh", "exec sleep 600", Duration::from_millis(50)),
            job("fails", "sh", "exit 3", long),
            job("is_missing", "/nowhere/sh", "", long),
            job("passes", "sh", r"printf '2.5\t0.5\tcase[a b]\n' > $CONSIGN_TEST_CASE_LOG", long),
        ];
        let recorded = Mutex::new(Vec::new());

        let finished = run(jobs, 1, &logs, &|test| recorded.lock().unwrap().push(test.failure.is_none()));

        assert_eq!(*recorded.lock().unwrap(), [false, false, false, true]);
        fs::remove_dir_all(&logs).unwrap();
        let failure = |name: &str| finished.iter().find(|test| test.name == name).unwrap().failure.clone();
        assert!(failure("hangs").unwrap().starts_with("timed out after 50ms"));
        assert!(failure("fails").unwrap().starts_with("exit status: 3"));
        assert!(failure("is_missing").unwrap().starts_with("cannot run /nowhere/sh"));
        assert_eq!(failure("passes"), None);
        let case = TestTime {
            name: "some it case[a b]".into(),
            took: Duration::from_millis(2500),
            cpu: Some(Duration::from_millis(500)),
        };
        assert_eq!(finished[3].cases, [case]);
    }
}
