//! `cargo xtask torture`: builds consign with failpoints and starts the crash test in `proof/torture`.

mod faults;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};

use crate::services::host;
use crate::services::site::Site;
use crate::test::build::{flags, programs_folder};
use crate::workspace;

/// Replaces this process with the torture, so that it receives terminal signals and can clean up after them.
/// With `--list`, prints the fault catalogue instead.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    if words.contains(&"--list") {
        faults::list(&workspace::root(), words.contains(&"--json"))?;
        return Ok(ExitCode::SUCCESS);
    }
    host::kafka_toolchain()?;
    if words.iter().any(|&word| word.ends_with("kafka") || word == "--promises") {
        host::program("kcat", &["kcat"])?;
    }
    build()?;
    let mut command = command(&Site::from_environment()?)?;
    Err(command.args(words).exec()).context("cannot start the torture")
}

/// Builds consign and the torture.
fn build() -> Result<()> {
    let mut build = workspace::cargo();
    build.args(["build", "--profile", "test", "--bin", "consign", "--bin", "consign-torture"]);
    // Include a test target, so that cargo selects the test features and reuses the `cargo test` build.
    build.args(["--test", "chain"]);
    let status = build.args(flags()).status().context("cannot run cargo")?;
    ensure!(status.success(), "cargo build failed: {status}");
    Ok(())
}

/// Returns the command that starts the torture, which must have been built.
pub fn command(site: &Site) -> Result<Command> {
    let programs = programs_folder()?;
    let mut command = Command::new(programs.join("consign-torture"));
    command.arg("--consign").arg(programs.join("consign"));
    command.arg("--xtask").arg(workspace::runner());
    // Make the xtask calls from within the torture use the same servers.
    command.envs(site.variables());
    Ok(command)
}
