//! Reads the database's clock, and stops a purge if that clock may be wrong.
//!
//! The database's clock decides which rows are old, so a clock that jumps ahead would delete rows too early. A
//! purge therefore calls [`check_clocks`] first. The process's clock can only postpone a purge, and never selects
//! rows.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Database;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::sql::TRANSACTION_NOW;
use crate::table::numbers::count;

/// Large enough that a host with a wrong time zone does not stop purges.
const DIFFERENCE_MAX: Duration = Duration::from_hours(24);

/// Returns the database's time since the Unix epoch.
pub(crate) async fn read_clock(session: &mut Session<'_>) -> Result<Duration, UnitError> {
    let micros = query(&session.own(TRANSACTION_NOW)).fetch_one(session).await?.get(0)?;
    Ok(Duration::from_micros(count(micros)))
}

/// Like `read_clock`, outside a transaction.
pub async fn database_time(database: &Database) -> Result<Duration, StoreError> {
    database.read_plain(|session| read_clock(session).boxed()).await
}

/// Fails if the clocks of the database and of this process disagree widely.
#[expect(clippy::disallowed_methods, reason = "the process's clock only postpones a purge")]
pub async fn check_clocks(database: &Database) -> Result<(), StoreError> {
    let of_database = database_time(database).await?;
    let of_process = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let difference = of_database.abs_diff(of_process);
    if difference <= DIFFERENCE_MAX {
        return Ok(());
    }
    Err(StoreError::Schema(format!(
        "its clock is {} hours {} this host's, so a purge could delete rows early: correct the clock that is wrong",
        difference.as_secs() / 3600,
        if of_database > of_process { "ahead of" } else { "behind" }
    )))
}
