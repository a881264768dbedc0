//! The summary that is printed at the end of a test run.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::Step;
use super::programs::Finished;
use super::servers::Servers;

#[derive(Debug, Default)]
pub struct Summary {
    pub rows: Vec<(&'static str, Duration, Option<String>)>,
    pub programs: Vec<Finished>,
    /// Checks that could not run.
    pub warnings: Vec<String>,
}

impl Summary {
    /// Prints a heading and runs the step.
    pub fn check(&mut self, (step, check): (Step, impl FnOnce() -> Result<()>)) {
        eprintln!("\n== {} ==", step.name());
        self.time(step.name(), check);
    }

    pub fn time(&mut self, name: &'static str, work: impl FnOnce() -> Result<()>) {
        let started = Instant::now();
        let outcome = work();
        self.rows.push((name, started.elapsed(), outcome.err().map(|error| format!("{error:#}"))));
    }

    pub fn has_failure(&self) -> bool {
        let of_step = self.rows.iter().any(|(_, _, failure)| failure.is_some());
        of_step || self.programs.iter().any(|program| program.failure.is_some())
    }

    pub fn print(&mut self, servers: &Servers) {
        let verdict = |failure: &Option<String>| match failure {
            Some(reason) => format!("FAILED: {reason}"),
            None => "ok".into(),
        };
        println!("\n== summary ==");
        self.programs.sort_by_key(|program| std::cmp::Reverse(program.took));
        // Omit binaries that ran no tests, unless they failed.
        let shown = self.programs.iter().filter(|program| program.passed > 0 || program.failure.is_some());
        for Finished { name, passed, took, failure, .. } in shown {
            println!("{name:<34} {:>7.1} s  {passed:>5} passed  {}", took.as_secs_f64(), verdict(failure));
        }
        for (name, took, failure) in &self.rows {
            println!("{name:<34} {:>7.1} s  {}", took.as_secs_f64(), verdict(failure));
        }
        // CI systems often keep only the end of a long log.
        for line in self.programs.iter().flat_map(|program| &program.panics) {
            println!("FAILURE:  {line}");
        }
        if !servers.used.is_empty() {
            println!("servers:  {}", servers.used.join(", "));
        }
        for warning in servers.warnings.iter().chain(&self.warnings) {
            println!("WARNING:  {warning}");
        }
        println!(
            "{}",
            if self.has_failure() { "xtask test: FAILED" } else { "xtask test: all steps passed" }
        );
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn failure_of_one_step_fails_the_run_though_later_steps_pass() {
        let mut summary = Summary::default();
        summary.time("first", || bail!("broken"));
        summary.time("second", || Ok(()));

        assert!(summary.has_failure());
    }
}
