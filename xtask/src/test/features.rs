//! The `features` step: compiles the feature sets that the tests do not use, to find missing `cfg` gates.

use anyhow::{Context, Result, bail};

use crate::workspace;

/// The library is compiled with each of these sets alone.
const LIBRARY_FEATURES: &str = "mysql,http,api mysql postgres sqlite rabbitmq rocketmq kafka embedded aws,embedded filter mysql,rabbitmq";
/// C libraries, by the `links` key of their crate, that a check does not need to compile.
const UNLINKED: [&str; 2] = ["rdkafka", "zstd"];

pub fn check() -> Result<()> {
    for features in LIBRARY_FEATURES.split(' ') {
        compiles(&["--package", "consign", "--no-default-features", "--features", features])?;
    }
    compiles(&["--package", "consign-cli", "--no-default-features"])?;
    // This is what a plain `cargo test` builds.
    compiles(&["--all-targets"])
}

/// Returns arguments with which cargo does not compile [`UNLINKED`]. It skips the build script of a library
/// whose link settings are given.
pub fn skip_c_libraries() -> Result<[String; 2]> {
    let host = workspace::host_platform()?;
    Ok(UNLINKED.map(|library| format!("--config=target.{host}.{library}.rustc-link-lib=[]")))
}

/// Warnings about unused code are expected, so the output is shown only after an error.
fn compiles(selection: &[&str]) -> Result<()> {
    let mut cargo = workspace::cargo();
    cargo.args(["check", "--quiet"]).args(selection).env("CARGO_INCREMENTAL", "0");
    cargo.args(skip_c_libraries()?);
    let line = format!("cargo check {}", selection.join(" "));
    eprintln!("{line}");
    let checked = cargo.env_remove("RUSTC_WORKSPACE_WRAPPER").output().context("cannot run cargo check")?;
    if !checked.status.success() {
        eprint!("{}", String::from_utf8_lossy(&checked.stderr));
        bail!("`{line}` failed");
    }
    Ok(())
}
