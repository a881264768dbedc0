//! The build configurations for tests and binaries.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::workspace;

/// The end-to-end tests need these features to crash the binary at failpoints and to collect its telemetry.
pub const FEATURES: &str = "consign-cli/failpoints,consign-cli/otel,consign-cli/kafka";

/// The two builds share compiled dependencies and do not invalidate each other's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// The normal `cargo test` build, for quick edit-and-test cycles.
    Plain,
    /// For a full run: clippy acts as the compiler, so each crate is compiled once. Clippy optimises less
    /// than `rustc`, but this profile does not optimise our code anyway.
    Linted,
}

impl Build {
    /// Returns a cargo command configured for this build.
    pub fn cargo(self) -> Command {
        let mut cargo = workspace::cargo();
        if self == Self::Linted {
            cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
            // Skip debug info, because panic messages include the line without it.
            cargo.env("CARGO_PROFILE_TEST_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        }
        cargo
    }
}

/// Compiles all targets as [`Build::Linted`] and returns the number of warnings, including cached ones.
/// Warnings do not fail the build, so the tests still run.
pub fn linted() -> Result<usize> {
    let mut cargo = Build::Linted.cargo();
    cargo.args(["build", "--profile", "test", "--workspace", "--all-targets", "--features", FEATURES]);
    cargo.args(["--message-format", "json"]);
    let mut cargo = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
    let mut warnings = 0;
    for line in BufReader::new(cargo.stdout.take().context("cannot read the output of cargo")?).lines() {
        if let Some((text, is_warning)) = diagnostic(&line?) {
            eprint!("{text}");
            warnings += usize::from(is_warning);
        }
    }
    let status = cargo.wait()?;
    ensure!(status.success(), "{status}");
    Ok(warnings)
}

/// Extracts the compiler message from a line of cargo's JSON output, and whether it is a warning.
fn diagnostic(line: &str) -> Option<(String, bool)> {
    let line: Value = serde_json::from_str(line).ok()?;
    let message = &line["message"];
    Some((message["rendered"].as_str()?.to_owned(), message["level"] == "warning"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_distinguished_from_errors_and_artifacts() {
        let message_line = |level: &str| {
            format!(r#"{{"reason":"compiler-message","message":{{"level":"{level}","rendered":"text"}}}}"#)
        };

        assert_eq!(diagnostic(&message_line("warning")), Some(("text".into(), true)));
        assert_eq!(diagnostic(&message_line("error")), Some(("text".into(), false)));
        assert_eq!(diagnostic(r#"{"reason":"compiler-artifact","fresh":true}"#), None);
    }
}
