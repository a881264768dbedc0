//! Describes the libraries as rustdoc JSON, against the dependencies that the tests have already compiled.
//!
//! `cargo doc` would check all dependencies again, which takes minutes. `cargo test --doc` gives rustdoc the compiled
//! ones. So xtask stands in for rustdoc in that command, and asks the real one for JSON instead of tests.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Result;

use crate::test::{build, succeeds};
use crate::workspace;

/// Names the folder for the JSON files. It is set only while xtask stands in for rustdoc.
pub const OUTPUT: &str = "CONSIGN_RUSTDOC_OUTPUT";
/// The options of doctests that take a value.
const TEST_OPTIONS: [&str; 4] =
    ["--test-args", "--test-run-directory", "--test-runtool", "--test-runtool-arg"];

/// Writes one file for each library to `output`, named after the library.
pub fn describe_libraries(output: &Path) -> Result<()> {
    if output.exists() {
        fs::remove_dir_all(output)?;
    }
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--quiet", "--doc"]).args(build::flags());
    succeeds(cargo.env("RUSTDOC", workspace::runner()).env(OUTPUT, output))
}

/// Runs rustdoc with the arguments that cargo has passed for a library's doctests.
pub fn stand_in(arguments: &[&str], output: OsString) -> Result<ExitCode> {
    let mut rustdoc = Command::new("rustdoc");
    let mut arguments = arguments.iter();
    while let Some(&argument) = arguments.next() {
        if TEST_OPTIONS.contains(&argument) {
            arguments.next();
        } else if argument != "--test" {
            rustdoc.arg(argument);
        }
    }
    // Old names are hidden from the docs, but remain part of the API.
    rustdoc.args([
        "-Zunstable-options",
        "--output-format=json",
        "--document-hidden-items",
        "--cap-lints=allow",
    ]);
    // JSON output is an unstable feature of rustdoc.
    succeeds(rustdoc.arg("--out-dir").arg(output).env("RUSTC_BOOTSTRAP", "1"))?;
    Ok(ExitCode::SUCCESS)
}
