//! `cargo xtask torture`: builds the program with its failpoints and hands over to the crate that tortures it.

mod faults;

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::services::site::Site;
use crate::test::{Build, FEATURES};
use crate::workspace;

/// Runs `cargo xtask torture`. `--list` prints the fault catalogue. On success this process becomes the torture itself, which then gets the signals of the
/// terminal and cleans up behind them.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    if words.contains(&"--list") {
        faults::list(&workspace::root(), words.contains(&"--json"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut command = command(Build::Plain, &Site::from_environment()?)?;
    Err(command.args(words).exec()).context("cannot start the torture")
}

/// Builds both programs, and gives the command that starts the torture, without arguments of its own.
pub fn command(build: Build, site: &Site) -> Result<Command> {
    let mut build = build.cargo();
    build.args(["build", "--profile", "test", "--workspace", "--bin", "consign", "--bin", "consign-torture"]);
    // With a test among them, cargo gives packages the features that tests want, and the builds of `cargo test` serve.
    build.args(["--test", "chain"]);
    let status = build.args(["--features", FEATURES]).status().context("cannot run cargo")?;
    ensure!(status.success(), "cargo build failed: {status}");
    let programs = target_folder()?.join("debug");
    let mut command = Command::new(programs.join("consign-torture"));
    command.arg("--consign").arg(programs.join("consign"));
    command.arg("--xtask").arg(workspace::runner());
    // For the runner that the torture calls: the same servers, wherever it is called from.
    command.envs(site.variables());
    Ok(command)
}

fn target_folder() -> Result<PathBuf> {
    let output = workspace::cargo().args(["metadata", "--no-deps", "--format-version", "1"]).output()?;
    ensure!(output.status.success(), "cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let folder = metadata["target_directory"].as_str().context("cargo metadata names the target folder")?;
    Ok(folder.into())
}
