//! Runs the consign program, as a short command or as a long-running process.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use consign_testkit::process::{Process, Signal};
use consign_testkit::waiting::{QUICKLY, poll};

use super::{random_name, text};

const PROGRAM: &str = env!("CARGO_BIN_EXE_consign");

/// Runs a short command and waits for it to exit.
///
/// `topology` and `doctor` give RocketMQ five seconds per request, and a busy machine can stall for longer. They are
/// safe to repeat, so they run again if a request timed out.
pub fn consign(arguments: &[&str]) -> Output {
    const REPEATS_MAX: usize = 3;
    let run =
        || Command::new(PROGRAM).args(arguments).stdin(Stdio::null()).output().expect("cannot run consign");
    let is_repeatable = matches!(arguments.first(), Some(&("topology" | "doctor")));
    let timed_out = |text: &[u8]| String::from_utf8_lossy(text).contains("did not answer the request");
    let mut output = run();
    for _ in 0..REPEATS_MAX {
        if is_repeatable && (timed_out(&output.stdout) || timed_out(&output.stderr)) {
            output = run();
        }
    }
    output
}

/// A long-running consign process, which is killed when dropped.
pub struct Child(Process);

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
        let mut command = Command::new(PROGRAM);
        command.args(arguments).args(["--config", text(config)]).envs(environment.iter().copied());
        Self(Process::spawn(&mut command, log).expect("cannot start consign"))
    }

    /// Runs a command with a failpoint and asserts that the process aborts before `deadline`.
    pub async fn crash(command: &str, config: &Path, failpoint: &str, deadline: Duration) {
        let mut child = Self::start(command, config, &[("CONSIGN_FAILPOINTS", failpoint)]);
        let signal = child.wait(deadline).await.signal();
        assert_eq!(signal, Some(Signal::ABORT.as_raw()), "no abort at {failpoint}:\n{}", child.log());
    }

    /// Freezes the process until [`Child::go_on`] is called.
    pub fn stop(&self) {
        self.signal(Signal::STOP).unwrap();
    }

    pub fn go_on(&self) {
        self.signal(Signal::CONT).unwrap();
    }

    pub fn hang_up(&self) {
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
