//! Runs short consign commands and checks their output.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use consign_core::problem::ProblemKind;
use consign_testkit::process::isolated;
use consign_testkit::waiting::poll;
use serde_json::Value;

use super::child::PROGRAM;
use super::{WAIT_LIMIT, path_text};

/// The exit code and output of a command.
pub struct CommandOutput {
    /// The arguments, for failure messages.
    command: String,
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    #[track_caller]
    pub fn assert_success(&self) {
        self.assert_stdout(0, &[]);
    }

    /// Parses standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        let Self { command, stdout, stderr, .. } = self;
        serde_json::from_str(stdout)
            .unwrap_or_else(|error| panic!("consign {command}: {error}:\n{stdout}{stderr}"))
    }

    /// Joins the lines of standard output, so that a phrase is found wherever it was wrapped.
    #[allow(dead_code, reason = "the outage tests do not use it")]
    #[must_use]
    pub fn unwrapped(mut self) -> Self {
        self.stdout = self.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        self
    }

    /// Returns whether either output contains `text`.
    pub fn mentions(&self, text: &str) -> bool {
        self.stdout.contains(text) || self.stderr.contains(text)
    }

    /// Asserts the exit code, and that standard output contains each of `parts`.
    #[track_caller]
    pub fn assert_stdout(&self, code: i32, parts: &[&str]) {
        self.assert_output(code, &self.stdout, parts);
    }

    /// Asserts the exit code, and that standard error contains each of `parts`.
    #[track_caller]
    pub fn assert_stderr(&self, code: i32, parts: &[&str]) {
        self.assert_output(code, &self.stderr, parts);
    }

    /// Like [`CommandOutput::assert_stderr`], and also asserts that standard output is empty.
    #[track_caller]
    pub fn assert_rejected(&self, code: i32, parts: &[&str]) {
        self.assert_stderr(code, parts);
        assert_eq!(self.stdout, "", "consign {}", self.command);
    }

    #[track_caller]
    fn assert_output(&self, wanted: i32, text: &str, parts: &[&str]) {
        let Self { command, code, stdout, stderr } = self;
        assert_eq!(*code, wanted, "consign {command}:\n{stdout}{stderr}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is missing after consign {command}:\n{stdout}{stderr}");
        }
    }
}

/// Runs each future on a thread of its own, and returns an array of their results. Unlike in `join!`, a command in one
/// of them does not stall the others.
macro_rules! in_parallel {
    ($($future:expr),+ $(,)?) => {{
        let runtime = tokio::runtime::Handle::current();
        std::thread::scope(|scope| {
            [$(scope.spawn(|| runtime.block_on($future))),+]
                .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    }};
}
#[allow(unused_imports, reason = "the outage tests do not use it")]
pub(crate) use in_parallel;

/// Runs a short command with a config, and waits for it to exit. This blocks the other branches of a `join!`, so
/// run scenarios side by side with [`in_parallel!`].
pub fn run_command(arguments: &[&str], config: &Path) -> CommandOutput {
    run_with_variables(arguments, config, &[])
}

/// Like [`run_command`], with exactly these arguments.
pub fn run_without_config(arguments: &[&str]) -> CommandOutput {
    run(arguments, &[])
}

/// Like [`run_command`], with further environment variables.
pub fn run_with_variables(arguments: &[&str], config: &Path, variables: &[(&str, &str)]) -> CommandOutput {
    // The variable keeps the temporary path out of the commands that consign prints.
    let variables = [&[("CONSIGN_CONFIG", path_text(config))][..], variables].concat();
    run(&[arguments, &["--config", path_text(config)]].concat(), &variables)
}

fn run(arguments: &[&str], variables: &[(&str, &str)]) -> CommandOutput {
    let mut command = isolated(PROGRAM);
    command.args(arguments).envs(variables.iter().copied()).stdin(Stdio::null());
    // The test's proxies and handlers need the threads of the runtime meanwhile.
    let output = tokio::task::block_in_place(|| command.output()).expect("cannot run consign");
    CommandOutput {
        command: arguments.join(" "),
        code: output.status.code().expect("the command was killed by a signal"),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs a command with `--json`, asserts its exit code, and returns the parsed output.
#[track_caller]
pub fn run_json(arguments: &[&str], config: &Path, code: i32) -> Value {
    let output = run_command(&[arguments, &["--json"]].concat(), config);
    output.assert_stdout(code, &[]);
    output.json()
}

/// Runs `trace --json`.
pub fn run_trace(arguments: &[&str], config: &Path) -> CommandOutput {
    run_command(&[&["trace", "--json"], arguments].concat(), config)
}

/// Runs `migrate` and `topology apply`.
pub fn set_up(config: &Path) {
    run_command(&["migrate"], config).assert_success();
    run_command(&["topology", "apply"], config).assert_success();
}

/// Returns `doctor`'s first error or warning with this code.
pub fn doctor_finding(config: &Path, code: &str) -> Option<Value> {
    let report = run_command(&["doctor", "--json"], config).json();
    let mut findings = report["findings"].as_array().unwrap().iter();
    findings.find(|finding| finding["code"] == code && finding["severity"] != "fine").cloned()
}

/// Waits until `status` shows a problem with this code, and returns its text.
pub async fn until_problem(config: &Path, code: &str) -> String {
    until_listed(config, code).await["text"].as_str().unwrap().to_owned()
}

/// Waits until the list of all problems in `status` has one with this code, and returns it.
pub async fn until_listed(config: &Path, code: &str) -> Value {
    let find = async || {
        // The cause of the problem may also fail a lookup of `status`, so its exit code does not matter.
        let status = run_command(&["status", "--json"], config).json();
        status["runtime_problems"].as_array()?.iter().find(|problem| problem["code"] == code).cloned()
    };
    poll(2 * WAIT_LIMIT, Duration::from_secs(1), find)
        .await
        .unwrap_or_else(|| panic!("status does not list {code}"))
}

/// Returns whether `status`, which must succeed, lists a problem with this code.
pub fn lists_problem(config: &Path, code: &str) -> bool {
    let status = run_json(&["status"], config, 0);
    status["runtime_problems"].as_array().unwrap().iter().any(|problem| problem["code"] == code)
}

/// Waits until `status` shows no problem of a running process.
pub async fn until_no_problem(config: &Path) {
    let is_of_process = |problem: &Value| ProblemKind::ALL.iter().any(|kind| problem["code"] == kind.code());
    let is_clear = async || {
        let status = run_command(&["status", "--json"], config).json();
        // Without the service's part, such as `pauses`, the reports of processes were not read.
        status.get("pauses")?;
        (!status["runtime_problems"].as_array()?.iter().any(is_of_process)).then_some(())
    };
    poll(2 * WAIT_LIMIT, Duration::from_secs(1), is_clear).await.expect("status still shows a problem");
}
