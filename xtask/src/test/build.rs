//! How tests and programs are compiled.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::workspace;

/// The end-to-end tests crash the program at named points and play its collector, which only these features allow.
pub const FEATURES: &str = "consign-cli/failpoints,consign-cli/otel";

/// Both share the dependencies, and neither disturbs what the other one has compiled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// As `cargo test` does by itself, for who changes a line and tries again.
    Plain,
    /// For a whole run, where all is compiled once. Clippy is the compiler, so that nothing is read a second time for its sake. Its
    /// manual warns that it optimises less than `rustc`; this profile optimises none of our code anyway.
    Linted,
}

impl Build {
    /// Cargo, set up for this build.
    pub fn cargo(self) -> Command {
        let mut cargo = workspace::cargo();
        if self == Self::Linted {
            cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
            // A panic names its line without them.
            cargo.env("CARGO_PROFILE_TEST_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        }
        cargo
    }
}

/// Compiles every target of the workspace as [`Build::Linted`], and gives the number of warnings. They fail no build, so that the
/// tests run all the same; cargo tells them again for what it need not compile.
pub fn linted() -> Result<usize> {
    let mut cargo = Build::Linted.cargo();
    cargo.args(["build", "--profile", "test", "--workspace", "--all-targets", "--features", FEATURES]);
    cargo.args(["--message-format", "json"]);
    let mut cargo = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
    let mut warnings = 0;
    for line in BufReader::new(cargo.stdout.take().context("cargo has no output")?).lines() {
        if let Some((text, is_warning)) = diagnostic(&line?) {
            eprint!("{text}");
            warnings += usize::from(is_warning);
        }
    }
    let status = cargo.wait()?;
    ensure!(status.success(), "{status}");
    Ok(warnings)
}

/// What the compiler says in a line of cargo's, and whether it is a warning.
fn diagnostic(line: &str) -> Option<(String, bool)> {
    let line: Value = serde_json::from_str(line).ok()?;
    let message = &line["message"];
    Some((message["rendered"].as_str()?.to_owned(), message["level"] == "warning"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_told_from_errors_and_from_what_was_built() {
        let said = |level: &str| {
            format!(r#"{{"reason":"compiler-message","message":{{"level":"{level}","rendered":"text"}}}}"#)
        };

        assert_eq!(diagnostic(&said("warning")), Some(("text".into(), true)));
        assert_eq!(diagnostic(&said("error")), Some(("text".into(), false)));
        assert_eq!(diagnostic(r#"{"reason":"compiler-artifact","fresh":true}"#), None);
    }
}
