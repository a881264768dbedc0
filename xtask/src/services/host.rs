//! Finds or installs programs that depend too much on the system to be unpacked privately.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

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
    // apt fails if another apt is running, and services start in parallel.
    static RUNNING: Mutex<()> = Mutex::new(());
    let _one_at_a_time = RUNNING.lock();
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

/// Checks for the tools and headers that compile librdkafka, and tries to install them if one is missing.
pub fn kafka_toolchain() -> Result<()> {
    let has_headers = Command::new("pkg-config").args(["--exists", "openssl", "zlib"]).status();
    let has_tools = ["cmake", "c++", "make"].into_iter().all(|tool| on_path(tool).is_some());
    if has_tools && has_headers.is_ok_and(|status| status.success()) {
        return Ok(());
    }
    install("the toolchain for rdkafka", &["cmake", "g++", "make", "pkg-config", "libssl-dev", "zlib1g-dev"])
}

pub fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.is_file())
}
