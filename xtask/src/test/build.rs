//! Builds and lints the workspace. The build is that of `cargo test --features aws,kafka`, and reuses its output.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::workspace;

/// The features that `cargo test` leaves out: the AWS SDK is slow to compile, and Kafka needs CMake and OpenSSL.
pub const FEATURES: &str = "consign-cli/aws,consign-cli/kafka";

#[derive(Debug, Default)]
pub struct Build {
    /// The test binaries in the order in which their tests should start.
    pub tests: Vec<TestBinary>,
    /// The number of warnings, including those that cargo had cached.
    warnings: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub struct TestBinary {
    /// The package's folder and the target, such as `store it`.
    pub name: String,
    path: PathBuf,
    package: PathBuf,
}

impl TestBinary {
    /// Returns a command that starts the binary in its package's folder, as cargo does.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.package).env("CARGO_MANIFEST_DIR", &self.package).stdin(Stdio::null());
        command
    }

    /// Reads a line of cargo's JSON output. Returns `None` unless the line announces a test binary.
    fn from_message(message: &Value) -> Option<Self> {
        let path = message["executable"].as_str().filter(|_| message["profile"]["test"] == true)?;
        let package = Path::new(message["manifest_path"].as_str()?).parent()?;
        let name = format!("{} {}", package.file_name()?.display(), message["target"]["name"].as_str()?);
        Some(Self { name, path: path.into(), package: package.into() })
    }
}

/// Compiles all libraries, programs, tests and examples.
pub fn all_targets() -> Result<Build> {
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--profile", "test", "--all-targets", "--features", FEATURES]);
    cargo.args(["--message-format", "json"]);
    let mut cargo = cargo.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
    let mut build = Build::default();
    for line in BufReader::new(cargo.stdout.take().context("cannot read the output of cargo")?).lines() {
        let Ok(message) = serde_json::from_str::<Value>(&line?) else { continue };
        eprint!("{}", message["message"]["rendered"].as_str().unwrap_or_default());
        build.record(&message);
    }
    let status = cargo.wait()?;
    ensure!(status.success(), "{status}");
    // The command line has the longest tests. Starting them first keeps all workers busy until the end.
    build.tests.sort_by_key(|binary| (!binary.name.starts_with("cli "), binary.name.clone()));
    Ok(build)
}

impl Build {
    fn record(&mut self, message: &Value) {
        self.warnings += usize::from(message["message"]["level"] == "warning");
        self.tests.extend(TestBinary::from_message(message));
    }
}

/// Returns the folder of the programs that are built with the tests.
pub fn programs_folder() -> Result<PathBuf> {
    Ok(workspace::target_folder()?.join("debug"))
}

/// Fails if clippy has a warning. In `.ci/run` clippy is the compiler, so the build already has the warnings.
pub fn lint() -> Result<()> {
    if std::env::var("RUSTC_WORKSPACE_WRAPPER").is_ok_and(|wrapper| wrapper == "clippy-driver") {
        let warnings = all_targets()?.warnings;
        ensure!(warnings == 0, "clippy has {warnings} warnings");
        return Ok(());
    }
    let arguments = ["clippy", "--all-targets", "--features", FEATURES, "--", "-D", "warnings"];
    super::succeeds(workspace::cargo().args(arguments))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn warnings_and_test_binaries_are_distinguished_from_errors_and_programs() {
        let artifact = |is_test: bool| {
            json!({
                "executable": "/t/it-0a", "manifest_path": "/r/store/Cargo.toml", "target": {"name": "it"},
                "profile": {"test": is_test},
            })
        };
        let diagnostic = |level: &str| json!({"message": {"level": level}});
        let mut build = Build::default();

        for message in [artifact(true), artifact(false), diagnostic("warning"), diagnostic("error")] {
            build.record(&message);
        }

        assert_eq!(build.warnings, 1);
        let binary =
            TestBinary { name: "store it".into(), path: "/t/it-0a".into(), package: "/r/store".into() };
        assert_eq!(build.tests, [binary]);
    }
}
