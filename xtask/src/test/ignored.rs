//! Lists the tests that `cargo test` ignores. The reason in a test's `ignore` attribute decides when it runs.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::build::TestBinary;

/// Ends the reason of a test that only `cargo xtask test --full` runs.
const FULL_RUN: &str = "(--full)";

#[derive(Debug, PartialEq, Eq)]
pub struct IgnoredTest {
    pub name: String,
    pub needs_full_run: bool,
}

pub fn list(binary: &TestBinary) -> Result<Vec<IgnoredTest>> {
    let listing = output_of(binary.command().args(["--list", "--ignored"]))?;
    let names: Vec<&str> = listing.lines().filter_map(|line| line.strip_suffix(": test")).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    // The listing has no reasons. The test harness prints them when it skips the tests.
    let report = output_of(binary.command().arg("--exact").args(&names))?;
    names.into_iter().map(|name| find_in_report(name, &report)).collect()
}

fn output_of(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    ensure!(output.status.success(), "cannot list the tests of {program}: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

fn find_in_report(name: &str, report: &str) -> Result<IgnoredTest> {
    let prefix = format!("test {name} ... ignored, needs ");
    let needs = report.lines().find_map(|line| line.strip_prefix(&prefix)).with_context(|| {
        format!("the ignored test {name} does not say what it needs: write #[ignore = \"needs MySQL\"], for example")
    })?;
    Ok(IgnoredTest { name: name.into(), needs_full_run: needs.ends_with(FULL_RUN) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "running 3 tests\ntest a::old ... ignored, needs RabbitMQ 3 (--full)\n\
                          test a ... ignored, needs MySQL\ntest b ... ignored, flaky\n";

    #[test]
    fn the_reason_says_whether_a_test_needs_the_full_run() {
        assert!(find_in_report("a::old", REPORT).unwrap().needs_full_run);
        assert!(!find_in_report("a", REPORT).unwrap().needs_full_run);
    }

    #[test]
    fn a_test_that_is_ignored_for_another_reason_is_an_error() {
        let error = find_in_report("b", REPORT).unwrap_err().to_string();

        assert!(error.contains("test b does not say what it needs"), "{error}");
    }
}
