//! `cargo xtask dist`: builds the packages in `dist/`, and checks them. The files that they contain, and the
//! scripts that assemble and check them, are in `packaging/`.

mod notices;
mod vm;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::services::archive;
use crate::test::succeeds;
use crate::{dependencies, workspace};

/// The cargo arguments that select the packaged binary.
const SELECTION: [&str; 5] = ["--locked", "--package", "consign-cli", "--features", "aws,kafka,otel"];

const USAGE: &str = "usage: cargo xtask dist [--binary FILE] [--no-check | --vm [--earlier FILE]], \
                     or cargo xtask dist --crates";

#[derive(Debug, PartialEq)]
enum Task<'a> {
    Package { binary: Option<&'a str> },
    Check { binary: Option<&'a str> },
    CheckInVm { binary: Option<&'a str>, earlier: Option<&'a str> },
    VerifyCrates,
}

pub fn run(arguments: &[&str]) -> Result<ExitCode> {
    let task = parse(arguments).context(USAGE)?;
    let metadata = dependencies::metadata()?;
    let target = Path::new(metadata["target_directory"].as_str().context("cargo names no target directory")?);
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    match task {
        Task::Package { binary } => package(binary, packages, target)?,
        Task::Check { binary } => package_and_check(binary, packages, target)?,
        Task::CheckInVm { binary, earlier } => {
            vm::require_inputs(earlier)?;
            package(binary, packages, target)?;
            vm::check(earlier, target)?;
        }
        Task::VerifyCrates => verify_crates(packages, target)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn parse<'a>(arguments: &[&'a str]) -> Option<Task<'a>> {
    let mut binary = None;
    let mut earlier = None;
    let mut flags = Vec::new();
    let mut words = arguments.iter().copied();
    while let Some(word) = words.next() {
        match word {
            "--binary" => binary = Some(words.next()?),
            "--earlier" => earlier = Some(words.next()?),
            flag => flags.push(flag),
        }
    }
    match (flags.as_slice(), binary, earlier) {
        ([], _, None) => Some(Task::Check { binary }),
        (["--no-check"], _, None) => Some(Task::Package { binary }),
        (["--vm"], _, _) => Some(Task::CheckInVm { binary, earlier }),
        (["--crates"], None, None) => Some(Task::VerifyCrates),
        _ => None,
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vm_check_takes_both_binaries_in_any_order() {
        let expected = Some(Task::CheckInVm { binary: Some("new"), earlier: Some("old") });
        assert_eq!(parse(&["--vm", "--binary", "new", "--earlier", "old"]), expected);
        assert_eq!(parse(&["--earlier", "old", "--binary", "new", "--vm"]), expected);
    }

    #[test]
    fn options_that_would_be_ignored_are_refused() {
        for line in ["--vm --no-check", "--earlier old", "--crates --binary new", "--vm --binary"] {
            let words: Vec<_> = line.split(' ').collect();
            assert_eq!(parse(&words), None, "{line}");
        }
    }
}
