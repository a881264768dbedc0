//! Collects the licences and copyright notices of the software in the binary.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{dependencies, workspace};

pub const FILE_NAME: &str = "THIRD-PARTY-LICENSES";

/// Beginnings of the names of licence files, in upper case.
const FILE_NAMES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];

const INTRODUCTION: &str = "\
consign includes the Rust standard library (Apache-2.0 OR MIT, copyright The Rust Project Contributors),
SQLite (public domain), and the crates below. Their licence files follow the list.

";

/// Writes the notices of the binary for `platform`. It also contains the code of the build dependencies `bundled`.
pub fn write(file: &Path, platform: &str, bundled: &[&str]) -> Result<()> {
    let notices = collect(platform, bundled)?;
    fs::create_dir_all(file.with_file_name(""))?;
    fs::write(file, notices).with_context(|| format!("cannot write {}", file.display()))
}

/// Lists the crates that the binary depends on, and then each distinct licence text with the crates that use it.
fn collect(platform: &str, bundled: &[&str]) -> Result<String> {
    let metadata = dependencies::metadata_for(platform)?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;

    let arguments =
        ["tree", "--target", platform, "--edges", "normal", "--prefix", "none", "--format", "{p} "];
    let tree = workspace::cargo().args(arguments).args(super::SELECTION).output()?;
    ensure!(tree.status.success(), "cargo tree failed: {}", String::from_utf8_lossy(&tree.stderr).trim());
    let tree = String::from_utf8(tree.stdout)?;

    let mut notices = INTRODUCTION.to_owned();
    let mut users: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for package in packages {
        let field = |key: &str| package[key].as_str().unwrap_or_default();
        let name = format!("{} v{}", field("name"), field("version"));
        let line_start = format!("{name} ");
        if !tree.lines().any(|line| line.starts_with(&line_start)) && !bundled.contains(&field("name")) {
            continue;
        }
        let mut files = licence_files(&Path::new(field("manifest_path")).with_file_name(""))?;
        if package["source"].is_null() {
            // Our own licences are separate files of the package. A NOTICE credits code from another project.
            files.retain(|file| file.ends_with("NOTICE"));
        } else {
            writeln!(notices, "{name}: {} {}", field("license"), field("repository"))?;
            if files.is_empty() {
                let authors = package["authors"].as_array().into_iter().flatten().filter_map(Value::as_str);
                notices += "    The crate has no licence file, so the standard text applies.\n";
                for author in authors {
                    writeln!(notices, "    Author: {author}")?;
                }
            }
        }
        for file in files {
            let text = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
            users.entry(String::from_utf8_lossy(&text).into_owned()).or_default().insert(name.clone());
        }
    }
    let rule = "=".repeat(80);
    for (text, names) in users {
        writeln!(notices, "\n{rule}\n{}\n{rule}\n\n{}", Vec::from_iter(names).join("\n"), text.trim_end())?;
    }
    Ok(notices)
}

/// Also searches subfolders, because a crate may bundle code that has a licence of its own.
fn licence_files(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        let is_licence =
            folder.ends_with("LICENSES") || FILE_NAMES.iter().any(|start| name.starts_with(start));
        if path.is_dir() {
            files.extend(licence_files(&path)?);
        } else if is_licence && path.extension().is_none_or(|extension| extension != "rs") {
            files.push(path);
        }
    }
    Ok(files)
}
