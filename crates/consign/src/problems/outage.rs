//! Detects that a relay can reach none of its destinations. Such a relay reads no rows, so no table records the error.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign_core::ports::{Destination, Readiness};
use consign_core::route::DestinationName;
use futures_util::FutureExt;
use tokio::time::Instant;

use crate::consumer::progress::one_line;

/// A shorter outage may be a start or a reconnect.
const REPORT_AFTER: Duration = Duration::from_secs(10);

/// Remembers since when all destinations were unavailable at each check.
#[derive(Debug, Default)]
pub(crate) struct Outage(Mutex<Option<Instant>>);

impl Outage {
    /// Describes the outage with the first destination's error, once it has lasted.
    pub(crate) fn check(
        &self,
        destinations: &BTreeMap<DestinationName, Arc<impl Destination>>,
    ) -> Option<String> {
        let errors: Option<Vec<_>> =
            destinations.iter().map(|(name, destination)| Some((name, error_of(&**destination)?))).collect();
        let mut since = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((name, error)) = errors.into_iter().flatten().next() else {
            *since = None;
            return None;
        };
        let has_lasted = since.get_or_insert_with(Instant::now).elapsed() >= REPORT_AFTER;
        has_lasted.then(|| format!("a running relay cannot reach destination {name}: {}", one_line(&error)))
    }
}

fn error_of(destination: &impl Destination) -> Option<String> {
    match destination.readiness_after(&Readiness::Accepting).now_or_never()? {
        Readiness::Unavailable(reason) => Some(reason),
        Readiness::Accepting => None,
    }
}
