//! `cargo xtask api`: rewrites the lists in `api/`, and the generated parts of the reference pages.
//!
//! The tests of the binary in `crates/cli/src/reference.rs` write them, and otherwise fail if one is outdated.

use std::process::ExitCode;

use anyhow::Result;

use crate::test::{build, succeeds};
use crate::workspace;

pub fn write() -> Result<ExitCode> {
    let mut tests = workspace::cargo();
    tests.args(["test", "--bin", "consign", "reference::"]).args(build::flags());
    succeeds(tests.env("CONSIGN_WRITE_REFERENCE", "1"))?;
    println!(
        "wrote the lists; review `git diff api`: a changed or removed line needs a step in CHANGELOG.md"
    );
    Ok(ExitCode::SUCCESS)
}
