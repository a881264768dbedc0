//! `.ci/in-build-folder` reuses a build across clones, and never runs stale code.

#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/in-build-folder");
const MANIFEST: &str = "package = { name = 'sample', edition = '2024' }\n[workspace]";

/// Runs a shell command for a new clone, whose program prints `word`. Its files are older than any build.
fn run_for_clone(folder: &Path, word: &str, command: &str) -> String {
    let clone = folder.join("clone");
    fs::create_dir_all(clone.join("src")).unwrap();
    fs::write(clone.join("Cargo.toml"), MANIFEST).unwrap();
    fs::write(clone.join("src/main.rs"), format!("fn main() {{ println!({word:?}) }}")).unwrap();
    fs::write(clone.join(format!("{word}.txt")), "").unwrap();
    let script = "exec 2>&1; git init --quiet; touch --date=2001-01-01 src/main.rs; \"$0\" sh -ec \"$1\"";
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, SCRIPT, command]).current_dir(&clone).env("CONSIGN_CI_DIR", folder.join("ci"));
    let output = shell.output().unwrap();
    fs::remove_dir_all(clone).unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
#[ignore = "needs git and flock"]
fn a_clone_reuses_only_the_build_of_the_same_code() {
    let folder = std::env::temp_dir().join(format!("consign-build-folder-{}", std::process::id()));
    let run = |word, command| run_for_clone(&folder, word, command);
    assert!(run("one", "cargo run; touch leftover.txt").contains("Compiling"));

    let same = run("one", "test ! -e target/debug/sample; cargo run");
    let changed = run("two", "cargo run; ls *.txt; sed -i s/two/bad/ src/main.rs; cargo build --quiet");
    let restored = run("two", "cargo run; find target -exec touch --date=tomorrow {} +");
    let after_clock_change = run("one", "cargo run");

    fs::remove_dir_all(&folder).unwrap();
    assert!(same.ends_with("\none\n") && !same.contains("Compiling"), "{same}");
    assert!(changed.ends_with("\ntwo\ntwo.txt\n"), "{changed}");
    assert!(restored.ends_with("\ntwo\n"), "{restored}");
    assert!(after_clock_change.ends_with("\none\n"), "{after_clock_change}");
}
