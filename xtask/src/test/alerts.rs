//! Runs the unit tests of the alert rules with `promtool`, which needs no server.

use std::process::Command;

use anyhow::Result;

use crate::services::archive::Unavailable;
use crate::services::catalog::PROMETHEUS;
use crate::services::program;
use crate::services::site::Site;
use crate::workspace;

/// Runs the tests. Returns a warning instead if `promtool` cannot be downloaded.
pub fn test(site: &Site) -> Result<Option<String>> {
    let prometheus = match program::fetch(site, &PROMETHEUS) {
        Ok(prometheus) => prometheus,
        Err(error) if error.downcast_ref::<Unavailable>().is_some() => {
            return Ok(Some(format!("THE ALERT RULES WERE NOT TESTED: {error:#}")));
        }
        Err(error) => return Err(error),
    };
    let mut promtool = Command::new(prometheus.path("usr/bin/promtool"));
    promtool.args(["test", "rules", "monitoring/alerts.test.yml"]).current_dir(workspace::root());
    super::succeeds(&mut promtool)?;
    Ok(None)
}
