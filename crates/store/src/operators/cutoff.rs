//! What consumers and direct pushes share about the cut-off of a marker purge, which `inbox/cutoff.rs` explains.

use std::time::Duration;

use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::operators::clock::read_clock;

/// How long a consumer caches a cut-off. It must never grow, because a process of data format 9 that purges the
/// same table would not wait any longer.
pub(crate) const TRUSTED_FOR: Duration = Duration::from_millis(250);

/// Returns the time to record for an operator's release, which must also pass a cut-off that is in the future.
pub(crate) async fn release_time(session: &mut Session<'_>, cutoff: Duration) -> Result<Duration, UnitError> {
    Ok(read_clock(session).await?.max(cutoff))
}
