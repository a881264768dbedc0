//! `cargo xtask api` and the step `api`: write and check the lists of the public surface in `api/`.
//!
//! This module lists each published crate's cargo features and Rust items. The commands, config keys and metrics are
//! listed by tests of the binary, in `crates/cli/src/reference.rs`.

pub mod rustdoc;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::test::{build, succeeds};
use crate::{dependencies, workspace};

/// Rewrites all lists, and the generated parts of the reference pages.
pub fn write() -> Result<ExitCode> {
    let lists = list_crates()?;
    for (file, _) in committed_lists()? {
        fs::remove_file(folder().join(file))?;
    }
    for (file, text) in lists {
        fs::write(folder().join(file), text)?;
    }
    let mut tests = workspace::cargo();
    tests.args(["test", "--bin", "consign", "reference::"]).args(build::flags());
    succeeds(tests.env("CONSIGN_WRITE_REFERENCE", "1"))?;
    println!("wrote the lists; review `git diff api`: a released line must not change or disappear");
    Ok(ExitCode::SUCCESS)
}

/// Fails if the list of a crate is outdated.
pub fn check() -> Result<()> {
    let changes = describe_changes(&committed_lists()?, &list_crates()?);
    for change in &changes {
        println!("{change}");
    }
    ensure!(
        changes.is_empty(),
        "the public API differs from api/crates in {} lines (listed above): move plumbing between our crates into an \
         `internal` module, and run `cargo xtask api` for the rest",
        changes.len()
    );
    Ok(())
}

/// The text of each crate's list, by its file name.
type Lists = BTreeMap<String, String>;

fn folder() -> PathBuf {
    workspace::root().join("api/crates")
}

fn committed_lists() -> Result<Lists> {
    let mut lists = Lists::new();
    for entry in fs::read_dir(folder()).context("cannot read api/crates")? {
        let entry = entry?;
        lists.insert(entry.file_name().display().to_string(), fs::read_to_string(entry.path())?);
    }
    Ok(lists)
}

fn list_crates() -> Result<Lists> {
    let descriptions = workspace::target_folder()?.join("api");
    rustdoc::describe_libraries(&descriptions)?;
    let metadata = dependencies::metadata()?;
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let mut lists = Lists::new();
    for package in packages.iter().filter(|it| it["source"].is_null() && it["publish"].is_null()) {
        let features = package["features"].as_object().into_iter().flatten();
        let mut lines: Vec<String> = features.map(|(name, _)| format!("feature {name}\n")).collect();
        let mut targets = package["targets"].as_array().into_iter().flatten();
        if let Some(library) = targets.find(|target| target["kind"][0] == "lib") {
            let name = library["name"].as_str().context("a library has no name")?;
            let items = list_items(&descriptions.join(format!("{name}.json")));
            lines.extend(items.with_context(|| format!("cannot list the items of {name}"))?);
        }
        let name = package["name"].as_str().context("a package has no name")?;
        lists.insert(format!("{name}.txt"), lines.concat());
    }
    Ok(lists)
}

/// Returns a line for each public item in a file of rustdoc JSON. Derived and automatic implementations are left to
/// the step `semver`.
fn list_items(file: &Path) -> Result<Vec<String>> {
    let mut description: Value = serde_json::from_slice(&fs::read(file)?)?;
    remove_unlisted_items(&mut description).context("rustdoc's JSON has an unknown format")?;
    fs::write(file, description.to_string())?;
    let api = public_api::Builder::from_rustdoc_json(file)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(true)
        .build()
        .context("the JSON format changes between Rust versions: use the `rust-version` of Cargo.toml")?;
    let mut lines: Vec<String> = api.items().map(|item| format!("{item}\n")).collect();
    lines.dedup();
    Ok(lines)
}

/// Empties the `internal` modules, which are no API, and trait implementations, whose methods are those of the trait.
fn remove_unlisted_items(description: &mut Value) -> Option<()> {
    for item in description["index"].as_object_mut()?.values_mut() {
        let is_internal = item["name"] == "internal";
        let unlisted = match item["inner"].as_object_mut().and_then(|kinds| kinds.iter_mut().next()) {
            Some((kind, module)) if kind == "module" && is_internal => module,
            Some((kind, implementation)) if kind == "impl" && !implementation["trait"].is_null() => {
                implementation["provided_trait_methods"].as_array_mut()?.clear();
                implementation
            }
            _ => continue,
        };
        unlisted["items"].as_array_mut()?.clear();
    }
    Some(())
}

/// Returns the removed and added lines of all lists, in the notation of a diff.
fn describe_changes(old: &Lists, new: &Lists) -> Vec<String> {
    let lines = |lists: &Lists| -> BTreeSet<String> {
        lists
            .iter()
            .flat_map(|(file, text)| text.lines().map(move |line| format!("{file}: {line}")))
            .collect()
    };
    let old = lines(old);
    let new = lines(new);
    let removed = old.difference(&new).map(|line| format!("- {line}"));
    removed.chain(new.difference(&old).map(|line| format!("+ {line}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_changed_and_removed_lines_and_crates_are_reported() {
        let old = Lists::from([("a".into(), "fn f(u8)\nfn g()\n".into()), ("b".into(), "mod b\n".into())]);
        let new = Lists::from([("a".into(), "fn f(u16)\nfn g()\nfn h()\n".into())]);

        assert_eq!(
            describe_changes(&old, &new),
            ["- a: fn f(u8)", "- b: mod b", "+ a: fn f(u16)", "+ a: fn h()"]
        );
        assert_eq!(describe_changes(&old, &old), [""; 0]);
    }
}
