//! `cargo xtask dist`: builds the packages in `dist/`, and checks them. The files that they contain, and the
//! scripts that assemble and lint them, are in `packaging/`.

mod notices;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::test::succeeds;
use crate::{dependencies, workspace};

/// The cargo arguments that select the packaged binary.
const SELECTION: [&str; 5] = ["--locked", "--package", "consign-cli", "--features", "aws,kafka,otel"];

pub fn run(arguments: &[&str]) -> Result<ExitCode> {
    let metadata = dependencies::metadata()?;
    let target = Path::new(metadata["target_directory"].as_str().context("cargo names no target directory")?);
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    match arguments {
        [] => package(&build()?, packages, target)?,
        ["--binary", file] => package(Path::new(file), packages, target)?,
        ["--crates"] => verify_crates(packages, target)?,
        _ => bail!("usage: cargo xtask dist [--binary FILE | --crates]"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Builds the binary of the packages, and returns its path.
pub fn build() -> Result<PathBuf> {
    succeeds(workspace::cargo().args(["build", "--profile", "dist"]).args(SELECTION))
        .context("cannot build the binary")?;
    Ok(workspace::target_folder()?.join("dist/consign"))
}

fn package(binary: &Path, packages: &[Value], target: &Path) -> Result<()> {
    let bytes = fs::metadata(binary).with_context(|| format!("cannot read {}", binary.display()))?.len();
    let licences = target.join("THIRD-PARTY-LICENSES");
    fs::create_dir_all(target)?;
    fs::write(&licences, notices::of_binary(packages)?)?;

    // Packages of an earlier version would match the same file name patterns.
    let output = workspace::root().join("dist");
    if output.exists() {
        fs::remove_dir_all(&output).context("cannot empty dist/")?;
    }
    fs::create_dir(&output)?;
    let script = |name: &str| Command::new(workspace::root().join("packaging").join(name));
    succeeds(script("assemble.sh").arg(binary).arg(&licences).arg(&output))
        .context("cannot assemble the packages, which needs a Debian host with dpkg-dev")?;
    println!("wrote the packages to {}; the binary has {bytes} bytes", output.display());
    succeeds(script("check.sh").arg(&output)).context("the packages failed a check")
}

/// Packages every publishable crate, and compiles each one from its archive.
fn verify_crates(packages: &[Value], target: &Path) -> Result<()> {
    // Cargo caches an unpacked crate by its version and directory, so a second run in the same directory could
    // compile against the crates of the first.
    let directory = target.join(format!("crates-{}", std::process::id()));
    let mut cargo = workspace::cargo();
    cargo.args(["package", "--locked", "--allow-dirty", "--target-dir"]).arg(&directory);
    cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    for package in packages.iter().filter(|it| it["source"].is_null() && it["publish"].is_null()) {
        cargo.args(["--package", package["name"].as_str().unwrap_or_default()]);
    }
    let outcome = succeeds(&mut cargo).context("cargo package failed");
    outcome.and(fs::remove_dir_all(&directory).context("cannot remove the build directory"))
}
