//! Decides when the failures of a background purge are a problem for `status` and `doctor`.

use consign_core::ports::StoreError;
use tokio::sync::watch;

/// The results of the latest passes of one purge.
#[derive(Debug, Default)]
pub(super) struct PurgeFailures(watch::Sender<Outcome>);

#[derive(Debug, Default)]
enum Outcome {
    #[default]
    Succeeded,
    /// One pass has failed with an error that may pass by itself.
    FailedOnce,
    KeepsFailing(String),
}

impl PurgeFailures {
    /// Records the end of a pass, with its error if it has failed.
    pub(super) fn record(&self, error: Option<&StoreError>) {
        self.0.send_modify(|last| {
            *last = match error {
                None => Outcome::Succeeded,
                Some(error) if is_transient(error) && matches!(last, Outcome::Succeeded) => {
                    Outcome::FailedOnce
                }
                Some(error) => Outcome::KeepsFailing(error.to_string()),
            };
        });
    }

    /// Returns the latest error, if the next pass will probably have it too.
    pub(super) fn lasting_error(&self) -> Option<String> {
        match &*self.0.borrow() {
            Outcome::KeepsFailing(error) => Some(error.clone()),
            Outcome::Succeeded | Outcome::FailedOnce => None,
        }
    }
}

const fn is_transient(error: &StoreError) -> bool {
    match error {
        StoreError::Unavailable(_) | StoreError::Contended(_) | StoreError::CommitUnknown(_) => true,
        StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_is_a_problem_at_once_and_an_outage_the_second_time() {
        let outage = StoreError::Unavailable("timed out".into());
        let rejection = StoreError::Data("a foreign key refers to the row".into());
        let failures = PurgeFailures::default();

        let is_problem = [Some(&outage), None, Some(&outage), Some(&outage), None, Some(&rejection), None]
            .map(|error| {
                failures.record(error);
                failures.lasting_error().is_some()
            });

        assert_eq!(is_problem, [false, false, false, true, false, true, false]);
    }
}
