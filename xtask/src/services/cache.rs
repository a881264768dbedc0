//! A per-user cache of downloaded packages, keyed by digest, which speeds up new clones. The cache is
//! optional: corrupt entries are deleted and write errors are ignored.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Copies the cached file with this digest to `target`. Returns false if it is missing or corrupt.
pub fn restore(sha256: &str, target: &Path) -> bool {
    let Some(entry) = folder().map(|folder| folder.join(sha256)) else { return false };
    if !entry.is_file() {
        return false;
    }
    // Verify the copy instead of the cache entry, because the copy is what gets used.
    let intact =
        fs::copy(&entry, target).is_ok() && self::sha256(target).is_ok_and(|digest| digest == sha256);
    if !intact {
        let _ = fs::remove_file(target);
        let _ = fs::remove_file(entry);
    }
    intact
}

/// Adds a verified file to the cache.
pub fn keep(sha256: &str, file: &Path) {
    let Some(folder) = folder() else { return };
    let partial = folder.join(format!("{sha256}.{}", std::process::id()));
    let kept = fs::create_dir_all(&folder)
        .and_then(|()| fs::copy(file, &partial))
        .and_then(|_| fs::rename(&partial, folder.join(sha256)));
    if kept.is_err() {
        let _ = fs::remove_file(partial);
    }
}

/// Returns the SHA-256 digest of a file in lower-case hex.
pub fn sha256(file: &Path) -> Result<String> {
    let output = Command::new("sha256sum").arg("--").arg(file).output().context("cannot run sha256sum")?;
    ensure!(output.status.success(), "sha256sum cannot read {}", file.display());
    let text = String::from_utf8_lossy(&output.stdout);
    // sha256sum prefixes the line with a backslash if it had to escape the file name.
    let digest = text.split_whitespace().next().unwrap_or_default().trim_start_matches('\\');
    Ok(digest.to_owned())
}

fn folder() -> Option<PathBuf> {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty())?;
    Some(Path::new(&home).join(".cache/consign/debs"))
}
