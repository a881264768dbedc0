//! Lists the tests of a test binary, with the reasons in their `ignore` attributes.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::build::TestBinary;
use super::needs::Needs;

/// Returns the name and the needs of each test.
pub fn list(binary: &TestBinary) -> Result<Vec<(String, Needs)>> {
    let ignored = names(binary, "--ignored")?;
    // The listing has no reasons. The test harness prints them when it skips the tests.
    let report = if ignored.is_empty() {
        String::new()
    } else {
        output_of(binary.command().arg("--exact").args(&ignored))?
    };
    let mut tests = Vec::new();
    for name in names(binary, "--include-ignored")? {
        let needs = if ignored.contains(&name) { find_in_report(&name, &report)? } else { Needs::default() };
        tests.push((name, needs));
    }
    Ok(tests)
}

fn names(binary: &TestBinary, flag: &str) -> Result<Vec<String>> {
    let listing = output_of(binary.command().args(["--list", flag]))?;
    Ok(listing.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

fn output_of(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    ensure!(output.status.success(), "cannot list the tests of {program}: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

fn find_in_report(name: &str, report: &str) -> Result<Needs> {
    let prefix = format!("test {name} ... ignored, needs ");
    let needs = report.lines().find_map(|line| line.strip_prefix(&prefix)).with_context(|| {
        format!("the ignored test {name} does not say what it needs: write #[ignore = \"needs MySQL\"], for example")
    })?;
    Ok(Needs(needs.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "running 3 tests\ntest a::old ... ignored, needs RabbitMQ 3 (--full)\n\
                          test a ... ignored, needs MySQL\ntest b ... ignored, flaky\n";

    #[test]
    fn the_reason_says_whether_a_test_needs_the_full_run() {
        assert!(find_in_report("a::old", REPORT).unwrap().is_full_only());
        assert!(!find_in_report("a", REPORT).unwrap().is_full_only());
    }

    #[test]
    fn a_test_that_is_ignored_for_another_reason_is_an_error() {
        let error = find_in_report("b", REPORT).unwrap_err().to_string();

        assert!(error.contains("test b does not say what it needs"), "{error}");
    }
}
