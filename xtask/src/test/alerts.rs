//! Runs the unit tests of the alert rules with `promtool`, which needs no server.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::services::archive::Unavailable;
use crate::services::catalog::PROMETHEUS;
use crate::services::program;
use crate::services::site::Site;
use crate::workspace;

/// Names `promtool` for the tests that evaluate the rules on real scrapes.
pub const VARIABLE: &str = "CONSIGN_TEST_PROMTOOL";

pub fn fetch_promtool(site: &Site) -> Result<PathBuf> {
    Ok(program::fetch(site, &PROMETHEUS)?.path("usr/bin/promtool"))
}

/// Runs the tests. Returns a warning instead if `promtool` cannot be downloaded.
pub fn test(site: &Site) -> Result<Option<String>> {
    let mut promtool = match fetch_promtool(site) {
        Ok(path) => Command::new(path),
        Err(error) if error.downcast_ref::<Unavailable>().is_some() => {
            return Ok(Some(format!("THE ALERT RULES WERE NOT TESTED: {error:#}")));
        }
        Err(error) => return Err(error),
    };
    promtool.args(["test", "rules", "monitoring/alerts.test.yml"]).current_dir(workspace::root());
    super::succeeds(&mut promtool)?;
    Ok(None)
}
