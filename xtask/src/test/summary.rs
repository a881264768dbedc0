//! Times the steps of a test run, and prints their results at the end.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::cpu_time;
use super::history::{History, TestVerdict};
use super::runner::Finished;

const SLOWEST_TESTS: usize = 10;

#[derive(Debug, Default)]
pub struct Summary {
    steps: Vec<StepResult>,
    pub tests: TestResults,
    /// Each server's name with its version or source.
    pub servers: Vec<String>,
    /// Checks that could not run, and tests whose reason omits a server.
    pub warnings: Vec<String>,
    /// The number of tests and steps that were omitted, because they have passed on the same files.
    pub passed_earlier: usize,
    /// The tests and steps that have passed only after a failure on the same files.
    pub failed_first: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub struct TestResults {
    pub finished: Vec<Finished>,
    /// The number of tests that were left for `--full`.
    pub skipped: usize,
}

impl TestResults {
    pub fn failed(&self) -> usize {
        self.finished.iter().filter(|test| test.failure.is_some()).count()
    }

    /// Returns the slowest tests of all kinds. A process of pytest or of `cargo test` counts as its cases.
    fn slowest(&self) -> Vec<TestTime> {
        let mut times = Vec::new();
        for test in &self.finished {
            if test.cases.is_empty() {
                times.push(TestTime { name: test.id(), took: test.took, cpu: Some(test.cpu) });
            }
            times.extend_from_slice(&test.cases);
        }
        times.sort_by_key(|test| Reverse(test.took));
        times.truncate(SLOWEST_TESTS);
        times
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestTime {
    pub name: String,
    pub took: Duration,
    /// `None` if the test shared its process with others that ran at the same time.
    pub cpu: Option<Duration>,
}

#[derive(Debug)]
struct StepResult {
    name: &'static str,
    took: Duration,
    cpu: Duration,
    failure: Option<String>,
}

impl Summary {
    /// Prints a heading, and runs and times the step. Returns `None` if it failed.
    pub fn step<T>(&mut self, name: &'static str, work: impl FnOnce() -> Result<T>) -> Option<T> {
        eprintln!("\n== {name} ==");
        let started = Instant::now();
        let cpu_before = cpu_time::of_machine();
        let outcome = work();
        self.steps.push(StepResult {
            name,
            took: started.elapsed(),
            cpu: cpu_time::of_machine().saturating_sub(cpu_before),
            failure: outcome.as_ref().err().map(|error| format!("{error:#}")),
        });
        outcome.ok()
    }

    /// Adds a step that fails if there is a warning.
    pub fn fail_on_warnings(&mut self) {
        let count = self.warnings.len();
        self.step("strict", || {
            ensure!(count == 0, "warnings (listed below): {count}");
            Ok(())
        });
    }

    /// Like [`Self::step`], for work that returns its warnings, and saves the result at once.
    pub fn saved_step(
        &mut self,
        name: &'static str,
        history: &History,
        work: impl FnOnce() -> Result<Vec<String>>,
    ) {
        let warnings = self.step(name, work);
        let verdict = match warnings.as_deref() {
            Some([]) => TestVerdict::Passed,
            Some(_) => TestVerdict::Warned,
            None => TestVerdict::Failed,
        };
        let step = self.steps.last().expect("the step has run");
        history.record(name, verdict, step.took, step.cpu);
        self.warnings.extend(warnings.unwrap_or_default());
    }

    pub fn has_failure(&self) -> bool {
        self.steps.iter().any(|step| step.failure.is_some())
    }

    pub fn print(&self) {
        println!("\n== summary ==");
        self.print_test_times();
        print_heading("step (CPU time of the whole machine)");
        for StepResult { name, took, cpu, failure } in &self.steps {
            let verdict = failure.as_ref().map_or("ok".into(), |reason| format!("FAILED: {reason}"));
            print_row(*took, Some(*cpu), &format!("{name}: {verdict}"));
        }
        let steps = || self.steps.iter();
        print_row(
            steps().map(|step| step.took).sum(),
            Some(steps().map(|step| step.cpu).sum()),
            "all steps\n",
        );
        // CI systems often keep only the end of a long log.
        for Finished { group, name, failure, .. } in &self.tests.finished {
            if let Some(failure) = failure {
                println!("FAILED:   {group} {name}: {failure}");
            }
        }
        for id in &self.failed_first {
            println!("FLAKY:    {id} failed first, and then passed on the same files");
        }
        if self.passed_earlier > 0 {
            let count = self.passed_earlier;
            println!(
                "resumed:  {count} tests and steps had already passed on the same files; --fresh repeats them"
            );
        }
        if !self.servers.is_empty() {
            println!("servers:  {}", self.servers.join(", "));
        }
        for warning in &self.warnings {
            println!("WARNING:  {warning}");
        }
        if !self.tests.finished.is_empty() {
            let failed = self.tests.failed();
            let passed = self.tests.finished.len() - failed;
            println!("tests: {passed} passed, {failed} failed, {} skipped", self.tests.skipped);
        }
        if self.tests.failed() > 0 {
            println!("`cargo xtask test --failed` repeats the failed tests");
        }
        if self.tests.skipped > 0 {
            println!("`cargo xtask test --full` also runs the skipped tests");
        }
        println!("xtask test: {}", if self.has_failure() { "FAILED" } else { "all steps passed" });
    }

    fn print_test_times(&self) {
        let mut groups: BTreeMap<&str, Vec<&Finished>> = BTreeMap::new();
        for test in &self.tests.finished {
            groups.entry(&test.group).or_default().push(test);
        }
        if !groups.is_empty() {
            print_heading("test binary (sum of its tests, which overlap)");
        }
        for (group, tests) in groups {
            let took = tests.iter().map(|test| test.took).sum();
            let cpu = tests.iter().map(|test| test.cpu).sum();
            print_row(took, Some(cpu), &format!("{group} ({})", tests.len()));
        }

        let slowest = self.tests.slowest();
        if !slowest.is_empty() {
            print_heading("slowest tests (CPU time without servers)");
        }
        for TestTime { name, took, cpu } in slowest {
            print_row(took, cpu, &name);
        }
    }
}

fn print_heading(subject: &str) {
    println!("\n{:>9} {:>9}  {subject}", "time", "CPU");
}

fn print_row(took: Duration, cpu: Option<Duration>, subject: &str) {
    let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
    println!("{:>9} {:>9}  {subject}", seconds(took), cpu.map(seconds).unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn failure_of_one_step_fails_the_run_though_later_steps_pass() {
        let mut summary = Summary::default();
        summary.step::<()>("first", || bail!("broken"));
        summary.step("second", || Ok(()));

        assert!(summary.has_failure());
    }

    #[test]
    fn the_slowest_tests_include_the_cases_of_a_suite_but_not_the_suite() {
        let time = |name: &str, seconds| TestTime {
            name: name.into(),
            took: Duration::from_secs(seconds),
            cpu: None,
        };
        let process = |name: &str, seconds, cases| Finished {
            group: "group".into(),
            name: name.into(),
            took: Duration::from_secs(seconds),
            cpu: Duration::ZERO,
            failure: None,
            variables_read: Vec::new(),
            cases,
        };
        let results = TestResults {
            finished: vec![
                process("rust", 7, Vec::new()),
                process("suite", 90, [vec![time("quick", 1); 20], vec![time("case", 9)]].concat()),
            ],
            skipped: 0,
        };

        let names: Vec<_> = results.slowest().into_iter().map(|test| test.name).collect();

        assert_eq!(names.len(), 10);
        assert_eq!(names[..3], ["case", "group rust", "quick"]);
    }

    #[test]
    fn check_that_did_not_run_fails_only_a_strict_run() {
        let mut summary = Summary::default();
        summary.fail_on_warnings();
        summary.warnings.push("the tool is missing".into());
        assert!(!summary.has_failure());

        summary.fail_on_warnings();
        assert!(summary.has_failure());
    }
}
