//! Finds or installs programs that depend too much on the system to be unpacked privately.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow, bail};
use rustix::process::geteuid;

use super::archive::Unavailable;
use super::progress;

/// Finds a program on the `PATH`. If it is missing, tries to install the given Debian packages.
pub fn program(name: &str, packages: &[&str]) -> Result<PathBuf> {
    if let Some(found) = on_path(name) {
        return Ok(found);
    }
    install(name, packages)?;
    on_path(name).ok_or_else(|| {
        anyhow!(Unavailable(format!("`{name}` is still missing after installing {}", packages.join(" "))))
    })
}

/// Installs the Debian packages that provide `name`. Fails unless the process runs as root.
pub fn install(name: &str, packages: &[&str]) -> Result<()> {
    let wanted = packages.join(" ");
    if !geteuid().is_root() {
        bail!(Unavailable(format!("`{name}` is not installed: install the Debian packages {wanted}")));
    }
    progress(&format!("`{name}` is not installed: installing {wanted}"));
    for arguments in [&["update"][..], &["install", "--yes", "--no-install-recommends"]] {
        let mut command = Command::new("apt-get");
        command.arg("-qq").args(arguments).env("DEBIAN_FRONTEND", "noninteractive");
        if arguments[0] == "install" {
            command.args(packages);
        }
        let output = command.output().map_err(|error| {
            anyhow!(Unavailable(format!("cannot install {wanted}: cannot run apt-get ({error})")))
        })?;
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr).into_owned();
            bail!(Unavailable(format!("cannot install {wanted}: {}", message.trim())));
        }
    }
    Ok(())
}

pub fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.is_file())
}
