//! `cargo xtask dist --vm`: gives `packaging/check-vm.sh` the packages, the last release and its own servers.

use std::path::Path;

use anyhow::{Context, Result};

use super::{output_folder, script};
use crate::services::archive;
use crate::services::catalog::Service;
use crate::services::site::Site;
use crate::test::succeeds;
use crate::workspace;

/// The commit of the last release, from which the check upgrades.
const LAST_RELEASE: &str = "2f786a44394f8afc1ebdb2596dccbe54928e83ee";

/// Fails if [`check`] could not run, so that the long build of the packages is not wasted.
pub fn require_inputs() -> Result<()> {
    succeeds(workspace::command("git").args(["cat-file", "-e", LAST_RELEASE]))
        .context("this checkout lacks the last release; run `git fetch --unshallow`")?;
    succeeds(script("check-vm.sh").arg("--tools")).context("cannot run the VM on this machine")
}

/// Checks the packages in `dist/`. `earlier` is a binary of the last release.
pub fn check(earlier: Option<&Path>, target: &Path) -> Result<()> {
    let site = Site::from_environment()?;
    // A second check would delete the servers of the first.
    let _lock = site.lock("packages")?;
    let servers = site.for_packages();
    let port = |service: Service| service.port(servers.port_base).to_string();
    let mut command = script("check-vm.sh");
    command.arg(output_folder()).arg(target.join("vm")).arg(LAST_RELEASE).args(earlier);
    command.envs(servers.variables()).env("XTASK", workspace::runner());
    command.env("POSTGRES_PORT", port(Service::Postgres)).env("RABBITMQ_PORT", port(Service::Rabbitmq4));
    command.env("CONSIGN_DEBIAN_MIRROR", archive::mirror()?);
    succeeds(&mut command).context("the check in the VM failed")
}
