//! `cargo xtask dist`: builds the packages in `dist/`, and checks them. The files that they contain, and the
//! scripts that assemble and check them, are in `packaging/`.

mod notices;
mod portable;
mod vm;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};

use crate::services::archive;
use crate::test::succeeds;
use crate::{dependencies, workspace};

/// The cargo arguments that select the packaged binary.
const SELECTION: [&str; 5] = ["--locked", "--package", "consign-cli", "--features", "aws,kafka,otel"];

const USAGE: &str = "usage: cargo xtask dist [--binary FILE] [--portable FILE | --no-check | --vm [--earlier FILE]], \
                     cargo xtask dist --wrap TARGET --portable FILE, or cargo xtask dist --crates";

#[derive(Debug, PartialEq)]
enum Task<'a> {
    Package { binary: Option<&'a str> },
    Check { binary: Option<&'a str>, portable: Option<&'a str> },
    CheckInVm { binary: Option<&'a str>, earlier: Option<&'a str> },
    Wrap { platform: &'a str, portable: &'a str },
    VerifyCrates,
}

pub fn run(arguments: &[&str]) -> Result<ExitCode> {
    match parse(arguments).context(USAGE)? {
        Task::Package { binary } => package(find(binary)?, None)?,
        Task::Check { binary, portable } => package_and_check(find(binary)?, find(portable)?)?,
        Task::CheckInVm { binary, earlier } => {
            let earlier = find(earlier)?;
            vm::require_inputs()?;
            package(find(binary)?, None)?;
            vm::check(earlier.as_deref(), &workspace::target_folder()?)?;
        }
        Task::Wrap { platform, portable } => {
            portable::wrap(platform, &absolute_file(portable)?, &portable::write_notices(platform)?)?;
        }
        Task::VerifyCrates => verify_crates()?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Checks a file that the user has named, before a long build begins.
fn find(file: Option<&str>) -> Result<Option<PathBuf>> {
    file.map(absolute_file).transpose()
}

fn absolute_file(file: &str) -> Result<PathBuf> {
    ensure!(Path::new(file).is_file(), "{file} is not a file: name a binary of consign");
    Ok(std::path::absolute(file)?)
}

fn parse<'a>(arguments: &[&'a str]) -> Option<Task<'a>> {
    let mut binary = None;
    let mut portable = None;
    let mut earlier = None;
    let mut flags = Vec::new();
    let mut words = arguments.iter().copied();
    while let Some(word) = words.next() {
        match word {
            "--binary" => binary = Some(words.next()?),
            "--portable" => portable = Some(words.next()?),
            "--earlier" => earlier = Some(words.next()?),
            flag => flags.push(flag),
        }
    }

    match (flags.as_slice(), binary, portable, earlier) {
        ([], _, _, None) => Some(Task::Check { binary, portable }),
        (["--no-check"], _, None, None) => Some(Task::Package { binary }),
        (["--vm"], _, None, _) => Some(Task::CheckInVm { binary, earlier }),
        (&["--wrap", platform], None, Some(portable), None) => Some(Task::Wrap { platform, portable }),
        (["--crates"], None, None, None) => Some(Task::VerifyCrates),
        _ => None,
    }
}

/// Builds the binary that uses the system's libraries, and returns its path.
pub fn build() -> Result<PathBuf> {
    succeeds(workspace::cargo().args(["build", "--profile", "dist"]).args(SELECTION))
        .context("cannot build the binary")?;
    Ok(workspace::target_folder()?.join("dist/consign"))
}

fn package_and_check(binary: Option<PathBuf>, portable: Option<PathBuf>) -> Result<()> {
    // The build takes long, so first find out whether the checks can run.
    succeeds(script("check.sh").arg("--tools"))
        .context("cannot check the packages on this machine; --no-check builds them without the checks")?;
    let mirror = archive::mirror()?;

    let platform = workspace::host_platform()?;
    let portable = portable.map_or_else(|| portable::build(&platform), Ok)?;
    let licences = portable::write_notices(&platform)?;
    package(binary, Some([&portable, &licences]))?;
    portable::wrap(&platform, &portable, &licences)?;
    succeeds(script("clients.sh").arg(output_folder())).context("cannot build the client packages")?;

    let checked = succeeds(script("check.sh").arg(output_folder()).env("CONSIGN_DEBIAN_MIRROR", mirror));
    checked.context("the packages failed a check").and(portable::test(&portable))
}

/// Writes the tarball and the Debian package. Builds the binary unless one is given. `portable` is another binary for
/// the tarball, with its licences.
fn package(binary: Option<PathBuf>, portable: Option<[&Path; 2]>) -> Result<()> {
    let binary = binary.map_or_else(build, Ok)?;
    let bytes = fs::metadata(&binary).with_context(|| format!("cannot read {}", binary.display()))?.len();
    let licences = workspace::target_folder()?.join(notices::FILE_NAME);
    notices::write(&licences, &workspace::host_platform()?, &[])?;

    // Packages of an earlier version would match the same file name patterns.
    let output = output_folder();
    if output.exists() {
        fs::remove_dir_all(&output).context("cannot empty dist/")?;
    }
    fs::create_dir(&output)?;
    succeeds(script("assemble.sh").arg(binary).arg(&licences).arg(&output).args(portable.iter().flatten()))
        .context("cannot assemble the packages, which needs a Debian host with dpkg-dev")?;
    println!("wrote the packages to {}; the binary has {bytes} bytes", output.display());
    Ok(())
}

fn output_folder() -> PathBuf {
    workspace::root().join("dist")
}

fn script(name: &str) -> Command {
    workspace::command(workspace::root().join("packaging").join(name))
}

/// Packages every publishable crate, and compiles each one from its archive.
fn verify_crates() -> Result<()> {
    let metadata = dependencies::metadata()?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;

    // Cargo caches an unpacked crate by its version and directory, so a second run in the same directory could
    // compile against the crates of the first.
    let directory = workspace::target_folder()?.join(format!("crates-{}", std::process::id()));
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
        for line in [
            "--vm --no-check",
            "--earlier old",
            "--crates --binary new",
            "--vm --binary",
            "--no-check --portable new",
            "--wrap target",
            "--wrap --portable new",
        ] {
            let words: Vec<_> = line.split(' ').collect();
            assert_eq!(parse(&words), None, "{line}");
        }
    }
}
