//! Identifies what a run tests, so that a result counts only for exactly the same files and settings.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result};

use super::pytest;
use crate::workspace;

/// The prefixes of the variables that select a test's servers, size or build.
const SETTINGS: [&str; 4] = ["CONSIGN_TEST_", "CONSIGN_SIM_", "CONSIGN_FUZZ_", "RUSTFLAGS"];

/// Returns a digest of the checkout's files, whether or not they are committed, the compiler and the test settings.
pub fn digest() -> Result<String> {
    let root = workspace::root();
    let mut files = workspace::files(&root)?;
    files.extend(pytest::given_binary());
    files.sort();
    let mut hasher = DefaultHasher::new();
    for file in files {
        let path = root.join(&file);
        // Git also lists a deleted file until the deletion is staged.
        if path.is_file() {
            let content = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            (file, path.metadata()?.mode(), content).hash(&mut hasher);
        }
    }
    let is_setting = |name: &str| SETTINGS.iter().any(|prefix| name.starts_with(prefix));
    let settings = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_setting));
    settings.collect::<BTreeMap<_, _>>().hash(&mut hasher);
    workspace::command("rustc")
        .arg("--version")
        .output()
        .context("cannot run rustc")?
        .stdout
        .hash(&mut hasher);
    Ok(format!("{:016x}", hasher.finish()))
}
