//! `cargo xtask model`: builds and runs the model checker in release mode.

use std::process::ExitCode;

use anyhow::{Context, Result};

use crate::workspace;

/// Passes the arguments to the model checker and returns its exit code.
pub fn run(words: &[&str]) -> Result<ExitCode> {
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet", "--release", "--package", "consign-model", "--"]).args(words);
    let status = cargo.status().context("cannot run cargo")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
