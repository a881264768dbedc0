//! Installs Debian's Rails for the test of its migration recipe.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::services::catalog::Service;
use crate::services::site::Site;
use crate::services::{host, postgres, program};

/// Names the folder with `pg_dump` and `psql`, which Rails runs. The host's `pg_dump` refuses a newer server.
pub const VARIABLE: &str = "CONSIGN_TEST_POSTGRES_PROGRAMS";

/// Installs the missing packages, and returns the folder with the client programs of the tests' PostgreSQL.
pub fn prepare(site: &Site) -> Result<PathBuf> {
    let probe = Command::new("ruby").args(["-e", "gem 'railties'; gem 'activerecord'; gem 'pg'"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        host::install("Rails", &["ruby-railties", "ruby-activerecord", "ruby-pg"])?;
    }
    Ok(program::fetch(site, Service::Postgres.package())?.path(postgres::BIN))
}
