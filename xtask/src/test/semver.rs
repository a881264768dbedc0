//! The `semver` step: runs `cargo-semver-checks` on every library in `crates/`, with all its features.
//!
//! The tool would compile the dependencies twice for each crate. So this step describes all crates as rustdoc
//! JSON in one build, keeps the description of the baseline, and lets the tool compare the files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{features, succeeds};
use crate::workspace;

/// The commit of the last release. Programs that compile against it must still compile.
pub const BASELINE: &str = "7f712502081f8681353ae770e66712855bfb9f16";
/// The flags with which the tool itself runs rustdoc.
const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

/// Fails if a crate breaks the API of the baseline. Returns a warning if the check could not run.
pub fn check() -> Result<Option<String>> {
    if let Some(reason) = find_obstacle() {
        return Ok(Some(format!("API COMPATIBILITY WAS NOT CHECKED: {reason}")));
    }
    let folder = workspace::target_folder()?.join("semver");
    let baseline = describe_baseline(&folder)?;
    let current = folder.join("current");
    describe_libraries(&workspace::root(), &folder, &current)?;
    let mut broken = Vec::new();
    for old in list_folder(&baseline)? {
        let file_name = old.file_name().unwrap_or_default();
        let new = current.join(file_name);
        let library = old.file_stem().unwrap_or_default().display().to_string();
        eprintln!("{library}");
        reveal_hidden_items(&new)?;
        let mut tool = workspace::cargo();
        tool.args(["semver-checks", "--release-type", "minor"]);
        tool.arg("--baseline-rustdoc").arg(&old).arg("--current-rustdoc").arg(&new);
        if succeeds(&mut tool).is_err() {
            broken.push(library);
        }
    }
    ensure!(broken.is_empty(), "cargo-semver-checks failed for {} (details above)", broken.join(", "));
    Ok(None)
}

/// Returns why the check cannot run on this machine.
fn find_obstacle() -> Option<String> {
    let works = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    if !works(workspace::cargo().args(["semver-checks", "--version"])) {
        Some("install the tool with `cargo install --locked cargo-semver-checks`".into())
    } else if !works(git().args(["cat-file", "-e", BASELINE])) {
        Some(format!("this checkout lacks the commit {BASELINE}; run `git fetch --unshallow`"))
    } else {
        None
    }
}

/// Returns the folder with the JSON files of the baseline. They are written once for each version of rustdoc.
fn describe_baseline(folder: &Path) -> Result<PathBuf> {
    let version = Command::new("rustdoc").arg("--version").output().context("cannot run rustdoc")?;
    let version = String::from_utf8(version.stdout)?;
    let cached = folder.join(format!("{BASELINE}-{}", version.split(' ').nth(1).unwrap_or_default()));
    if cached.is_dir() {
        return Ok(cached);
    }
    let sources = folder.join("sources");
    let archive = folder.join("sources.tar");
    create_empty_folder(&sources)?;
    succeeds(git().args(["archive", BASELINE, "--output"]).arg(&archive))?;
    succeeds(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&sources))?;
    // Both versions share the compiled dependencies. Cargo would also mistake one version of our crates for
    // the other, because it compares only relative paths and modification times.
    let clean = || succeeds(cargo_in(&sources, folder).args(["clean", "--quiet", "--workspace"]));
    let unfinished = folder.join("unfinished");
    clean()?;
    describe_libraries(&sources, folder, &unfinished)?;
    clean()?;
    fs::rename(&unfinished, &cached)?;
    fs::remove_dir_all(&sources)?;
    fs::remove_file(&archive)?;
    Ok(cached)
}

/// Writes one JSON file to `output` for each library in the folder `crates` of `root`.
fn describe_libraries(root: &Path, folder: &Path, output: &Path) -> Result<()> {
    let packages = list_libraries(root)?;
    let mut cargo = cargo_in(root, folder);
    cargo.args(["doc", "--locked", "--no-deps", "--lib", "--all-features"]);
    cargo.args(packages.iter().map(|package| format!("--package={package}")));
    cargo.args(features::skip_c_libraries()?);
    // JSON output is an unstable feature of rustdoc.
    cargo.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
    succeeds(cargo.env("CARGO_INCREMENTAL", "0").env_remove("RUSTC_WORKSPACE_WRAPPER"))?;
    create_empty_folder(output)?;
    for package in packages {
        let file_name = format!("{}.json", package.replace('-', "_"));
        fs::copy(folder.join("build/doc").join(&file_name), output.join(&file_name))
            .with_context(|| format!("rustdoc did not write {file_name}"))?;
    }
    Ok(())
}

fn list_libraries(root: &Path) -> Result<Vec<String>> {
    let mut packages = Vec::new();
    for package in list_folder(&root.join("crates"))? {
        if package.join("src/lib.rs").is_file() {
            let manifest: toml::Table = fs::read_to_string(package.join("Cargo.toml"))?.parse()?;
            packages.push(manifest["package"]["name"].as_str().context("a package has no name")?.to_owned());
        }
    }
    Ok(packages)
}

/// Removes `#[doc(hidden)]` from a JSON file. The tool reports a newly hidden item as removed, but our old names
/// are hidden and must keep working. Allowing those lints instead would leave the items unchecked.
fn reveal_hidden_items(file: &Path) -> Result<()> {
    let text = fs::read_to_string(file)
        .with_context(|| format!("a library of the baseline is missing: cannot read {}", file.display()))?;
    Ok(fs::write(file, text.replace("\"#[doc(hidden)]\"", "\"#[allow(unused)]\""))?)
}

fn cargo_in(root: &Path, folder: &Path) -> Command {
    let mut cargo = workspace::cargo();
    cargo.current_dir(root).env("CARGO_TARGET_DIR", folder.join("build"));
    cargo
}

fn git() -> Command {
    let mut git = Command::new("git");
    git.current_dir(workspace::root());
    git
}

fn list_folder(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn create_empty_folder(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))
}
