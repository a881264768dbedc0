//! Starts and signals long-running consign processes.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::time::Duration;

use consign_testkit::process::{Process, Signal, isolated};
use consign_testkit::waiting::{QUICKLY, poll};
use rustix::process::{Pid, kill_process};

use super::{WAIT_LIMIT, path_text, random_name};

pub(super) const PROGRAM: &str = env!("CARGO_BIN_EXE_consign");

/// An environment that makes a process log its debug messages.
pub const DEBUG_LOG: &[(&str, &str)] = &[("CONSIGN_LOG", "info,consign=debug,sqlx=off")];

/// A long-running consign process, which is killed when dropped.
pub struct Child(Process, PathBuf);

consign_testkit::delegate!(Child => 0: Process);

impl std::ops::DerefMut for Child {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.0
    }
}

impl Child {
    /// Starts a command such as `relay`, `consume` or `run`. Its log file is created next to the config.
    pub fn start(command: &str, config: &Path, environment: &[(&str, &str)]) -> Self {
        Self::with_arguments(&[command], config, environment)
    }

    pub fn with_arguments(arguments: &[&str], config: &Path, environment: &[(&str, &str)]) -> Self {
        let log = config.with_file_name(format!("{}-{}.log", arguments[0], random_name()));
        let mut command = isolated(PROGRAM);
        // A page gives each lookup a fifth of this time, and any process may stall for ten seconds.
        command.env("CONSIGN_LOOKUP_TIMEOUT", "1m");
        // Tests share the machine, and so cannot all use the address that `consign init` writes.
        if std::fs::read_to_string(config).is_ok_and(|text| text.contains("listen = \"127.0.0.1:9185\"")) {
            command.env("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0");
        }
        // The variable keeps the temporary path out of the commands that consign prints.
        command.env("CONSIGN_CONFIG", config);
        command.args(arguments).args(["--config", path_text(config)]).envs(environment.iter().copied());
        Self(Process::spawn(&mut command, log).expect("cannot start consign"), config.into())
    }

    pub fn config(&self) -> &Path {
        &self.1
    }

    /// Runs a command with a failpoint and asserts that the process aborts before `deadline`.
    pub async fn crash(command: &str, config: &Path, failpoint: &str, deadline: Duration) {
        let mut child = Self::start(command, config, &[("CONSIGN_FAILPOINTS", failpoint)]);
        let signal = child.wait(deadline).await.signal();
        assert_eq!(signal, Some(Signal::ABORT.as_raw()), "no abort at {failpoint}:\n{}", child.log());
    }

    /// Freezes the process until [`Child::resume`] is called.
    pub fn freeze(&self) {
        self.signal(Signal::STOP).unwrap();
    }

    pub fn resume(&self) {
        self.signal(Signal::CONT).unwrap();
    }

    pub fn send_sighup(&self) {
        self.signal(Signal::HUP).unwrap();
    }

    pub fn terminate(&self) {
        self.signal(Signal::TERM).unwrap();
    }

    pub fn interrupt(&self) {
        self.signal(Signal::INT).unwrap();
    }

    /// Waits for the process to exit, which must happen before `deadline`.
    pub async fn wait(&mut self, deadline: Duration) -> ExitStatus {
        self.exit_within(deadline)
            .await
            .unwrap_or_else(|| panic!("consign is still running after {deadline:?}"))
    }

    /// Sends SIGTERM and asserts that the process exits with 0 before `deadline`.
    pub async fn drain(&mut self, deadline: Duration) {
        // Another process may have done all the work while this one was still starting.
        let has_started = async || (self.handles(Signal::TERM) != Some(false)).then_some(());
        poll(WAIT_LIMIT, QUICKLY, has_started).await;
        self.terminate();
        assert!(self.wait(deadline).await.success(), "{}", self.log());
    }

    /// Waits until the log contains `text`. Use this only to test the log, or if no table or endpoint can answer.
    pub async fn until_logged(&self, deadline: Duration, text: &str) {
        let logged = poll(deadline, 10 * QUICKLY, async || self.log().contains(text).then_some(())).await;
        assert!(logged.is_some(), "consign did not log {text:?} within {deadline:?}");
    }

    /// Waits until `count` log lines contain all `parts`, and asserts that no more do.
    pub async fn until_lines(&self, deadline: Duration, parts: &[&str], count: usize) {
        let found = || self.log().lines().filter(|line| parts.iter().all(|part| line.contains(part))).count();
        poll(deadline, 10 * QUICKLY, async || (found() >= count).then_some(())).await;
        assert_eq!(found(), count, "log lines with {parts:?}:\n{}", self.log());
    }
}

/// Stops a process, which must exit with 0.
pub async fn drain(mut child: Child) {
    child.drain(WAIT_LIMIT).await;
}

/// Runs a command and sends it SIGINT as soon as its standard error contains `progress`. Returns the
/// standard error up to that line, and the rest of the output.
pub fn run_and_interrupt(arguments: &[&str], config: &Path, progress: &str) -> (String, Output) {
    let mut command = isolated(PROGRAM);
    command.args(arguments).arg("--config").arg(config).stdin(Stdio::null());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut before = String::new();
    let mut after = Vec::new();
    while !before.contains(progress) {
        assert_ne!(stderr.read_line(&mut before).unwrap(), 0, "no progress was reported: {before}");
    }
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    stderr.read_to_end(&mut after).unwrap();
    (before, Output { stderr: after, ..child.wait_with_output().unwrap() })
}
