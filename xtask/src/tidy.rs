//! `cargo xtask tidy`: repository rules that the compiler cannot check. Findings look like
//! `file:line: message`.
//!
//! - [`advice`]: every `doctor` finding has a test for its suggested fix.
//! - [`arrows`]: allowed dependencies between crates. [`statements`]: the store's SQL files and drivers.
//! - [`layers`]: allowed imports between the store's modules.
//! - [`text`]: file length, module names and banned words. [`proofs`]: tests named in the indexes exist.
//! - [`translations`]: a Chinese page has the headings and code blocks of its English page.

mod advice;
mod arrows;
mod layers;
pub mod proofs;
mod statements;
mod text;
mod translations;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail};

use crate::workspace;

pub fn run() -> Result<ExitCode> {
    check()?;
    eprintln!("tidy: no problems found");
    Ok(ExitCode::SUCCESS)
}

/// Prints every finding and fails if there are any.
pub fn check() -> Result<()> {
    let root = workspace::root();
    let files = workspace::files(&root)?;
    let mut findings = arrows::check()?;
    // Skip binary files and files that are deleted but not yet committed.
    let read = |file| Some((file, std::fs::read_to_string(root.join(file)).ok()?));
    let files: Vec<(&Path, String)> = files.iter().map(PathBuf::as_path).filter_map(read).collect();
    for (file, content) in &files {
        findings.extend(text::check(file, content));
        findings.extend(proofs::check(&root, file, content));
        findings.extend(advice::check(&root, file, content));
    }
    findings.extend(layers::check(&files));
    findings.extend(statements::check(&files));
    findings.extend(translations::check(&files));
    for finding in &findings {
        println!("{finding}");
    }
    if !findings.is_empty() {
        bail!("tidy failed (problems listed above: {})", findings.len());
    }
    Ok(())
}
