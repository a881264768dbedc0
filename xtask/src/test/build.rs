//! The one build that all tests and the linter share, and its settings.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::services::host;
use crate::workspace;

const FLAGS: [&str; 3] = [
    "--workspace",
    // A plain `cargo test` leaves these out: the AWS SDK is slow to compile, and Kafka needs CMake and OpenSSL.
    "--features=consign-cli/aws,consign-cli/kafka",
    // Huge pages for the compiler's allocator, jemalloc. In a virtual machine they save a sixth of its CPU time.
    "--config=env.MALLOC_CONF='thp:always,metadata_thp:always,dirty_decay_ms:-1,muzzy_decay_ms:-1'",
];
/// Clippy acts as the compiler of our crates, so linting needs no build of its own.
const CLIPPY_FLAG: &str = "--config=build.rustc-workspace-wrapper='clippy-driver'";

/// Returns the arguments with which a cargo command shares this build. The command must use the profile `test`, and
/// select no package, because cargo resolves the features of dependencies for the selected packages.
pub fn flags() -> Vec<&'static str> {
    FLAGS.into_iter().chain(has_clippy().then_some(CLIPPY_FLAG)).collect()
}

fn has_clippy() -> bool {
    Command::new("clippy-driver").arg("--version").output().is_ok_and(|output| output.status.success())
}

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
    #[cfg(test)]
    pub fn named(name: &str) -> Self {
        Self { name: name.into(), path: PathBuf::new(), package: PathBuf::new() }
    }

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
    host::kafka_toolchain()?;
    let mut cargo = workspace::cargo();
    cargo.args(["build", "--profile", "test", "--all-targets"]).args(flags());
    // This variable would override the flag for clippy.
    cargo.env_remove("RUSTC_WORKSPACE_WRAPPER");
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
    /// Fails if clippy had a warning.
    pub fn lint(&self) -> Result<()> {
        ensure!(has_clippy(), "clippy is not installed: run `rustup component add clippy`");
        ensure!(self.warnings == 0, "clippy has {} warnings (listed under the step `build`)", self.warnings);
        Ok(())
    }

    fn record(&mut self, message: &Value) {
        self.warnings += usize::from(message["message"]["level"] == "warning");
        self.tests.extend(TestBinary::from_message(message));
    }
}

/// Returns the folder of the programs that are built with the tests.
pub fn programs_folder() -> Result<PathBuf> {
    Ok(workspace::target_folder()?.join("debug"))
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
