//! `cargo xtask dist`: builds the packages in `dist/`, and checks them. The files that they contain, and the
//! scripts that assemble and check them, are in `packaging/`.

mod notices;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::services::archive;
use crate::test::succeeds;
use crate::{dependencies, workspace};

/// The cargo arguments that select the packaged binary.
const SELECTION: [&str; 5] = ["--locked", "--package", "consign-cli", "--features", "aws,kafka,otel"];

pub fn run(arguments: &[&str]) -> Result<ExitCode> {
    let metadata = dependencies::metadata()?;
    let target = Path::new(metadata["target_directory"].as_str().context("cargo names no target directory")?);
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    match arguments {
        [] => package_and_check(None, packages, target)?,
        ["--binary", file] => package_and_check(Some(file), packages, target)?,
        ["--no-check"] => package(None, packages, target)?,
        ["--binary", file, "--no-check"] | ["--no-check", "--binary", file] => {
            package(Some(file), packages, target)?;
        }
        ["--crates"] => verify_crates(packages, target)?,
        _ => bail!("usage: cargo xtask dist [--binary FILE] [--no-check], or cargo xtask dist --crates"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Builds the binary of the packages, and returns its path.
pub fn build() -> Result<PathBuf> {
    succeeds(workspace::cargo().args(["build", "--profile", "dist"]).args(SELECTION))
        .context("cannot build the binary")?;
    Ok(workspace::target_folder()?.join("dist/consign"))
}

fn package_and_check(binary: Option<&str>, packages: &[Value], target: &Path) -> Result<()> {
    // The build takes long, so first find out whether the checks can run.
    succeeds(script("check.sh").arg("--tools"))
        .context("cannot check the packages on this machine; --no-check builds them without the checks")?;
    let mirror = archive::mirror()?;
    package(binary, packages, target)?;
    succeeds(script("clients.sh").arg(output_folder())).context("cannot build the client packages")?;
    succeeds(script("check.sh").arg(output_folder()).env("CONSIGN_DEBIAN_MIRROR", mirror))
        .context("the packages failed a check")
}

/// Writes the tarball and the Debian package. Builds the binary unless one is given.
fn package(binary: Option<&str>, packages: &[Value], target: &Path) -> Result<()> {
    let binary = binary.map_or_else(build, |file| Ok(file.into()))?;
    let bytes = fs::metadata(&binary).with_context(|| format!("cannot read {}", binary.display()))?.len();
    let licences = target.join("THIRD-PARTY-LICENSES");
    fs::create_dir_all(target)?;
    fs::write(&licences, notices::of_binary(packages)?)?;

    // Packages of an earlier version would match the same file name patterns.
    let output = output_folder();
    if output.exists() {
        fs::remove_dir_all(&output).context("cannot empty dist/")?;
    }
    fs::create_dir(&output)?;
    succeeds(script("assemble.sh").arg(binary).arg(&licences).arg(&output))
        .context("cannot assemble the packages, which needs a Debian host with dpkg-dev")?;
    println!("wrote the packages to {}; the binary has {bytes} bytes", output.display());
    Ok(())
}

fn output_folder() -> PathBuf {
    workspace::root().join("dist")
}

fn script(name: &str) -> Command {
    Command::new(workspace::root().join("packaging").join(name))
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
