//! Finds the commit that `consign version` reports, and passes it to the compiler as `CONSIGN_COMMIT`.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Names the commit where the source has no git history, as in the build of a container image.
const COMMIT_VARIABLE: &str = "CONSIGN_BUILD_COMMIT";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = from_variable().or_else(from_archive).or_else(from_git);
    println!("cargo::rustc-env=CONSIGN_COMMIT={}", commit.unwrap_or_default());
}

fn from_variable() -> Option<String> {
    println!("cargo::rerun-if-env-changed={COMMIT_VARIABLE}");
    env::var(COMMIT_VARIABLE).ok().filter(|commit| !commit.is_empty())
}

/// Reads the file that `cargo package` adds to a crate archive: `{"git": {"sha1": "…"}, …}`.
fn from_archive() -> Option<String> {
    let text = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, after_key) = text.split_once("\"sha1\"")?;
    after_key.split('"').nth(1).map(str::to_owned)
}

fn from_git() -> Option<String> {
    // A copy of the source inside another project's repository must not report that project's commit.
    if rev_parse(&["--show-prefix"])? != "crates/cli/" {
        return None;
    }
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = rev_parse(&["--git-path", name])?;
        // For a missing path, cargo would run this script in every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("rev-parse").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
