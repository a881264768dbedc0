//! `cargo xtask torture`: builds consign with failpoints and starts the crash test in `proof/torture`.

mod faults;

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::services::host;
use crate::services::site::Site;
use crate::test::{Build, FEATURES};
use crate::workspace;

/// Replaces this process with the torture, so that it receives terminal signals and can clean up after them.
/// With `--list`, prints the fault catalogue instead.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    if words.contains(&"--list") {
        faults::list(&workspace::root(), words.contains(&"--json"))?;
        return Ok(ExitCode::SUCCESS);
    }
    host::kafka_toolchain()?;
    if words.iter().any(|word| word.ends_with("kafka")) {
        host::program("kcat", &["kcat"])?;
    }
    let mut command = command(Build::Plain, &Site::from_environment()?)?;
    Err(command.args(words).exec()).context("cannot start the torture")
}

/// Builds consign and the torture, and returns their folder.
pub fn build(build: Build) -> Result<PathBuf> {
    let mut build = build.cargo();
    build.args(["build", "--profile", "test", "--workspace", "--bin", "consign", "--bin", "consign-torture"]);
    // Include a test target, so that cargo selects the test features and reuses the `cargo test` build.
    build.args(["--test", "chain"]);
    let status = build.args(["--features", FEATURES]).status().context("cannot run cargo")?;
    ensure!(status.success(), "cargo build failed: {status}");
    Ok(target_folder()?.join("debug"))
}

/// Builds the programs, and returns the command that starts the torture.
pub fn command(kind: Build, site: &Site) -> Result<Command> {
    let programs = build(kind)?;
    let mut command = Command::new(programs.join("consign-torture"));
    command.arg("--consign").arg(programs.join("consign"));
    command.arg("--xtask").arg(workspace::runner());
    // Make the xtask calls from within the torture use the same servers.
    command.envs(site.variables());
    Ok(command)
}

pub fn target_folder() -> Result<PathBuf> {
    let output = workspace::cargo().args(["metadata", "--no-deps", "--format-version", "1"]).output()?;
    ensure!(output.status.success(), "cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let folder = metadata["target_directory"].as_str().context("cargo metadata lists no target directory")?;
    Ok(folder.into())
}
