//! `cargo xtask model`: builds and runs the model checker in release mode.

use std::process::ExitCode;

use anyhow::Result;

use crate::workspace;

/// Passes the arguments to the model checker and returns its exit code.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet", "--release", "--package", "consign-model", "--"]).args(words);
    workspace::exit_code_of(&mut cargo)
}
