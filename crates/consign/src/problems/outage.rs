//! Detects that a relay cannot reach a destination. Its rows wait without a write, so no table records the error.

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

/// Remembers since when some destination was unavailable at each check.
#[derive(Debug, Default)]
pub(crate) struct Outage(Mutex<Option<Instant>>);

impl Outage {
    /// Describes the outage with the first such destination's error, once it has lasted.
    pub(crate) fn check(
        &self,
        destinations: &BTreeMap<DestinationName, Arc<impl Destination>>,
    ) -> Option<String> {
        let error =
            destinations.iter().find_map(|(name, destination)| Some((name, error_of(&**destination)?)));
        let mut since = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((name, error)) = error else {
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
