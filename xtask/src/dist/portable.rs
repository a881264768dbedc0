//! The portable binary, which has its own OpenSSL, and the packages with which pip, npm and Maven install it.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{SELECTION, notices, output_folder, script};
use crate::services::catalog::Service;
use crate::services::site::Site;
use crate::services::{self, server};
use crate::test::succeeds;
use crate::workspace;

/// The cargo argument that the portable binary has besides [`SELECTION`].
const VENDORED: &str = "--features=vendored-openssl";

const SERVICES: [Service; 4] = [Service::Postgres, Service::Kafka, Service::Mysql, Service::Rabbitmq4];

/// Builds the binary for a Linux target, and returns its path.
pub fn build(platform: &str) -> Result<PathBuf> {
    succeeds(script("build-portable.sh").arg(platform).args(SELECTION).arg(VENDORED))
        .context("cannot build the portable binary")?;
    Ok(workspace::target_folder()?.join(platform).join("dist/consign"))
}

/// Writes the licences of the software in the binary, and returns the file's path.
pub fn write_notices(platform: &str) -> Result<PathBuf> {
    let file = workspace::target_folder()?.join(platform).join(notices::FILE_NAME);
    // OpenSSL's source is only a build dependency.
    notices::write(&file, platform, &["openssl-src"])?;
    Ok(file)
}

/// Adds the wheel, the npm packages and the jar of one platform to `dist/command`.
pub fn wrap(platform: &str, binary: &Path, licences: &Path) -> Result<()> {
    succeeds(script("wrap.sh").arg(platform).arg(binary).arg(licences).arg(output_folder()))
        .context("cannot wrap the binary for pip, npm and Maven, which needs a JDK, jq, npm, wheel and zip")
}

/// Runs `packaging/tests` on servers of their own.
pub fn test(binary: &Path) -> Result<()> {
    let shared = Site::from_environment()?;
    // A second check would delete the servers of the first.
    let _lock = shared.lock("packages")?;
    let site = shared.for_packages();

    let outcome = run_pytest(binary, &site);
    outcome.and(SERVICES.into_iter().try_for_each(|service| server::wipe(&site, service)))
}

fn run_pytest(binary: &Path, site: &Site) -> Result<()> {
    let mut pytest = workspace::command(workspace::root().join("clients/conformance/run"));
    pytest.arg("packaging/tests").env("CONSIGN_TEST_BINARY", binary);
    for service in SERVICES {
        server::up(site, service)?;
        pytest.envs(services::variables(site, service));
    }

    succeeds(&mut pytest).context("the portable binary or its packages failed a test")
}
