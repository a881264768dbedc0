//! `cargo xtask docs`: builds the manual as a site with mdBook, and checks it.
//!
//! Every Markdown file is a page, and keeps its path. A relative link thus works both in the repository and on the site.
//!
//! - [`sidebar`] turns the table of contents into mdBook's `SUMMARY.md`.
//! - [`sources`] adds the source files and folders that the pages link to.
//! - [`links`] checks the links and anchors of the result.

mod links;
mod sidebar;
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};

use crate::services::host;
use crate::workspace;

/// The folder with `book.toml` and the style sheet.
const SETTINGS: &str = "xtask/docs";
const MDBOOK_MISSING: &str =
    "mdbook is not on the PATH; install it with `cargo install mdbook --version 0.5.2 --locked`";

/// The contents of files, by their paths from the root of the repository or the site.
type Files = BTreeMap<PathBuf, Vec<u8>>;

pub fn run() -> Result<ExitCode> {
    let site = build(&host::on_path("mdbook").context(MDBOOK_MISSING)?)?;
    println!("docs: no broken links; open {}", site.join("index.html").display());
    Ok(ExitCode::SUCCESS)
}

/// Builds and checks the site. Returns a warning instead if mdBook is not installed.
pub fn check() -> Result<Option<String>> {
    match host::on_path("mdbook") {
        Some(mdbook) => build(&mdbook).map(|_| None),
        None => Ok(Some(format!("THE MANUAL WAS NOT CHECKED: {MDBOOK_MISSING}"))),
    }
}

/// Returns the folder of the site.
fn build(mdbook: &Path) -> Result<PathBuf> {
    let root = workspace::root();
    let repository = read(&root, workspace::files(&root)?)?;
    let book = workspace::target_folder()?.join("docs");
    if book.exists() {
        fs::remove_dir_all(&book).with_context(|| format!("cannot delete {}", book.display()))?;
    }
    write(&book, &mdbook_input(&repository)?)?;
    run_mdbook(mdbook, &book)?;

    let folder = book.join("site");
    let mut site = read(&folder, list(&folder, Path::new(""))?)?;
    sources::add(&mut site, &repository);
    write(&folder, &site)?;

    let broken = links::check(&site);
    ensure!(broken.is_empty(), "correct these links in the pages' Markdown files:\n{}", broken.join("\n"));
    Ok(folder)
}

fn mdbook_input(repository: &Files) -> Result<Files> {
    let mut input = Files::from([("src/SUMMARY.md".into(), sidebar::summary(repository)?.into())]);
    for (path, content) in repository {
        if let Ok(name) = path.strip_prefix(SETTINGS) {
            input.insert(name.into(), content.clone());
        } else if ["md", "png", "svg"].iter().any(|extension| has_extension(path, extension)) {
            input.insert(Path::new("src").join(path), content.clone());
        }
    }
    Ok(input)
}

/// Fails on a warning too, because mdBook only warns if it takes text such as `<name>` for a tag, and hides it.
fn run_mdbook(mdbook: &Path, book: &Path) -> Result<()> {
    let mut command = Command::new(mdbook);
    command.arg("build").arg(book).env("MDBOOK_LOG", "warn");
    let output = command.output().with_context(|| format!("cannot run {}", mdbook.display()))?;
    ensure!(
        output.status.success() && output.stderr.is_empty(),
        "mdbook failed or warned (the manual needs version 0.5):\n{}",
        String::from_utf8_lossy(&output.stderr).trim_end()
    );
    Ok(())
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|actual| actual == extension)
}

/// Returns all files below `folder`. Both `folder` and the results are relative to `root`.
fn list(root: &Path, folder: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut paths = BTreeSet::new();
    for entry in fs::read_dir(root.join(folder))? {
        let path = folder.join(entry?.file_name());
        if root.join(&path).is_dir() {
            paths.extend(list(root, &path)?);
        } else {
            paths.insert(path);
        }
    }
    Ok(paths)
}

fn read(root: &Path, paths: impl IntoIterator<Item = PathBuf>) -> Result<Files> {
    let mut files = Files::new();
    for path in paths {
        let file = root.join(&path);
        // Git also lists a deleted file until the deletion is staged.
        if file.is_file() {
            files.insert(path, fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?);
        }
    }
    Ok(files)
}

fn write(root: &Path, files: &Files) -> Result<()> {
    for (path, content) in files {
        let file = root.join(path);
        fs::create_dir_all(file.parent().unwrap_or(root))
            .and_then(|()| fs::write(&file, content))
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

#[cfg(test)]
fn files(texts: &[(&str, &str)]) -> Files {
    texts.iter().map(|&(path, text)| (path.into(), text.into())).collect()
}
