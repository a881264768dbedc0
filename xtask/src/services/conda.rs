//! Installs packages from conda-forge with the host's micromamba, for versions that Debian no longer has.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};
use serde_json::{Value, json};

use super::archive::Unavailable;
use super::host;

/// Creates an environment in `folder/usr`, where a Debian package has its files. Returns the version and the request.
pub fn fetch(package: &str, version: &str, folder: &Path) -> Result<(String, Value)> {
    let requirement = format!("{package}=={version}");
    let mut command = Command::new(micromamba(&requirement)?);
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    command.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
    // The service account cannot follow a link to the package cache in the user's home folder.
    command.args(["--always-copy", &requirement, "--prefix"]).arg(folder.join("usr"));
    let output = command.output().context("cannot run micromamba")?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        bail!(Unavailable(format!("micromamba cannot install {requirement}: {}", message.trim())));
    }
    Ok((version.to_owned(), json!({ "requirement": requirement })))
}

fn micromamba(requirement: &str) -> Result<PathBuf> {
    host::on_path("micromamba").ok_or_else(|| {
        anyhow!(Unavailable(format!(
            "cannot fetch {requirement} from conda-forge: install micromamba, and put it on the PATH"
        )))
    })
}
