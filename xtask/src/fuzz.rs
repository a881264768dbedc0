//! `cargo xtask fuzz`: runs the fuzz targets, which are ordinary tests, for a chosen time.

use std::io::{BufRead, BufReader};
use std::process::{ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::test::build;
use crate::workspace;

/// The prefix of the line that a target prints when it passes; see `proof/fuzz`.
const REPORT: &str = "fuzz-report ";
/// The default run time per target: ten minutes, as used before a release.
const SECONDS: u64 = 600;

#[derive(Debug, PartialEq, Eq)]
struct Options {
    /// A prefix of the target names to run. Empty selects all targets.
    target: String,
    seconds: u64,
    seed: u64,
    json: bool,
}

impl Options {
    fn parse(words: &[&str]) -> Result<Self> {
        let mut options = Self { target: String::new(), seconds: SECONDS, seed: 0, json: false };
        let mut words = words.iter();
        while let Some(&word) = words.next() {
            let mut value = || words.next().copied().with_context(|| format!("{word} needs a value"));
            match word {
                "--target" => value()?.clone_into(&mut options.target),
                "--seconds" => {
                    options.seconds = value()?.parse().context("--seconds takes a whole number")?;
                }
                "--seed" => options.seed = value()?.parse().context("--seed takes a whole number")?,
                "--json" => options.json = true,
                other => bail!(
                    "unknown option `{other}` for `xtask fuzz`; use --target, --seconds, --seed or --json"
                ),
            }
        }
        Ok(options)
    }
}

/// Runs the `fuzz` step of `cargo xtask test --full`.
pub fn run_briefly() -> Result<()> {
    ensure!(run(&["--seconds", "2"])? == ExitCode::SUCCESS, "a fuzz target failed");
    Ok(())
}

pub fn run(words: &[&str]) -> Result<ExitCode> {
    let options = Options::parse(words)?;
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--quiet", "--no-fail-fast", "--lib", "--bins", "--tests"]);
    cargo.args(build::flags()).arg("--");
    cargo.arg(format!("fuzz::{}", options.target)).arg("--nocapture");
    cargo.env("CONSIGN_FUZZ_SECONDS", options.seconds.to_string());
    cargo.env("CONSIGN_FUZZ_SEED", options.seed.to_string());
    let mut tests = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
    let output = tests.stdout.take().context("cannot read the output of cargo")?;
    let mut reports = Vec::new();
    for line in BufReader::new(output).lines() {
        let line = line?;
        if let Some(report) = report(&line)? {
            if !options.json {
                println!("{report}");
            }
            reports.push(report);
        }
    }
    let held = tests.wait()?.success();
    ensure!(!reports.is_empty() || !held, "no fuzz target starts with `{}`", options.target);
    if options.json {
        println!("{}", json!({ "targets": reports, "held": held }));
    }
    Ok(if held { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Extracts the report from a line of test output, which may start with the test runner's own text.
fn report(line: &str) -> Result<Option<Value>> {
    let Some((_, report)) = line.split_once(REPORT) else { return Ok(None) };
    let report =
        serde_json::from_str(report).with_context(|| format!("cannot parse the fuzz report {report}"))?;
    Ok(Some(report))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_is_found_after_test_runner_output() {
        let found = report(r#"test fuzz::x ... fuzz-report {"target":"x","inputs":7}"#).unwrap().unwrap();

        assert_eq!(found["inputs"], 7);
        assert_eq!(report("test fuzz::x ... ok").unwrap(), None);
    }

    #[test]
    fn targets_run_for_ten_minutes_by_default() {
        assert_eq!(Options::parse(&[]).unwrap().seconds, 600);
        assert_eq!(Options::parse(&["--seconds", "5", "--target", "json"]).unwrap().seconds, 5);
        assert!(Options::parse(&["--seconds"]).is_err());
        assert!(Options::parse(&["--minutes", "5"]).is_err());
    }
}
